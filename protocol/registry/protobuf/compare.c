/* protocol/registry/protobuf/compare.c: finds the changes that keep a reader from reading a writer's data.
 *
 * Messages are matched by name and fields by number. Imported messages are compared when a field uses them. Each pair of messages
 * is queued once, so cycles and diamonds cost nothing extra, and long chains of messages need no stack.
 */
#include "protocol/registry/protobuf/compare.h"

#include "base/hash_map.h"
#include "protocol/registry/schema_finding.h"

/* Imported messages of one name can form many more pairs than there are messages. */
enum { STEPS_MAX = 1 << 24, STEPS_PER_MEMBER = 2 };

struct pair {
    struct map_link link;
    const struct protobuf_type *writer, *reader;
    struct pair *user; /* the pair whose field or nested type led here */
    /* the reader's field that led here; NULL for a nested type */
    const struct protobuf_field *used;
    bool is_reported; /* `used` has a finding */
};

struct comparer {
    struct schema_comparison *c;
    struct arena *scratch;
    struct protobuf_list queue;
    struct map queued;
    struct pair *pair; /* the pair that is being compared */
};

static bool is_pair(const struct map_link *link, const void *key)
{
    const struct pair *a = CONTAINER_OF(link, const struct pair, link), *b = key;

    return a->writer == b->writer && a->reader == b->reader;
}

static void enqueue(struct comparer *k, const struct protobuf_type *writer,
                    const struct protobuf_type *reader, const struct protobuf_field *used)
{
    struct pair key = {.writer = writer, .reader = reader, .user = k->pair, .used = used};
    uint64_t hash = map_hash_u64((uintptr_t)writer, (uintptr_t)reader);

    if (writer == reader || map_find(&k->queued, hash, is_pair, &key) != NULL) {
        return;
    }
    struct pair *pair = protobuf_list_new(k->scratch, &k->queue, sizeof(*pair));

    if (pair != NULL) {
        *pair = key;
        map_add(&k->queued, hash, &pair->link);
    }
}

/* The name without the package. */
static struct bytes local_name(const struct protobuf_type *type)
{
    size_t package_bytes = type->file->package.len;

    return bytes_slice(type->full_name, package_bytes == 0 ? 0 : package_bytes + 1, SIZE_MAX);
}

/* "#/Outer/Inner", followed by the oneof and the field's number if they are given. */
static struct bytes path_of(struct comparer *k, const struct protobuf_type *type,
                            const struct protobuf_oneof *oneof, const struct protobuf_field *field)
{
    struct bytes name = local_name(type);
    uint8_t *parts = arena_alloc(k->scratch, name.len + 1);

    for (size_t i = 0; parts != NULL && i < name.len; i++) {
        parts[i] = name.at[i] == '.' ? '/' : name.at[i];
    }
    struct bytes path = arena_format(k->scratch, "#/%s", parts == NULL ? "" : (const char *)parts);

    if (oneof != NULL) {
        path = arena_format(k->scratch, "%.*s/%.*s", BYTES_ARG(path), BYTES_ARG(oneof->name));
    }
    return field == NULL ? path
                         : arena_format(k->scratch, "%.*s/%d", BYTES_ARG(path), field->number);
}

static bool is_full(const struct comparer *k)
{
    return k->c->finding_count == SCHEMA_FINDINGS_MAX || k->scratch->exhausted;
}

static void add_finding(struct comparer *k, const char *kind, struct bytes path,
                        struct bytes description)
{
    schema_finding_add(k->c, k->scratch, (struct schema_finding){.kind = kind, .path = path},
                       "%.*s", BYTES_ARG(description));
}

/* A change in an imported message is also reported at the fields that led to it. */
static void report(struct comparer *k, const char *kind, struct bytes path,
                   struct bytes description)
{
    add_finding(k, kind, path, description);
    for (struct pair *p = k->pair; p->user != NULL && !p->is_reported && !is_full(k); p = p->user) {
        p->is_reported = true;
        if (p->used != NULL) {
            add_finding(k, "FIELD_NAMED_TYPE_CHANGED",
                        path_of(k, p->user->reader, p->used->oneof, p->used),
                        arena_format(k->scratch,
                                     "`%.*s.%.*s` has the type `%.*s`, which changed incompatibly",
                                     BYTES_ARG(local_name(p->user->reader)),
                                     BYTES_ARG(p->used->name), BYTES_ARG(p->reader->full_name)));
        }
    }
}

/* `what` continues a sentence that begins with the field's name. */
static void report_field(struct comparer *k, const char *kind, const struct protobuf_field *field,
                         struct bytes what)
{
    const struct protobuf_type *message = k->pair->reader;

    report(k, kind, path_of(k, message, field->oneof, field),
           arena_format(k->scratch, "`%.*s.%.*s` (field %d) %.*s", BYTES_ARG(local_name(message)),
                        BYTES_ARG(field->name), field->number, BYTES_ARG(what)));
}

static struct bytes change(struct comparer *k, struct bytes in_writer, struct bytes in_reader)
{
    bool forwards = k->c->reader_is_newer;

    return arena_format(k->scratch, "changed from %.*s to %.*s",
                        BYTES_ARG(forwards ? in_writer : in_reader),
                        BYTES_ARG(forwards ? in_reader : in_writer));
}

/* The verb for something that only the reader has, or only the writer. */
static const char *verb(const struct comparer *k, bool is_in_reader)
{
    return is_in_reader == k->c->reader_is_newer ? "added" : "removed";
}

static struct bytes type_text(struct comparer *k, const struct protobuf_field *field)
{
    if (!protobuf_is_map(field)) {
        return field->type == NULL ? field->type_name : field->type->full_name;
    }
    const struct protobuf_field *key = field->type->fields.at[0],
                                *value = field->type->fields.at[1];

    return arena_format(k->scratch, "map<%.*s, %.*s>", BYTES_ARG(key->type_name),
                        BYTES_ARG(value->type == NULL ? value->type_name : value->type->full_name));
}

/* Types of one family can read each other's data. PROTOBUF_MESSAGE stands for all types that are not scalars or enums. */
static enum protobuf_kind family_of(enum protobuf_kind kind)
{
    static const enum protobuf_kind families[PROTOBUF_KIND_COUNT] = {
        [PROTOBUF_UNRESOLVED] = PROTOBUF_MESSAGE, [PROTOBUF_GROUP] = PROTOBUF_MESSAGE,
        [PROTOBUF_INT64] = PROTOBUF_INT32,        [PROTOBUF_UINT32] = PROTOBUF_INT32,
        [PROTOBUF_UINT64] = PROTOBUF_INT32,       [PROTOBUF_BOOL] = PROTOBUF_INT32,
        [PROTOBUF_ENUM] = PROTOBUF_INT32,         [PROTOBUF_SINT64] = PROTOBUF_SINT32,
        [PROTOBUF_SFIXED32] = PROTOBUF_FIXED32,   [PROTOBUF_SFIXED64] = PROTOBUF_FIXED64,
        [PROTOBUF_BYTES] = PROTOBUF_STRING};

    return families[kind] != PROTOBUF_UNRESOLVED ? families[kind] : kind;
}

/* Compares the types of two fields, or of the keys or values of the map `used`. Returns the kind of finding, or NULL. */
static const char *compare_types(struct comparer *k, const struct protobuf_field *writer,
                                 const struct protobuf_field *reader,
                                 const struct protobuf_field *used)
{
    enum protobuf_kind was = family_of(writer->kind), is = family_of(reader->kind);

    if ((was == PROTOBUF_MESSAGE) != (is == PROTOBUF_MESSAGE) ||
        protobuf_is_map(writer) != protobuf_is_map(reader)) {
        return "FIELD_KIND_CHANGED";
    }
    if (was != PROTOBUF_MESSAGE) {
        return was == is ? NULL : "FIELD_SCALAR_KIND_CHANGED";
    }
    if (writer->type == NULL || reader->type == NULL) {
        return bytes_equal(writer->type_name, reader->type_name) ? NULL
                                                                 : "FIELD_NAMED_TYPE_CHANGED";
    }
    if (!bytes_equal(local_name(writer->type), local_name(reader->type))) {
        return "FIELD_NAMED_TYPE_CHANGED";
    }
    /* The messages that both schemas declare themselves are compared where they are declared. */
    if (writer->type->is_implicit || reader->type->is_implicit ||
        &writer->type->file->schema != k->c->writer ||
        &reader->type->file->schema != k->c->reader) {
        enqueue(k, writer->type, reader->type, used);
    }
    return NULL;
}

static void compare_field(struct comparer *k, const struct protobuf_field *writer,
                          const struct protobuf_field *reader)
{
    bool are_maps = protobuf_is_map(writer) && protobuf_is_map(reader);
    enum protobuf_kind family = family_of(reader->kind);
    const char *kind = NULL;

    for (int32_t i = 0; kind == NULL && i < (are_maps ? 2 : 1); i++) {
        kind = compare_types(k, are_maps ? writer->type->fields.at[i] : writer,
                             are_maps ? reader->type->fields.at[i] : reader, reader);
    }
    if (kind != NULL) {
        report_field(k, kind, reader, change(k, type_text(k, writer), type_text(k, reader)));
    } else if (family != PROTOBUF_MESSAGE && family != PROTOBUF_STRING &&
               writer->label != reader->label && writer->label != PROTOBUF_NO_LABEL &&
               reader->label != PROTOBUF_NO_LABEL) {
        report_field(k, "FIELD_NUMERIC_LABEL_CHANGED", reader,
                     change(k, bytes_of(protobuf_label_name(writer->label)),
                            bytes_of(protobuf_label_name(reader->label))));
    }
}

/* Fields that the writer could set together must not exclude each other in the reader. */
static void compare_oneof(struct comparer *k, const struct protobuf_oneof *oneof)
{
    const struct protobuf_field *first = NULL, *conflicting = NULL;
    int32_t from_outside = 0;

    for (int32_t i = 0; i < oneof->fields.count; i++) {
        const struct protobuf_field *member = oneof->fields.at[i];
        const struct protobuf_field *written = protobuf_field_of(k->pair->writer, member->number);

        if (written == NULL) {
            continue;
        }
        from_outside += written->oneof == NULL;
        if (first == NULL) {
            first = written;
        } else if (written->oneof == NULL || written->oneof != first->oneof) {
            conflicting = written;
        }
    }
    if (conflicting != NULL) {
        report(k,
               from_outside > 1 ? "MULTIPLE_FIELDS_MOVED_TO_ONEOF"
                                : "FIELD_MOVED_TO_EXISTING_ONEOF",
               path_of(k, k->pair->reader, oneof, NULL),
               arena_format(k->scratch, "`%.*s` and `%.*s` %s the oneof `%.*s.%.*s`",
                            BYTES_ARG(first->name), BYTES_ARG(conflicting->name),
                            k->c->reader_is_newer ? "could be set together, but are now both in"
                                                  : "can now be set together, but were both in",
                            BYTES_ARG(local_name(k->pair->reader)), BYTES_ARG(oneof->name)));
    }
}

/* A oneof may disappear as a whole, but may not lose some of its members. */
static void compare_lost_members(struct comparer *k, const struct protobuf_oneof *oneof,
                                 struct protobuf_list reader_oneofs)
{
    bool survives = protobuf_search(reader_oneofs, oneof, protobuf_by_name) != NULL;

    for (int32_t i = 0; !survives && i < oneof->fields.count; i++) {
        const struct protobuf_field *member = oneof->fields.at[i];

        survives = protobuf_field_of(k->pair->reader, member->number) != NULL;
    }
    for (int32_t i = 0; survives && !is_full(k) && i < oneof->fields.count; i++) {
        const struct protobuf_field *member = oneof->fields.at[i];

        if (protobuf_field_of(k->pair->reader, member->number) == NULL) {
            report_field(k, "ONEOF_FIELD_REMOVED", member,
                         arena_format(k->scratch, "was %s the oneof `%.*s`",
                                      k->c->reader_is_newer ? "removed from" : "added to",
                                      BYTES_ARG(oneof->name)));
        }
    }
}

static void compare_fields(struct comparer *k, bool of_reader)
{
    const struct protobuf_type *own = of_reader ? k->pair->reader : k->pair->writer;
    const struct protobuf_type *other = of_reader ? k->pair->writer : k->pair->reader;

    for (int32_t i = 0; i < own->by_number.count && !is_full(k); i++) {
        const struct protobuf_field *field = own->by_number.at[i];
        const struct protobuf_field *match = protobuf_field_of(other, field->number);

        if (match != NULL && of_reader) {
            compare_field(k, match, field);
        } else if (match == NULL && field->label == PROTOBUF_REQUIRED) {
            report_field(k, of_reader ? "REQUIRED_FIELD_ADDED" : "REQUIRED_FIELD_REMOVED", field,
                         arena_format(k->scratch, "is required and was %s", verb(k, of_reader)));
        }
    }
}

static void compare_nested(struct comparer *k)
{
    struct protobuf_list written = k->pair->writer->explicit_messages;
    struct protobuf_list known =
        protobuf_sorted(k->scratch, k->pair->reader->explicit_messages, protobuf_by_name);

    for (int32_t i = 0; i < written.count && !is_full(k); i++) {
        const struct protobuf_type *message = written.at[i];
        const struct protobuf_type *match = protobuf_search(known, message, protobuf_by_name);

        if (match != NULL) {
            enqueue(k, message, match, NULL);
        } else if (!message->is_map_entry) {
            report(k, "MESSAGE_REMOVED", path_of(k, message, NULL, NULL),
                   arena_format(k->scratch, "the message `%.*s` was %s",
                                BYTES_ARG(local_name(message)), verb(k, false)));
        }
    }
}

static void compare_pair(struct comparer *k)
{
    const struct protobuf_type *writer = k->pair->writer, *reader = k->pair->reader;
    struct protobuf_list reader_oneofs =
        protobuf_sorted(k->scratch, reader->oneofs, protobuf_by_name);

    for (int32_t i = 0; i < reader->oneofs.count && !is_full(k); i++) {
        compare_oneof(k, reader->oneofs.at[i]);
    }
    for (int32_t i = 0; i < writer->oneofs.count; i++) {
        compare_lost_members(k, writer->oneofs.at[i], reader_oneofs);
    }
    compare_fields(k, false);
    compare_fields(k, true);
    compare_nested(k);
}

static struct bytes package_text(const struct protobuf_file *file)
{
    return file->package.len > 0 ? file->package : BYTES("none");
}

static int64_t steps_of(const struct protobuf_type *message)
{
    return STEPS_PER_MEMBER * ((int64_t)1 + message->fields.count + message->oneofs.count +
                               message->explicit_messages.count);
}

enum err protobuf_compare(struct schema_comparison *c, struct arena *scratch)
{
    const struct protobuf_file *writer = protobuf_file_of(c->writer);
    const struct protobuf_file *reader = protobuf_file_of(c->reader);
    struct comparer k = {.c = c, .scratch = scratch};
    int64_t spent = 0;

    c->finding_count = 0;
    if (!bytes_equal(writer->package, reader->package)) {
        add_finding(
            &k, "PACKAGE_CHANGED", BYTES("#/"),
            arena_format(scratch, "the package %.*s",
                         BYTES_ARG(change(&k, package_text(writer), package_text(reader)))));
    }
    enqueue(&k, &writer->top, &reader->top, NULL);
    for (int32_t i = 0; i < k.queue.count && !is_full(&k) && spent <= STEPS_MAX; i++) {
        k.pair = k.queue.at[i];
        spent += steps_of(k.pair->writer) + steps_of(k.pair->reader);
        compare_pair(&k);
    }
    map_deinit(&k.queued);
    c->steps = spent;
    if (spent > STEPS_MAX) {
        return fail(ERR_LIMIT, "the schemas are too complex to compare");
    }
    return protobuf_unless_exhausted(scratch, OK);
}

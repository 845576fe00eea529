/* protocol/registry/protobuf/descriptor_options.c: the options that are carried between descriptors and text.
 *
 * The tables hold the options that Confluent converts, in the order in which it prints them. Custom options are not among them.
 */
#include "protocol/registry/protobuf/descriptor_internal.h"

#include "protocol/registry/protobuf/lexer.h"

enum {
    IS_REPEATED = 1 << 0,
    IS_EXTENSION = 1 << 1,
    OMITS_EMPTY = 1 << 2,
    IS_EDITIONS_ONLY = 1 << 3, /* libraries refuse it in proto2 and proto3, so it is not written */
    META_NUMBER = 1088,
};

/* A table ends with an entry that has no name. */
struct known_option {
    const char *name;
    int32_t number;
    enum protobuf_kind kind;
    /* The names of an enum's values, each followed by a space. They are numbered from 0, or from a number that precedes them. */
    const char *values;
    const struct known_option *members;
    uint32_t flags;
};

#define KNOWN(name_, number_, kind_) .name = (name_), .number = (number_), .kind = PROTOBUF_##kind_
#define FEATURES(number) \
    KNOWN("features", number, MESSAGE), .members = features, .flags = IS_EDITIONS_ONLY
#define META(name)                                                   \
    KNOWN("confluent." name, META_NUMBER, MESSAGE), .members = meta, \
                                                    .flags = IS_EXTENSION | OMITS_EMPTY

static const char editions[] =
    "900 EDITION_LEGACY 998 EDITION_PROTO2 EDITION_PROTO3 EDITION_2023 EDITION_2024 9999 "
    "EDITION_UNSTABLE ";

static const struct known_option features[] = {
    {KNOWN("field_presence", 1, ENUM),
     .values = "FIELD_PRESENCE_UNKNOWN EXPLICIT IMPLICIT LEGACY_REQUIRED "},
    {KNOWN("enum_type", 2, ENUM), .values = "ENUM_TYPE_UNKNOWN OPEN CLOSED "},
    {KNOWN("repeated_field_encoding", 3, ENUM),
     .values = "REPEATED_FIELD_ENCODING_UNKNOWN PACKED EXPANDED "},
    {KNOWN("utf8_validation", 4, ENUM), .values = "UTF8_VALIDATION_UNKNOWN 2 VERIFY NONE "},
    {KNOWN("message_encoding", 5, ENUM),
     .values = "MESSAGE_ENCODING_UNKNOWN LENGTH_PREFIXED DELIMITED "},
    {KNOWN("json_format", 6, ENUM), .values = "JSON_FORMAT_UNKNOWN ALLOW LEGACY_BEST_EFFORT "},
    {0}};
static const struct known_option feature_support[] = {
    {KNOWN("edition_introduced", 1, ENUM), .values = editions},
    {KNOWN("edition_deprecated", 2, ENUM), .values = editions},
    {KNOWN("deprecation_warning", 3, STRING)},
    {KNOWN("edition_removed", 4, ENUM), .values = editions},
    {0}};
static const struct known_option edition_default[] = {
    {KNOWN("edition", 3, ENUM), .values = editions}, {KNOWN("value", 2, STRING)}, {0}};
static const struct known_option declaration[] = {
    {KNOWN("number", 1, INT32)},  {KNOWN("full_name", 2, STRING)}, {KNOWN("type", 3, STRING)},
    {KNOWN("reserved", 5, BOOL)}, {KNOWN("repeated", 6, BOOL)},    {0}};
static const struct known_option parameter[] = {
    {KNOWN("key", 1, STRING)}, {KNOWN("value", 2, STRING)}, {0}};
static const struct known_option rule[] = {{KNOWN("name", 1, STRING), .flags = OMITS_EMPTY},
                                           {KNOWN("doc", 2, STRING), .flags = OMITS_EMPTY},
                                           {KNOWN("expr", 3, STRING), .flags = OMITS_EMPTY},
                                           {KNOWN("sql", 4, STRING), .flags = OMITS_EMPTY},
                                           {0}};
static const struct known_option meta[] = {
    {KNOWN("doc", 1, STRING), .flags = OMITS_EMPTY},
    {KNOWN("params", 2, MESSAGE), .members = parameter, .flags = IS_REPEATED},
    {KNOWN("tags", 3, STRING), .flags = IS_REPEATED},
    {KNOWN("rules", 4, MESSAGE), .members = rule, .flags = IS_REPEATED | OMITS_EMPTY},
    {0}};

static const struct known_option file_options[] = {
    {KNOWN("java_package", 1, STRING)},
    {KNOWN("java_outer_classname", 8, STRING)},
    {KNOWN("java_multiple_files", 10, BOOL)},
    {KNOWN("java_generate_equals_and_hash", 20, BOOL)},
    {KNOWN("java_string_check_utf8", 27, BOOL)},
    {KNOWN("optimize_for", 9, ENUM), .values = "1 SPEED CODE_SIZE LITE_RUNTIME "},
    {KNOWN("go_package", 11, STRING)},
    {KNOWN("cc_generic_services", 16, BOOL)},
    {KNOWN("java_generic_services", 17, BOOL)},
    {KNOWN("py_generic_services", 18, BOOL)},
    {KNOWN("deprecated", 23, BOOL)},
    {KNOWN("cc_enable_arenas", 31, BOOL)},
    {KNOWN("objc_class_prefix", 36, STRING)},
    {KNOWN("csharp_namespace", 37, STRING)},
    {KNOWN("swift_prefix", 39, STRING)},
    {KNOWN("php_class_prefix", 40, STRING)},
    {KNOWN("php_namespace", 41, STRING)},
    {KNOWN("php_metadata_namespace", 44, STRING)},
    {KNOWN("ruby_package", 45, STRING)},
    {FEATURES(50)},
    {META("file_meta")},
    {0}};
static const struct known_option message_options[] = {
    {KNOWN("no_standard_descriptor_accessor", 2, BOOL)},
    {KNOWN("deprecated", 3, BOOL)},
    {KNOWN("map_entry", 7, BOOL)},
    {FEATURES(12)},
    {META("message_meta")},
    {0}};
static const struct known_option field_options[] = {
    {KNOWN("ctype", 1, ENUM), .values = "STRING CORD STRING_PIECE "},
    {KNOWN("packed", 2, BOOL)},
    {KNOWN("jstype", 6, ENUM), .values = "JS_NORMAL JS_STRING JS_NUMBER "},
    {KNOWN("deprecated", 3, BOOL)},
    {KNOWN("debug_redact", 16, BOOL)},
    {KNOWN("retention", 17, ENUM),
     .values = "RETENTION_UNKNOWN RETENTION_RUNTIME RETENTION_SOURCE "},
    {KNOWN("targets", 19, ENUM), .flags = IS_REPEATED,
     .values = "TARGET_TYPE_UNKNOWN TARGET_TYPE_FILE TARGET_TYPE_EXTENSION_RANGE "
               "TARGET_TYPE_MESSAGE TARGET_TYPE_FIELD TARGET_TYPE_ONEOF TARGET_TYPE_ENUM "
               "TARGET_TYPE_ENUM_ENTRY TARGET_TYPE_SERVICE TARGET_TYPE_METHOD "},
    {KNOWN("edition_defaults", 20, MESSAGE), .members = edition_default, .flags = IS_REPEATED},
    {FEATURES(21)},
    {KNOWN("feature_support", 22, MESSAGE), .members = feature_support},
    {META("field_meta")},
    {0}};
static const struct known_option oneof_options[] = {{FEATURES(1)}, {0}};
static const struct known_option range_options[] = {
    {KNOWN("declaration", 2, MESSAGE), .members = declaration, .flags = IS_REPEATED},
    {FEATURES(50)},
    {KNOWN("verification", 3, ENUM), .values = "DECLARATION UNVERIFIED "},
    {0}};
static const struct known_option enum_options[] = {{KNOWN("allow_alias", 2, BOOL)},
                                                   {KNOWN("deprecated", 3, BOOL)},
                                                   {FEATURES(7)},
                                                   {META("enum_meta")},
                                                   {0}};
static const struct known_option value_options[] = {
    {KNOWN("deprecated", 1, BOOL)},
    {KNOWN("debug_redact", 3, BOOL)},
    {FEATURES(2)},
    {KNOWN("feature_support", 4, MESSAGE), .members = feature_support},
    {META("enum_value_meta")},
    {0}};
static const struct known_option service_options[] = {
    {KNOWN("deprecated", 33, BOOL)}, {FEATURES(34)}, {0}};
static const struct known_option method_options[] = {
    {KNOWN("deprecated", 33, BOOL)},
    {KNOWN("idempotency_level", 34, ENUM),
     .values = "IDEMPOTENCY_UNKNOWN NO_SIDE_EFFECTS IDEMPOTENT "},
    {FEATURES(35)},
    {0}};

/* Indexed by enum protobuf_options_of. */
static const struct known_option *const tables[] = {file_options,  message_options, field_options,
                                                    oneof_options, range_options,   enum_options,
                                                    value_options, service_options, method_options};

/* Walks the `values` of a known enum. */
struct enum_walk {
    struct bytes rest, name;
    int64_t number;
};

static struct enum_walk walk_of(const struct known_option *known)
{
    return (struct enum_walk){.rest = bytes_of(known->values), .number = -1};
}

static bool next_value(struct enum_walk *w)
{
    while (w->rest.len > 0) {
        uint64_t number = 0;

        w->name = bytes_take_until(&w->rest, ' ');
        if (!protobuf_parse_integer(w->name, &number)) {
            w->number++;
            return true;
        }
        w->number = (int64_t)number - 1;
    }
    return false;
}

/* Returns an empty result if the enum has no such value. */
static struct bytes value_name(const struct known_option *known, uint64_t number)
{
    for (struct enum_walk w = walk_of(known); next_value(&w);) {
        if ((uint64_t)w.number == number) {
            return w.name;
        }
    }
    return BYTES("");
}

static struct protobuf_list read_members(struct descriptor_reader *d,
                                         const struct known_option *table, struct bytes encoded,
                                         bool is_nested);

/* Confluent prints the value of these two parameters of a decimal before the key. */
static void order_parameter(struct protobuf_list items)
{
    if (items.count == 2 && (protobuf_option_is(items, "key", "precision") ||
                             protobuf_option_is(items, "key", "scale"))) {
        void *key = items.at[0];

        items.at[0] = items.at[1];
        items.at[1] = key;
    }
}

/* Returns NULL if the value is dropped. */
static struct protobuf_option *read_option(struct descriptor_reader *d,
                                           const struct known_option *known,
                                           const struct protobuf_item *item)
{
    struct protobuf_option *option = ARENA_NEW(d->arena, struct protobuf_option);

    if (option == NULL || item->wire != protobuf_wire_of(known->kind)) {
        return NULL;
    }
    option->name = bytes_of(known->name);
    option->is_extension = (known->flags & IS_EXTENSION) != 0;
    option->kind = PROTOBUF_OPTION_WORD;
    if (known->kind == PROTOBUF_MESSAGE) {
        option->kind = PROTOBUF_OPTION_MAP;
        option->items = read_members(d, known->members, item->bytes, true);
        order_parameter(option->items);
    } else if (known->kind == PROTOBUF_STRING) {
        option->kind = PROTOBUF_OPTION_STRING;
        option->text = item->bytes;
    } else if (known->kind == PROTOBUF_ENUM) {
        option->text = value_name(known, item->bits);
    } else if (known->kind == PROTOBUF_BOOL) {
        option->text = item->bits != 0 ? BYTES("true") : BYTES("false");
    } else {
        option->text = arena_format(d->arena, "%d", (int32_t)item->bits);
    }
    bool is_empty = option->text.len == 0 && option->items.count == 0;

    return is_empty && ((known->flags & OMITS_EMPTY) != 0 || known->kind == PROTOBUF_ENUM) ? NULL
                                                                                           : option;
}

/* The occurrences of a singular message merge. protoc 3 writes one for each assignment such as `(a).b = 1`. */
static struct bytes merged_parts(struct descriptor_reader *d, struct bytes encoded, int32_t number)
{
    struct varint_reader r = protobuf_reader_of(encoded);
    uint8_t *at = arena_alloc(d->arena, encoded.len);
    struct protobuf_item item;
    size_t len = 0;

    while (at != NULL && protobuf_descriptor_next(d, &r, number, &item)) {
        if (item.bytes.len > 0) {
            memcpy(at + len, item.bytes.at, item.bytes.len);
            len += item.bytes.len;
        }
    }
    return (struct bytes){at, len};
}

/* A repeated field becomes one list inside an option's value, but several options at the top level. */
static struct protobuf_list read_members(struct descriptor_reader *d,
                                         const struct known_option *table, struct bytes encoded,
                                         bool is_nested)
{
    struct protobuf_list members = {0};

    for (const struct known_option *known = table; encoded.len > 0 && known->name != NULL;
         known++) {
        struct varint_reader r = protobuf_reader_of(encoded);
        bool is_repeated = (known->flags & IS_REPEATED) != 0;
        struct protobuf_list values = {0};
        struct protobuf_item item;

        while (protobuf_descriptor_next(d, &r, known->number, &item)) {
            if (!is_repeated && known->kind == PROTOBUF_MESSAGE) {
                item.bytes = merged_parts(d, encoded, known->number);
                r.at = r.end;
            }
            values.count = is_repeated ? values.count : 0;
            protobuf_list_add(d->arena, &values, read_option(d, known, &item));
        }
        struct protobuf_option *list = is_repeated && is_nested && values.count > 0
                                           ? protobuf_list_new(d->arena, &members, sizeof(*list))
                                           : NULL;

        if (list != NULL) {
            *list = (struct protobuf_option){
                .name = bytes_of(known->name), .kind = PROTOBUF_OPTION_LIST, .items = values};
        }
        for (int32_t i = 0; list == NULL && i < values.count; i++) {
            protobuf_list_add(d->arena, &members, values.at[i]);
        }
    }
    return members;
}

struct protobuf_list protobuf_options_read(struct descriptor_reader *d,
                                           enum protobuf_options_of owner, struct bytes encoded)
{
    return read_members(d, tables[owner], encoded, false);
}

static void write_members(struct protobuf_writer *w, const struct known_option *table,
                          struct protobuf_list options);

static void write_enum(struct protobuf_writer *w, const struct known_option *known,
                       struct bytes name)
{
    for (struct enum_walk walk = walk_of(known); next_value(&walk);) {
        if (bytes_equal(name, walk.name)) {
            protobuf_put_integer(w, known->number, walk.number);
        }
    }
}

/* Leaves out a value of the wrong type. */
static void write_option(struct protobuf_writer *w, const struct known_option *known,
                         const struct protobuf_option *option)
{
    bool is_word = option->kind == PROTOBUF_OPTION_WORD;
    uint64_t integer = 0;

    if (option->kind == PROTOBUF_OPTION_LIST) {
        for (int32_t i = 0; i < option->items.count; i++) {
            write_option(w, known, option->items.at[i]);
        }
    } else if (known->kind == PROTOBUF_MESSAGE && option->kind == PROTOBUF_OPTION_MAP) {
        size_t start = protobuf_begin(w, known->number);

        write_members(w, known->members, option->items);
        protobuf_end(w, start);
    } else if (known->kind == PROTOBUF_STRING && option->text.at != NULL) {
        protobuf_put_bytes(w, known->number, option->text);
    } else if (known->kind == PROTOBUF_BOOL && option->text.at != NULL) {
        protobuf_put_integer(w, known->number, bytes_equal(option->text, BYTES("true")));
    } else if (known->kind == PROTOBUF_ENUM && is_word) {
        write_enum(w, known, option->text);
    } else if (known->kind == PROTOBUF_INT32 && protobuf_parse_integer(option->text, &integer)) {
        protobuf_put_integer(w, known->number, (int64_t)integer);
    }
}

static void write_members(struct protobuf_writer *w, const struct known_option *table,
                          struct protobuf_list options)
{
    for (const struct known_option *known = table; known->name != NULL; known++) {
        for (int32_t i = 0; (known->flags & IS_EDITIONS_ONLY) == 0 && i < options.count; i++) {
            const struct protobuf_option *option = options.at[i];

            if (option->is_extension == ((known->flags & IS_EXTENSION) != 0) &&
                bytes_equal(option->name, bytes_of(known->name))) {
                write_option(w, known, option);
            }
        }
    }
}

void protobuf_options_write(struct protobuf_writer *w, enum protobuf_options_of owner,
                            struct protobuf_list options, int32_t number)
{
    size_t before = w->out->len, start = protobuf_begin(w, number);

    write_members(w, tables[owner], options);
    if (w->out->len == start) {
        w->out->len = before;
    } else {
        protobuf_end(w, start);
    }
}

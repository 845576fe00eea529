/* protocol/registry/protobuf/descriptor_write.c: the serialized form, from which clients build their decoders.
 *
 * As in Confluent, the file is called "default", and the implicit types of maps and groups follow the declared ones, so that a
 * payload's message indexes mean the same in both forms. Type names are always complete, which some libraries require.
 */
#include "protocol/registry/protobuf/descriptor_internal.h"

#include "protocol/registry/protobuf/lexer.h"
#include "protocol/registry/protobuf/normalize.h"

enum { NUMBER_BYTES_MAX = 32 };

struct serializer {
    struct protobuf_writer w;
    struct arena *scratch;
    bool is_proto3;
};

static void write_scope(struct serializer *s, const struct protobuf_type *scope, int32_t messages,
                        int32_t enums);

static void write_options(struct serializer *s, enum protobuf_options_of owner,
                          struct protobuf_list options, int32_t number)
{
    protobuf_options_write(&s->w, owner, protobuf_normalize_options(s->scratch, options), number);
}

static size_t begin_named(struct serializer *s, int32_t number, struct bytes name)
{
    size_t start = protobuf_begin(&s->w, number);

    protobuf_put_bytes(&s->w, DESCRIPTOR_NAME, name);
    return start;
}

static void write_type_name(struct serializer *s, int32_t number, struct bytes written,
                            const struct protobuf_type *type)
{
    protobuf_put_bytes(
        &s->w, number,
        type == NULL ? written : arena_format(s->scratch, ".%.*s", BYTES_ARG(type->full_name)));
}

static void write_default(struct serializer *s, const struct protobuf_field *field)
{
    struct bytes text = field->default_value;

    if (field->kind == PROTOBUF_BYTES) {
        size_t start = protobuf_begin(&s->w, FIELD_DEFAULT);

        s->w.err = s->w.err != OK ? s->w.err : protobuf_escape(text, true, s->w.out);
        protobuf_end(&s->w, start);
        return;
    }
    /* Libraries want decimal numbers, but limit their length, so a long one keeps its exponent. */
    struct bytes plain = protobuf_normalize_number(s->scratch, text);

    protobuf_put_bytes(&s->w, FIELD_DEFAULT,
                       field->kind != PROTOBUF_STRING && plain.len <= NUMBER_BYTES_MAX ? plain
                                                                                       : text);
}

/* `target` is NULL unless the field is an extension; `oneof_index` is -1 outside of oneofs. */
static void write_field(struct serializer *s, int32_t number, const struct protobuf_field *field,
                        const struct protobuf_use *target, int32_t oneof_index)
{
    size_t start = begin_named(s, number, field->name);

    if (target != NULL) {
        write_type_name(s, FIELD_EXTENDEE, target->name, target->type);
    }
    protobuf_put_integer(&s->w, FIELD_NUMBER, field->number);
    protobuf_put_integer(&s->w, FIELD_LABEL, MAX(field->label, PROTOBUF_OPTIONAL));
    if (field->kind != PROTOBUF_UNRESOLVED) {
        protobuf_put_integer(&s->w, FIELD_TYPE, field->kind);
    }
    if (protobuf_scalar_name(field->kind) == NULL) {
        write_type_name(s, FIELD_TYPE_NAME, field->type_name, field->type);
    }
    if (field->default_value.at != NULL && !s->is_proto3) {
        write_default(s, field);
    }
    write_options(s, OPTIONS_OF_FIELD, field->options, FIELD_OPTIONS);
    if (oneof_index >= 0) {
        protobuf_put_integer(&s->w, FIELD_ONEOF_INDEX, oneof_index);
    }
    if (field->json_name.at != NULL) {
        protobuf_put_bytes(&s->w, FIELD_JSON_NAME, field->json_name);
    }
    if (s->is_proto3 && field->label == PROTOBUF_OPTIONAL) {
        protobuf_put_integer(&s->w, FIELD_PROTO3_OPTIONAL, true);
    }
    protobuf_end(&s->w, start);
}

static void write_extensions(struct serializer *s, int32_t number,
                             const struct protobuf_type *scope)
{
    for (int32_t i = 0; i < scope->extends.count; i++) {
        const struct protobuf_extend *extend = scope->extends.at[i];

        for (int32_t j = 0; j < extend->fields.count; j++) {
            write_field(s, number, extend->fields.at[j], &extend->target, -1);
        }
    }
}

static void write_ranges(struct serializer *s, int32_t number, struct protobuf_list ranges,
                         bool is_enum)
{
    for (int32_t i = 0; s->w.err == OK && !s->scratch->exhausted && i < ranges.count; i++) {
        const struct protobuf_range *range = ranges.at[i];

        if (range->name.at != NULL) {
            protobuf_put_bytes(&s->w, is_enum ? ENUM_RESERVED_NAME : MESSAGE_RESERVED_NAME,
                               range->name);
            continue;
        }
        size_t start = protobuf_begin(&s->w, number);

        protobuf_put_integer(&s->w, RANGE_START, range->first);
        protobuf_put_integer(&s->w, RANGE_END,
                             is_enum ? range->last : MIN(range->last, PROTOBUF_NUMBER_MAX) + 1);
        write_options(s, OPTIONS_OF_RANGE, range->options, RANGE_OPTIONS);
        protobuf_end(&s->w, start);
    }
}

static void write_enum(struct serializer *s, int32_t number, const struct protobuf_type *type)
{
    size_t start = begin_named(s, number, type->name);

    for (int32_t i = 0; i < type->fields.count; i++) {
        const struct protobuf_field *value = type->fields.at[i];
        size_t value_start = begin_named(s, ENUM_VALUE, value->name);

        protobuf_put_integer(&s->w, VALUE_NUMBER, value->number);
        write_options(s, OPTIONS_OF_VALUE, value->options, VALUE_OPTIONS);
        protobuf_end(&s->w, value_start);
    }
    write_options(s, OPTIONS_OF_ENUM, type->options, ENUM_OPTIONS);
    write_ranges(s, ENUM_RESERVED_RANGE, type->reserved, true);
    protobuf_end(&s->w, start);
}

/* An optional field of proto3 is the only member of a oneof. Those oneofs follow the declared ones. */
static void write_oneofs(struct serializer *s, const struct protobuf_type *message)
{
    struct protobuf_list declared = protobuf_sorted(s->scratch, message->oneofs, protobuf_by_name);

    for (int32_t i = 0; i < message->oneofs.count; i++) {
        const struct protobuf_oneof *oneof = message->oneofs.at[i];

        protobuf_end(&s->w, begin_named(s, MESSAGE_ONEOF, oneof->name));
    }
    for (int32_t i = 0; s->is_proto3 && i < message->fields.count; i++) {
        const struct protobuf_field *field = message->fields.at[i];

        if (field->label != PROTOBUF_OPTIONAL) {
            continue;
        }
        struct bytes name = arena_format(s->scratch, "_%.*s", BYTES_ARG(field->name));

        while (name.at != NULL &&
               (protobuf_search(message->by_name, &name, protobuf_by_name) != NULL ||
                protobuf_search(declared, &name, protobuf_by_name) != NULL)) {
            name = arena_format(s->scratch, "X%.*s", BYTES_ARG(name));
        }
        protobuf_end(&s->w, begin_named(s, MESSAGE_ONEOF, name));
    }
}

static void write_message(struct serializer *s, int32_t number, const struct protobuf_type *message)
{
    struct protobuf_option map_entry = {
        .name = BYTES("map_entry"), .text = BYTES("true"), .kind = PROTOBUF_OPTION_WORD};
    void *entry_options[] = {&map_entry};
    size_t start = begin_named(s, number, message->name);
    int32_t oneof_count = message->oneofs.count;

    for (int32_t i = 0; i < message->fields.count; i++) {
        const struct protobuf_field *field = message->fields.at[i];
        int32_t oneof_index = field->oneof != NULL ? field->oneof->index : -1;

        if (s->is_proto3 && field->label == PROTOBUF_OPTIONAL) {
            oneof_index = oneof_count++;
        }
        write_field(s, MESSAGE_FIELD, field, NULL, oneof_index);
    }
    write_scope(s, message, MESSAGE_MESSAGE, MESSAGE_ENUM);
    write_ranges(s, MESSAGE_EXTENSION_RANGE, message->extension_ranges, false);
    write_extensions(s, MESSAGE_EXTENSION, message);
    write_options(s, OPTIONS_OF_MESSAGE,
                  message->is_map_entry && message->is_implicit
                      ? (struct protobuf_list){entry_options, 1, 1}
                      : message->options,
                  MESSAGE_OPTIONS);
    write_oneofs(s, message);
    write_ranges(s, MESSAGE_RESERVED_RANGE, message->reserved, false);
    protobuf_end(&s->w, start);
}

static void write_scope(struct serializer *s, const struct protobuf_type *scope, int32_t messages,
                        int32_t enums)
{
    for (int32_t i = 0; i < scope->explicit_messages.count; i++) {
        write_message(s, messages, scope->explicit_messages.at[i]);
    }
    for (int32_t i = 0; i < scope->messages.count; i++) {
        const struct protobuf_type *message = scope->messages.at[i];

        if (message->is_implicit) {
            write_message(s, messages, message);
        }
    }
    for (int32_t i = 0; i < scope->types.count; i++) {
        const struct protobuf_type *type = scope->types.at[i];

        if (type->is_enum) {
            write_enum(s, enums, type);
        }
    }
}

static void write_service(struct serializer *s, const struct protobuf_service *service)
{
    size_t start = begin_named(s, FILE_SERVICE, service->name);

    for (int32_t i = 0; i < service->methods.count; i++) {
        const struct protobuf_method *method = service->methods.at[i];
        size_t method_start = begin_named(s, SERVICE_METHOD, method->name);

        write_type_name(s, METHOD_INPUT, method->request.name, method->request.type);
        write_type_name(s, METHOD_OUTPUT, method->response.name, method->response.type);
        write_options(s, OPTIONS_OF_METHOD, method->options, METHOD_OPTIONS);
        if (method->streams_requests) {
            protobuf_put_integer(&s->w, METHOD_CLIENT_STREAMS, true);
        }
        if (method->streams_responses) {
            protobuf_put_integer(&s->w, METHOD_SERVER_STREAMS, true);
        }
        protobuf_end(&s->w, method_start);
    }
    write_options(s, OPTIONS_OF_SERVICE, service->options, SERVICE_OPTIONS);
    protobuf_end(&s->w, start);
}

/* Libraries refuse an import that they cannot find or that appears twice. */
static struct protobuf_list usable_imports(struct arena *scratch, struct protobuf_list imports)
{
    struct protobuf_list sorted = protobuf_sorted(scratch, imports, protobuf_by_name), usable = {0};

    for (int32_t i = 0; i < imports.count; i++) {
        struct protobuf_import *import = imports.at[i];

        if (import->file != NULL && protobuf_search(sorted, import, protobuf_by_name) == import) {
            protobuf_list_add(scratch, &usable, import);
        }
    }
    return usable;
}

enum err protobuf_descriptor_write(const struct protobuf_file *file, struct arena *scratch,
                                   struct buf *out)
{
    struct serializer s = {
        .w = {.out = out}, .scratch = scratch, .is_proto3 = file->syntax == PROTOBUF_PROTO3};
    struct protobuf_list imports = usable_imports(scratch, file->imports);

    protobuf_put_bytes(&s.w, DESCRIPTOR_NAME, BYTES("default"));
    if (file->package.len > 0) {
        protobuf_put_bytes(&s.w, FILE_PACKAGE, file->package);
    }
    for (int32_t i = 0; i < imports.count; i++) {
        protobuf_put_bytes(&s.w, FILE_DEPENDENCY,
                           ((const struct protobuf_import *)imports.at[i])->path);
    }
    write_scope(&s, &file->top, FILE_MESSAGE, FILE_ENUM);
    for (int32_t i = 0; i < file->services.count; i++) {
        write_service(&s, file->services.at[i]);
    }
    write_extensions(&s, FILE_EXTENSION, &file->top);
    write_options(&s, OPTIONS_OF_FILE, file->top.options, FILE_OPTIONS);
    for (int32_t i = 0; i < imports.count; i++) {
        if (((const struct protobuf_import *)imports.at[i])->is_public) {
            protobuf_put_integer(&s.w, FILE_PUBLIC_DEPENDENCY, i);
        }
    }
    if (file->syntax != PROTOBUF_NO_SYNTAX) {
        protobuf_put_bytes(&s.w, FILE_SYNTAX, s.is_proto3 ? BYTES("proto3") : BYTES("proto2"));
    }
    return s.w.err;
}

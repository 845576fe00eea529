/* protocol/registry/protobuf/descriptor_read.c: a FileDescriptorProto as a tree, converted as Confluent converts it.
 *
 * The tree is only printed; the schema is then parsed from that text. Map entries and groups become ordinary nested messages.
 * A descriptor with editions becomes proto2, with its features as options.
 */
#include "protocol/registry/protobuf/descriptor_internal.h"

#include "protocol/registry/protobuf/lexer.h"
#include "protocol/registry/protobuf/normalize.h"

bool protobuf_descriptor_next(struct descriptor_reader *d, struct varint_reader *r, int32_t number,
                              struct protobuf_item *item)
{
    while (d->err == OK && !d->arena->exhausted && r->at < r->end) {
        d->err = protobuf_read_item(r, item, 0);
        if (d->err == OK && item->number == number) {
            return true;
        }
    }
    return false;
}

struct protobuf_item protobuf_descriptor_get(struct descriptor_reader *d, struct bytes message,
                                             int32_t number)
{
    struct varint_reader r = protobuf_reader_of(message);
    struct protobuf_item item, last = {0};

    while (protobuf_descriptor_next(d, &r, number, &item)) {
        last = item;
    }
    return last;
}

static struct bytes get_bytes(struct descriptor_reader *d, struct bytes message, int32_t number)
{
    return protobuf_descriptor_get(d, message, number).bytes;
}

static int32_t get_int32(struct descriptor_reader *d, struct bytes message, int32_t number)
{
    return (int32_t)protobuf_descriptor_get(d, message, number).bits;
}

static void require(struct descriptor_reader *d, bool condition, const char *problem)
{
    if (!condition && d->err == OK) {
        d->err = fail(ERR_MALFORMED, "%s", problem);
    }
}

static struct bytes get_identifier(struct descriptor_reader *d, struct bytes message)
{
    struct bytes name = get_bytes(d, message, DESCRIPTOR_NAME);

    require(d, protobuf_is_identifier(name), "the name of a declaration is missing or invalid");
    return name;
}

static struct bytes get_name(struct descriptor_reader *d, struct bytes message, int32_t number)
{
    struct bytes name = get_bytes(d, message, number);

    require(d, protobuf_is_name(name), "the name of a type or package is missing or invalid");
    return name;
}

/* Moves to the next field with this number, and adds a cleared item for it to `list`. NULL at the end. */
#define NEXT_NEW(d, r, number, item, list, type)             \
    (protobuf_descriptor_next(d, r, number, item)            \
         ? protobuf_list_new((d)->arena, list, sizeof(type)) \
         : NULL)

/* A descriptor holds the default of a bytes field in escaped form. */
static struct bytes unescaped(struct descriptor_reader *d, struct bytes text)
{
    struct buf content;

    buf_init(&content, text.len);

    enum err e = protobuf_unescape(text, true, &content);

    d->arena->exhausted = d->arena->exhausted || e == ERR_NOMEM;
    require(d, e == OK, "the default of a bytes field has an invalid escape");
    text = arena_copy(d->arena, buf_view(&content));
    buf_deinit(&content);
    return text;
}

static void read_field(struct descriptor_reader *d, struct bytes encoded, bool is_proto3,
                       struct protobuf_field *field)
{
    int32_t label = get_int32(d, encoded, FIELD_LABEL), kind = get_int32(d, encoded, FIELD_TYPE);

    field->name = get_identifier(d, encoded);
    field->number = get_int32(d, encoded, FIELD_NUMBER);
    if (get_bytes(d, encoded, FIELD_TYPE_NAME).len > 0) {
        field->type_name = get_name(d, encoded, FIELD_TYPE_NAME);
    } else if (kind > 0 && kind < PROTOBUF_KIND_COUNT &&
               protobuf_scalar_name((enum protobuf_kind)kind) != NULL) {
        field->kind = (enum protobuf_kind)kind;
        field->type_name = bytes_of(protobuf_scalar_name(field->kind));
    } else {
        require(d, false, "a field has no type");
    }
    if (label == PROTOBUF_REPEATED || (label == PROTOBUF_REQUIRED && !is_proto3)) {
        field->label = (enum protobuf_label)label;
    } else if (!is_proto3 || get_int32(d, encoded, FIELD_PROTO3_OPTIONAL) != 0) {
        field->label = PROTOBUF_OPTIONAL;
    }
    field->json_name = get_bytes(d, encoded, FIELD_JSON_NAME);
    field->default_value = is_proto3 ? BYTES_NULL : get_bytes(d, encoded, FIELD_DEFAULT);
    if (field->kind == PROTOBUF_BYTES && field->default_value.len > 0) {
        field->default_value = unescaped(d, field->default_value);
    }
    field->options =
        protobuf_options_read(d, OPTIONS_OF_FIELD, get_bytes(d, encoded, FIELD_OPTIONS));
}

static void read_extensions(struct descriptor_reader *d, struct bytes encoded, int32_t number,
                            struct protobuf_type *scope)
{
    struct varint_reader r = protobuf_reader_of(encoded);
    struct protobuf_extend *extend = NULL;
    struct protobuf_item item;

    while ((extend = NEXT_NEW(d, &r, number, &item, &scope->extends, *extend)) != NULL) {
        struct protobuf_field *field = protobuf_list_new(d->arena, &extend->fields, sizeof(*field));

        extend->target.name = get_name(d, item.bytes, FIELD_EXTENDEE);
        if (field != NULL) {
            read_field(d, item.bytes, scope->file->syntax == PROTOBUF_PROTO3, field);
        }
    }
    scope->extends = protobuf_join_extends(d->arena, scope->extends);
}

static void read_fields(struct descriptor_reader *d, struct bytes encoded,
                        struct protobuf_type *message)
{
    struct varint_reader r = protobuf_reader_of(encoded);
    struct protobuf_list oneofs = {0};
    struct protobuf_oneof *oneof = NULL;
    struct protobuf_field *field = NULL;
    struct protobuf_item item;

    while ((oneof = NEXT_NEW(d, &r, MESSAGE_ONEOF, &item, &oneofs, *oneof)) != NULL) {
        oneof->name = get_identifier(d, item.bytes);
        oneof->options =
            protobuf_options_read(d, OPTIONS_OF_ONEOF, get_bytes(d, item.bytes, ONEOF_OPTIONS));
    }
    r = protobuf_reader_of(encoded);
    while ((field = NEXT_NEW(d, &r, MESSAGE_FIELD, &item, &message->fields, *field)) != NULL) {
        struct protobuf_item index = protobuf_descriptor_get(d, item.bytes, FIELD_ONEOF_INDEX);

        read_field(d, item.bytes, message->file->syntax == PROTOBUF_PROTO3, field);
        if (index.number == 0 || get_int32(d, item.bytes, FIELD_PROTO3_OPTIONAL) != 0) {
            continue;
        }
        if (index.bits >= (uint64_t)oneofs.count) {
            require(d, false, "a field belongs to a oneof that is not declared");
            return;
        }
        field->oneof = oneof = oneofs.at[index.bits];
        field->label = PROTOBUF_NO_LABEL;
        protobuf_list_add(d->arena, &oneof->fields, field);
    }
    for (int32_t i = 0; i < oneofs.count;
         i++) { /* the oneofs of proto3's optional fields are empty now */
        oneof = oneofs.at[i];
        protobuf_list_add(d->arena, &message->oneofs, oneof->fields.count > 0 ? oneof : NULL);
    }
}

/* The end of a range is inclusive in enums and exclusive in messages. */
static struct protobuf_list read_ranges(struct descriptor_reader *d, struct bytes encoded,
                                        int32_t number, bool is_enum)
{
    struct varint_reader r = protobuf_reader_of(encoded);
    struct protobuf_list ranges = {0};
    struct protobuf_range *range = NULL;
    struct protobuf_item item;

    while ((range = NEXT_NEW(d, &r, number, &item, &ranges, *range)) != NULL) {
        range->first = get_int32(d, item.bytes, RANGE_START);
        range->last = (int32_t)((uint32_t)get_int32(d, item.bytes, RANGE_END) - !is_enum);
        range->has_end = range->last != range->first;
        if (!is_enum && number == MESSAGE_EXTENSION_RANGE) {
            range->options =
                protobuf_options_read(d, OPTIONS_OF_RANGE, get_bytes(d, item.bytes, RANGE_OPTIONS));
        }
    }
    return ranges;
}

static void read_reserved(struct descriptor_reader *d, struct bytes encoded,
                          struct protobuf_type *type)
{
    struct varint_reader r = protobuf_reader_of(encoded);
    int32_t names = type->is_enum ? ENUM_RESERVED_NAME : MESSAGE_RESERVED_NAME;
    struct protobuf_range *range = NULL;
    struct protobuf_item item;

    type->reserved = read_ranges(
        d, encoded, type->is_enum ? ENUM_RESERVED_RANGE : MESSAGE_RESERVED_RANGE, type->is_enum);
    while ((range = NEXT_NEW(d, &r, names, &item, &type->reserved, *range)) != NULL) {
        range->name = item.bytes;
    }
}

static void read_enum(struct descriptor_reader *d, struct bytes encoded, struct protobuf_type *type)
{
    struct varint_reader r = protobuf_reader_of(encoded);
    struct protobuf_field *value = NULL;
    struct protobuf_item item;

    type->is_enum = true;
    type->name = get_identifier(d, encoded);
    while ((value = NEXT_NEW(d, &r, ENUM_VALUE, &item, &type->fields, *value)) != NULL) {
        value->name = get_identifier(d, item.bytes);
        value->number = get_int32(d, item.bytes, VALUE_NUMBER);
        value->options =
            protobuf_options_read(d, OPTIONS_OF_VALUE, get_bytes(d, item.bytes, VALUE_OPTIONS));
    }
    read_reserved(d, encoded, type);
    type->options = protobuf_options_read(d, OPTIONS_OF_ENUM, get_bytes(d, encoded, ENUM_OPTIONS));
}

/* Reads what both files and messages contain. `depth` is 0 for the file. */
static void read_scope(struct descriptor_reader *d, struct bytes encoded,
                       struct protobuf_type *scope, int32_t depth)
{
    struct varint_reader r = protobuf_reader_of(encoded);
    int32_t messages = depth == 0 ? FILE_MESSAGE : MESSAGE_MESSAGE;
    int32_t enums = depth == 0 ? FILE_ENUM : MESSAGE_ENUM;
    struct protobuf_type *type = NULL;
    struct protobuf_item item;

    if (depth > SCHEMA_NESTING_MAX && d->err == OK) {
        d->err = fail(ERR_LIMIT, "nested more than %d levels deep", SCHEMA_NESTING_MAX);
    }
    while ((type = NEXT_NEW(d, &r, messages, &item, &scope->types, *type)) != NULL) {
        type->file = scope->file;
        type->name = get_identifier(d, item.bytes);
        read_fields(d, item.bytes, type);
        read_reserved(d, item.bytes, type);
        type->extension_ranges = read_ranges(d, item.bytes, MESSAGE_EXTENSION_RANGE, false);
        type->options =
            protobuf_options_read(d, OPTIONS_OF_MESSAGE, get_bytes(d, item.bytes, MESSAGE_OPTIONS));
        read_scope(d, item.bytes, type, depth + 1);
    }
    r = protobuf_reader_of(encoded);
    while ((type = NEXT_NEW(d, &r, enums, &item, &scope->types, *type)) != NULL) {
        read_enum(d, item.bytes, type);
    }
    read_extensions(d, encoded, depth == 0 ? FILE_EXTENSION : MESSAGE_EXTENSION, scope);
}

static void read_service(struct descriptor_reader *d, struct bytes encoded,
                         struct protobuf_service *service)
{
    struct varint_reader r = protobuf_reader_of(encoded);
    struct protobuf_method *method = NULL;
    struct protobuf_item item;

    service->name = get_identifier(d, encoded);
    while ((method = NEXT_NEW(d, &r, SERVICE_METHOD, &item, &service->methods, *method)) != NULL) {
        method->name = get_identifier(d, item.bytes);
        method->request.name = get_name(d, item.bytes, METHOD_INPUT);
        method->response.name = get_name(d, item.bytes, METHOD_OUTPUT);
        method->streams_requests = get_int32(d, item.bytes, METHOD_CLIENT_STREAMS) != 0;
        method->streams_responses = get_int32(d, item.bytes, METHOD_SERVER_STREAMS) != 0;
        method->options =
            protobuf_options_read(d, OPTIONS_OF_METHOD, get_bytes(d, item.bytes, METHOD_OPTIONS));
    }
    service->options =
        protobuf_options_read(d, OPTIONS_OF_SERVICE, get_bytes(d, encoded, SERVICE_OPTIONS));
}

/* Makes an import public, or clears the path of a weak one. */
static void mark_import(struct protobuf_list imports, uint64_t index, int32_t number)
{
    struct protobuf_import *import = index < (uint64_t)imports.count ? imports.at[index] : NULL;

    if (import != NULL && number == FILE_PUBLIC_DEPENDENCY) {
        import->is_public = true;
    } else if (import != NULL) {
        import->path = BYTES_NULL;
    }
}

static void read_imports(struct descriptor_reader *d, struct bytes encoded,
                         struct protobuf_file *file)
{
    struct varint_reader r = protobuf_reader_of(encoded);
    struct protobuf_list imports = {0};
    struct protobuf_import *import = NULL;
    struct protobuf_item item;

    while ((import = NEXT_NEW(d, &r, FILE_DEPENDENCY, &item, &imports, *import)) != NULL) {
        import->path = item.bytes;
    }
    for (int32_t number = FILE_PUBLIC_DEPENDENCY; number <= FILE_WEAK_DEPENDENCY; number++) {
        r = protobuf_reader_of(encoded);
        while (protobuf_descriptor_next(d, &r, number, &item)) {
            struct varint_reader packed = protobuf_reader_of(item.bytes);

            mark_import(imports, item.wire == PROTOBUF_WIRE_VARINT ? item.bits : UINT64_MAX,
                        number);
            while (varint_take_raw(&packed, VARLONG_BYTES_MAX, &item.bits)) {
                mark_import(imports, item.bits, number);
            }
        }
    }
    for (int32_t i = 0; i < imports.count; i++) {
        import = imports.at[i];
        protobuf_list_add(d->arena, &file->imports, import->path.at != NULL ? import : NULL);
    }
}

enum err protobuf_descriptor_read(struct arena *arena, struct bytes descriptor,
                                  struct protobuf_file *file)
{
    struct descriptor_reader reader = {.arena = arena}, *d = &reader;
    struct varint_reader r = protobuf_reader_of(descriptor);
    struct bytes syntax = get_bytes(d, descriptor, FILE_SYNTAX);
    struct protobuf_service *service = NULL;
    struct protobuf_item item;

    file->top.file = file;
    file->syntax = bytes_equal(syntax, BYTES("proto3"))   ? PROTOBUF_PROTO3
                   : bytes_equal(syntax, BYTES("proto2")) ? PROTOBUF_PROTO2
                                                          : PROTOBUF_NO_SYNTAX;
    if (get_bytes(d, descriptor, FILE_PACKAGE).len > 0) {
        file->package = get_name(d, descriptor, FILE_PACKAGE);
    }
    read_imports(d, descriptor, file);
    file->top.options =
        protobuf_options_read(d, OPTIONS_OF_FILE, get_bytes(d, descriptor, FILE_OPTIONS));
    read_scope(d, descriptor, &file->top, 0);
    while ((service = NEXT_NEW(d, &r, FILE_SERVICE, &item, &file->services, *service)) != NULL) {
        read_service(d, item.bytes, service);
    }
    /* Many words are valid base64 and decode to nothing but unknown fields. */
    require(d,
            get_bytes(d, descriptor, DESCRIPTOR_NAME).len > 0 || file->top.types.count > 0 ||
                file->syntax != PROTOBUF_NO_SYNTAX,
            "it has no file name and no types");
    return d->err;
}

/* protocol/registry/protobuf/parse.c: the declarations of a .proto file, by recursive descent.
 *
 * The parser checks the grammar only. Names, numbers and duplicates are checked when the file is linked.
 */
#include "protocol/registry/protobuf/parse.h"

/* Where a field is declared. */
struct field_site {
    struct protobuf_type *scope;  /* receives the type that a map or group declares */
    struct protobuf_list *fields; /* receives the field */
    struct protobuf_oneof *oneof;
    int32_t depth;
};

static void parse_message_body(struct protobuf_lexer *l, struct protobuf_type *message,
                               int32_t depth);

struct protobuf_type *protobuf_add_type(struct arena *arena, struct protobuf_type *scope)
{
    struct protobuf_type *type = protobuf_list_new(arena, &scope->types, sizeof(*type));

    if (type != NULL) {
        type->file = scope->file;
    }
    return type;
}

static struct protobuf_field *parse_typed_field(struct protobuf_lexer *l,
                                                struct protobuf_list *fields)
{
    struct protobuf_field *field = protobuf_list_new(l->arena, fields, sizeof(*field));

    if (field == NULL) {
        return NULL;
    }
    field->place = l->place;
    field->kind = protobuf_scalar_kind(l->text);
    if (field->kind == PROTOBUF_UNRESOLVED) {
        field->type_name = protobuf_take_name(l, "a field type");
    } else {
        field->type_name = bytes_of(protobuf_scalar_name(field->kind));
        protobuf_next(l);
    }
    return field;
}

/* Reads `key, value>`. */
static void parse_map_entry(struct protobuf_lexer *l, struct protobuf_type *entry)
{
    if (!protobuf_is_key_kind(protobuf_scalar_kind(l->text))) {
        protobuf_expected(l, "an integer type, bool or string as the key of a map");
    }
    for (int32_t number = PROTOBUF_MAP_KEY; number <= PROTOBUF_MAP_VALUE; number++) {
        struct protobuf_field *field = parse_typed_field(l, &entry->fields);

        if (field != NULL) {
            field->name = number == PROTOBUF_MAP_KEY ? BYTES("key") : BYTES("value");
            field->number = number;
        }
        protobuf_expect(l, number == PROTOBUF_MAP_KEY ? "," : ">");
    }
}

struct protobuf_field *protobuf_parse_field_head(struct protobuf_lexer *l,
                                                 struct protobuf_type *scope,
                                                 struct protobuf_list *fields)
{
    struct protobuf_field *field = parse_typed_field(l, fields);
    struct protobuf_type *entry = NULL;

    if (field == NULL) {
        return NULL;
    }
    if (bytes_equal(field->type_name, BYTES("map")) && protobuf_accept(l, "<")) {
        entry = protobuf_add_type(l->arena, scope);
    }
    if (entry != NULL) {
        parse_map_entry(l, entry);
    }
    field->name = protobuf_take_identifier(l, "a field name");
    if (entry != NULL) {
        entry->name = arena_format(l->arena, "%.*sEntry",
                                   BYTES_ARG(protobuf_camel_case(l->arena, field->name, true)));
        entry->place = field->place;
        entry->is_implicit = entry->is_map_entry = true;
        field->type = entry;
        field->declares_type = true;
        field->kind = PROTOBUF_MESSAGE;
        field->label = PROTOBUF_REPEATED;
    }
    return field;
}

/* `field` has been read up to its options, with the word `group` as its type. */
static void parse_group(struct protobuf_lexer *l, const struct field_site *site,
                        struct protobuf_field *field)
{
    struct protobuf_type *group = protobuf_add_type(l->arena, site->scope);
    uint8_t *lower = arena_alloc(l->arena, field->name.len);

    if (group == NULL || lower == NULL) {
        return;
    }
    if (site->scope->file->syntax == PROTOBUF_PROTO3) {
        protobuf_syntax_error(l, "proto3 has no groups; use a nested message");
    }
    for (size_t i = 0; i < field->name.len; i++) {
        uint8_t c = field->name.at[i];

        lower[i] = c >= 'A' && c <= 'Z' ? (uint8_t)(c - 'A' + 'a') : c;
    }
    group->name = field->type_name = field->name;
    group->place = field->place;
    group->is_implicit = true;
    field->name.at = lower;
    field->kind = PROTOBUF_GROUP;
    field->type = group;
    field->declares_type = true;
    parse_message_body(l, group, site->depth + 1);
}

static enum protobuf_label parse_label(struct protobuf_lexer *l, const struct field_site *site)
{
    for (enum protobuf_label label = PROTOBUF_OPTIONAL; label <= PROTOBUF_REPEATED; label++) {
        if (!protobuf_peek(l, protobuf_label_name(label))) {
            continue;
        }
        if (site->oneof != NULL) {
            protobuf_syntax_error(l, "a field of a oneof cannot be `%s`; remove the label",
                                  protobuf_label_name(label));
        } else if (label == PROTOBUF_REQUIRED && site->scope->file->syntax == PROTOBUF_PROTO3) {
            protobuf_syntax_error(l, "proto3 has no required fields");
        }
        protobuf_next(l);
        return label;
    }
    return PROTOBUF_NO_LABEL;
}

static void parse_field(struct protobuf_lexer *l, const struct field_site *site)
{
    enum protobuf_label label = parse_label(l, site);
    struct protobuf_field *field = protobuf_parse_field_head(l, site->scope, site->fields);

    if (field == NULL) {
        return;
    }
    if (field->type == NULL) {
        field->label = label;
    } else if (label != PROTOBUF_NO_LABEL || site->oneof != NULL) {
        protobuf_syntax_error(l, "the map `%.*s` cannot have a label or be in a oneof",
                              BYTES_ARG(field->name));
    }
    if (site->oneof != NULL) {
        field->oneof = site->oneof;
        protobuf_list_add(l->arena, &site->oneof->fields, field);
    } else if (field->label == PROTOBUF_NO_LABEL && site->scope->file->syntax != PROTOBUF_PROTO3) {
        protobuf_syntax_error(l,
                              "`%.*s` needs `optional`, `required` or `repeated`, "
                              "unless the file begins with `syntax = \"proto3\";`",
                              BYTES_ARG(field->name));
    }
    protobuf_expect(l, "=");
    field->number = protobuf_take_int32(l, "a field number");
    protobuf_parse_option_list(l, &field->options, field);
    if (bytes_equal(field->type_name, BYTES("group"))) {
        parse_group(l, site, field);
    } else {
        protobuf_expect(l, ";");
    }
}

/* Reads the rest of a `reserved` or `extensions` statement. */
static void parse_ranges(struct protobuf_lexer *l, struct protobuf_type *type,
                         struct protobuf_list *ranges)
{
    struct protobuf_list options = {0};
    int32_t first = ranges->count;

    do {
        struct protobuf_range *range = protobuf_list_new(l->arena, ranges, sizeof(*range));

        if (range == NULL) {
            return;
        }
        range->continues = ranges->count - 1 > first;
        if (ranges == &type->reserved && l->token == PROTOBUF_TOKEN_STRING) {
            range->name = protobuf_take_string(l, false);
            continue;
        }
        range->first = range->last = protobuf_take_int32(l, "a number");
        range->has_end = protobuf_accept(l, "to");
        if (range->has_end) {
            range->last =
                protobuf_accept(l, "max") ? INT32_MAX : protobuf_take_int32(l, "a number or `max`");
        }
    } while (protobuf_accept(l, ","));
    if (ranges == &type->extension_ranges) {
        protobuf_parse_option_list(l, &options, NULL);
    }
    for (int32_t i = first; i < ranges->count; i++) {
        ((struct protobuf_range *)ranges->at[i])->options = options;
    }
    protobuf_expect(l, ";");
}

/* Reads an option or an empty statement, if one follows. */
static bool parse_common(struct protobuf_lexer *l, struct protobuf_list *options)
{
    if (protobuf_accept(l, "option")) {
        protobuf_parse_option(l, options);
        return true;
    }
    return protobuf_accept(l, ";");
}

static void parse_enum_body(struct protobuf_lexer *l, struct protobuf_type *type)
{
    protobuf_expect(l, "{");
    while (protobuf_until(l, "}")) {
        if (protobuf_accept(l, "reserved")) {
            parse_ranges(l, type, &type->reserved);
        } else if (!parse_common(l, &type->options)) {
            struct protobuf_field *value =
                protobuf_list_new(l->arena, &type->fields, sizeof(*value));

            if (value == NULL) {
                return;
            }
            value->place = l->place;
            value->name = protobuf_take_identifier(l, "the name of an enum value");
            protobuf_expect(l, "=");
            value->number = protobuf_take_int32(l, "a number");
            protobuf_parse_option_list(l, &value->options, NULL);
            protobuf_expect(l, ";");
        }
    }
}

static void parse_oneof(struct protobuf_lexer *l, struct protobuf_type *message, int32_t depth)
{
    struct protobuf_oneof *oneof = protobuf_list_new(l->arena, &message->oneofs, sizeof(*oneof));

    if (oneof == NULL) {
        return;
    }
    oneof->index = message->oneofs.count - 1;
    oneof->name = protobuf_take_identifier(l, "the name of the oneof");
    protobuf_expect(l, "{");
    while (protobuf_until(l, "}")) {
        if (!parse_common(l, &oneof->options)) {
            parse_field(l, &(struct field_site){message, &message->fields, oneof, depth});
        }
    }
}

static struct protobuf_use parse_use(struct protobuf_lexer *l)
{
    struct protobuf_use use = {.place = l->place};

    use.name = protobuf_take_name(l, "a message name");
    return use;
}

static void parse_extend(struct protobuf_lexer *l, struct protobuf_type *scope, int32_t depth)
{
    struct protobuf_extend *extend = protobuf_list_new(l->arena, &scope->extends, sizeof(*extend));

    if (extend == NULL) {
        return;
    }
    extend->target = parse_use(l);
    protobuf_expect(l, "{");
    while (protobuf_until(l, "}")) {
        if (!protobuf_accept(l, ";")) {
            parse_field(l, &(struct field_site){scope, &extend->fields, NULL, depth});
        }
    }
}

/* Reads a statement that both files and messages can contain, if one follows. */
static bool parse_declaration(struct protobuf_lexer *l, struct protobuf_type *scope, int32_t depth)
{
    bool is_enum = protobuf_peek(l, "enum");

    if (protobuf_accept(l, "extend")) {
        parse_extend(l, scope, depth);
        return true;
    }
    if (!is_enum && !protobuf_peek(l, "message")) {
        return parse_common(l, &scope->options);
    }
    struct protobuf_type *type = protobuf_add_type(l->arena, scope);

    protobuf_next(l);
    if (type == NULL) {
        return true;
    }
    type->is_enum = is_enum;
    type->place = l->place;
    type->name = protobuf_take_identifier(l, is_enum ? "an enum name" : "a message name");
    if (is_enum) {
        parse_enum_body(l, type);
    } else {
        parse_message_body(l, type, depth + 1);
    }
    return true;
}

static void parse_message_body(struct protobuf_lexer *l, struct protobuf_type *message,
                               int32_t depth)
{
    protobuf_expect(l, "{");
    while (!protobuf_too_deep(l, depth) && protobuf_until(l, "}")) {
        if (protobuf_accept(l, "oneof")) {
            parse_oneof(l, message, depth);
        } else if (protobuf_accept(l, "reserved")) {
            parse_ranges(l, message, &message->reserved);
        } else if (protobuf_accept(l, "extensions")) {
            parse_ranges(l, message, &message->extension_ranges);
        } else if (!parse_declaration(l, message, depth)) {
            parse_field(l, &(struct field_site){message, &message->fields, NULL, depth});
        }
    }
}

static void parse_method(struct protobuf_lexer *l, struct protobuf_service *service)
{
    struct protobuf_method *method =
        protobuf_list_new(l->arena, &service->methods, sizeof(*method));

    if (method == NULL) {
        return;
    }
    protobuf_expect(l, "rpc");
    method->name = protobuf_take_identifier(l, "a method name");
    protobuf_expect(l, "(");
    method->streams_requests = protobuf_accept(l, "stream");
    method->request = parse_use(l);
    protobuf_expect(l, ")");
    protobuf_expect(l, "returns");
    protobuf_expect(l, "(");
    method->streams_responses = protobuf_accept(l, "stream");
    method->response = parse_use(l);
    protobuf_expect(l, ")");
    if (!protobuf_accept(l, "{")) {
        protobuf_expect(l, ";");
        return;
    }
    while (protobuf_until(l, "}")) {
        if (!parse_common(l, &method->options)) {
            protobuf_expected(l, "`option` or `}`");
        }
    }
}

static void parse_service(struct protobuf_lexer *l, struct protobuf_file *file)
{
    struct protobuf_service *service =
        protobuf_list_new(l->arena, &file->services, sizeof(*service));

    if (service == NULL) {
        return;
    }
    service->name = protobuf_take_identifier(l, "a service name");
    protobuf_expect(l, "{");
    while (protobuf_until(l, "}")) {
        if (!parse_common(l, &service->options)) {
            parse_method(l, service);
        }
    }
}

static void parse_import(struct protobuf_lexer *l, struct protobuf_file *file)
{
    bool is_weak = protobuf_accept(l, "weak");
    bool is_public = !is_weak && protobuf_accept(l, "public");
    struct bytes path = protobuf_take_string(l, false);
    /* The stored form has no weak imports. */
    struct protobuf_import *import =
        is_weak ? NULL : protobuf_list_new(l->arena, &file->imports, sizeof(*import));

    if (import != NULL) {
        *import = (struct protobuf_import){.path = path, .is_public = is_public};
    }
    protobuf_expect(l, ";");
}

static void parse_package(struct protobuf_lexer *l, struct protobuf_file *file)
{
    if (file->package.len > 0) {
        protobuf_syntax_error(l, "the file already has a package");
    } else if (bytes_starts_with(l->text, BYTES("."))) {
        protobuf_expected(l, "a package name");
    }
    file->package = protobuf_take_name(l, "a package name");
    protobuf_expect(l, ";");
}

static void parse_syntax(struct protobuf_lexer *l, struct protobuf_file *file)
{
    protobuf_expect(l, "=");

    struct protobuf_place place = l->place;
    struct bytes name = protobuf_take_string(l, false);

    if (bytes_equal(name, BYTES("proto2"))) {
        file->syntax = PROTOBUF_PROTO2;
    } else if (bytes_equal(name, BYTES("proto3"))) {
        file->syntax = PROTOBUF_PROTO3;
    } else {
        l->place = place;
        protobuf_syntax_error(l, "the syntax must be \"proto2\" or \"proto3\"");
    }
    protobuf_expect(l, ";");
}

void protobuf_parse_file(struct protobuf_lexer *l, struct protobuf_file *file)
{
    file->top.file = file;
    file->package = BYTES("");
    if (protobuf_accept(l, "syntax")) {
        parse_syntax(l, file);
    }
    while (l->token != PROTOBUF_TOKEN_END && !l->arena->exhausted) {
        if (protobuf_peek(l, "syntax")) {
            protobuf_syntax_error(l, "`syntax` must be the first statement");
        } else if (protobuf_peek(l, "edition")) {
            protobuf_syntax_error(l,
                                  "editions are not supported in text; use proto2 or proto3, "
                                  "or register the file's descriptor");
        } else if (protobuf_accept(l, "package")) {
            parse_package(l, file);
        } else if (protobuf_accept(l, "import")) {
            parse_import(l, file);
        } else if (protobuf_accept(l, "service")) {
            parse_service(l, file);
        } else if (!parse_declaration(l, &file->top, 0)) {
            protobuf_expected(l, "a declaration such as `message`");
        }
    }
}

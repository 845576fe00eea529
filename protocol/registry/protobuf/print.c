/* protocol/registry/protobuf/print.c: the stored and the normalized text.
 *
 * A schema's GUID is a hash of this text, so every byte follows Confluent's layout, including the indentation of empty lines. A
 * body has sections in a fixed order, each after a line break. Messages and enums keep their order even when normalized, because
 * payloads name a message by its position.
 */
#include "protocol/registry/protobuf/print.h"

#include "base/sort.h"
#include "protocol/registry/protobuf/lexer.h"
#include "protocol/registry/protobuf/normalize.h"

#include <stdio.h>

struct printer {
    struct buf *out;
    struct arena *scratch;
    bool normalizes;
    bool is_in_line; /* the current line has been indented */
    int32_t depth;
    enum err err; /* the first error, which is never cleared */
};

static void print_body(struct printer *p, const struct protobuf_type *type);
static void print_value(struct printer *p, const struct protobuf_option *option);

static void put_bytes(struct printer *p, struct bytes text)
{
    for (int32_t i = 0; !p->is_in_line && p->err == OK && i < p->depth; i++) {
        p->err = buf_add(p->out, BYTES("  "));
    }
    if (p->err == OK) {
        p->err = buf_add(p->out, text);
    }
    p->is_in_line = text.len == 0 || text.at[text.len - 1] != '\n';
}

/* Prints the text, in which only the last character may be a line break. */
static void put(struct printer *p, const char *text)
{
    put_bytes(p, bytes_of(text));
}

static void put_between(struct printer *p, const char *before, struct bytes text, const char *after)
{
    put(p, before);
    put_bytes(p, text);
    put(p, after);
}

static void put_number(struct printer *p, const char *before, int32_t number)
{
    char digits[sizeof("-2147483648")];

    (void)snprintf(digits, sizeof(digits), "%d", number);
    put_between(p, before, bytes_of(digits), "");
}

static void put_quoted(struct printer *p, struct bytes text, bool is_binary)
{
    put(p, "\"");
    if (p->err == OK) {
        p->err = protobuf_escape(text, is_binary, p->out);
    }
    put(p, "\"");
}

/* Ends the line that opens a block, or adds an empty line with the indentation of that line. */
static void break_line(struct printer *p)
{
    p->depth--;
    put(p, "\n");
    p->depth++;
}

static void begin_section(struct printer *p, struct protobuf_list items)
{
    if (items.count > 0) {
        break_line(p);
    }
}

static struct protobuf_list in_order(struct printer *p, struct protobuf_list list,
                                     protobuf_order *order)
{
    return p->normalizes ? protobuf_sorted(p->scratch, list, order) : list;
}

static struct protobuf_list options_to_print(struct printer *p, struct protobuf_list options)
{
    return p->normalizes ? protobuf_normalize_options(p->scratch, options) : options;
}

typedef void item_printer(struct printer *p, const struct protobuf_option *item);

/* Prints one item per line, with commas, and then `closing`. */
static void print_items(struct printer *p, struct protobuf_list items, item_printer *print,
                        const char *closing)
{
    p->depth++;
    for (int32_t i = 0; i < items.count; i++) {
        print(p, items.at[i]);
        put(p, i + 1 < items.count ? ",\n" : "\n");
    }
    p->depth--;
    put(p, closing);
}

/* Like print_items() in brackets, but on one line if there is only one item. */
static void print_bracketed(struct printer *p, struct protobuf_list items, item_printer *print)
{
    if (items.count == 1) {
        put(p, "[");
        print(p, items.at[0]);
        put(p, "]");
    } else {
        put(p, "[\n");
        print_items(p, items, print, "]");
    }
}

static void print_key_and_value(struct printer *p, const struct protobuf_option *item)
{
    put_between(p, item->is_extension ? "[" : "", item->name, item->is_extension ? "]: " : ": ");
    print_value(p, item);
}

static void print_value(struct printer *p, const struct protobuf_option *option)
{
    if (option->kind == PROTOBUF_OPTION_MAP) {
        put(p, "{\n");
        print_items(p, option->items, print_key_and_value, "}");
    } else if (option->kind == PROTOBUF_OPTION_LIST && p->normalizes && option->items.count == 1) {
        print_value(p, option->items.at[0]);
    } else if (option->kind == PROTOBUF_OPTION_LIST) {
        put(p, "[\n");
        print_items(p, option->items, print_value, "]");
    } else if (option->kind == PROTOBUF_OPTION_WORD) {
        put_bytes(p, option->text);
    } else {
        put_quoted(p, option->text, option->kind == PROTOBUF_OPTION_BYTES);
    }
}

static void print_assignment(struct printer *p, const struct protobuf_option *option)
{
    put_between(p, option->is_extension ? "(" : "", option->name, option->is_extension ? ")" : "");
    put(p, option->kind == PROTOBUF_OPTION_PATH ? "." : " = ");
    if (option->kind == PROTOBUF_OPTION_PATH && option->items.count > 0) {
        print_assignment(p, option->items.at[0]);
    } else if (option->kind == PROTOBUF_OPTION_LIST) {
        print_bracketed(p, option->items, print_value);
    } else {
        print_value(p, option);
    }
}

static void print_option_statements(struct printer *p, struct protobuf_list options)
{
    options = options_to_print(p, options);
    for (int32_t i = 0; i < options.count; i++) {
        put(p, "option ");
        print_assignment(p, options.at[i]);
        put(p, ";\n");
    }
}

static void print_option_section(struct printer *p, struct protobuf_list options)
{
    begin_section(p, options);
    print_option_statements(p, options);
}

static void print_option_list(struct printer *p, struct protobuf_list options)
{
    if (options.count > 0) {
        put(p, " ");
        print_bracketed(p, options_to_print(p, options), print_assignment);
    }
}

static void add_option(struct printer *p, struct protobuf_list *options,
                       struct protobuf_option option)
{
    struct protobuf_option *added = protobuf_list_new(p->scratch, options, sizeof(*added));

    if (added != NULL) {
        *added = option;
    }
}

/* Confluent writes a default of bytes without quotes. Weir quotes a default that could not be read back, or would be normalized as a
 * number. */
static enum protobuf_option_kind default_kind(struct printer *p, const struct protobuf_field *field)
{
    struct bytes text = field->default_value;

    if (field->kind != PROTOBUF_BYTES) {
        return field->kind != PROTOBUF_STRING && protobuf_is_word(text) ? PROTOBUF_OPTION_WORD
                                                                        : PROTOBUF_OPTION_STRING;
    }
    return protobuf_is_word(text) &&
                   (!p->normalizes ||
                    bytes_equal(text, protobuf_normalize_number(p->scratch, text)))
               ? PROTOBUF_OPTION_WORD
               : PROTOBUF_OPTION_BYTES;
}

static void print_field_options(struct printer *p, const struct protobuf_field *field)
{
    /* A view has no spare capacity, so adding to it makes a copy. */
    struct protobuf_list options = protobuf_slice(field->options, 0, field->options.count);

    if (field->default_value.at != NULL) {
        add_option(p, &options,
                   (struct protobuf_option){.name = BYTES("default"),
                                            .text = field->default_value,
                                            .kind = default_kind(p, field)});
    }
    /* Some compilers write the implied JSON name into every descriptor. */
    if (field->json_name.at != NULL &&
        (!p->normalizes ||
         !bytes_equal(field->json_name, protobuf_camel_case(p->scratch, field->name, false)))) {
        add_option(p, &options,
                   (struct protobuf_option){.name = BYTES("json_name"), .text = field->json_name});
    }
    print_option_list(p, options);
}

static void print_type_name(struct printer *p, struct bytes written,
                            const struct protobuf_type *type)
{
    if (p->normalizes && type != NULL) {
        put_between(p, ".", type->full_name, "");
    } else {
        put_bytes(p, written);
    }
}

static bool is_group(const struct protobuf_field *field)
{
    return field->kind == PROTOBUF_GROUP && field->declares_type;
}

static void print_field(struct printer *p, const struct protobuf_field *field)
{
    if (protobuf_is_map(field) && (field->declares_type || p->normalizes)) {
        const struct protobuf_field *key = field->type->fields.at[0];
        const struct protobuf_field *value = field->type->fields.at[1];

        put_between(p, "map<", key->type_name, ", ");
        print_type_name(p, value->type_name, value->type);
        put(p, ">");
    } else {
        put(p, protobuf_label_name(field->label));
        put(p, field->label == PROTOBUF_NO_LABEL ? "" : " ");
        print_type_name(p, is_group(field) ? BYTES("group") : field->type_name,
                        is_group(field) ? NULL : field->type);
    }
    put_between(p, " ", is_group(field) ? field->type->name : field->name, "");
    put_number(p, " = ", field->number);
    print_field_options(p, field);
    if (is_group(field)) {
        print_body(p, field->type);
    } else {
        put(p, ";\n");
    }
}

/* Prints the groups or the other fields of `fields` that belong to `oneof`, which may be NULL. */
static void print_field_section(struct printer *p, struct protobuf_list fields,
                                const struct protobuf_oneof *oneof, bool groups)
{
    bool is_first = true;

    for (int32_t i = 0; i < fields.count; i++) {
        const struct protobuf_field *field = fields.at[i];

        if (field->oneof == oneof && is_group(field) == groups) {
            if (is_first) {
                break_line(p);
            }
            is_first = false;
            print_field(p, field);
        }
    }
}

static void open_block(struct printer *p)
{
    put(p, " {");
    p->depth++;
}

static void close_block(struct printer *p)
{
    p->depth--;
    put(p, "}\n");
}

static void print_oneof(struct printer *p, const struct protobuf_oneof *oneof)
{
    struct protobuf_list fields = in_order(p, oneof->fields, protobuf_by_number);

    put_between(p, "oneof ", oneof->name, "");
    open_block(p);
    print_option_section(p, oneof->options);
    print_field_section(p, fields, oneof, false);
    print_field_section(p, fields, oneof, true);
    close_block(p);
}

static void print_oneofs(struct printer *p, const struct protobuf_type *message)
{
    struct protobuf_list oneofs = message->oneofs;

    if (p->normalizes && oneofs.count > 0) { /* in the order of their lowest numbers */
        bool *is_listed = ARENA_ARRAY(p->scratch, bool, oneofs.count);

        oneofs = (struct protobuf_list){0};
        for (int32_t i = 0; is_listed != NULL && i < message->by_number.count; i++) {
            const struct protobuf_field *field = message->by_number.at[i];

            if (field->oneof != NULL && !is_listed[field->oneof->index]) {
                is_listed[field->oneof->index] = true;
                protobuf_list_add(p->scratch, &oneofs, message->oneofs.at[field->oneof->index]);
            }
        }
    }
    begin_section(p, oneofs);
    for (int32_t i = 0; i < oneofs.count; i++) {
        print_oneof(p, oneofs.at[i]);
    }
}

/* Numbers come before names. */
static int by_range(const void *a, const void *b)
{
    const struct protobuf_range *x = a, *y = b;

    if ((x->name.at == NULL) != (y->name.at == NULL)) {
        return x->name.at == NULL ? -1 : 1;
    }
    return x->name.at != NULL ? protobuf_by_name(a, b) : COMPARE(x->first, y->first);
}

static void print_range(struct printer *p, const struct protobuf_range *range)
{
    if (range->name.at != NULL) {
        put_quoted(p, range->name, false);
        return;
    }
    put_number(p, "", range->first);
    if (!range->has_end || (p->normalizes && range->first == range->last)) {
        return;
    }
    if (range->last >= PROTOBUF_NUMBER_MAX) {
        put(p, " to max");
    } else {
        put_number(p, " to ", range->last);
    }
}

static void print_ranges(struct printer *p, const char *keyword, struct protobuf_list ranges)
{
    ranges = in_order(p, ranges, by_range);
    begin_section(p, ranges);
    for (int32_t i = 0; p->err == OK && !p->scratch->exhausted && i < ranges.count; i++) {
        const struct protobuf_range *range = ranges.at[i];
        const struct protobuf_range *next = i + 1 < ranges.count ? ranges.at[i + 1] : NULL;

        put(p, range->continues && !p->normalizes ? ", " : keyword);
        print_range(p, range);
        if (next == NULL || !next->continues || p->normalizes) {
            print_option_list(p, range->options);
            put(p, ";\n");
        }
    }
}

static void print_extends(struct printer *p, struct protobuf_list extends)
{
    extends = p->normalizes ? protobuf_join_extends(p->scratch, extends) : extends;
    begin_section(p, extends);
    for (int32_t i = 0; i < extends.count; i++) {
        const struct protobuf_extend *extend = extends.at[i];
        struct protobuf_list fields = in_order(p, extend->fields, protobuf_by_number);

        put(p, "extend ");
        print_type_name(p, extend->target.name, extend->target.type);
        open_block(p);
        print_field_section(p, fields, NULL, false);
        print_field_section(p, fields, NULL, true);
        close_block(p);
    }
}

static void print_enum_body(struct printer *p, const struct protobuf_type *type)
{
    struct protobuf_list values =
        in_order(p, p->normalizes ? type->by_name : type->fields, protobuf_by_number);

    open_block(p);
    print_ranges(p, "reserved ", type->reserved);
    if (type->reserved.count == 0 && type->options.count + values.count > 0) {
        put(p, "\n");
    }
    print_option_statements(p, type->options);
    for (int32_t i = 0; i < values.count; i++) {
        const struct protobuf_field *value = values.at[i];

        put_bytes(p, value->name);
        put_number(p, " = ", value->number);
        print_option_list(p, value->options);
        put(p, ";\n");
    }
    close_block(p);
}

/* Prints the messages first, then the enums. */
static void print_types(struct printer *p, struct protobuf_list types)
{
    bool is_first = true;

    for (int32_t i = 0; i < 2 * types.count; i++) {
        const struct protobuf_type *type = types.at[i % types.count];

        if (type->is_enum != (i >= types.count) || type->is_implicit ||
            (type->is_map_entry && p->normalizes)) {
            continue;
        }
        if (is_first) {
            break_line(p);
        }
        is_first = false;
        put_between(p, type->is_enum ? "enum " : "message ", type->name, "");
        if (type->is_enum) {
            print_enum_body(p, type);
        } else {
            print_body(p, type);
        }
    }
}

static void print_body(struct printer *p, const struct protobuf_type *type)
{
    struct protobuf_list fields = p->normalizes ? type->by_number : type->fields;

    open_block(p);
    print_ranges(p, "reserved ", type->reserved);
    print_option_section(p, type->options);
    print_field_section(p, fields, NULL, false);
    print_oneofs(p, type);
    print_field_section(p, fields, NULL, true);
    print_ranges(p, "extensions ", type->extension_ranges);
    print_extends(p, type->extends);
    print_types(p, type->types);
    close_block(p);
}

static void print_method(struct printer *p, const struct protobuf_method *method)
{
    put_between(p, "rpc ", method->name, method->streams_requests ? " (stream " : " (");
    print_type_name(p, method->request.name, method->request.type);
    put(p, method->streams_responses ? ") returns (stream " : ") returns (");
    print_type_name(p, method->response.name, method->response.type);
    put(p, ")");
    if (method->options.count > 0) {
        open_block(p);
        print_option_section(p, method->options);
        p->depth--;
        put(p, "}");
    }
    put(p, ";\n");
}

static void print_service(struct printer *p, const struct protobuf_service *service)
{
    put_between(p, "service ", service->name, "");
    open_block(p);
    print_option_section(p, service->options);
    begin_section(p, service->methods);
    for (int32_t i = 0; i < service->methods.count; i++) {
        print_method(p, service->methods.at[i]);
    }
    close_block(p);
}

static void print_imports(struct printer *p, struct protobuf_list imports, bool is_public)
{
    const struct protobuf_import *previous = NULL;

    for (int32_t i = 0; i < imports.count; i++) {
        const struct protobuf_import *import = imports.at[i];

        if (import->is_public == is_public &&
            !(p->normalizes && previous != NULL && bytes_equal(previous->path, import->path))) {
            put(p, is_public ? "import public " : "import ");
            put_quoted(p, import->path, false);
            put(p, ";\n");
            previous = import;
        }
    }
}

enum err protobuf_print(const struct protobuf_file *file, bool normalizes, struct arena *scratch,
                        struct buf *out)
{
    struct printer p = {.out = out, .scratch = scratch, .normalizes = normalizes};
    struct protobuf_list imports = in_order(&p, file->imports, protobuf_by_name);

    if (file->syntax == PROTOBUF_PROTO3) {
        put(&p, "syntax = \"proto3\";\n");
    } else if (file->syntax == PROTOBUF_PROTO2 && !normalizes) {
        put(&p, "syntax = \"proto2\";\n");
    }
    if (file->package.len > 0) {
        put_between(&p, "package ", file->package, ";\n");
    }
    begin_section(&p, imports);
    print_imports(&p, imports, false);
    print_imports(&p, imports, true);
    print_option_section(&p, file->top.options);
    print_types(&p, file->top.types);
    print_extends(&p, file->top.extends);
    begin_section(&p, file->services);
    for (int32_t i = 0; i < file->services.count; i++) {
        print_service(&p, file->services.at[i]);
    }
    return p.err;
}

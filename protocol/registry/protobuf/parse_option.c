/* protocol/registry/protobuf/parse_option.c: options and their values. Their names and types are not checked.
 *
 * Values in braces follow Protobuf's text format. As in Confluent, a key that occurs several times becomes one list.
 */
#include "protocol/registry/protobuf/parse.h"

static void parse_value(struct protobuf_lexer *l, struct protobuf_option *option, int32_t depth);

static int by_key(const void *a, const void *b)
{
    const struct protobuf_option *x = a, *y = b;

    return x->is_extension != y->is_extension ? x->is_extension - y->is_extension
                                              : protobuf_by_name(a, b);
}

/* Turns the first of the items with one key into a list of all their values, and clears the names of the others. */
static void join_values(struct arena *arena, struct protobuf_list same)
{
    struct protobuf_option *first = same.at[0];
    struct protobuf_list values = {0};

    for (int32_t i = 0; i < same.count; i++) {
        struct protobuf_option *item = same.at[i];

        if (item->kind == PROTOBUF_OPTION_LIST) {
            for (int32_t j = 0; j < item->items.count; j++) {
                protobuf_list_add(arena, &values, item->items.at[j]);
            }
        } else {
            struct protobuf_option *value = protobuf_list_new(arena, &values, sizeof(*value));

            if (value != NULL) {
                *value = (struct protobuf_option){
                    .kind = item->kind, .text = item->text, .items = item->items};
            }
        }
        item->name = i == 0 ? item->name : BYTES_NULL;
    }
    first->kind = PROTOBUF_OPTION_LIST;
    first->text = BYTES_NULL;
    first->items = values;
}

static void join_repeated_keys(struct arena *arena, struct protobuf_list *items)
{
    struct protobuf_list sorted = protobuf_sorted(arena, *items, by_key);
    int32_t kept = 0;

    for (int32_t first = 0, end = 0; first < sorted.count; first = end) {
        end = protobuf_run_end(sorted, first, by_key);
        if (end - first > 1) {
            join_values(arena, protobuf_slice(sorted, first, end));
        }
    }
    for (int32_t i = 0; i < items->count; i++) {
        const struct protobuf_option *item = items->at[i];

        if (item->name.at != NULL) {
            items->at[kept++] = items->at[i];
        }
    }
    items->count = kept;
}

static void parse_map(struct protobuf_lexer *l, struct protobuf_option *map, const char *closing,
                      int32_t depth)
{
    map->kind = PROTOBUF_OPTION_MAP;
    while (!protobuf_too_deep(l, depth) && protobuf_until(l, closing)) {
        struct protobuf_option *item = protobuf_list_new(l->arena, &map->items, sizeof(*item));

        if (item == NULL) {
            return;
        }
        item->is_extension = protobuf_accept(l, "[");
        item->name = protobuf_take_name(l, "a field name");
        if (item->is_extension) {
            protobuf_expect(l, "]");
        }
        if (!protobuf_peek(l, "{") && !protobuf_peek(l, "<") && !protobuf_peek(l, "[")) {
            protobuf_expect(l, ":");
        }
        parse_value(l, item, depth);
        if (!protobuf_accept(l, ",")) {
            (void)protobuf_accept(l, ";");
        }
    }
    join_repeated_keys(l->arena, &map->items);
}

static void parse_list(struct protobuf_lexer *l, struct protobuf_option *list, int32_t depth)
{
    list->kind = PROTOBUF_OPTION_LIST;
    while (protobuf_until(l, "]")) {
        struct protobuf_option *item = protobuf_list_new(l->arena, &list->items, sizeof(*item));

        if (item == NULL) {
            return;
        }
        if (protobuf_peek(l, "[")) {
            protobuf_syntax_error(l, "a list cannot contain a list");
        }
        parse_value(l, item, depth);
        if (!protobuf_peek(l, "]")) {
            protobuf_expect(l, ",");
        }
    }
}

static void parse_value(struct protobuf_lexer *l, struct protobuf_option *option, int32_t depth)
{
    if (protobuf_accept(l, "{")) {
        parse_map(l, option, "}", depth + 1);
    } else if (protobuf_accept(l, "<")) {
        parse_map(l, option, ">", depth + 1);
    } else if (protobuf_accept(l, "[")) {
        parse_list(l, option, depth);
    } else if (l->token == PROTOBUF_TOKEN_STRING) {
        option->kind = PROTOBUF_OPTION_STRING;
        option->text = protobuf_take_string(l, false);
    } else {
        option->kind = PROTOBUF_OPTION_WORD;
        option->text = protobuf_take_word(l, "a value");
    }
}

/* Consumes the first `bytes` of the current word. */
static void split_word(struct protobuf_lexer *l, size_t bytes)
{
    l->text = bytes_slice(l->text, bytes, SIZE_MAX);
    if (l->text.len == 0) {
        protobuf_next(l);
    }
}

static void parse_name_part(struct protobuf_lexer *l, struct protobuf_option *option)
{
    option->is_extension = protobuf_accept(l, "(");
    if (option->is_extension) {
        option->name = protobuf_take_name(l, "an option name");
        protobuf_expect(l, ")");
        return;
    }
    ptrdiff_t dot = l->token == PROTOBUF_TOKEN_WORD ? bytes_find(l->text, '.') : -1;

    if (dot > 0 && protobuf_is_identifier(bytes_slice(l->text, 0, (size_t)dot))) {
        option->name = arena_copy(l->arena, bytes_slice(l->text, 0, (size_t)dot));
        split_word(l, (size_t)dot);
    } else {
        option->name = protobuf_take_identifier(l, "an option name");
    }
}

static void parse_assignment(struct protobuf_lexer *l, struct protobuf_list *options)
{
    for (int32_t depth = 0; !protobuf_too_deep(l, depth); depth++) {
        struct protobuf_option *option = protobuf_list_new(l->arena, options, sizeof(*option));

        if (option == NULL) {
            return;
        }
        parse_name_part(l, option);
        if (!bytes_starts_with(l->text, BYTES("."))) {
            protobuf_expect(l, "=");
            parse_value(l, option, depth);
            return;
        }
        split_word(l, 1);
        option->kind = PROTOBUF_OPTION_PATH;
        options = &option->items;
    }
}

void protobuf_parse_option(struct protobuf_lexer *l, struct protobuf_list *options)
{
    parse_assignment(l, options);
    protobuf_expect(l, ";");
}

void protobuf_parse_option_list(struct protobuf_lexer *l, struct protobuf_list *options,
                                struct protobuf_field *field)
{
    if (!protobuf_accept(l, "[")) {
        return;
    }
    do {
        if (field != NULL && protobuf_accept(l, "default")) {
            protobuf_expect(l, "=");
            field->default_value = l->token == PROTOBUF_TOKEN_STRING
                                       ? protobuf_take_string(l, field->kind == PROTOBUF_BYTES)
                                       : protobuf_take_word(l, "a default value");
        } else if (field != NULL && protobuf_accept(l, "json_name")) {
            protobuf_expect(l, "=");
            field->json_name = protobuf_take_string(l, false);
        } else {
            parse_assignment(l, options);
        }
    } while (protobuf_accept(l, ","));
    protobuf_expect(l, "]");
}

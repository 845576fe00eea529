/* protocol/registry/protobuf/normalize.c: the normalized form of options.
 *
 * `(a).b = 1, (a).c = 2` and `(a) = {c: 2 b: 1}` set the same value. Whether two assignments merge or accumulate depends on
 * whether the field is repeated, so this needs the extension's declaration. Options without one are only sorted.
 */
#include "protocol/registry/protobuf/normalize.h"

#include "protocol/registry/protobuf/lexer.h"

enum { EXPONENT_MAX = 400 }; /* larger than the exponent of any double */

struct decimal {
    uint8_t *digits;
    int64_t count;
    int64_t point; /* the number of digits before the decimal point; may be outside of them */
};

static bool parse_decimal(struct bytes text, struct decimal *d)
{
    int64_t exponent = 0;
    size_t at = 0;

    d->point = -1;
    for (; at < text.len && (text.at[at] | 0x20) != 'e'; at++) {
        if (text.at[at] == '.' && d->point < 0) {
            d->point = d->count;
        } else if (text.at[at] >= '0' && text.at[at] <= '9') {
            d->digits[d->count++] = text.at[at];
        } else {
            return false;
        }
    }
    if (at < text.len && bytes_to_i64(bytes_slice(text, at + 1, SIZE_MAX), &exponent) != OK) {
        return false;
    }
    if (d->count == 0 || exponent < -EXPONENT_MAX || exponent > EXPONENT_MAX) {
        return false;
    }
    d->point = (d->point < 0 ? d->count : d->point) + exponent;
    while (d->count > 0 && d->digits[d->count - 1] == '0') {
        d->count--;
    }
    for (; d->count > 0 && d->digits[0] == '0'; d->count--, d->point--) {
        d->digits++;
    }
    d->point = d->count == 0 ? 0 : d->point;
    return true;
}

struct bytes protobuf_normalize_number(struct arena *arena, struct bytes word)
{
    bool is_negative = bytes_starts_with(word, BYTES("-"));
    struct bytes text = bytes_slice(word, is_negative, SIZE_MAX);
    uint64_t integer = 0;

    if (protobuf_parse_integer(text, &integer)) {
        return arena_format(arena, "%s%" PRIu64, is_negative && integer > 0 ? "-" : "", integer);
    }
    struct decimal d = {.digits = arena_alloc(arena, text.len)};

    if (d.digits == NULL || !parse_decimal(text, &d)) {
        return word;
    }
    int64_t first = MIN(d.point - 1, 0), end = MAX(d.count, d.point);
    uint8_t *out = arena_alloc(arena, (size_t)(end - first) + sizeof("-."));
    size_t len = 0;

    if (out == NULL) {
        return word;
    }
    if (is_negative && d.count > 0) {
        out[len++] = '-';
    }
    for (int64_t i = first; i < end; i++) {
        if (i == d.point) {
            out[len++] = '.';
        }
        out[len++] = i >= 0 && i < d.count ? d.digits[i] : '0';
    }
    return (struct bytes){out, len};
}

/* Brackets sort as the character `[`, between upper and lower case. */
static int by_key(const void *a, const void *b)
{
    const struct protobuf_option *x = a, *y = b;

    if (x->is_extension == y->is_extension) {
        return protobuf_by_name(a, b);
    }
    return x->is_extension ? bytes_compare(BYTES("["), y->name)
                           : bytes_compare(x->name, BYTES("["));
}

static int by_value(const void *a, const void *b)
{
    const struct protobuf_option *x = a, *y = b;
    int order = x->kind != y->kind ? (int)x->kind - (int)y->kind : bytes_compare(x->text, y->text);

    order = order != 0 ? order : x->items.count - y->items.count;
    for (int32_t i = 0; order == 0 && i < x->items.count; i++) {
        order = x->kind == PROTOBUF_OPTION_LIST ? 0 : by_key(x->items.at[i], y->items.at[i]);
        order = order != 0 ? order : by_value(x->items.at[i], y->items.at[i]);
    }
    return order;
}

/* A copy with full names, plain numbers, sorted keys and no empty lists. A path becomes a map if `expands_paths`. */
static struct protobuf_option *normal_copy(struct arena *arena, const struct protobuf_option *from,
                                           bool expands_paths)
{
    struct protobuf_option *to = ARENA_NEW(arena, struct protobuf_option);

    if (to == NULL) {
        return NULL;
    }
    *to = *from;
    to->items = (struct protobuf_list){0};
    if (from->extension != NULL) {
        to->name = from->extension->full_name;
    }
    if (from->kind == PROTOBUF_OPTION_WORD) {
        to->text = protobuf_normalize_number(arena, from->text);
    } else if (from->kind == PROTOBUF_OPTION_PATH && expands_paths) {
        to->kind = PROTOBUF_OPTION_MAP;
    }
    for (int32_t i = 0; i < from->items.count; i++) {
        const struct protobuf_option *item = from->items.at[i];

        if (to->kind != PROTOBUF_OPTION_MAP || item->kind != PROTOBUF_OPTION_LIST ||
            item->items.count > 0) {
            protobuf_list_add(arena, &to->items, normal_copy(arena, item, expands_paths));
        }
    }
    if (to->kind == PROTOBUF_OPTION_MAP) {
        struct protobuf_list sorted = protobuf_sorted(arena, to->items, by_key);

        to->items = (struct protobuf_list){0};
        for (int32_t i = 0; i < sorted.count; i = protobuf_run_end(sorted, i, by_key)) {
            protobuf_list_add(arena, &to->items, sorted.at[i]);
        }
    }
    return to;
}

/* One list of the distinct values, in the order of their first appearance. */
static struct protobuf_option *accumulate(struct arena *arena, struct protobuf_list same)
{
    struct protobuf_option *list = ARENA_NEW(arena, struct protobuf_option);
    struct protobuf_list values = {0};

    if (list == NULL) {
        return NULL;
    }
    *list = *(const struct protobuf_option *)same.at[0];
    list->kind = PROTOBUF_OPTION_LIST;
    list->text = BYTES_NULL;
    list->items = (struct protobuf_list){0};
    for (int32_t i = 0; i < same.count; i++) {
        const struct protobuf_option *option = same.at[i];
        bool is_list = option->kind == PROTOBUF_OPTION_LIST;

        for (int32_t j = 0; j < (is_list ? option->items.count : 1); j++) {
            protobuf_list_add(arena, &values, is_list ? option->items.at[j] : same.at[i]);
        }
    }
    struct protobuf_list sorted = protobuf_sorted(arena, values, by_value);

    for (int32_t i = 0; i < values.count; i++) {
        if (protobuf_search(sorted, values.at[i], by_value) == values.at[i]) {
            protobuf_list_add(arena, &list->items, values.at[i]);
        }
    }
    return list;
}

/* Merges the assignments to one singular field, whose message type is `type` or NULL. */
static struct protobuf_option *merge(struct arena *arena, struct protobuf_list same,
                                     const struct protobuf_type *type)
{
    struct protobuf_option *last = same.at[same.count - 1];
    struct protobuf_list items = {0};
    int32_t first = same.count;

    while (first > 0 &&
           ((const struct protobuf_option *)same.at[first - 1])->kind == PROTOBUF_OPTION_MAP) {
        first--;
    }
    if (same.count - first < 2) {
        return last;
    }
    for (int32_t i = first; i < same.count; i++) {
        const struct protobuf_option *map = same.at[i];

        for (int32_t j = 0; j < map->items.count; j++) {
            protobuf_list_add(arena, &items, map->items.at[j]);
        }
    }
    items = protobuf_sorted(arena, items, by_key);
    last->items = (struct protobuf_list){0};
    for (int32_t i = 0, end = 0; i < items.count; i = end) {
        const struct protobuf_option *item = items.at[i];
        const struct protobuf_field *field =
            item->extension != NULL ? item->extension->extension
            : type != NULL          ? protobuf_search(type->by_name, item, protobuf_by_name)
                                    : NULL;

        end = protobuf_run_end(items, i, by_key);
        same = protobuf_slice(items, i, end);
        if (same.count > 1 && (field == NULL || field->label == PROTOBUF_REPEATED)) {
            protobuf_list_add(arena, &last->items, accumulate(arena, same));
        } else {
            protobuf_list_add(arena, &last->items,
                              merge(arena, same, field == NULL ? NULL : field->type));
        }
    }
    return last;
}

struct protobuf_list protobuf_normalize_options(struct arena *arena, struct protobuf_list options)
{
    struct protobuf_list copies = {0}, result = {0};

    for (int32_t i = 0; i < options.count; i++) {
        const struct protobuf_option *option = options.at[i];

        protobuf_list_add(arena, &copies, normal_copy(arena, option, option->extension != NULL));
    }
    copies = protobuf_sorted(arena, copies, protobuf_by_name);
    for (int32_t i = 0, end = 0; i < copies.count; i = end) {
        const struct protobuf_symbol *symbol =
            ((const struct protobuf_option *)copies.at[i])->extension;
        bool merges = symbol != NULL && symbol->extension->label != PROTOBUF_REPEATED;

        end = merges ? protobuf_run_end(copies, i, by_key) : i + 1;
        protobuf_list_add(
            arena, &result,
            merge(arena, protobuf_slice(copies, i, end), merges ? symbol->extension->type : NULL));
    }
    return result;
}

static int by_target(const void *a, const void *b)
{
    const struct protobuf_use *x = &((const struct protobuf_extend *)a)->target;
    const struct protobuf_use *y = &((const struct protobuf_extend *)b)->target;

    return bytes_compare(x->type != NULL ? x->type->full_name : x->name,
                         y->type != NULL ? y->type->full_name : y->name);
}

struct protobuf_list protobuf_join_extends(struct arena *arena, struct protobuf_list extends)
{
    struct protobuf_list copies = {0}, joined = {0};

    for (int32_t i = 0; i < extends.count; i++) {
        const struct protobuf_extend *extend = extends.at[i];
        struct protobuf_extend *copy =
            extend->fields.count == 0 ? NULL : protobuf_list_new(arena, &copies, sizeof(*copy));

        if (copy != NULL) {
            copy->target = extend->target;
            copy->fields = protobuf_slice(extend->fields, 0, extend->fields.count);
        }
    }
    struct protobuf_list sorted = protobuf_sorted(arena, copies, by_target);

    for (int32_t i = 0; !arena->exhausted && i < copies.count; i++) {
        struct protobuf_extend *copy = copies.at[i],
                               *first = protobuf_search(sorted, copy, by_target);

        protobuf_list_add(arena, &joined, first == copy ? copy : NULL);
        for (int32_t j = 0; first != copy && j < copy->fields.count; j++) {
            protobuf_list_add(arena, &first->fields, copy->fields.at[j]);
        }
    }
    return joined;
}

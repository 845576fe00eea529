/* broker/sqs/sns/sns_form.c: decodes a form and sorts its fields, so that the fields of a list item are adjacent.
 *
 * A text without escapes is not copied. A repeated name is refused, because either value might be the one that was meant.
 */
#include "broker/sqs/sns/sns_form.h"

#include <stdlib.h>

enum { NAME_BYTES_SHOWN = 60 };

static int hex_digit(uint8_t c)
{
    if (c >= '0' && c <= '9') {
        return c - '0';
    }
    c |= 0x20;
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

static enum err decode(struct arena *arena, struct bytes text, struct bytes *out)
{
    *out = text;
    if (bytes_find(text, '%') < 0 && bytes_find(text, '+') < 0) {
        return OK;
    }
    uint8_t *to = arena_alloc(arena, text.len);
    size_t len = 0;

    if (to == NULL) {
        return fail(ERR_NOMEM, "out of memory for a request's parameters");
    }
    for (size_t i = 0; i < text.len; i++) {
        if (text.at[i] != '%') {
            to[len++] = text.at[i] == '+' ? ' ' : text.at[i];
            continue;
        }
        if (text.len - i < 3 || hex_digit(text.at[i + 1]) < 0 || hex_digit(text.at[i + 2]) < 0) {
            return fail(ERR_MALFORMED, "A percent sign must be followed by two hexadecimal digits");
        }
        to[len++] = (uint8_t)(hex_digit(text.at[i + 1]) * 16 + hex_digit(text.at[i + 2]));
        i += 2;
    }
    *out = (struct bytes){to, len};
    return OK;
}

/* Removes and returns the text before the next separator, or all of it. */
static struct bytes take_until(struct bytes *rest, uint8_t separator)
{
    ptrdiff_t at = bytes_find(*rest, separator);
    struct bytes part = bytes_slice(*rest, 0, at < 0 ? rest->len : (size_t)at);

    *rest = bytes_slice(*rest, part.len + 1, rest->len);
    return part;
}

/* Orders names by their parts between dots, so that "a.1" and "a.1.key" are adjacent and "a.2" comes before "a.10". */
static int compare_names(struct bytes a, struct bytes b)
{
    struct bytes rest_a = a, rest_b = b;

    while (rest_a.len > 0 && rest_b.len > 0) {
        struct bytes part_a = take_until(&rest_a, '.'), part_b = take_until(&rest_b, '.');
        int order = part_a.len == part_b.len ? bytes_compare(part_a, part_b)
                                             : (part_a.len < part_b.len ? -1 : 1);

        if (order != 0) {
            return order;
        }
    }
    return (a.len > b.len) - (a.len < b.len);
}

static int by_name(const void *a, const void *b)
{
    return compare_names(((const struct sns_field *)a)->name, ((const struct sns_field *)b)->name);
}

enum err sns_form_parse(struct arena *arena, struct bytes text, struct sns_form *out)
{
    int32_t count = 0;

    *out = (struct sns_form){0};
    for (struct bytes rest = text; rest.len > 0;) {
        if (take_until(&rest, '&').len > 0 && ++count > SNS_FORM_FIELDS_MAX) {
            return fail(ERR_LIMIT, "A request can have at most %d parameters", SNS_FORM_FIELDS_MAX);
        }
    }
    struct sns_field *fields = ARENA_ARRAY(arena, struct sns_field, count);

    if (fields == NULL) {
        return fail(ERR_NOMEM, "out of memory for a request's parameters");
    }
    for (int32_t i = 0; i < count;) {
        struct bytes field = take_until(&text, '&');

        if (field.len > 0) {
            TRY(decode(arena, take_until(&field, '='), &fields[i].name));
            TRY(decode(arena, field, &fields[i].value));
            i++;
        }
    }
    qsort(fields, (size_t)count, sizeof(*fields), by_name);
    for (int32_t i = 1; i < count; i++) {
        if (bytes_equal(fields[i - 1].name, fields[i].name)) {
            return fail(ERR_MALFORMED, "The parameter %.*s is given twice",
                        BYTES_ARG(bytes_slice(fields[i].name, 0, NAME_BYTES_SHOWN)));
        }
    }
    *out = (struct sns_form){.fields = fields, .count = count};
    return OK;
}

static struct bytes name_at(const struct sns_form *form, int32_t at)
{
    return bytes_slice(form->fields[at].name, form->prefix_len, SIZE_MAX);
}

struct bytes sns_form_get(const struct sns_form *form, const char *name)
{
    const struct bytes wanted = bytes_of(name);

    for (int32_t i = 0; i < form->count; i++) {
        if (bytes_equal(name_at(form, i), wanted)) {
            return form->fields[i].value;
        }
    }
    return BYTES_NULL;
}

/* Returns the number of the list item that a field belongs to, or an empty text. */
static struct bytes item_of(struct bytes field, struct bytes list)
{
    if (!bytes_starts_with(field, list) || field.len == list.len || field.at[list.len] != '.') {
        return BYTES("");
    }
    field = bytes_slice(field, list.len + 1, field.len);
    return take_until(&field, '.');
}

/* Returns the number of items, and stores them if `items` is not NULL. */
static int32_t split(const struct sns_form *form, struct bytes list, struct sns_form *items)
{
    struct bytes previous = BYTES("");
    int32_t count = 0;

    for (int32_t i = 0; i < form->count; i++) {
        struct bytes number = item_of(name_at(form, i), list);

        if (number.len > 0 && !bytes_equal(number, previous)) {
            if (items != NULL) {
                items[count].fields = &form->fields[i];
                items[count].prefix_len = form->prefix_len + list.len + 1 + number.len + 1;
            }
            count++;
        }
        if (number.len > 0 && items != NULL) {
            items[count - 1].count++;
        }
        previous = number;
    }
    return count;
}

const struct sns_form *sns_form_list(struct arena *arena, const struct sns_form *form,
                                     const char *name, int32_t *count)
{
    struct sns_form *items = ARENA_ARRAY(arena, struct sns_form, split(form, bytes_of(name), NULL));

    *count = items == NULL ? 0 : split(form, bytes_of(name), items);
    return items;
}

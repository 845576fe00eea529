/* broker/sqs/sns/sns_form.c: decodes a form and sorts its fields, so that the fields of a list item are adjacent.
 *
 * A text without escapes is not copied. A repeated name is refused, because either value might be the one that was meant.
 */
#include "broker/sqs/sns/sns_form.h"
#include "base/percent.h"
#include "base/sort.h"

#include <stdlib.h>

enum { NAME_BYTES_SHOWN = 60 };

static enum err decode(struct arena *arena, struct bytes text, struct bytes *out)
{
    if (!percent_is_valid(text)) {
        return fail(ERR_MALFORMED, "A percent sign must be followed by two hexadecimal digits");
    }
    *out = percent_decode(arena, text, PERCENT_PLUS_IS_SPACE);
    return out->at == NULL ? fail(ERR_NOMEM, "out of memory for a request's parameters") : OK;
}

/* Orders names by their parts between dots, so that "a.1" and "a.1.key" are adjacent and "a.2" comes before "a.10". */
static int compare_names(struct bytes a, struct bytes b)
{
    struct bytes rest_a = a, rest_b = b;

    while (rest_a.len > 0 && rest_b.len > 0) {
        struct bytes part_a = bytes_take_until(&rest_a, '.'),
                     part_b = bytes_take_until(&rest_b, '.');
        int order = part_a.len == part_b.len ? bytes_compare(part_a, part_b)
                                             : COMPARE(part_a.len, part_b.len);

        if (order != 0) {
            return order;
        }
    }
    return COMPARE(a.len, b.len);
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
        if (bytes_take_until(&rest, '&').len > 0 && ++count > SNS_FORM_FIELDS_MAX) {
            return fail(ERR_LIMIT, "A request can have at most %d parameters", SNS_FORM_FIELDS_MAX);
        }
    }
    struct sns_field *fields = ARENA_ARRAY(arena, struct sns_field, count);

    if (fields == NULL) {
        return fail(ERR_NOMEM, "out of memory for a request's parameters");
    }
    for (int32_t i = 0; i < count;) {
        struct bytes field = bytes_take_until(&text, '&');

        if (field.len > 0) {
            TRY(decode(arena, bytes_take_until(&field, '='), &fields[i].name));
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
    return bytes_take_until(&field, '.');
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

/* tools/api/api_page.c: filters and sorts rows by scanning their text, without a JSON parser.
 *
 * The rows are Weir's own output, which has no spaces between tokens and always escapes a quote inside a string. So the text "name":
 * after a brace or a comma is always a member name, never part of a string.
 */
#include "tools/api/api_page.h"

#include "base/sort.h"

#include <stdlib.h>

struct row {
    struct bytes text;
    struct bytes key; /* the sort field's value; null for JSON null */
    int64_t number;
    bool is_number, descends;
};

bool api_page_has_parameter(struct bytes name)
{
    return bytes_equal(name, BYTES("search")) || bytes_equal(name, BYTES("sort")) ||
           bytes_equal(name, BYTES("offset")) || bytes_equal(name, BYTES("limit"));
}

/* Returns the JSON value at the start of `text`. A string is unquoted, and its \" and \\ are unescaped. */
static struct bytes value_at(struct arena *a, struct bytes text)
{
    size_t len = 0;

    if (!bytes_starts_with(text, BYTES("\""))) {
        while (len < text.len && text.at[len] != ',' && text.at[len] != '}') {
            len++;
        }
        return bytes_starts_with(text, BYTES("null")) ? BYTES_NULL : bytes_slice(text, 0, len);
    }
    uint8_t *to = arena_alloc(a, text.len);
    for (size_t i = 1; to != NULL && i < text.len && text.at[i] != '"'; i++) {
        i += text.at[i] == '\\' && i + 1 < text.len &&
             (text.at[i + 1] == '"' || text.at[i + 1] == '\\');
        to[len++] = text.at[i];
    }
    return (struct bytes){to, len};
}

/* Returns the text after `label` ("name":) in the row, or null if the row has no such member. */
static struct bytes text_after(struct bytes row, struct bytes label)
{
    const uint8_t *at = memmem(row.at, row.len, label.at, label.len);

    return at == NULL ? BYTES_NULL : bytes_slice(row, (size_t)(at - row.at) + label.len, row.len);
}

static int by_key(const void *a, const void *b)
{
    const struct row *x = a, *y = b;
    int order = (x->key.at == NULL) - (y->key.at == NULL);

    if (order == 0 && x->key.at != NULL) {
        order = x->is_number != y->is_number ? y->is_number - x->is_number
                : x->is_number               ? COMPARE(x->number, y->number)
                                             : bytes_compare(x->key, y->key);
        order = x->descends ? (order < 0) - (order > 0) : order;
    }
    return order != 0 ? order : COMPARE(x->text.at, y->text.at);
}

static enum err sort_rows(struct arena *a, struct bytes field, struct api_page *page)
{
    bool descends = bytes_starts_with(field, BYTES("-"));
    struct bytes name = bytes_slice(field, descends, field.len);
    struct bytes label = arena_format(a, "\"%.*s\":", BYTES_ARG(name));
    struct row *rows = ARENA_ARRAY(a, struct row, page->total);

    if (a->exhausted) {
        return fail(ERR_NOMEM, "out of memory for sorting");
    }
    for (size_t i = 0; i < page->total; i++) {
        struct bytes rest = text_after(page->rows[i], label);

        if (rest.at == NULL) {
            return fail(ERR_MALFORMED, "sort: the items have no field %.*s", BYTES_ARG(name));
        }
        rows[i] =
            (struct row){.text = page->rows[i], .key = value_at(a, rest), .descends = descends};
        rows[i].is_number =
            rows[i].key.at == rest.at && bytes_to_i64(rows[i].key, &rows[i].number) == OK;
    }
    qsort(rows, page->total, sizeof(*rows), by_key);
    for (size_t i = 0; i < page->total; i++) {
        page->rows[i] = rows[i].text;
    }
    return OK;
}

enum err api_page_wanted(const struct api_parameters *p, struct cli_page *out)
{
    int64_t offset = 0, limit = INT32_MAX;

    TRY(api_parameter_number(p, "offset", INT32_MAX, &offset));
    TRY(api_parameter_number(p, "limit", INT32_MAX, &limit));
    *out = (struct cli_page){.search = api_parameter(p, "search"),
                             .sort = api_parameter(p, "sort"),
                             .offset = (int32_t)offset,
                             .limit = (int32_t)limit};
    return OK;
}

enum err api_page_make(struct arena *a, struct bytes lines, const struct cli_page *wanted,
                       struct api_page *out)
{
    struct bytes search = wanted->is_cut ? BYTES_NULL : wanted->search;
    struct bytes sort = wanted->is_cut ? BYTES_NULL : wanted->sort;
    size_t count = 0;

    for (struct bytes rest = lines; rest.len > 0; count++) {
        (void)bytes_take_until(&rest, '\n');
    }
    *out = (struct api_page){.rows = ARENA_ARRAY(a, struct bytes, count)};
    while (out->rows != NULL && lines.len > 0) {
        struct bytes row = bytes_take_until(&lines, '\n');

        if (search.len == 0 ||
            cli_text_contains(value_at(a, text_after(row, BYTES("\":"))), search)) {
            out->rows[out->total++] = row;
        }
    }
    TRY(sort.len > 0 ? sort_rows(a, sort, out) : OK);
    if (a->exhausted) {
        return fail(ERR_NOMEM, "out of memory for %zu items", count);
    }
    if (wanted->is_cut) {
        out->count = out->total;
        out->total = (size_t)wanted->total;
        return OK;
    }
    size_t skipped = MIN((size_t)wanted->offset, out->total);
    out->rows += skipped;
    out->count = MIN((size_t)wanted->limit, out->total - skipped);
    return OK;
}

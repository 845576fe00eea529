/* tools/api/api_parameters.c: decodes queries and JSON bodies into one list of names and values.
 *
 * Numbers are taken from the body's text, so that offsets keep all their 64 bits.
 */
#include "tools/api/api_parameters.h"

#include "tools/records/json_source.h"

#include <jansson.h>

struct bytes api_take_field(struct bytes *rest, uint8_t separator)
{
    ptrdiff_t at = bytes_find(*rest, separator);
    struct bytes field = at < 0 ? *rest : bytes_slice(*rest, 0, (size_t)at);

    *rest = bytes_slice(*rest, field.len + 1, rest->len);
    return field;
}

static int hex_digit(struct bytes text, size_t at)
{
    uint8_t c = at < text.len ? text.at[at] : 0, lower = c | 0x20;

    if (c >= '0' && c <= '9') {
        return c - '0';
    }
    return lower >= 'a' && lower <= 'f' ? lower - 'a' + 10 : -1;
}

enum err api_percent_decode(struct arena *a, struct bytes text, bool plus_is_space,
                            struct bytes *out)
{
    uint8_t *to = arena_alloc(a, text.len);
    size_t len = 0;

    if (to == NULL) {
        return fail(ERR_NOMEM, "out of memory for a parameter");
    }
    for (size_t i = 0; i < text.len; i++) {
        int c = text.at[i] == '+' && plus_is_space ? ' ' : text.at[i];

        if (c == '%') {
            int high = hex_digit(text, ++i), low = hex_digit(text, ++i);

            c = high < 0 || low < 0 ? 0 : high * 16 + low;
        }
        if (c == 0) {
            return fail(ERR_MALFORMED, "the URL has a malformed %%-escape or a zero byte");
        }
        to[len++] = (uint8_t)c;
    }
    *out = (struct bytes){to, len};
    return OK;
}

static enum err add(struct api_parameters *p, struct bytes name, struct bytes value)
{
    if (name.at == NULL || value.at == NULL) {
        return fail(ERR_NOMEM, "out of memory for a parameter");
    }
    if (bytes_find(value, 0) >= 0) {
        return fail(ERR_MALFORMED, "%.*s has a zero byte", BYTES_ARG(name));
    }
    if (p->count == API_PARAMETERS_MAX) {
        return fail(ERR_MALFORMED, "more than %d parameters", API_PARAMETERS_MAX);
    }
    p->at[p->count++] = (struct api_parameter){name, value};
    return OK;
}

enum err api_parameters_from_query(struct arena *a, struct bytes query, struct api_parameters *p)
{
    while (query.len > 0) {
        struct bytes value = api_take_field(&query, '&'), name = api_take_field(&value, '=');

        TRY(api_percent_decode(a, name, true, &name));
        TRY(api_percent_decode(a, value, true, &value));
        TRY(name.len + value.len == 0 ? OK : add(p, name, value));
    }
    return OK;
}

/* Limits memory use: for a small value, the JSON library allocates about a hundred times the size of its text. */
static bool has_too_many_values(struct bytes json)
{
    bool in_string = false;
    size_t count = 0;

    for (size_t i = 0; i < json.len; i++) {
        uint8_t c = json.at[i];

        i += in_string && c == '\\';
        in_string = in_string != (c == '"');
        count += !in_string && (c == ',' || c == '[' || c == '{');
    }
    return count > API_JSON_VALUES_MAX;
}

static enum err add_scalar(struct arena *a, struct api_parameters *p, struct bytes name,
                           const json_t *value, struct bytes text)
{
    if (json_is_array(value) || json_is_object(value)) {
        return fail(ERR_MALFORMED, "%.*s must be a string, a number, a boolean or a list of them",
                    BYTES_ARG(name));
    }
    if (json_is_string(value)) {
        text = (struct bytes){(const uint8_t *)json_string_value(value), json_string_length(value)};
    }
    return json_is_null(value) ? OK : add(p, name, arena_copy(a, text));
}

static enum err add_member(struct arena *a, struct api_parameters *p, struct bytes name,
                           const json_t *value, struct bytes text)
{
    if (!json_is_array(value)) {
        return add_scalar(a, p, name, value, text);
    }
    if (bytes_equal(name, BYTES("records"))) {
        p->records = json_array_size(value) == 0 ? BYTES_NULL : text;
        return add(p, name, BYTES(""));
    }
    if (bytes_equal(name, BYTES("only")) && json_array_size(value) == 0) {
        return fail(ERR_MALFORMED, "only is an empty list; leave it out to select everything");
    }
    struct json_source texts = json_source_of(text);
    for (size_t i = 0; i < json_array_size(value); i++) {
        TRY(add_scalar(a, p, name, json_array_get(value, i), json_source_next(&texts)));
    }
    return OK;
}

enum err api_parameters_from_json(struct arena *a, struct bytes body, struct api_parameters *p)
{
    size_t flags = JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES | JSON_DECODE_INT_AS_REAL;
    json_error_t error;
    const char *name;
    json_t *value;

    if (body.len == 0) {
        return OK;
    }
    if (has_too_many_values(body)) {
        return fail(ERR_MALFORMED, "the body has more than %d values", API_JSON_VALUES_MAX);
    }
    json_t *tree = json_loadb((const char *)body.at, body.len, flags, &error);
    if (tree == NULL) { /* the library's text would quote the body, which may hold a password */
        return fail(ERR_MALFORMED, "the body is not valid JSON (at byte %d)", error.position);
    }
    struct json_source texts = json_source_of(body);
    enum err e = json_is_object(tree) ? OK : fail(ERR_MALFORMED, "the body must be a JSON object");
    json_object_foreach(tree, name, value)
    {
        e = e == OK
                ? add_member(a, p, arena_copy(a, bytes_of(name)), value, json_source_next(&texts))
                : e;
    }
    json_decref(tree);
    return e;
}

struct bytes api_parameter(const struct api_parameters *p, const char *name)
{
    for (int i = p->count - 1; i >= 0; i--) {
        if (bytes_equal(p->at[i].name, bytes_of(name))) {
            return p->at[i].value;
        }
    }
    return BYTES_NULL;
}

enum err api_parameter_number(const struct api_parameters *p, const char *name, int64_t max,
                              int64_t *value)
{
    struct bytes text = api_parameter(p, name);

    return text.at == NULL || (bytes_to_i64(text, value) == OK && *value >= 0 && *value <= max)
               ? OK
               : fail(ERR_MALFORMED, "%s must be an integer from 0 to %" PRId64, name, max);
}

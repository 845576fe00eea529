/* tools/api/api_parameters.c: decodes queries and JSON bodies into one list of names and values.
 *
 * Numbers are taken from the body's text, so that offsets keep all their 64 bits.
 */
#include "tools/api/api_parameters.h"

#include "base/percent.h"
#include "tools/records/record_json.h"

enum err api_percent_decode(struct arena *a, struct bytes text, bool plus_is_space,
                            struct bytes *out)
{
    *out = percent_decode(a, text, plus_is_space ? PERCENT_PLUS_IS_SPACE : PERCENT_PLUS_IS_LITERAL);
    if (out->at == NULL) {
        return fail(ERR_NOMEM, "out of memory for a parameter");
    }
    return percent_is_valid(text) && bytes_find(*out, 0) < 0
               ? OK
               : fail(ERR_MALFORMED, "the URL has a malformed %%-escape or a zero byte");
}

static enum err add(struct api_parameters *p, struct bytes name, struct bytes value)
{
    if (bytes_find(name, 0) >= 0) {
        return fail(ERR_MALFORMED, "the name of a parameter has a zero byte");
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
        struct bytes value = bytes_take_until(&query, '&'), name = bytes_take_until(&value, '=');

        TRY(api_percent_decode(a, name, true, &name));
        TRY(api_percent_decode(a, value, true, &value));
        TRY(name.len + value.len == 0 ? OK : add(p, name, value));
    }
    return OK;
}

/* Limits memory use: in the parsed tree, a small value takes many times the size of its text. */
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

static enum err add_scalar(struct api_parameters *p, struct bytes name,
                           const struct json_node *value)
{
    if (value->kind == JSON_KIND_ARRAY || value->kind == JSON_KIND_OBJECT) {
        return fail(ERR_MALFORMED, "%.*s must be a string, a number, a boolean or a list of them",
                    BYTES_ARG(name));
    }
    if (value->kind == JSON_KIND_BOOLEAN) {
        return add(p, name, value->is_true ? BYTES("true") : BYTES("false"));
    }
    return value->kind == JSON_KIND_NULL ? OK : add(p, name, value->text);
}

static enum err add_member(struct api_parameters *p, struct bytes name,
                           const struct json_node *value)
{
    if (value->kind != JSON_KIND_ARRAY) {
        return add_scalar(p, name, value);
    }
    if (bytes_equal(name, BYTES("records"))) {
        p->records = value->count == 0 ? NULL : value;
        return add(p, name, BYTES(""));
    }
    if (bytes_equal(name, BYTES("only")) && value->count == 0) {
        return fail(ERR_MALFORMED, "only is an empty list; leave it out to select everything");
    }
    for (int32_t i = 0; i < value->count; i++) {
        TRY(add_scalar(p, name, &value->items[i]));
    }
    return OK;
}

enum err api_parameters_from_json(struct arena *a, struct bytes body, struct api_parameters *p)
{
    const struct json_tree_options options = {
        .bytes_max = SIZE_MAX, .depth_max = RECORD_JSON_DEPTH_MAX, .rejects_duplicates = true};
    const struct json_node *tree = NULL;

    if (body.len == 0) {
        return OK;
    }
    if (has_too_many_values(body)) {
        return fail(ERR_MALFORMED, "the body has more than %d values", API_JSON_VALUES_MAX);
    }
    enum err e = json_tree_parse(a, body, &options, &tree);
    if (e != OK) { /* the parser's reason quotes no value, so it cannot reveal a password */
        return e == ERR_NOMEM ? e : fail(ERR_MALFORMED, "cannot parse the body: %s", err_reason());
    }
    if (tree->kind != JSON_KIND_OBJECT) {
        return fail(ERR_MALFORMED, "the body must be a JSON object");
    }
    for (int32_t i = 0; i < tree->count; i++) {
        TRY(add_member(p, tree->members[i].name, &tree->members[i].value));
    }
    return OK;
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

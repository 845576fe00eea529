/* protocol/registry/avro/avro_default.c: checks the defaults of fields, with the rules of Apache Avro's Java library.
 *
 * A union's default may match any branch. Any string is accepted for an enum or a fixed type. Trying the branches of nested unions
 * can take exponential time, so the number of steps is limited.
 */
#include "protocol/registry/avro/avro_parser.h"
#include "protocol/registry/avro/avro_path.h"

#include <math.h>
#include <stdlib.h>

enum { STEPS_MIN = 1 << 16, STEPS_PER_TEXT_BYTE = 8, NUMBER_BYTES_MAX = 128 };

struct checker {
    int64_t steps_left; /* negative after any limit was reached */
    int32_t depth;
};

/* Reads the notations of Java's Double.parseDouble(). */
static bool parse_java_double(struct bytes text, double *out)
{
    char copy[NUMBER_BYTES_MAX], *end;

    if (bytes_to_cstr(bytes_trim(text), copy, sizeof(copy)) != OK) {
        return false;
    }
    const char *digits = copy + (copy[0] == '-' || copy[0] == '+');

    *out = strtod(copy, &end);
    if (strcmp(digits, "NaN") == 0 || strcmp(digits, "Infinity") == 0) {
        return true;
    }
    if (end == copy || (*digits != '.' && (*digits < '0' || *digits > '9')) ||
        (strpbrk(digits, "xX") != NULL && strpbrk(digits, "pP") == NULL)) {
        return false;
    }
    return end[0] == '\0' || (end[1] == '\0' && strchr("dDfF", end[0]) != NULL);
}

enum err avro_convert_default(struct avro_parser *p, struct avro_field *f)
{
    struct bytes text = json_tree_string(f->default_value);
    double value;

    if (text.at == NULL || f->type == NULL ||
        (f->type->kind != AVRO_FLOAT && f->type->kind != AVRO_DOUBLE)) {
        return OK;
    }
    if (!parse_java_double(text, &value)) {
        return AVRO_PARSER_FAIL(p, ERR_MALFORMED, f->default_value,
                                "the default `%.*s` is not a number",
                                BYTES_ARG(avro_excerpt(text)));
    }
    struct json_node *json = ARENA_NEW(p->arena, struct json_node);

    if (json == NULL) {
        return AVRO_PARSER_NOMEM();
    }
    *json = *f->default_value;
    if (isfinite(value)) {
        json->kind = JSON_KIND_NUMBER;
        json->text = arena_format(p->arena, "%.16e", value);
    } else {
        json->text = bytes_of(isnan(value) ? "NaN" : value > 0 ? "Infinity" : "-Infinity");
    }
    f->default_value = json;
    f->default_visit = AVRO_VISITED;
    return json->text.at == NULL ? AVRO_PARSER_NOMEM() : OK;
}

static bool matches(struct checker *c, const struct avro_type *t, const struct json_node *json);

/* A default that needs itself to fill in a missing field is infinite, and so invalid. */
static bool has_valid_default(struct checker *c, struct avro_field *f)
{
    if (f->default_value != NULL && f->default_visit == AVRO_UNVISITED) {
        f->default_visit = AVRO_VISITING;
        f->default_visit = matches(c, f->type, f->default_value) ? AVRO_VISITED : AVRO_UNVISITED;
    }
    return f->default_visit == AVRO_VISITED;
}

static bool record_matches(struct checker *c, const struct avro_type *t,
                           const struct json_node *json)
{
    for (int32_t i = 0; i < t->names.count; i++) {
        const struct json_node *value = json_tree_find(json, t->names.list[i]);

        c->steps_left -= 1 + (int64_t)t->names.list[i].len / 16;
        if (value != NULL ? !matches(c, t->fields[i].type, value)
                          : !has_valid_default(c, &t->fields[i])) {
            return false;
        }
    }
    return true;
}

static bool elements_match(struct checker *c, const struct avro_type *t,
                           const struct json_node *json)
{
    for (int32_t i = 0; i < json->count; i++) {
        if (!matches(c, t->element,
                     t->kind == AVRO_ARRAY ? &json->items[i] : &json->members[i].value)) {
            return false;
        }
    }
    return true;
}

static bool is_integer_within(const struct json_node *json, int64_t min, int64_t max)
{
    int64_t value;

    return json->is_integer && json->text.len < NUMBER_BYTES_MAX &&
           json_tree_to_i64(json, &value) && value >= min && value <= max;
}

static bool kind_matches(struct checker *c, const struct avro_type *t, const struct json_node *json)
{
    switch (t->kind) {
    case AVRO_NULL:
        return json->kind == JSON_KIND_NULL;
    case AVRO_BOOLEAN:
        return json->kind == JSON_KIND_BOOLEAN;
    case AVRO_INT:
        return is_integer_within(json, INT32_MIN, INT32_MAX);
    case AVRO_LONG:
        return is_integer_within(json, INT64_MIN, INT64_MAX);
    case AVRO_FLOAT:
    case AVRO_DOUBLE:
        return json->kind == JSON_KIND_NUMBER;
    case AVRO_BYTES:
    case AVRO_STRING:
    case AVRO_ENUM:
    case AVRO_FIXED:
        return json->kind == JSON_KIND_STRING;
    case AVRO_ARRAY:
        return json->kind == JSON_KIND_ARRAY && elements_match(c, t, json);
    case AVRO_MAP:
        return json->kind == JSON_KIND_OBJECT && elements_match(c, t, json);
    case AVRO_RECORD:
        return json->kind == JSON_KIND_OBJECT && record_matches(c, t, json);
    case AVRO_UNION:
        break;
    }
    for (int32_t i = 0; i < t->names.count && c->steps_left >= 0; i++) {
        if (matches(c, t->branches[i], json)) {
            return true;
        }
    }
    return false;
}

static bool matches(struct checker *c, const struct avro_type *t, const struct json_node *json)
{
    c->steps_left = c->depth == AVRO_DEPTH_MAX ? -1 : c->steps_left - 1;
    if (c->steps_left < 0) {
        return false;
    }
    c->depth++;
    bool is_match = kind_matches(c, t, json);

    c->depth--;
    return is_match;
}

static enum err explain(struct avro_parser *p, const struct checker *c, const struct avro_field *f)
{
    const struct json_node *json = f->default_value;

    if (c->steps_left < 0) {
        return AVRO_PARSER_FAIL(p, ERR_LIMIT, json, "the default is too complex to check");
    }
    if (f->type->kind == AVRO_UNION) {
        return AVRO_PARSER_FAIL(p, ERR_MALFORMED, json,
                                "the default (%s) does not match any type of the union",
                                json_tree_kind_name(json->kind));
    }
    return AVRO_PARSER_FAIL(p, ERR_MALFORMED, json, "the default (%s) is not a valid `%.*s`",
                            json_tree_kind_name(json->kind),
                            BYTES_ARG(avro_excerpt(f->type->full_name)));
}

enum err avro_check_defaults(struct avro_parser *p)
{
    const struct avro_schema *s = p->schema;
    struct checker c = {.steps_left = STEPS_MIN + STEPS_PER_TEXT_BYTE * (int64_t)s->text_bytes};

    for (int32_t id = p->first_own_id; id < p->definition_count; id++) {
        struct avro_type *t = s->definitions[id];

        for (int32_t i = 0; t->kind == AVRO_RECORD && i < t->names.count; i++) {
            if (t->fields[i].default_value != NULL && !has_valid_default(&c, &t->fields[i])) {
                p->place = (struct avro_place){.type = t->full_name, .field = t->names.list[i]};
                return explain(p, &c, &t->fields[i]);
            }
        }
    }
    return OK;
}

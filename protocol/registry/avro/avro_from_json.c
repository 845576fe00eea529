/* protocol/registry/avro/avro_from_json.c: encodes JSON as a binary payload. README.md describes the notations.
 *
 * A union's branch is found by trying: first the branch that a wrapper names, then those that are normally shown as this kind of
 * JSON value, then the others. A double, and then a float, that would round the number comes last.
 * Nested unions can make that exponential, so the number of steps is limited. If no branch fits,
 * the error is the one that was found deepest in the value.
 */
#include "base/json/json_number.h"
#include "base/json/json_text.h"
#include "base/uuid.h"
#include "protocol/registry/avro/avro_logical.h"
#include "protocol/registry/avro/avro_path.h"
#include "protocol/varint.h"

#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    JSON_DEPTH_MAX = 2 * SCHEMA_DATA_NESTING_MAX + 1, /* every value may have a wrapper */
    STEPS_MIN = 1 << 21,
    STEPS_PER_JSON_BYTE = 64,
    STEPS_PER_MISMATCH = 16, /* a message takes long to format */
    BYTES_PER_STEP = 8,
    CAUSE_BYTES_MAX = 128,
    FLOAT_TEXT_BYTES_MAX = 64,
    LAST_ROUND = 3,
};

struct mismatch {
    int32_t depth; /* depth of the mismatch in the value; -1 if there is no mismatch */
    bool is_open;  /* callers are still prepending to `path` as the recursion unwinds */
    char cause[CAUSE_BYTES_MAX];
    struct avro_path path;
};

/* The state of one encoding. After ERR_MALFORMED, `mismatch` is set and another union branch may still fit. Other
 * errors are final. */
struct encoder {
    struct buf *out;
    int64_t steps_left;
    int32_t depth;
    /* the value is a field's default: it has no wrappers and no logical notations */
    bool is_default;
    struct mismatch mismatch;
};

PRINTF_LIKE(2, 3)
static void note_mismatch(struct encoder *e, const char *format, ...)
{
    struct mismatch *m = &e->mismatch;
    va_list arguments;

    m->is_open = e->depth > m->depth;
    if (!m->is_open) {
        return;
    }
    e->steps_left -= STEPS_PER_MISMATCH;
    *m = (struct mismatch){.depth = e->depth, .is_open = true};

    int len = snprintf(m->cause, sizeof(m->cause), "%s", e->is_default ? "invalid default: " : "");

    va_start(arguments, format);
    (void)vsnprintf(m->cause + len, sizeof(m->cause) - (size_t)len, format, arguments);
    va_end(arguments);
}

#define MISMATCH(e, ...) (note_mismatch((e), __VA_ARGS__), (enum err)ERR_MALFORMED)

static enum err spend(struct encoder *e, size_t bytes)
{
    e->steps_left -= 1 + (int64_t)(bytes / BYTES_PER_STEP);
    return e->steps_left >= 0 ? OK : fail(ERR_LIMIT, "the value is too complex to encode");
}

static enum err wrong_kind(struct encoder *e, const struct avro_type *t,
                           const struct json_node *json)
{
    return MISMATCH(e, "expected `%.*s`, but found %s",
                    BYTES_ARG(avro_excerpt(avro_short_name(t->full_name))),
                    json_tree_kind_name(json->kind));
}

static enum err put_long(struct encoder *e, int64_t value)
{
    uint8_t bytes[VARLONG_BYTES_MAX];

    return buf_add(e->out, (struct bytes){bytes, (size_t)(varlong_put(bytes, value) - bytes)});
}

static enum err put_bytes(struct encoder *e, struct bytes value)
{
    TRY(put_long(e, (int64_t)value.len));
    return buf_add(e->out, value);
}

static enum err encode_integer(struct encoder *e, const struct avro_type *t,
                               const struct json_node *json)
{
    int64_t value;

    if (json->kind == JSON_KIND_STRING && t->logical >= AVRO_LOGICAL_DATE && !e->is_default) {
        return avro_time_parse(t, json->text, &value)
                   ? put_long(e, value)
                   : MISMATCH(e, "expected a number or a value like \"%s\"", avro_time_example(t));
    }
    if (json->kind != JSON_KIND_NUMBER) {
        return wrong_kind(e, t, json);
    }
    if (!json_tree_to_i64(json, &value) ||
        (t->kind == AVRO_INT && (value < INT32_MIN || value > INT32_MAX))) {
        return MISMATCH(e, "%.*s is not a whole number of at most %d bits",
                        BYTES_ARG(avro_excerpt(json->text)), t->kind == AVRO_INT ? 32 : 64);
    }
    return put_long(e, value);
}

static bool parse_not_finite(struct bytes text, double *out)
{
    bool is_nan = bytes_equal(text, BYTES("NaN")), is_minus = bytes_equal(text, BYTES("-Infinity"));

    *out = is_nan ? NAN : is_minus ? -INFINITY : INFINITY;
    return is_nan || is_minus || bytes_equal(text, BYTES("Infinity"));
}

/* Parses the number directly as a float, because going through a double would round twice. */
static float to_float(const struct json_node *json)
{
    char text[FLOAT_TEXT_BYTES_MAX];

    return json->text.len < sizeof(text) && bytes_to_cstr(json->text, text, sizeof(text)) == OK
               ? strtof(text, NULL)
               : (float)json_tree_to_double(json);
}

static enum err encode_real(struct encoder *e, const struct avro_type *t,
                            const struct json_node *json)
{
    double value;

    if (json->kind == JSON_KIND_NUMBER) {
        value = t->kind == AVRO_FLOAT ? to_float(json) : json_tree_to_double(json);
        if (!isfinite(value)) {
            return MISMATCH(e, "%.*s is too large for `%.*s`", BYTES_ARG(avro_excerpt(json->text)),
                            BYTES_ARG(t->full_name));
        }
    } else if (!parse_not_finite(json_tree_string(json), &value)) {
        return wrong_kind(e, t, json);
    }
    if (t->kind == AVRO_DOUBLE) {
        return buf_add(e->out, (struct bytes){(const uint8_t *)&value, sizeof(value)});
    }
    float single = (float)value;

    return buf_add(e->out, (struct bytes){(const uint8_t *)&single, sizeof(single)});
}

static enum err encode_decimal(struct encoder *e, const struct avro_type *t,
                               const struct json_node *json)
{
    uint8_t bytes[AVRO_DECIMAL_BYTES_MAX];
    struct bytes value = avro_decimal_parse(t, json->text, bytes);

    e->steps_left -= (int64_t)value.len * BYTES_PER_STEP;
    if (value.at == NULL) {
        return MISMATCH(e, "%.*s does not fit a decimal with precision %d and scale %d",
                        BYTES_ARG(avro_excerpt(json->text)),
                        MIN(t->precision, AVRO_DECIMAL_DIGITS_MAX), t->scale);
    }
    if (t->kind == AVRO_BYTES) {
        return put_bytes(e, value);
    }
    TRY(spend(e, (size_t)t->size));
    for (size_t i = value.len; i < (size_t)t->size; i++) {
        TRY(buf_add_u8(e->out, value.at[0] >= 0x80 ? 0xff : 0));
    }
    return buf_add(e->out, value);
}

/* Encodes each character of the UTF-8 text as one byte. */
static enum err encode_latin1(struct encoder *e, const struct avro_type *t, struct bytes text)
{
    int64_t count = 0;

    for (size_t i = 0; i < text.len; i++) {
        if (text.at[i] > 0xc3) {
            return MISMATCH(e, "bytes are written as the characters \\u0000 to \\u00ff");
        }
        count += (text.at[i] & 0xc0) != 0x80;
    }
    if (t->kind == AVRO_FIXED && count != t->size) {
        return MISMATCH(e, "expected %s%d bytes, but found %" PRId64,
                        t->logical == AVRO_LOGICAL_FIXED_UUID ? "a UUID or " : "", t->size, count);
    }
    TRY(t->kind == AVRO_BYTES ? put_long(e, count) : OK);
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.at[i];

        if (c >= 0x80) {
            c = (uint8_t)(c << 6 | (text.at[++i] & 0x3f));
        }
        TRY(buf_add_u8(e->out, c));
    }
    return OK;
}

static enum err encode_binary(struct encoder *e, const struct avro_type *t,
                              const struct json_node *json)
{
    struct uuid uuid;

    if (json->kind == JSON_KIND_NUMBER && t->logical == AVRO_LOGICAL_DECIMAL && !e->is_default) {
        return encode_decimal(e, t, json);
    }
    if (json->kind != JSON_KIND_STRING) {
        return wrong_kind(e, t, json);
    }
    if (t->logical == AVRO_LOGICAL_FIXED_UUID && uuid_dashed_parse(json->text, &uuid)) {
        return buf_add(e->out, (struct bytes){uuid.at, sizeof(uuid.at)});
    }
    return encode_latin1(e, t, json->text);
}

static enum err encode_symbol(struct encoder *e, const struct avro_type *t, struct bytes symbol)
{
    int32_t position = avro_names_find(&t->names, symbol);

    if (position < 0) {
        return MISMATCH(e, "`%.*s` is not a symbol of the enum", BYTES_ARG(avro_excerpt(symbol)));
    }
    return put_long(e, position);
}

static enum err encode(struct encoder *e, const struct avro_type *t, const struct json_node *json);

static enum err in_field(struct encoder *e, struct bytes name, enum err result)
{
    if (result == ERR_MALFORMED && e->mismatch.is_open) {
        e->steps_left -= STEPS_PER_MISMATCH;
        avro_path_prepend_field(&e->mismatch.path, name);
    }
    return result;
}

static enum err encode_default(struct encoder *e, const struct avro_field *f)
{
    bool was_default = e->is_default;

    if (f->default_value == NULL) {
        return MISMATCH(e, "the field is missing and has no default");
    }
    e->is_default = true;
    enum err result = encode(e, f->type, f->default_value);

    e->is_default = was_default;
    return result;
}

static enum err encode_record(struct encoder *e, const struct avro_type *t,
                              const struct json_node *json)
{
    for (int32_t i = 0; i < json->count && !e->is_default; i++) {
        struct bytes name = json->members[i].name;

        TRY(spend(e, name.len));
        if (avro_names_find(&t->names, name) < 0) {
            return in_field(e, name,
                            MISMATCH(e, "the record `%.*s` has no such field",
                                     BYTES_ARG(avro_excerpt(avro_short_name(t->full_name)))));
        }
    }
    for (int32_t i = 0; i < t->names.count; i++) {
        struct bytes name = t->names.list[i];
        const struct json_node *value = json_tree_find(json, name);

        TRY(spend(e, name.len));
        TRY(in_field(e, name,
                     value != NULL ? encode(e, t->fields[i].type, value)
                                   : encode_default(e, &t->fields[i])));
    }
    return OK;
}

static enum err encode_element(struct encoder *e, const struct avro_type *t,
                               const struct json_node *json, int32_t i)
{
    bool is_map = t->kind == AVRO_MAP;

    if (is_map) {
        TRY(spend(e, json->members[i].name.len));
        TRY(put_bytes(e, json->members[i].name));
    }
    enum err result = encode(e, t->element, is_map ? &json->members[i].value : &json->items[i]);

    if (result == ERR_MALFORMED && e->mismatch.is_open) {
        e->steps_left -= STEPS_PER_MISMATCH;
        if (is_map) {
            avro_path_prepend_key(&e->mismatch.path, json->members[i].name);
        } else {
            avro_path_prepend_index(&e->mismatch.path, i);
        }
    }
    return result;
}

static enum err encode_blocks(struct encoder *e, const struct avro_type *t,
                              const struct json_node *json)
{
    TRY(json->count > 0 ? put_long(e, json->count) : OK);
    for (int32_t i = 0; i < json->count; i++) {
        TRY(encode_element(e, t, json, i));
    }
    return put_long(e, 0);
}

static enum err encode_container(struct encoder *e, const struct avro_type *t,
                                 const struct json_node *json)
{
    if (json->kind != avro_json_kind(t)) {
        return wrong_kind(e, t, json);
    }
    if (e->depth == SCHEMA_DATA_NESTING_MAX) {
        return fail(ERR_LIMIT, "values are nested more than %d deep", SCHEMA_DATA_NESTING_MAX);
    }
    e->depth++;
    enum err result =
        t->kind == AVRO_RECORD ? encode_record(e, t, json) : encode_blocks(e, t, json);

    e->depth--;
    return result;
}

static enum err encode_bare(struct encoder *e, const struct avro_type *t,
                            const struct json_node *json)
{
    bool has_text = json->kind == JSON_KIND_STRING || json->kind == JSON_KIND_NUMBER;

    TRY(spend(e, has_text ? json->text.len : 0));
    switch (t->kind) {
    case AVRO_NULL:
        return json->kind == JSON_KIND_NULL ? OK : wrong_kind(e, t, json);
    case AVRO_BOOLEAN:
        return json->kind == JSON_KIND_BOOLEAN ? buf_add_u8(e->out, json->is_true)
                                               : wrong_kind(e, t, json);
    case AVRO_INT:
    case AVRO_LONG:
        return encode_integer(e, t, json);
    case AVRO_FLOAT:
    case AVRO_DOUBLE:
        return encode_real(e, t, json);
    case AVRO_BYTES:
    case AVRO_FIXED:
        return encode_binary(e, t, json);
    case AVRO_STRING:
        return json->kind == JSON_KIND_STRING ? put_bytes(e, json->text) : wrong_kind(e, t, json);
    case AVRO_ENUM:
        return json->kind == JSON_KIND_STRING ? encode_symbol(e, t, json->text)
                                              : wrong_kind(e, t, json);
    case AVRO_ARRAY:
    case AVRO_MAP:
    case AVRO_RECORD:
        return encode_container(e, t, json);
    case AVRO_UNION:
        break;
    }
    UNREACHABLE();
}

/* Encodes a value that has no wrapper. For a decimal, a string could be an amount in some notation or the bytes, and a wrong guess would go unnoticed. */
static enum err encode_unwrapped(struct encoder *e, const struct avro_type *t,
                                 const struct json_node *json)
{
    if (t->logical == AVRO_LOGICAL_DECIMAL && !e->is_default && json->kind == JSON_KIND_STRING) {
        TRY(spend(e, json->text.len));
        return MISMATCH(e, "write a decimal without quotes, or its bytes as {\"%.*s\": \"...\"}",
                        BYTES_ARG(avro_excerpt(t->full_name)));
    }
    return encode_bare(e, t, json);
}

/* The only member of an object that may be a wrapper, or NULL. */
static const struct json_member *wrapper_member(const struct encoder *e,
                                                const struct json_node *json)
{
    return !e->is_default && json->kind == JSON_KIND_OBJECT && json->count == 1 ? json->members
                                                                                : NULL;
}

/* Returns true if the number is unchanged after it is stored as a float or double and printed. */
static bool keeps_number(const struct avro_type *t, const struct json_node *json)
{
    const double value = t->kind == AVRO_FLOAT ? to_float(json) : json_tree_to_double(json);
    struct buf shown;

    buf_init(&shown, FLOAT_TEXT_BYTES_MAX);
    const bool keeps = isfinite(value) &&
                       (t->kind == AVRO_FLOAT ? json_text_add_float(&shown, (float)value)
                                              : json_text_add_double(&shown, value)) == OK &&
                       json_number_compare(buf_view(&shown), json->text) == 0;

    buf_deinit(&shown);
    return keeps;
}

/* The round in which a branch is tried: 0 to LAST_ROUND, or -1 for never. A default takes the first branch that fits. */
static int round_of(const struct encoder *e, const struct avro_type *t,
                    const struct json_node *json)
{
    bool is_integer = t->kind == AVRO_INT || t->kind == AVRO_LONG;

    if (e->is_default) {
        return is_integer && !json->is_integer ? -1 : 0;
    }
    if (json->kind == JSON_KIND_NUMBER && (t->kind == AVRO_FLOAT || t->kind == AVRO_DOUBLE) &&
        !keeps_number(t, json)) {
        return t->kind == AVRO_FLOAT ? LAST_ROUND : LAST_ROUND - 1;
    }
    if (json->kind == avro_json_kind(t)) {
        return is_integer && json->kind == JSON_KIND_NUMBER && !json->is_integer ? 1 : 0;
    }
    if (json->kind == JSON_KIND_STRING) {
        return t->kind == AVRO_FLOAT || t->kind == AVRO_DOUBLE || t->kind == AVRO_BYTES ||
                       t->kind == AVRO_FIXED
                   ? 1
                   : -1;
    }
    return json->kind == JSON_KIND_NUMBER && is_integer ? 1 : -1;
}

static enum err try_branches(struct encoder *e, const struct avro_type *t,
                             const struct json_node *json)
{
    const struct json_member *member = wrapper_member(e, json);
    int32_t named = member != NULL ? avro_find_branch(t, member->name) : -1;
    size_t start = e->out->len;
    enum err result = ERR_MALFORMED;
    bool is_open = false;

    TRY(spend(e, member != NULL ? member->name.len : 0));
    if (named >= 0) {
        TRY(put_long(e, named));
        result = encode_bare(e, t->branches[named], &member->value);
        is_open = e->mismatch.is_open;
    }
    for (int round = 0; round <= (json->kind == JSON_KIND_NUMBER ? LAST_ROUND : 1); round++) {
        for (int32_t i = 0; i < t->names.count && result == ERR_MALFORMED; i++) {
            TRY(spend(e, 0));
            if (round_of(e, t->branches[i], json) != round) {
                continue;
            }
            e->out->len = start;
            TRY(put_long(e, i));
            result = encode_unwrapped(e, t->branches[i], json);
            is_open = is_open || e->mismatch.is_open;
        }
    }
    if (result == ERR_MALFORMED) {
        note_mismatch(e, "the union has no type for %s", json_tree_kind_name(json->kind));
        e->mismatch.is_open = e->mismatch.is_open || is_open;
    }
    return result;
}

static enum err encode_union(struct encoder *e, const struct avro_type *t,
                             const struct json_node *json)
{
    struct mismatch before = e->mismatch;

    TRY(try_branches(e, t, json));
    e->mismatch = before;
    return OK;
}

static enum err encode(struct encoder *e, const struct avro_type *t, const struct json_node *json)
{
    const struct json_member *member = wrapper_member(e, json);

    if (t->kind == AVRO_UNION) {
        return encode_union(e, t, json);
    }
    if (t->logical == AVRO_LOGICAL_DECIMAL && member != NULL &&
        bytes_equal(member->name, t->full_name)) {
        return encode_bare(e, t, &member->value);
    }
    return encode_unwrapped(e, t, json);
}

enum err avro_from_json(const struct schema *s, struct bytes message, struct bytes json,
                        struct arena *scratch, struct buf *out)
{
    struct json_tree_options options = {
        .bytes_max = INT32_MAX, .depth_max = JSON_DEPTH_MAX, .borrows_text = true};
    struct encoder e = {.out = out,
                        .steps_left = STEPS_MIN + STEPS_PER_JSON_BYTE * (int64_t)json.len,
                        .mismatch.depth = -1};
    const struct json_node *value;
    struct avro_path_text place;
    size_t start = out->len;

    (void)message;
    TRY(json_tree_parse(scratch, json, &options, &value));

    enum err result = encode(&e, avro_schema_of(s)->root, value);

    out->len = result == OK ? out->len : start;
    if (result == ERR_MALFORMED) {
        return fail(ERR_MALFORMED, "%s: %s",
                    avro_path_format(&e.mismatch.path, "the top-level value", &place),
                    e.mismatch.cause);
    }
    return result;
}

/* protocol/registry/avro/avro_validate.c: checks a binary payload against its schema, without allocating.
 *
 * This runs for every produced record. The position is passed and returned by value so that it stays in a register, and NULL
 * means failure. The path of the failing value is built only while the calls return.
 *
 * Values that take no bytes are never visited: a record's steps leave them out, and an array of them is only counted. Every
 * other value takes a byte, or is a record. Records are counted against the payload's size, so the time is linear.
 */
#include "base/text.h"
#include "protocol/registry/avro/avro_parser.h"
#include "protocol/registry/avro/avro_path.h"
#include "protocol/varint.h"

#include <stdarg.h>
#include <stdio.h>

#define INLINED static inline __attribute__((always_inline))

enum {
    RECORDS_MIN = 1024,
    RECORDS_PER_BYTE = 16,
    /* Most zero-size items in one payload; consumers allocate memory for each. */
    EMPTY_ITEMS_MAX = 1 << 20,
    CAUSE_BYTES_MAX = 120,
};

struct validator {
    const uint8_t *end;
    int64_t records_left, empty_items_left;
    int32_t depth;
    /* Set only on failure: */
    enum err err;
    char cause[CAUSE_BYTES_MAX];
    struct avro_path path;
};

enum err avro_plan_record(struct arena *arena, struct avro_type *record, int32_t depth)
{
    /* A record that contains itself, or that is this deep, counts as not empty. */
    if (record->plan_visit != AVRO_UNVISITED || depth > SCHEMA_DATA_NESTING_MAX) {
        return OK;
    }
    record->plan_visit = AVRO_VISITING;
    record->steps = ARENA_ARRAY(arena, struct avro_step, record->names.count);
    if (record->steps == NULL) {
        return AVRO_PARSER_NOMEM();
    }
    for (int32_t i = 0; i < record->names.count; i++) {
        struct avro_type *type = record->fields[i].type;

        TRY(type->kind == AVRO_RECORD ? avro_plan_record(arena, type, depth + 1) : OK);
        if (!type->is_empty) {
            record->steps[record->step_count++] = (struct avro_step){type, i};
        }
    }
    record->is_empty = record->step_count == 0;
    record->plan_visit = AVRO_VISITED;
    return OK;
}

PRINTF_LIKE(3, 4)
COLD static void explain(struct validator *v, enum err e, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(v->cause, sizeof(v->cause), format, arguments);
    va_end(arguments);
    v->err = e;
    v->path = (struct avro_path){0};
}

#define REJECT(v, ...)  (explain((v), ERR_MALFORMED, __VA_ARGS__), NULL)
#define GIVE_UP(v, ...) (explain((v), ERR_LIMIT, __VA_ARGS__), NULL)

/* Reads a varint of 32 or 64 `bits`. Unlike varint.h, this rejects a number with more bits. */
INLINED const uint8_t *take_number(struct validator *v, const uint8_t *at, int bits, int64_t *out)
{
    uint64_t raw = 0;

    if (__builtin_expect(at < v->end && *at < 0x80, 1)) {
        *out = zigzag_decode64(*at);
        return at + 1;
    }
    for (int shift = 0; at < v->end; shift += VARINT_PAYLOAD_BITS) {
        uint8_t c = *at++;

        if (bits - shift < VARINT_PAYLOAD_BITS && c >> (bits - shift) != 0) {
            return REJECT(v, "a number has more than %d bits", bits);
        }
        raw |= (uint64_t)(c & 0x7f) << shift;
        if (c < 0x80) {
            *out = zigzag_decode64(raw);
            return at;
        }
    }
    return REJECT(v, "the data ends too early");
}

INLINED const uint8_t *skip(struct validator *v, const uint8_t *at, int64_t len)
{
    if (len > v->end - at) {
        return REJECT(v, "the data ends too early");
    }
    return at + len;
}

/* Checks for ASCII eight bytes at a time. For a shorter text it reads past the text's end, and returns false if
 * the payload is too short for that. */
INLINED bool is_ascii(const struct validator *v, struct bytes text)
{
    uint64_t word, seen;

    if ((size_t)(v->end - text.at) < sizeof(word)) {
        return false;
    }
    if (text.len < sizeof(word)) {
        memcpy(&word, text.at, sizeof(word));
        seen = word & ((UINT64_C(1) << 8 * text.len) - 1); /* little-endian, like wire.h */
    } else {
        memcpy(&seen, text.at + text.len - sizeof(word), sizeof(word));
    }
    for (size_t i = 0; i + sizeof(word) < text.len; i += sizeof(word)) {
        memcpy(&word, text.at + i, sizeof(word));
        seen |= word;
    }
    return (seen & UINT64_C(0x8080808080808080)) == 0;
}

INLINED const uint8_t *take_bytes(struct validator *v, const uint8_t *at, struct bytes *out)
{
    int64_t len = 0;

    at = take_number(v, at, 64, &len);
    if (at == NULL) {
        return NULL;
    }
    if ((uint64_t)len > (uint64_t)(v->end - at)) {
        return REJECT(v, "the length is %" PRId64 ", but %td bytes remain", len, v->end - at);
    }
    *out = (struct bytes){at, (size_t)len};
    return at + len;
}

INLINED const uint8_t *take_string(struct validator *v, const uint8_t *at, struct bytes *out)
{
    at = take_bytes(v, at, out);
    if (at != NULL && !is_ascii(v, *out) && !text_is_utf8(*out)) {
        return REJECT(v, "a string is not valid UTF-8");
    }
    return at;
}

/* Reads the position of a symbol or branch. */
INLINED const uint8_t *take_position(struct validator *v, const struct avro_type *t,
                                     const uint8_t *at, int64_t *out)
{
    at = take_number(v, at, 32, out);
    if (at != NULL && (uint64_t)*out >= (uint64_t)t->names.count) {
        return REJECT(v, "the index is %" PRId64 ", but the %s", *out,
                      t->kind == AVRO_ENUM ? "enum has no such symbol"
                                           : "union has no such branch");
    }
    return at;
}

static const uint8_t *check_record(struct validator *v, const struct avro_type *t,
                                   const uint8_t *at);
static const uint8_t *check_blocks(struct validator *v, const struct avro_type *t,
                                   const uint8_t *at);

INLINED const uint8_t *check_value(struct validator *v, const struct avro_type *t,
                                   const uint8_t *at)
{
    struct bytes text = BYTES_NULL;
    int64_t number = 0;

    if (t->kind == AVRO_UNION) {
        at = take_position(v, t, at, &number);
        if (at == NULL) {
            return NULL;
        }
        t = t->branches[number];
    }
    switch (t->kind) {
    case AVRO_NULL:
        return at;
    case AVRO_BOOLEAN:
        if (at != v->end && *at > 1) {
            return REJECT(v, "a boolean must be 0 or 1, not %d", *at);
        }
        return skip(v, at, 1);
    case AVRO_INT:
        return take_number(v, at, 32, &number);
    case AVRO_LONG:
        return take_number(v, at, 64, &number);
    case AVRO_FLOAT:
        return skip(v, at, sizeof(float));
    case AVRO_DOUBLE:
        return skip(v, at, sizeof(double));
    case AVRO_BYTES:
        return take_bytes(v, at, &text);
    case AVRO_STRING:
        return take_string(v, at, &text);
    case AVRO_ARRAY:
    case AVRO_MAP:
        return check_blocks(v, t, at);
    case AVRO_RECORD:
        return check_record(v, t, at);
    case AVRO_ENUM:
        return take_position(v, t, at, &number);
    case AVRO_FIXED:
        return skip(v, at, t->size);
    case AVRO_UNION:
        break;
    }
    UNREACHABLE();
}

static const uint8_t *check_record(struct validator *v, const struct avro_type *t,
                                   const uint8_t *at)
{
    if (++v->depth > SCHEMA_DATA_NESTING_MAX) {
        return GIVE_UP(v, "values are nested more than %d deep", SCHEMA_DATA_NESTING_MAX);
    }
    if (--v->records_left < 0) {
        return GIVE_UP(v, "the data has more than %d records per byte", RECORDS_PER_BYTE);
    }
    for (const struct avro_step *s = t->steps, *end = s + t->step_count; s < end; s++) {
        at = check_value(v, s->type, at);
        if (at == NULL) {
            avro_path_prepend_field(&v->path, t->names.list[s->position]);
            return NULL;
        }
    }
    v->depth--;
    return at;
}

/* Checks the items from index `first` on. */
static const uint8_t *check_items(struct validator *v, const struct avro_type *t, const uint8_t *at,
                                  int64_t first, int64_t count)
{
    if (t->kind == AVRO_ARRAY && t->element->is_empty) {
        v->empty_items_left -= count;
        return v->empty_items_left < 0
                   ? GIVE_UP(v, "the data has more than %d items of zero size", EMPTY_ITEMS_MAX)
                   : at;
    }
    if (count > v->end - at) {
        return REJECT(v, "a block has %" PRId64 " items, but %td bytes remain", count, v->end - at);
    }
    for (int64_t i = 0; i < count; i++) {
        struct bytes key = BYTES_NULL;

        if (t->kind == AVRO_MAP && (at = take_string(v, at, &key)) == NULL) {
            return NULL;
        }
        at = check_value(v, t->element, at);
        if (at != NULL) {
            continue;
        }
        if (t->kind == AVRO_MAP) {
            avro_path_prepend_key(&v->path, key);
        } else {
            avro_path_prepend_index(&v->path, first + i);
        }
        return NULL;
    }
    return at;
}

/* A negative count is followed by the block's size in bytes. Readers skip by that size, so it must be right. */
static const uint8_t *check_blocks(struct validator *v, const struct avro_type *t,
                                   const uint8_t *at)
{
    int64_t count = 0, size = 0, first = 0;

    if (++v->depth > SCHEMA_DATA_NESTING_MAX) {
        return GIVE_UP(v, "values are nested more than %d deep", SCHEMA_DATA_NESTING_MAX);
    }
    while ((at = take_number(v, at, 64, &count)) != NULL && count != 0) {
        bool has_size = count < 0;
        const uint8_t *start = has_size ? take_number(v, at, 64, &size) : at;

        count = has_size ? -MAX(count, -INT64_MAX) : count;
        if (start == NULL || (at = check_items(v, t, start, first, count)) == NULL) {
            return NULL;
        }
        if (has_size && size != at - start) {
            return REJECT(v, "a block declares %" PRId64 " bytes, but has %td", size, at - start);
        }
        first += count;
    }
    v->depth--;
    return at;
}

enum err avro_validate(const struct schema *s, struct bytes payload, struct arena *scratch)
{
    const uint8_t *at = payload.at != NULL ? payload.at : BYTES("").at;
    struct avro_path_text place;
    struct validator v; /* not cleared, which would slow down small records */

    (void)scratch;
    v.end = at + payload.len;
    v.records_left = RECORDS_MIN + RECORDS_PER_BYTE * (int64_t)payload.len;
    v.empty_items_left = EMPTY_ITEMS_MAX;
    v.depth = 0;
    v.err = OK;
    at = check_value(&v, avro_schema_of(s)->root, at);
    if (at == NULL) {
        return fail(v.err, "%s: %s", avro_path_format(&v.path, "the top-level value", &place),
                    v.cause);
    }
    if (at != v.end) {
        return fail(ERR_MALFORMED, "the value ends after %zu of the %zu bytes",
                    payload.len - (size_t)(v.end - at), payload.len);
    }
    return OK;
}

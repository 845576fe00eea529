/* protocol/registry/avro/avro_to_json.c: shows a binary payload as JSON, in the notation that README.md describes.
 *
 * The payload is validated first, so reading cannot fail here. Values of zero size make the text larger without using up the
 * payload, so the text has its own limit. That also bounds the time, because every value adds text.
 */
#include "base/hex.h"
#include "base/json/json_out.h"
#include "base/uuid.h"
#include "protocol/registry/avro/avro_logical.h"
#include "protocol/varint.h"

enum { TEXT_BYTES_MIN = 8 << 20, TEXT_BYTES_PER_BYTE = 256, ESCAPE_BYTES = sizeof("\\u0000") - 1 };

struct decoder {
    struct varint_reader in;
    struct json_out *out;
    size_t out_len_max;
    int32_t depth;
};

static int64_t take_long(struct varint_reader *in)
{
    int64_t value = 0;
    bool is_read = varlong_take(in, &value);

    ASSERT(is_read);
    return value;
}

static struct bytes take_fixed(struct varint_reader *in, size_t len)
{
    ASSERT(len <= (size_t)(in->end - in->at));
    in->at += len;
    return (struct bytes){in->at - len, len};
}

static struct bytes take_bytes(struct varint_reader *in)
{
    return take_fixed(in, (size_t)take_long(in));
}

static int64_t take_block_count(struct varint_reader *in)
{
    int64_t count = take_long(in);

    if (count < 0) {
        (void)take_long(in);
    }
    return count < 0 ? -count : count;
}

/* Appends the text in quotes. The text must need no escapes. */
static enum err add_quoted(struct buf *out, struct bytes text)
{
    TRY(buf_add_u8(out, '"'));
    TRY(buf_add(out, text));
    return buf_add_u8(out, '"');
}

/* Each byte becomes the character with that number. */
static enum err add_latin1(struct buf *out, struct bytes value)
{
    TRY(buf_add_u8(out, '"'));
    for (size_t i = 0; i < value.len; i++) {
        uint8_t c = value.at[i];
        char escape[] = "\\u00xx";

        TRY(c == '"' || c == '\\' ? buf_add_u8(out, '\\') : OK);
        if (c >= ' ' && c < 0x7f) {
            TRY(buf_add_u8(out, c));
        } else {
            (void)hex_encode((struct bytes){&c, 1}, escape + strlen("\\u00"));
            TRY(buf_add(out, (struct bytes){(const uint8_t *)escape, ESCAPE_BYTES}));
        }
    }
    return buf_add_u8(out, '"');
}

static enum err add_binary(struct decoder *d, const struct avro_type *t)
{
    struct bytes value =
        t->kind == AVRO_FIXED ? take_fixed(&d->in, (size_t)t->size) : take_bytes(&d->in);
    struct avro_logical_text text;

    if (t->logical == AVRO_LOGICAL_FIXED_UUID) {
        struct uuid uuid;

        memcpy(uuid.at, value.at, sizeof(uuid.at));
        return add_quoted(d->out->buf, uuid_dashed_text(uuid, text.text));
    }
    struct bytes number =
        t->logical == AVRO_LOGICAL_DECIMAL ? avro_decimal_format(t, value, &text) : BYTES_NULL;

    return number.at != NULL ? buf_add(d->out->buf, number) : add_latin1(d->out->buf, value);
}

static enum err add_integer(struct decoder *d, const struct avro_type *t)
{
    int64_t value = take_long(&d->in);
    struct avro_logical_text text;
    struct bytes time =
        t->logical >= AVRO_LOGICAL_DATE ? avro_time_format(t, value, &text) : BYTES_NULL;

    return time.at != NULL ? add_quoted(d->out->buf, time)
                           : buf_add_format(d->out->buf, "%" PRId64, value);
}

/* Avro's floating-point numbers are little-endian, like the machines that Weir runs on. */
static enum err add_real(struct decoder *d, const struct avro_type *t)
{
    float single;
    double value;

    if (t->kind == AVRO_FLOAT) {
        memcpy(&single, take_fixed(&d->in, sizeof(single)).at, sizeof(single));
        return json_text_add_float(d->out->buf, single);
    }
    memcpy(&value, take_fixed(&d->in, sizeof(value)).at, sizeof(value));
    return json_text_add_double(d->out->buf, value);
}

static enum err add_value(struct decoder *d, const struct avro_type *t);

static enum err add_record(struct decoder *d, const struct avro_type *t)
{
    TRY(buf_add_u8(d->out->buf, '{'));
    for (int32_t i = 0; i < t->names.count; i++) {
        json_out_escaped_key(d->out, t->names.list[i]);
        TRY(add_value(d, t->fields[i].type));
    }
    return buf_add_u8(d->out->buf, '}');
}

static enum err add_blocks(struct decoder *d, const struct avro_type *t)
{
    bool is_map = t->kind == AVRO_MAP;

    TRY(buf_add_u8(d->out->buf, is_map ? '{' : '['));
    for (int64_t left = take_block_count(&d->in); left > 0;
         left = left > 1 ? left - 1 : take_block_count(&d->in)) {
        if (is_map) {
            json_out_escaped_key(d->out, take_bytes(&d->in));
        } else {
            json_out_next(d->out);
        }
        TRY(add_value(d, t->element));
    }
    return buf_add_u8(d->out->buf, is_map ? '}' : ']');
}

static enum err add_container(struct decoder *d, const struct avro_type *t)
{
    if (++d->depth > SCHEMA_DATA_NESTING_MAX) {
        return fail(ERR_LIMIT, "values are nested more than %d deep", SCHEMA_DATA_NESTING_MAX);
    }
    TRY(t->kind == AVRO_RECORD ? add_record(d, t) : add_blocks(d, t));
    d->depth--;
    return OK;
}

static enum err add_bare(struct decoder *d, const struct avro_type *t)
{
    switch (t->kind) {
    case AVRO_NULL:
        return buf_add(d->out->buf, BYTES("null"));
    case AVRO_BOOLEAN:
        return buf_add(d->out->buf,
                       take_fixed(&d->in, 1).at[0] != 0 ? BYTES("true") : BYTES("false"));
    case AVRO_INT:
    case AVRO_LONG:
        return add_integer(d, t);
    case AVRO_FLOAT:
    case AVRO_DOUBLE:
        return add_real(d, t);
    case AVRO_BYTES:
    case AVRO_FIXED:
        return add_binary(d, t);
    case AVRO_STRING:
        return json_text_add_string(d->out->buf, take_bytes(&d->in));
    case AVRO_ENUM:
        return json_text_add_string(d->out->buf, t->names.list[take_long(&d->in)]);
    case AVRO_ARRAY:
    case AVRO_MAP:
    case AVRO_RECORD:
        return add_container(d, t);
    case AVRO_UNION:
        break;
    }
    UNREACHABLE();
}

static enum err add_wrapped(struct decoder *d, const struct avro_type *t)
{
    TRY(buf_add_u8(d->out->buf, '{'));
    json_out_escaped_key(d->out, t->full_name);
    TRY(d->out->err);
    TRY(add_bare(d, t));
    return buf_add_u8(d->out->buf, '}');
}

/* Appends a union's value. Wraps it with the type's name if a number is shown as a string (such as NaN) or the
 * reverse, because the value could be mistaken for another type. */
static enum err add_wrapped_if_unusual(struct decoder *d, const struct avro_type *t)
{
    struct decoder before = *d;
    size_t start = d->out->buf->len;

    TRY(add_bare(d, t));
    if ((d->out->buf->at[start] == '"') == (avro_json_kind(t) == JSON_KIND_STRING)) {
        return OK;
    }
    *d = before;
    d->out->buf->len = start;
    return add_wrapped(d, t);
}

/* Could the next value, of the branch `t`, be an object whose only member has the name of a branch? */
static bool resembles_wrapper(const struct decoder *d, const struct avro_type *union_type,
                              const struct avro_type *t)
{
    struct varint_reader in = d->in;

    if (t->kind == AVRO_RECORD) {
        return t->names.count == 1 && avro_find_branch(union_type, t->names.list[0]) >= 0;
    }
    return t->kind == AVRO_MAP && take_block_count(&in) > 0 &&
           avro_find_branch(union_type, take_bytes(&in)) >= 0;
}

static enum err add_value(struct decoder *d, const struct avro_type *t)
{
    TRY(d->out->err);
    if (d->out->buf->len > d->out_len_max) {
        return fail(ERR_LIMIT, "the JSON text would be more than %d times as large as the data",
                    TEXT_BYTES_PER_BYTE);
    }
    if (t->kind != AVRO_UNION) {
        return t->logical == AVRO_LOGICAL_DECIMAL ? add_wrapped_if_unusual(d, t) : add_bare(d, t);
    }
    const struct avro_type *branch = t->branches[take_long(&d->in)];

    if ((t->shared_json_kinds >> avro_json_kind(branch) & 1) != 0 ||
        resembles_wrapper(d, t, branch)) {
        return add_wrapped(d, branch);
    }
    return add_wrapped_if_unusual(d, branch);
}

enum err avro_to_json(const struct schema *s, struct bytes payload, struct arena *scratch,
                      struct buf *out)
{
    const uint8_t *at = payload.at != NULL ? payload.at : BYTES("").at;
    size_t start = out->len;
    struct decoder d = {.in = {at, at + payload.len},
                        .out = &(struct json_out){.buf = out},
                        .out_len_max = start + TEXT_BYTES_MIN + TEXT_BYTES_PER_BYTE * payload.len};

    TRY(avro_validate(s, payload, scratch));

    enum err e = add_value(&d, avro_schema_of(s)->root);

    out->len = e == OK ? out->len : start;
    return e;
}

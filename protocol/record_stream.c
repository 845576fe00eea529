/* protocol/record_stream.c: records, read across the seams of pieces.
 *
 * WHY      A batch of 1 MB may hold 500 MB. To judge it, nothing of a key or value is needed but its
 *          length, so they are skipped while the codec produces them, 64 KiB at a time.
 * FORMAT   See record.c.
 * FAILURE  Two kinds, which Kafka answers with different codes: the codec failed, or what came out are no
 *          records. The end of the data inside a record is of the second kind.
 * LIMITS   Every step takes at least a byte; what can come out at all is bounded by the caller's
 *          compression_read_start().
 */
#include "protocol/record_stream.h"

#include "protocol/varint.h"

void record_stream_init(struct record_stream *s, struct compression *c, int32_t count,
                        int64_t body_bytes_max)
{
    *s = (struct record_stream){
        .compression = c, .left = count, .body_bytes_max = body_bytes_max, .codec_err = OK};
}

static uint64_t position(const struct record_stream *s)
{
    return s->before + (uint64_t)(s->at - s->from);
}

/* The next piece. False: the end, or an error. */
static bool refill(struct record_stream *s)
{
    struct bytes piece;

    ASSERT(s->at == s->end);
    s->before = position(s);
    s->from = s->at = s->end = NULL;
    s->codec_err = compression_read(s->compression, &piece);
    if (s->codec_err != OK || piece.len == 0) {
        return false;
    }
    s->from = s->at = piece.at;
    s->end = piece.at + piece.len;
    return true;
}

static bool take_byte(struct record_stream *s, uint8_t *out)
{
    if (s->at == s->end && !refill(s)) {
        return false;
    }
    *out = *s->at++;
    return true;
}

static bool take_slowly(struct record_stream *s, int bytes_max, uint64_t *out)
{
    uint8_t c;

    *out = 0;
    for (int i = 0; i < bytes_max; i++) {
        if (!take_byte(s, &c)) {
            return false;
        }
        *out |= (uint64_t)(c & 0x7f) << (i * VARINT_PAYLOAD_BITS);
        if (c < 0x80) {
            return true;
        }
    }
    return false;
}

static bool take_number(struct record_stream *s, int bytes_max, uint64_t *out)
{
    struct varint_reader v = {s->at, s->end};

    if (s->end - s->at < VARLONG_BYTES_MAX) {
        return take_slowly(s, bytes_max, out);
    }
    bool taken = varint_take_raw(&v, bytes_max, out);
    s->at = v.at;
    return taken;
}

static bool take_i32(struct record_stream *s, int32_t *out)
{
    uint64_t raw;

    if (!take_number(s, VARINT_BYTES_MAX, &raw)) {
        return false;
    }
    *out = zigzag_decode32((uint32_t)raw);
    return true;
}

static bool take_i64(struct record_stream *s, int64_t *out)
{
    uint64_t raw;

    if (!take_number(s, VARLONG_BYTES_MAX, &raw)) {
        return false;
    }
    *out = zigzag_decode64(raw);
    return true;
}

static bool skip(struct record_stream *s, size_t n)
{
    while (n > (size_t)(s->end - s->at)) { /* each turn needs another piece */
        n -= (size_t)(s->end - s->at);
        s->at = s->end;
        if (!refill(s)) {
            return false;
        }
    }
    s->at += n;
    return true;
}

/* A length and so many bytes. */
static bool skip_field(struct record_stream *s, int32_t *len)
{
    return take_i32(s, len) && (*len <= 0 || skip(s, (size_t)*len));
}

static bool skip_headers(struct record_stream *s, uint64_t body_end)
{
    int32_t count, len;

    if (!take_i32(s, &count) || count < 0) {
        return false;
    }
    for (int32_t i = 0; i < count; i++) {
        if (!skip_field(s, &len) || len < 0 || !skip_field(s, &len) || position(s) > body_end) {
            return false;
        }
    }
    return true;
}

static bool take_body(struct record_stream *s, struct record_facts *out)
{
    uint64_t body_end = position(s) + (uint64_t)out->body_bytes;
    uint8_t attributes;
    int32_t key_len, value_len;

    if (!take_byte(s, &attributes) || !take_i64(s, &out->timestamp_delta) ||
        !take_i32(s, &out->offset_delta) || !skip_field(s, &key_len) ||
        !skip_field(s, &value_len) || !skip_headers(s, body_end)) {
        return false;
    }
    out->has_key = key_len >= 0;
    return position(s) == body_end;
}

/* The parse stopped: for which of the two reasons? */
static enum err stopped(const struct record_stream *s)
{
    if (s->codec_err != OK) {
        return s->codec_err;
    }
    return fail(ERR_MALFORMED, "the decompressed batch does not contain valid records");
}

/* Reads the length of the next record. */
static inline enum err begin_record(struct record_stream *s, int32_t *body_bytes)
{
    if (s->left == 0) {
        bool more = s->at != s->end || refill(s);
        return more || s->codec_err != OK ? stopped(s) : ERR_NOT_FOUND;
    }
    if (s->left < 0 || !take_i32(s, body_bytes) || *body_bytes < 0 ||
        *body_bytes > s->body_bytes_max) {
        return stopped(s);
    }
    s->left--;
    return OK;
}

/* Takes the next record if it is valid and lies within the current piece, as nearly all do. Otherwise changes nothing. */
static inline bool take_within_piece(struct record_stream *s, struct record *out)
{
    struct varint_reader v = {s->at, s->end};
    int32_t len;

    if (s->left <= 0 || !varint_take(&v, &len) || len < 0 || len > v.end - v.at ||
        len > s->body_bytes_max || !record_read_body((struct bytes){v.at, (size_t)len}, out)) {
        return false;
    }
    s->at = v.at + len;
    s->left--;
    return true;
}

enum err record_stream_next(struct record_stream *s, struct record_facts *out)
{
    struct record_facts facts = {0};
    struct record r;

    if (take_within_piece(s, &r)) {
        *out = (struct record_facts){r.timestamp_delta, r.offset_delta, r.key.at != NULL,
                                     r.body_bytes};
        return OK;
    }
    TRY(begin_record(s, &facts.body_bytes));
    if (!take_body(s, &facts)) {
        return stopped(s);
    }
    *out = facts;
    return OK;
}

/* The buffer grows as the bytes arrive, so a wrong length costs no memory. */
static enum err gather(struct record_stream *s, size_t len, struct buf *spill)
{
    buf_reset(spill);
    while (spill->len < len) {
        if (s->at == s->end && !refill(s)) {
            return stopped(s);
        }
        struct bytes part = {s->at, MIN((size_t)(s->end - s->at), len - spill->len)};

        TRY(buf_add(spill, part));
        s->at += part.len;
    }
    return OK;
}

enum err record_stream_read(struct record_stream *s, struct buf *spill, struct record *out)
{
    int32_t len = 0;

    TRY(begin_record(s, &len));

    struct bytes body = {s->at, (size_t)len};

    if (len <= s->end - s->at) {
        s->at += len;
    } else {
        TRY(gather(s, body.len, spill));
        body = buf_view(spill);
    }
    return record_read_body(body, out) ? OK : stopped(s);
}

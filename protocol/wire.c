/* protocol/wire.c: the one place that moves a cursor over foreign bytes.
 *
 * WHY      A length field of a peer is a number an attacker chose. Every access to message bytes goes through
 *          wire_take(), which compares before it moves, so bounds are checked once, here, and not in each
 *          of three hundred messages.
 * FORMAT   Numbers big-endian. Varints carry 7 bits per byte, lowest first, bit 7 set on all but the last.
 * FAILURE  Sticky, see the header. A failed reader also gives up its rest (at = end), so a loop that asks
 *          "is there more?" ends.
 * LIMITS   A varint has at most 5 bytes.
 */
#include "protocol/wire.h"

enum { VARINT_BITS = 7, VARINT_MORE = 0x80, VARINT_MASK = 0x7f };

void wire_fail(struct wire_reader *r, enum err why)
{
    ASSERT(why != OK);
    if (r->err == OK) {
        r->err = why;
    }
    r->at = r->end;
}

struct bytes wire_bytes(struct wire_reader *r, size_t n)
{
    const uint8_t *p = wire_take(r, n);
    return p == NULL ? BYTES_NULL : (struct bytes){p, n};
}

double wire_f64(struct wire_reader *r)
{
    uint64_t bits = wire_u64(r);
    double v;

    memcpy(&v, &bits, sizeof(v));
    return v;
}

struct uuid wire_uuid(struct wire_reader *r)
{
    struct uuid u = {0};
    const uint8_t *p = wire_take(r, sizeof(u.at));

    if (p != NULL) {
        memcpy(u.at, p, sizeof(u.at));
    }
    return u;
}

/* Seven bits at a time, until a byte without the continuation bit. */
uint32_t wire_uvarint_long(struct wire_reader *r)
{
    uint32_t v = 0;

    for (int shift = 0; shift < 32; shift += VARINT_BITS) {
        uint8_t b = wire_u8(r);
        uint32_t part = b & VARINT_MASK;
        if (32 - shift < VARINT_BITS && part >> (32 - shift) != 0) {
            break;
        }
        v |= part << shift;
        if ((b & VARINT_MORE) == 0) {
            return r->err == OK ? v : 0;
        }
    }
    wire_fail(r, ERR_MALFORMED);
    return 0;
}

void wire_put_f64(struct wire_writer *w, double v)
{
    uint64_t bits;

    memcpy(&bits, &v, sizeof(bits));
    wire_put_u64(w, bits);
}

void wire_put_uuid(struct wire_writer *w, struct uuid v)
{
    memcpy(wire_room(w, sizeof(v.at)), v.at, sizeof(v.at));
}

void wire_put_bytes(struct wire_writer *w, struct bytes b)
{
    if (b.len > 0) {
        memcpy(wire_room(w, b.len), b.at, b.len);
    }
}

void wire_put_uvarint(struct wire_writer *w, uint32_t v)
{
    while (v >= VARINT_MORE) {
        wire_put_u8(w, (uint8_t)(v | VARINT_MORE));
        v >>= VARINT_BITS;
    }
    wire_put_u8(w, (uint8_t)v);
}

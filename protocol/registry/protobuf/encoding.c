/* protocol/registry/protobuf/encoding.c: tags, varints, fixed-size values, lengths and groups.
 *
 * A tag is a varint that holds the field number and, in its low three bits, the wire type. Fixed-size values are little-endian.
 */
#include "protocol/registry/protobuf/encoding.h"

enum { WIRE_TYPE_BITS = 3, WIRE_TYPE_MASK = 7, VARINT_MORE = 0x80 };

enum protobuf_wire protobuf_wire_of(enum protobuf_kind kind)
{
    static const enum protobuf_wire wires[PROTOBUF_KIND_COUNT] = {
        [PROTOBUF_DOUBLE] = PROTOBUF_WIRE_FIXED64,   [PROTOBUF_FIXED64] = PROTOBUF_WIRE_FIXED64,
        [PROTOBUF_SFIXED64] = PROTOBUF_WIRE_FIXED64, [PROTOBUF_FLOAT] = PROTOBUF_WIRE_FIXED32,
        [PROTOBUF_FIXED32] = PROTOBUF_WIRE_FIXED32,  [PROTOBUF_SFIXED32] = PROTOBUF_WIRE_FIXED32,
        [PROTOBUF_STRING] = PROTOBUF_WIRE_BYTES,     [PROTOBUF_BYTES] = PROTOBUF_WIRE_BYTES,
        [PROTOBUF_MESSAGE] = PROTOBUF_WIRE_BYTES,    [PROTOBUF_GROUP] = PROTOBUF_WIRE_GROUP};

    return wires[kind];
}

static size_t fixed_bytes(enum protobuf_wire wire)
{
    return wire == PROTOBUF_WIRE_FIXED32 ? sizeof(uint32_t) : sizeof(uint64_t);
}

enum err protobuf_read_tag(struct varint_reader *r, struct protobuf_item *item)
{
    uint64_t tag = 0;

    if (!varint_take_raw(r, VARINT_BYTES_MAX, &tag) || tag > UINT32_MAX ||
        tag >> WIRE_TYPE_BITS == 0 || (tag & WIRE_TYPE_MASK) > PROTOBUF_WIRE_FIXED32) {
        return fail(ERR_MALFORMED, "a field has an invalid tag");
    }
    *item = (struct protobuf_item){.number = (int32_t)(tag >> WIRE_TYPE_BITS),
                                   .wire = (enum protobuf_wire)(tag & WIRE_TYPE_MASK)};
    return OK;
}

static enum err read_group(struct varint_reader *r, struct protobuf_item *group, int32_t depth)
{
    const uint8_t *start = r->at;

    if (depth > SCHEMA_DATA_NESTING_MAX) {
        return fail(ERR_LIMIT, "nested more than %d levels deep", SCHEMA_DATA_NESTING_MAX);
    }
    while (r->at < r->end) {
        struct protobuf_item item;

        group->bytes = (struct bytes){start, (size_t)(r->at - start)};
        TRY(protobuf_read_tag(r, &item));
        if (item.wire == PROTOBUF_WIRE_GROUP_END && item.number == group->number) {
            return OK;
        }
        TRY(protobuf_read_value(r, &item, depth));
    }
    return fail(ERR_MALFORMED, "group %d is not closed", group->number);
}

enum err protobuf_read_value(struct varint_reader *r, struct protobuf_item *item, int32_t depth)
{
    uint64_t len = fixed_bytes(item->wire);

    if (item->wire == PROTOBUF_WIRE_VARINT) {
        return varint_take_raw(r, VARLONG_BYTES_MAX, &item->bits)
                   ? OK
                   : fail(ERR_MALFORMED, "a number is truncated or too long");
    }
    if (item->wire == PROTOBUF_WIRE_GROUP) {
        return read_group(r, item, depth + 1);
    }
    if (item->wire == PROTOBUF_WIRE_GROUP_END) {
        return fail(ERR_MALFORMED, "group %d ends, but is not open", item->number);
    }
    if ((item->wire == PROTOBUF_WIRE_BYTES && !varint_take_raw(r, VARINT_BYTES_MAX, &len)) ||
        len > (size_t)(r->end - r->at)) {
        return fail(ERR_MALFORMED, "a value is truncated");
    }
    if (item->wire == PROTOBUF_WIRE_BYTES) {
        item->bytes = (struct bytes){r->at, len};
    } else {
        item->bits = 0;
        for (size_t i = len; i > 0; i--) {
            item->bits = item->bits << 8 | r->at[i - 1];
        }
    }
    r->at += len;
    return OK;
}

enum err protobuf_read_item(struct varint_reader *r, struct protobuf_item *item, int32_t depth)
{
    TRY(protobuf_read_tag(r, item));
    return protobuf_read_value(r, item, depth);
}

static void put(struct protobuf_writer *w, struct bytes bytes)
{
    if (w->err == OK) {
        w->err = buf_add(w->out, bytes);
    }
}

static size_t encode_varint(uint64_t value, uint8_t to[VARLONG_BYTES_MAX])
{
    size_t len = 0;

    for (; value >= VARINT_MORE; value >>= VARINT_PAYLOAD_BITS) {
        to[len++] = (uint8_t)(value | VARINT_MORE);
    }
    to[len++] = (uint8_t)value;
    return len;
}

void protobuf_put_varint(struct protobuf_writer *w, uint64_t value)
{
    uint8_t encoded[VARLONG_BYTES_MAX];

    put(w, (struct bytes){encoded, encode_varint(value, encoded)});
}

void protobuf_put_tag(struct protobuf_writer *w, int32_t number, enum protobuf_wire wire)
{
    protobuf_put_varint(w, (uint64_t)(uint32_t)number << WIRE_TYPE_BITS | wire);
}

void protobuf_put_bits(struct protobuf_writer *w, enum protobuf_wire wire, uint64_t bits)
{
    uint8_t encoded[sizeof(bits)];

    if (wire == PROTOBUF_WIRE_VARINT) {
        protobuf_put_varint(w, bits);
        return;
    }
    for (size_t i = 0; i < sizeof(encoded); i++) {
        encoded[i] = (uint8_t)(bits >> (8 * i));
    }
    put(w, (struct bytes){encoded, fixed_bytes(wire)});
}

void protobuf_put_integer(struct protobuf_writer *w, int32_t number, int64_t value)
{
    protobuf_put_tag(w, number, PROTOBUF_WIRE_VARINT);
    protobuf_put_varint(w, (uint64_t)value);
}

void protobuf_put_bytes(struct protobuf_writer *w, int32_t number, struct bytes value)
{
    protobuf_put_tag(w, number, PROTOBUF_WIRE_BYTES);
    protobuf_put_varint(w, value.len);
    put(w, value);
}

size_t protobuf_begin(struct protobuf_writer *w, int32_t number)
{
    protobuf_put_tag(w, number, PROTOBUF_WIRE_BYTES);
    protobuf_put_varint(w, 0);
    return w->out->len;
}

/* protobuf_begin() left one byte for the length. The content moves if the length needs more. */
void protobuf_end(struct protobuf_writer *w, size_t start)
{
    uint8_t encoded[VARLONG_BYTES_MAX];
    size_t content = w->out->len - start, len = encode_varint(content, encoded);

    put(w, (struct bytes){encoded, len - 1});
    if (w->err == OK) {
        memmove(w->out->at + start + len - 1, w->out->at + start, content);
        memcpy(w->out->at + start - 1, encoded, len);
    }
}

/* protocol/registry/protobuf/encoding.h: Protobuf's binary encoding, without a schema. */
#pragma once

#include "protocol/registry/protobuf/tree.h"
#include "protocol/varint.h"

enum protobuf_wire {
    PROTOBUF_WIRE_VARINT,
    PROTOBUF_WIRE_FIXED64,
    PROTOBUF_WIRE_BYTES,
    PROTOBUF_WIRE_GROUP,
    PROTOBUF_WIRE_GROUP_END,
    PROTOBUF_WIRE_FIXED32,
};

/* One encoded field. */
struct protobuf_item {
    int32_t number;
    enum protobuf_wire wire;
    uint64_t bits;      /* content of a varint or a fixed-size value */
    struct bytes bytes; /* content of a length-prefixed value or a group; points into the input */
};

static inline struct varint_reader protobuf_reader_of(struct bytes b)
{
    return (struct varint_reader){b.at, b.len == 0 ? b.at : b.at + b.len};
}

/* How a single value of this kind is encoded. */
enum protobuf_wire protobuf_wire_of(enum protobuf_kind kind);

/* The readers return ERR_MALFORMED with a reason. */
/* Reads the number and the wire type. */
enum err protobuf_read_tag(struct varint_reader *r, struct protobuf_item *item);
/* Reads the value for the tag in `item`. Returns ERR_LIMIT if a group takes `depth` past SCHEMA_DATA_NESTING_MAX. */
enum err protobuf_read_value(struct varint_reader *r, struct protobuf_item *item, int32_t depth);
/* Reads a tag and its value. */
enum err protobuf_read_item(struct varint_reader *r, struct protobuf_item *item, int32_t depth);

/* Appends to `out`. The first error is sticky. */
struct protobuf_writer {
    struct buf *out;
    enum err err;
};

void protobuf_put_varint(struct protobuf_writer *w, uint64_t value);
void protobuf_put_tag(struct protobuf_writer *w, int32_t number, enum protobuf_wire wire);
/* Writes a varint or a fixed-size value, without a tag. */
void protobuf_put_bits(struct protobuf_writer *w, enum protobuf_wire wire, uint64_t bits);
/* These write a whole field. */
void protobuf_put_integer(struct protobuf_writer *w, int32_t number, int64_t value);
void protobuf_put_bytes(struct protobuf_writer *w, int32_t number, struct bytes value);
/* Begins a length-prefixed field. Pass the result to protobuf_end() after writing its content. */
size_t protobuf_begin(struct protobuf_writer *w, int32_t number);
void protobuf_end(struct protobuf_writer *w, size_t start);

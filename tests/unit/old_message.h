/* tests/unit/old_message.h: writes a message of the formats before Kafka 0.11. Also used by tests/sim/mirror_fetch_scenario.c. */
#pragma once

#include "protocol/compression.h"
#include "protocol/record_batch.h"
#include "protocol/wire.h"

struct old_message {
    int64_t offset, timestamp;
    uint8_t magic, attributes;
    struct bytes value;
};

static inline void add_message(struct buf *out, struct old_message m)
{
    const size_t size = 4 + 2 + (m.magic == 0 ? 0U : 8U) + 4 + 4 + m.value.len;

    ASSERT(buf_reserve(out, BATCH_OVERHEAD_BYTES + size) == OK);
    uint8_t *body = out->at + out->len + BATCH_OVERHEAD_BYTES;
    struct wire_writer w = wire_writer_of(out->at + out->len, BATCH_OVERHEAD_BYTES + size);

    wire_put_u64(&w, (uint64_t)m.offset);
    wire_put_u32(&w, (uint32_t)size);
    wire_put_u32(&w, 0);
    wire_put_u8(&w, m.magic);
    wire_put_u8(&w, m.attributes);
    if (m.magic > 0) {
        wire_put_u64(&w, (uint64_t)m.timestamp);
    }
    wire_put_i32(&w, -1);
    wire_put_i32(&w, (int32_t)m.value.len);
    wire_put_bytes(&w, m.value);
    wire_store_u32(body, compression_crc32((struct bytes){body + 4, size - 4}));
    out->len += BATCH_OVERHEAD_BYTES + size;
}

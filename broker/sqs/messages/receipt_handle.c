/* broker/sqs/messages/receipt_handle.c: encodes and decodes handles.
 *
 * FORMAT   In base64url: a version byte, queue id, partition, state epoch, offset, receive count, and the CRC-32C of all that.
 */
#include "broker/sqs/messages/receipt_handle.h"

#include "base/base64.h"
#include "base/crc32c.h"
#include "protocol/wire.h"

enum {
    VERSION = 1,
    CONTENT_BYTES = 1 + 16 + 4 + 4 + 8 + 4,
    HANDLE_BYTES = CONTENT_BYTES + 4,
    TEXT_BYTES = (HANDLE_BYTES * 4 + 2) / 3,
};

struct uuid receipt_handle_queue_id(struct uuid queue_id, const struct image_topic *topic,
                                    int32_t partition)
{
    if (topic == NULL || partition < 0 || partition >= topic->partition_count) {
        return queue_id;
    }
    const struct image_takeover *t = &topic->partitions[partition].takeover;

    for (size_t i = 0; t->first_forced_term > 0 && i < sizeof(t->forced_term); i++) {
        queue_id.at[i] ^= (uint8_t)((uint32_t)t->forced_term >> (8 * i));
    }
    return queue_id;
}

struct bytes receipt_handle_text(struct arena *a, const struct receipt_handle *handle)
{
    uint8_t raw[HANDLE_BYTES];
    struct wire_writer w = {raw, raw + sizeof(raw)};

    wire_put_u8(&w, VERSION);
    wire_put_uuid(&w, handle->queue_id);
    wire_put_i32(&w, handle->receipt.partition);
    wire_put_i32(&w, handle->receipt.state_epoch);
    wire_put_u64(&w, (uint64_t)handle->receipt.offset);
    wire_put_i32(&w, handle->receipt.receive_count);
    wire_put_u32(&w, crc32c(0, (struct bytes){raw, CONTENT_BYTES}));
    return base64url_encode(a, (struct bytes){raw, sizeof(raw)});
}

bool receipt_handle_parse(struct arena *a, struct bytes text, struct receipt_handle *out)
{
    struct bytes raw;

    if (text.len != TEXT_BYTES || base64url_decode(a, text, &raw) != OK) {
        return false;
    }
    struct wire_reader r = wire_reader_of(raw);
    uint8_t version = wire_u8(&r);

    out->queue_id = wire_uuid(&r);
    out->receipt.partition = wire_i32(&r);
    out->receipt.state_epoch = wire_i32(&r);
    out->receipt.offset = wire_i64(&r);
    out->receipt.receive_count = wire_i32(&r);
    return wire_u32(&r) == crc32c(0, bytes_slice(raw, 0, CONTENT_BYTES)) && r.err == OK &&
           version == VERSION;
}

/* broker/peers/peer_frame.c: encodes and decodes frames and items.
 *
 * Headers have a fixed size, so the first sixteen bytes give a frame's length, and messages can be skipped without parsing their payload.
 * A corrupt length is caught by the reader's size limits (peer_link.c) or, once that many bytes have arrived, by the checksum.
 */
#include "broker/peers/peer_frame.h"

#include "base/crc32c.h"
#include "protocol/wire.h"

enum { CRC_AT = 12 };

struct peer_frame peer_frame_read(const uint8_t at[PEER_FRAME_HEAD_BYTES])
{
    return (struct peer_frame){.version = at[0],
                               .channel = at[1],
                               .kind = at[2],
                               .sequence = wire_load_u32(at + 4),
                               .length = wire_load_u32(at + 8),
                               .crc = wire_load_u32(at + CRC_AT)};
}

void peer_frame_write(uint8_t at[PEER_FRAME_HEAD_BYTES], const struct peer_frame *f)
{
    at[0] = f->version;
    at[1] = f->channel;
    at[2] = f->kind;
    at[3] = 0;
    wire_store_u32(at + 4, f->sequence);
    wire_store_u32(at + 8, f->length);
    wire_store_u32(at + CRC_AT, crc32c(f->crc, (struct bytes){at, CRC_AT}));
}

bool peer_frame_intact(const uint8_t at[PEER_FRAME_HEAD_BYTES], struct bytes content)
{
    return crc32c(crc32c(0, content), (struct bytes){at, CRC_AT}) == wire_load_u32(at + CRC_AT);
}

struct peer_beat peer_beat_read(struct bytes content)
{
    struct wire_reader r = wire_reader_of(content);
    struct peer_beat b;

    b.number = wire_u32(&r);
    b.extra_bytes = wire_u32(&r);
    b.used_bytes = wire_u32(&r);
    b.flags = wire_u8(&r);
    return b;
}

void peer_beat_write(uint8_t at[PEER_BEAT_BYTES], const struct peer_beat *b)
{
    struct wire_writer w = wire_writer_of(at, PEER_BEAT_BYTES);

    wire_put_u32(&w, b->number);
    wire_put_u32(&w, b->extra_bytes);
    wire_put_u32(&w, b->used_bytes);
    wire_put_u8(&w, b->flags);
}

enum err peer_item_read(struct bytes *content, struct peer_item *out)
{
    struct wire_reader r = wire_reader_of(*content);

    out->kind = wire_u8(&r);
    uint8_t form = wire_u8(&r);
    out->status = wire_u8(&r);
    (void)wire_u8(&r);
    out->partition = wire_i32(&r);
    out->group = wire_uuid(&r);
    out->call = wire_u64(&r);
    size_t head = wire_u32(&r), body = wire_u32(&r);
    out->head = wire_bytes(&r, head);
    out->body = wire_bytes(&r, body);
    if (r.err != OK || out->kind == 0 || form > PEER_FORM_RESPONSE) {
        return ERR_MALFORMED;
    }
    out->form = (enum peer_form)form;
    *content = (struct bytes){r.at, wire_left(&r)};
    return OK;
}

void peer_item_write(uint8_t at[PEER_ITEM_HEAD_BYTES], const struct peer_item *item)
{
    struct wire_writer w = wire_writer_of(at, PEER_ITEM_HEAD_BYTES);

    wire_put_u8(&w, item->kind);
    wire_put_u8(&w, (uint8_t)item->form);
    wire_put_u8(&w, item->status);
    wire_put_u8(&w, 0);
    wire_put_i32(&w, item->partition);
    wire_put_uuid(&w, item->group);
    wire_put_u64(&w, item->call);
    wire_put_u32(&w, (uint32_t)item->head.len);
    wire_put_u32(&w, (uint32_t)item->body.len);
    ASSERT(w.at == w.end);
}

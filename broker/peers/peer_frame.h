/* broker/peers/peer_frame.h: the wire format of frames between nodes, and of the messages (items) in them. No I/O.
 *
 *     frame     u8 version, u8 channel, u8 kind, u8 0, u32 sequence, u32 length, u32 crc | content
 *     content   PEER_FRAME_MESSAGES: a sequence of items; other kinds: empty
 *     item      u8 kind, u8 form, u8 status, u8 0, i32 partition, uuid group, u64 call, u32 head, u32 body | head | body
 *
 * Numbers are big-endian. `crc` is the CRC-32C of the content followed by the first twelve header bytes. The content comes first because
 * it is checksummed while it is copied, before its length is known. `sequence` numbers the frames in each direction from 0.
 */
#pragma once

#include "base/bytes.h"
#include "base/uuid.h"

enum {
    PEER_FRAME_VERSION = 1,
    PEER_FRAME_HEAD_BYTES = 16,
    PEER_ITEM_HEAD_BYTES = 40,
};

enum peer_frame_kind {
    PEER_FRAME_MESSAGES = 1,
    PEER_FRAME_BEAT = 2, /* heartbeat */
    PEER_FRAME_ECHO = 3, /* reply to a heartbeat */
};

struct peer_frame {
    uint8_t version, channel, kind;
    uint32_t sequence, length, crc;
};

struct peer_frame peer_frame_read(const uint8_t at[PEER_FRAME_HEAD_BYTES]);
/* Writes the frame header. `f->crc` must be the checksum of the content alone. */
void peer_frame_write(uint8_t at[PEER_FRAME_HEAD_BYTES], const struct peer_frame *f);
/* Verifies the frame's checksum. */
bool peer_frame_intact(const uint8_t at[PEER_FRAME_HEAD_BYTES], struct bytes content);

enum peer_form {
    PEER_FORM_ONE_WAY, /* one-way: no response is expected */
    PEER_FORM_REQUEST,
    PEER_FORM_RESPONSE,
};

enum peer_status {
    PEER_STATUS_OK,
    PEER_STATUS_UNSUPPORTED, /* the node has no handler for this kind of request */
    PEER_STATUS_LIMIT,       /* the response is too large to send */
};

struct peer_item {
    uint8_t kind; /* enum peer_kind, or an unknown value from a newer version */
    enum peer_form form;
    uint8_t status; /* enum peer_status, or an unknown value from a newer version */
    struct uuid group;
    int32_t partition;
    uint64_t call; /* matches a response to its request */
    struct bytes head, body;
};

/* Consumes the first item of `content`, which must not be empty. `out` points into the content. Can fail with ERR_MALFORMED. */
enum err peer_item_read(struct bytes *content, struct peer_item *out);
/* Writes the fixed-size item header. Only the lengths of item->head and item->body are used. */
void peer_item_write(uint8_t at[PEER_ITEM_HEAD_BYTES], const struct peer_item *item);

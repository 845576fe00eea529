/* broker/peers/peer_frame.h: frames between nodes, and the messages in them. Bytes only, no I/O.
 *
 *     frame     u8 version, u8 channel, u8 kind, u8 0, u32 sequence, u32 length, u32 crc | content
 *     content   of PEER_FRAME_MESSAGES: items, one after the other; of the others: nothing
 *     item      u8 kind, u8 form, u8 status, u8 0, i32 partition, uuid group, u64 call, u32 head, u32 body | head | body
 *
 * Big-endian. `crc` is the CRC-32C of the content followed by the twelve bytes before it: content is summed while it is
 * copied, and its length is known only then. `sequence` counts the frames of a connection in one direction from 0.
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
    PEER_FRAME_BEAT = 2, /* are you there? */
    PEER_FRAME_ECHO = 3, /* yes */
};

struct peer_frame {
    uint8_t version, channel, kind;
    uint32_t sequence, length, crc;
};

struct peer_frame peer_frame_read(const uint8_t at[PEER_FRAME_HEAD_BYTES]);
/* `f->crc` is that of the content. */
void peer_frame_write(uint8_t at[PEER_FRAME_HEAD_BYTES], const struct peer_frame *f);
/* Are these the bytes that were sent? */
bool peer_frame_intact(const uint8_t at[PEER_FRAME_HEAD_BYTES], struct bytes content);

enum peer_form {
    PEER_TOLD, /* nothing waits */
    PEER_ASKED,
    PEER_ANSWERED,
};

enum peer_status {
    PEER_STATUS_OK,
    PEER_STATUS_UNSUPPORTED, /* the node has no taker for such a question */
    PEER_STATUS_LIMIT,       /* the answer is larger than what may be sent */
};

struct peer_item {
    uint8_t kind; /* enum peer_kind, or one of a later version */
    enum peer_form form;
    uint8_t status; /* enum peer_status, or one of a later version */
    struct uuid group;
    int32_t partition;
    uint64_t call; /* of a question and its answer */
    struct bytes head, body;
};

/* Takes one off the front of `content`, which is not empty. ERR_MALFORMED. Bytes stay where they are. */
enum err peer_item_read(struct bytes *content, struct peer_item *out);
/* What stands before item->head and ->body, of which only the lengths count. */
void peer_item_write(uint8_t at[PEER_ITEM_HEAD_BYTES], const struct peer_item *item);

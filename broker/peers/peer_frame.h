/* broker/peers/peer_frame.h: the wire format of frames between nodes, and of the messages (items) in them. No I/O.
 *
 *     frame     u8 version, u8 channel, u8 kind, u8 0, u32 sequence, u32 length, u32 crc | content
 *     content   PEER_FRAME_MESSAGES: a sequence of items; other kinds: a beat, or empty without PEER_RICH_BEATS
 *     beat      u32 number, u32 extra_bytes, u32 used_bytes, u8 flags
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
    PEER_ITEM_SPARE_AT = 3, /* the byte of an item that peer_item_read() ignores */
    PEER_BEAT_BYTES = 13,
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

/* The flags of an echo. */
enum peer_beat_flag {
    PEER_HAS_STUCK_CORE = 1, /* all cores of the receiver should check their connections */
    PEER_WANTS_BEAT = 2,     /* the connection will time out unless a heartbeat arrives */
};

/* The content of a heartbeat or an echo. */
struct peer_beat {
    uint32_t number; /* counts the heartbeats; an echo repeats the last number received */
    uint32_t
        extra_bytes; /* the addition to the base window that a heartbeat requests, or an echo grants */
    uint32_t used_bytes; /* in a heartbeat: how much of the addition is in flight */
    uint8_t flags;
};

/* Missing fields are read as 0. */
struct peer_beat peer_beat_read(struct bytes content);
void peer_beat_write(uint8_t at[PEER_BEAT_BYTES], const struct peer_beat *b);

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

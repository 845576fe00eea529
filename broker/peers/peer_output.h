/* broker/peers/peer_output.h: messages that wait to be sent, in frames. No I/O.
 *
 * A message is copied once, into the open frame, and summed on the way. A frame is closed when it is sent or full.
 */
#pragma once

#include "base/env.h"
#include "base/list.h"
#include "broker/peers/peer_frame.h"

/* A frame. */
struct peer_sheet {
    struct list_link link;
    enum peer_frame_kind kind;
    bool closed; /* its head is written */
    uint32_t crc;
    size_t len, cap; /* with the head */
    uint8_t at[];
};

/* Zeroed, with the first three set, it is empty. */
struct peer_output {
    uint8_t channel;
    size_t bytes_max;   /* when it holds more, it is full */
    size_t sheet_bytes; /* memory of an ordinary frame */
    struct list sheets;
    size_t bytes;  /* memory of all */
    size_t excess; /* of messages without a body that it took while it was full */
    size_t sent;   /* bytes of the first that are gone */
    uint32_t sequence;
};

/* A message: item->head and then `body`, in pieces, which item->body need not know. */
struct peer_draft {
    struct peer_item item;
    const struct bytes *body;
    int body_count;
    bool forced; /* taken although the output is full */
};

/* Bytes that it takes in a frame. */
size_t peer_draft_bytes(const struct peer_draft *d);
/* ERR_LIMIT: it is full; ERR_NOMEM. Nothing happened then. */
enum err peer_output_put(struct peer_output *o, const struct peer_draft *d);
/* PEER_FRAME_BEAT, PEER_FRAME_ECHO. Always taken. ERR_NOMEM. */
enum err peer_output_sign(struct peer_output *o, enum peer_frame_kind kind);
/* What is to be sent next; returns how many slices. */
int peer_output_slices(struct peer_output *o, struct env_slice *slices, int max);
/* So many of their bytes are gone. */
void peer_output_sent(struct peer_output *o, size_t bytes);
/* Takes the first frame off, for a reader in this process; NULL: there is none. peer_sheet_free() it. */
struct peer_sheet *peer_output_take(struct peer_output *o);
void peer_sheet_free(struct peer_sheet *s);
/* All is dropped, and numbers begin anew. */
void peer_output_drop(struct peer_output *o);

/* broker/peers/peer_output.h: a connection's queue of outgoing frames. No I/O.
 *
 * A message is copied once, into the open frame, and checksummed during the copy. A frame is closed when it is sent or full.
 * Large records are not copied: they end their frame as its `tail`, and are sent from the log's chunk.
 */
#pragma once

#include "base/env.h"
#include "base/list.h"
#include "base/memory_budget.h"
#include "broker/peers/peer_frame.h"

/* One outgoing frame. */
struct peer_out_frame {
    struct list_link link;
    enum peer_frame_kind kind;
    bool closed; /* the header is written, so no more messages can be added */
    uint32_t crc;
    size_t len, cap;      /* including the header, without the tail */
    struct bytes tail;    /* content that follows `at` */
    struct chunk *chunk;  /* a reference to the memory of `tail`; NULL without a tail */
    size_t charged_bytes; /* the frame's part of peer_output.bytes */
    uint8_t at[];
};

/* To initialize, zero it and set the first four fields. */
struct peer_output {
    uint8_t channel;
    size_t bytes_max;              /* the queue is full when `bytes` reaches this */
    size_t frame_capacity;         /* the default capacity of a frame */
    struct memory_account *memory; /* is charged with `bytes`; may be NULL */
    struct list frames;
    size_t bytes;       /* memory of all queued frames */
    size_t excess;      /* bytes of bodyless messages that were accepted while the queue was full */
    size_t sent;        /* bytes of the first frame that are already sent */
    size_t short_tails; /* tails that peer_output_release_chunks() would copy */
    uint32_t sequence;
};

/* A message to queue: item.head, followed by the slices in `body`. item.body is ignored. */
struct peer_draft {
    struct peer_item item;
    const struct bytes *body;
    int body_count;
    struct chunk *chunk; /* holds the last slice, or NULL */
    bool forced;         /* accept it even if the queue is full */
};

/* The message's encoded size. */
size_t peer_draft_bytes(const struct peer_draft *d);
/* Queues a message. Returns ERR_LIMIT if the queue is full, or ERR_NOMEM. After an error the queue is unchanged. */
enum err peer_output_put(struct peer_output *o, const struct peer_draft *d);
/* Queues a PEER_FRAME_BEAT or PEER_FRAME_ECHO, even if the queue is full. Can fail with ERR_NOMEM. */
enum err peer_output_heartbeat(struct peer_output *o, enum peer_frame_kind kind,
                               struct bytes content);
/* Fills `slices` with the next bytes to send, and returns the number of slices. */
int peer_output_slices(struct peer_output *o, struct env_slice *slices, int max);
/* Removes `bytes` sent bytes from the front of the queue. */
void peer_output_sent(struct peer_output *o, size_t bytes);
/* Call when the queue has to wait for its socket. Copies the tails that would keep a much larger chunk in memory. */
void peer_output_release_chunks(struct peer_output *o);
/* Removes the first frame, for local delivery. Returns NULL if the queue is empty. Free the frame with peer_out_frame_free(). */
struct peer_out_frame *peer_output_take(struct peer_output *o);
void peer_out_frame_free(struct peer_out_frame *s);
/* Drops all frames and resets the sequence number. */
void peer_output_drop(struct peer_output *o);

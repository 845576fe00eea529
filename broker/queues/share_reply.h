/* broker/queues/share_reply.h: builds the records and the acquired ranges of a share_part. Runs on the partition's core.
 *
 *     for each batch of the reader:  share_reply_reserve() and share_reply_add() for each range in it;  share_reply_flush()
 */
#pragma once

#include "broker/queues/share_call.h"
#include "broker/queues/share_reader.h"

enum { SHARE_REPLY_RANGES_MAX = 512 }; /* a batch with more acquired ranges is sent whole */

/* The caller zeroes it, and sets `part` and `reader`. */
struct share_reply {
    struct share_part *part;
    struct share_reader *reader;
    struct share_range ranges[SHARE_REPLY_RANGES_MAX]; /* those in the reader's current batch */
    size_t range_count;
};

/* Reserves the memory for one more range of the reader's batch, so that no record is locked without being sent. Returns false if the
 * reply is full or memory is short. If an empty reply has no memory, it sets the part's error. */
bool share_reply_reserve(struct share_reply *r);
/* Would records of this span, from `first` on, extend the last acquired range? */
bool share_reply_continues(const struct share_reply *r, int64_t first,
                           const struct share_span *span);
/* Adds records of `span`, which must come after all earlier ones. */
void share_reply_add(struct share_reply *r, struct share_range range,
                     const struct share_span *span);
/* Copies the added records. Call it before the reader leaves their batch. */
void share_reply_flush(struct share_reply *r);

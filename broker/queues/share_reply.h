/* broker/queues/share_reply.h: puts the records that a fetch acquires into its reply. For share_acquire.c, on the partition's core. */
#pragma once

#include "broker/queues/share_call.h"
#include "broker/queues/share_reader.h"
#include "broker/queues/share_spans.h"

enum { SHARE_REPLY_RANGES_MAX = 512 }; /* a batch with more acquired ranges is sent whole */

/* The caller sets the first three fields, and zeroes the last. */
struct share_reply {
    struct share_part *part;
    struct share_reader *reader;
    /* Acquired in the reader's current batch. Room for SHARE_REPLY_RANGES_MAX, which need not be initialized. */
    struct share_range *ranges;
    size_t range_count;
};

/* Copies the added records. Call it before the reader leaves their batch. */
void share_reply_flush(struct share_reply *r);
/* Reserves the memory for one more range of the reader's batch, so that no record is locked without being sent. Returns false if the
 * reply is full or memory is short. If an empty reply has no memory, it sets the part's error. */
bool share_reply_reserve(struct share_reply *r);
/* Returns whether records of this span, from `first` on, extend the last acquired range. As in Kafka, a range ends at the first batch
 * boundary after batch_size records. */
bool share_reply_continues(const struct share_reply *r, int64_t first,
                           const struct share_span *span);
/* Adds records of `span`, which must come after all earlier ones. */
void share_reply_add(struct share_reply *r, struct share_range range,
                     const struct share_span *span);

/* broker/queues/bands/band_copy.h: extends the index of a queue with de-duplication from the other replicas, instead of from the log.
 *
 * A *gap* is a range of records that were deleted before this replica indexed them: it is new, was behind, or lost its index files. Only
 * another replica's index has their ids, and knows which later records repeat them. So a copy runs to the end of that index. It starts at a
 * gap, at offsets without records, and after a load, which may follow an interrupted copy. The log is not indexed meanwhile.
 *
 *     IDLE --> READY --request--> ASKING --a block--> HOLDING --the local log has its records--> READY
 *                                        --no block--> READY for the next replica, or IDLE
 *
 * If all replicas answer and none fills a gap, the index skips it and logs a warning. Everything runs on the partition's core.
 */
#pragma once

#include "broker/peers/peers.h"
#include "broker/queues/bands/band_block.h"

struct band_index;
struct partition;

struct band_copy {
    enum { COPY_IDLE, COPY_READY, COPY_ASKING, COPY_HOLDING } state;
    int64_t empty_end;   /* the local log has no records from the end of the index up to here */
    int64_t checked_end; /* offsets without records below this one start no further copy */
    int64_t goal;        /* the end of the source's index in its first response, or 0 */
    int32_t source;      /* an index into the partition's replicas */
    int32_t epoch;       /* the leader epoch of the request */
    int32_t asked_node;
    int32_t silent_node; /* a replica that has not answered in this round, or -1 */
    bool has_gap;
    bool is_moved; /* a move has added this replica, so it waits for sources of an older version */
    bool should_retry; /* a replica of this round may know more later */
    uint64_t progress_us;
    struct peer_call call;
    struct band_block block; /* while HOLDING */

    /* For a leader during a move: how many replicas, at this partition epoch, are not new or can copy ids. */
    int32_t capable_count, capable_epoch;

    /* For a leader that is being removed. The check of the new replicas uses the call and the timer first. */
    struct {
        int32_t node;
        bool is_asked, is_ready;
        uint64_t since_us, checked_us;
        struct peer_call call;
        struct timer timer;
    } successor;
};

/* True while a move is adding this replica. */
bool band_copy_is_being_added(const struct partition *p);
/* True if the partition has another replica that no move is still adding. */
bool band_copy_has_source(const struct partition *p);
/* Starts a copy unless one is running. The log has no records from the end of the index up to `empty_end`. */
void band_copy_start(struct band_index *x, int64_t empty_end);
/* Call when the log has no records up to this offset. Returns true if that has started a copy, because they may have been erased. */
bool band_copy_start_at_hole(struct band_index *x, int64_t empty_end);
/* Takes the next step of a running copy. It may unload the index. */
void band_copy_work(struct band_index *x);
void band_copy_cancel(struct band_index *x);

/* Implements partition_hooks.holds_removal: waits until the successor has the ids. If `node` is this node, waits until the members may change. */
bool band_copy_awaits_successor(struct band_index *x, int32_t node);
/* Call before the index is freed. */
void band_copy_forget_successor(struct band_index *x);

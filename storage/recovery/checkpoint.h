/* storage/recovery/checkpoint.h: the bytes of a log's checkpoint: all that a scan of its segments up to one position
 * would find. Storage's own; no I/O.
 */
#pragma once

#include "base/bytes.h"
#include "storage/index.h"

/* What is known of one segment without reading it. */
struct segment_summary {
    int64_t base_offset;
    uint64_t bytes;
    int64_t max_timestamp;        /* -1: none */
    int64_t max_timestamp_offset; /* base offset of the batch that has it */
    /* Wall-clock times of its first and its last client append; Raft's own entries do not count. */
    int64_t created_ms, append_ms;
};

/* Batches of `epoch` begin at `offset`, after so many internal entries. */
struct epoch_run {
    int32_t epoch;
    uint32_t delta;
    int64_t offset;
};

struct checkpoint {
    /* Only read: the segments' times are an age counter (base/expiry_clock.h), or in format 1 are not to be used. */
    bool has_ages;
    bool needs_rescan;             /* the state lacks a range that startup has skipped (rescan.h) */
    int64_t doubt_from, doubt_end; /* see struct log_rescan */
    int64_t start_offset, next_offset;
    int64_t delta; /* internal batches of the log's user before next_offset */
    /* Oldest first; the last one ends, for this checkpoint, at its `bytes`: there a scan goes on. */
    struct segment_summary *segments;
    uint32_t segment_count;
    struct epoch_run *epochs;
    uint32_t epoch_count;
    struct index_sample *samples; /* of the last segment */
    uint32_t sample_count;
    uint64_t interval_bytes;
    struct bytes raft;      /* raft_write() of a log that has such a state (raft_state.c) */
    struct bytes producers; /* producers_snapshot() at next_offset */
};

enum { CHECKPOINT_BYTES_MAX = 64 << 20 };

/* True for the checkpoint of an unfinished copy, which describes no file. */
static inline bool checkpoint_has_only_start(const struct checkpoint *c)
{
    return c->segment_count == 0 && c->raft.len == 0 && c->producers.len == 0;
}

/* Appends it to `out`. ERR_LIMIT, ERR_NOMEM. */
enum err checkpoint_write(const struct checkpoint *c, struct buf *out);
/* Arrays are allocated, `raft` and `producers` are views into `file`. ERR_CORRUPT, ERR_UNSUPPORTED, ERR_NOMEM. */
enum err checkpoint_read(struct bytes file, struct checkpoint *out);
void checkpoint_deinit(struct checkpoint *c);

/* storage/flush_job.h: what flush.c hands to the flush pool, where flush_write.c carries it out.
 * Storage's own. The helper touches only these structs and the bytes that they point to.
 */
#pragma once

#include "storage/direct.h"
#include "storage/storage_internal.h"

enum { FLUSH_SLICES = 64 };

/* The work for one log, in the order of the fields. */
struct flush_job {
    struct list_link link; /* flush_batch.jobs */
    struct plog *log;
    char dir[ENV_PATH_BYTES];
    bool make_dirs;
    struct room need;    /* for new files, which must leave the floor (room.h); zeroes: no check */
    struct padding trim; /* to be removed, if it exists */
    struct file_cut cut;

    struct segment *segment; /* NULL: no bytes */
    int64_t base;
    char path[ENV_PATH_BYTES]; /* set by the helper */
    int file;                  /* -1: the helper opens it */
    bool create, opens;
    uint64_t grow_to;        /* size to preallocate; 0: none */
    uint64_t position, upto; /* of the first new byte, in the segment; of the end, in the log */
    struct env_slice
        slices[1 + FLUSH_SLICES]; /* the first: the old bytes of the first block, or none */
    struct chunk *chunks[FLUSH_SLICES];
    int count; /* of chunks */
    bool direct, pads;
    bool syncs; /* the segment, after the writes of the whole batch */

    struct buf index, checkpoint;
    bool sync_names; /* those of the directory, too: the checkpoint may be all that there is */
    bool witness;    /* is made, with the checkpoint */
    struct err_kept outcome;

    /* For the core, when the job is done. */
    uint64_t free_bytes; /* of the file system before the preallocation; 0: not measured */
    uint64_t checkpoint_at;
    int64_t checkpoint_end;
    bool covers_control; /* the checkpoint is younger than the cuts in the journal */
    bool covers_all;     /* when it succeeds, files show all that was stable */
    uint8_t head[];      /* memory of slices[0] */
};

/* The jobs of several logs. Each succeeds or fails alone. */
struct flush_batch {
    struct store_job job;
    struct list jobs;
    uint64_t bytes;
    uint64_t submitted_us;
    bool is_round;          /* of streams, whose producers wait for it */
    struct env_slice stage; /* the store's, for direct_write_all() */
    int width;              /* descriptors that it may open at a time */
};

/* B. The work() of a batch. Sets the outcome of every job. */
void flush_batch_work(struct store_job *j);

/* storage/flush_job.h: the jobs that flush.c submits to the flush lane and flush_write.c executes.
 * Internal to storage. The helper thread touches only these structs and the bytes that they point to.
 */
#pragma once

#include "storage/direct.h"
#include "storage/storage_internal.h"

enum { FLUSH_SLICES = 63 }; /* with the head, as many as a mask has bits */

/* The work for one log. The helper thread does the steps in the order of these fields. */
struct flush_job {
    struct list_link link; /* flush_batch.jobs */
    struct plog *log;
    char dir[ENV_PATH_BYTES];
    bool make_dirs;
    /* Disk space for new files, checked with room_check(); all zero skips the check. */
    struct room need;

    struct padding trim; /* padding to remove, if trim.exists */
    struct file_cut cut;

    struct segment *segment; /* NULL if the job writes no records */
    int64_t base;
    char path[ENV_PATH_BYTES]; /* set by the helper */
    int file;                  /* -1 if the helper must open the file */
    bool create, opens;
    uint64_t grow_to;  /* size to preallocate; 0: none */
    uint64_t position; /* position in the segment file at which the new bytes start */
    uint64_t upto;     /* position in the log at which the new bytes end */
    struct env_slice
        slices[1 + FLUSH_SLICES]; /* slices[0]: the existing bytes of the first block, or empty */
    struct chunk *chunks[FLUSH_SLICES];
    uint64_t aligned_slices; /* as in struct direct_write */
    int count;               /* number of chunks */
    bool direct, pads;
    bool syncs; /* fsync the segment after the writes of the whole batch */

    struct buf index, checkpoint;
    bool
        sync_names; /* also sync the parent directories: the checkpoint may be the log's only file */
    bool witness;   /* update the witness file after the checkpoint (recovery/witness.h) */
    int64_t witness_start; /* from witness_start_of() */
    struct err_kept outcome;

    /* The core reads the remaining fields when the job is done. */
    uint64_t free_bytes; /* free disk space before the preallocation; 0: not measured */
    uint64_t checkpoint_at;
    int64_t checkpoint_start, checkpoint_end;
    bool covers_control; /* the checkpoint is newer than the truncations in the journal */
    bool covers_all; /* after this job the files hold everything that was durable in the journal */
    uint8_t head[];  /* memory of slices[0] */
};

/* The jobs of several logs. Each succeeds or fails independently. */
struct flush_batch {
    struct store_job job;
    struct list jobs;
    uint64_t bytes;
    uint64_t submitted_us;
    bool is_round; /* the batch is a round of journal bypass (bypass.c), so producers wait for it */
    struct env_slice stage; /* the store's staging buffer, for direct_write_all() */
    int width;              /* number of descriptors that the batch may have open at a time */
};

/* Executes a batch on a helper thread, and sets the outcome of every job. Blocks. */
void flush_batch_work(struct store_job *j);

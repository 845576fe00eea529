/* broker/tiering/remote_put.h: the steps that an upload and a rewrite share: wait for the quota, record the intention, and write. */
#pragma once

#include "broker/tiering/tiered_log.h"

/* The first member of the job's struct. */
struct remote_put {
    struct remote_job job;
    struct remote_writer writer;
    struct remote_entry entry; /* the caller sets append_ms, id and previous_id */
    remote_step *done;

    /* Private. */
    struct bytes content;
};

/* Initializes the writer with room for about `bytes` of batches. ERR_NOMEM. */
enum err remote_put_init(struct remote_put *put, int64_t base_offset, size_t bytes_max,
                         size_t bytes);
/* Finishes the object and writes it. done() stores put->entry, and calls tiered_job_finish(). */
void remote_put_start(struct remote_put *put, const struct buf *aborted, remote_step *done);

/* broker/tiering/remote_scan.h: steps of a job that download and verify an object's batches, about a megabyte at a time. */
#pragma once

#include "broker/tiering/tiered_log.h"

/* The first member of the job's struct. */
struct remote_scan {
    struct remote_job job;
    struct remote_index index; /* valid during visit() */
    bool is_unreadable;        /* the result: the object is missing or corrupt */

    /* Private. */
    bool (*visit)(struct remote_scan *scan, const struct batch *b);
    remote_step *done;
    struct remote_summary summary;
    int64_t from;
    uint8_t *tail, *data;
    uint32_t block, block_end;
    int attempts;
};

/* Calls visit() for each batch that ends after `from`, until it returns false, and then done(). Other failures end the job. */
void remote_scan_start(struct remote_scan *scan, const struct remote_entry *entry, int64_t from,
                       bool (*visit)(struct remote_scan *scan, const struct batch *b),
                       remote_step *done);
void remote_scan_deinit(struct remote_scan *scan);

/* tools/admin/move_progress.h: the bytes copied so far by running reassignments, and the estimated time left. */
#pragma once

#include "schema/list_partition_reassignments.h"
#include "schema/metadata.h"
#include "tools/cli/cli.h"

struct move_progress {
    struct bytes topic;
    int32_t partition;
    int32_t leader;
    const struct int32_array *adding; /* brokers that get a new replica */
    int64_t copied, all;              /* bytes, summed over the new replicas */
    int64_t before;                   /* `copied` at the first sample */
};

struct moves_progress {
    struct move_progress *at;
    int32_t count;
    int64_t interval_ms; /* time between the two samples */
};

/* Samples the replica sizes twice, one second apart. Returns at once if no reassignment is running. */
struct moves_progress
moves_progress(struct cli *c, const struct metadata_response *m,
               const struct list_partition_reassignments_response_topics *now);
/* Returns NULL if the partition is not being reassigned. */
const struct move_progress *move_progress_find(const struct moves_progress *p, struct bytes topic,
                                               int32_t partition);
/* Returns `copied` as a percentage of `all`, or 0 if `all` is 0. */
int64_t move_percent(int64_t copied, int64_t all);
/* Estimates the remaining time. Returns -1 if nothing was copied between the samples. */
int64_t move_left_ms(const struct moves_progress *p, int64_t before, int64_t copied, int64_t all);

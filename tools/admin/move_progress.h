/* tools/admin/move_progress.h: how much of the replicas that move has been copied, and how long the rest will take. */
#pragma once

#include "schema/list_partition_reassignments.h"
#include "schema/metadata.h"
#include "tools/cli/cli.h"

struct move_progress {
    struct bytes topic;
    int32_t partition;
    int32_t leader;
    const struct int32_array *adding; /* brokers that get it */
    int64_t copied, all;              /* bytes, to all of these */
    int64_t before;                   /* copied at the first look */
};

struct moves_progress {
    struct move_progress *at;
    int32_t count;
    int64_t looked_ms; /* from the first look to the second */
};

/* Asks the brokers twice, a second apart, if anything moves. */
struct moves_progress
moves_progress(struct cli *c, const struct metadata_response *m,
               const struct list_partition_reassignments_response_topics *now);
/* NULL: it does not move. */
const struct move_progress *move_progress_find(const struct moves_progress *p, struct bytes topic,
                                               int32_t partition);
/* Percent of the bytes. */
int64_t move_percent(int64_t copied, int64_t all);
/* Milliseconds; -1: nothing was copied between the looks, so it is not known. */
int64_t move_left_ms(const struct moves_progress *p, int64_t before, int64_t copied, int64_t all);

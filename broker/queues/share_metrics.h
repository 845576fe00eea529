/* broker/queues/share_metrics.h: the metrics of each share group on the partitions that a core leads. Nothing is read from disk. */
#pragma once

#include "broker/queues/share_admin.h"

struct share_metrics {
    struct bytes group, topic; /* valid only during the callback */
    int32_t partition;
    enum queue_stop stop;
    bool has_values; /* if false, only `stop` is valid, and `group` may be empty */
    struct share_depth depth;
    /* Counters since this node loaded the state. */
    uint64_t outcomes[SHARE_OUTCOME_COUNT];
    uint64_t dead_letter_failures;
};

/* Returns the outcome's name as used in a metric label, such as "accepted" for SHARE_ACCEPTED. */
const char *share_outcome_name(enum share_outcome outcome);

/* Calls fn for each share group of the partition, if this node leads it and has loaded its state. If the state is unavailable,
 * it calls fn once. Runs on the partition's core. */
void share_metrics_of(const struct partition *p,
                      void (*fn)(void *context, const struct share_metrics *m), void *context);

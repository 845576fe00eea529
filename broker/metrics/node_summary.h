/* broker/metrics/node_summary.h: the counters of all cores of this node, with its disk and memory.
 *
 * It costs one message per core and one helper job, however many topics and groups there are. Counters start at 0 with the
 * process, so a chart shows the difference between two summaries. The struct has about 20 KB.
 *
 * OWNER  Core 0, but other cores write to it until done() is called.
 */
#pragma once

#include "broker/core/collect.h"
#include "broker/core/resources.h"

struct node_summary {
    /* broker/core/metrics.def, and requests[] and latency[] by API key. Record traffic is in produced_* and fetched_*. */
    struct core_stats stats;
    struct resources resources; /* broker/core/core.h */
    bool disk_is_full;          /* appends are refused for lack of space */

    /* node_summary.c's own. */
    void (*done)(struct node_summary *s);
    struct core_collect collect;
    struct resources_wait wait;
};

/* `done` is called on core 0 in a later turn, unless the node ends before. It cannot be stopped: `s` lives until then. */
void node_summary_start(struct core *zero, struct node_summary *s,
                        void (*done)(struct node_summary *s));
/* When no core runs any more, before a summary that is not done is freed. Allowed for one that is done, or zeroed. */
void node_summary_cancel(struct node_summary *s);

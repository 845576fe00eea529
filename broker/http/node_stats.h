/* broker/http/node_stats.h: the counters behind the console's charts, of this node or another, as one JSON object.
 *
 * Every node answers PEER_STATS, also one without an HTTP listener. The question is empty and the answer is the object.
 *
 * OWNER  Core 0.
 */
#pragma once

#include "broker/peers/peers.h"

enum { STATS_SUMMARIES_MAX = 64 }; /* under way at a time */

struct stats_summary;

struct stats_call {
    /* Once, never inside stats_call_start(). The text is there during the call only. Errors as in peers_call(). */
    void (*done)(struct stats_call *call, enum err e, struct bytes json);
    struct list *summaries; /* the node's list of those under way */
    /* Private from here on. */
    struct core *core;
    struct stats_summary *local;
    struct peer_call remote;
    struct timer failure;
};

void stats_call_start(struct core *zero, int32_t node, uint64_t timeout_us,
                      struct stats_call *call);
/* Does nothing to a call that is zeroed or has ended. */
void stats_call_cancel(struct stats_call *call);

/* Answers another node. With `summaries` NULL it refuses. */
void stats_answer(struct core *c, struct list *summaries, struct peer_request *q);
/* No core runs any more. */
void stats_summaries_free(struct list *summaries);

/* broker/http/node_stats.h: fetches the counters for the console's charts from this node or another, as one JSON object.
 *
 * Every node serves PEER_STATS, even without an HTTP listener. The request is empty and the response is the JSON object.
 *
 * OWNER  Core 0.
 */
#pragma once

#include "broker/peers/peers.h"

enum { STATS_SUMMARIES_MAX = 64 }; /* summaries in progress at once */

struct stats_summary;

struct stats_call {
    /* Called once, never from within stats_call_start(). `json` is valid only during the call. Errors as in peers_call(). */
    void (*done)(struct stats_call *call, enum err e, struct bytes json);
    struct list *summaries; /* the node's list of summaries in progress */
    /* The remaining fields are private. */
    struct core *core;
    struct stats_summary *local;
    struct peer_call remote;
    struct timer failure;
};

void stats_call_start(struct core *zero, int32_t node, uint64_t timeout_us,
                      struct stats_call *call);
/* Does nothing if the call is zero-initialized or has finished. */
void stats_call_cancel(struct stats_call *call);

/* Responds to another node's request. If `summaries` is NULL, the response is empty, which signals an error. */
void stats_respond(struct core *c, struct list *summaries, struct peer_request *q);
/* Call after all cores have stopped. */
void stats_summaries_free(struct list *summaries);

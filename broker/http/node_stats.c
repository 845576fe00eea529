/* broker/http/node_stats.c: turns a node summary into JSON, for a job of this node or for another node.
 *
 * A running summary cannot be stopped, so it is allocated separately and outlives a cancelled call.
 */
#include "broker/http/node_stats.h"

#include "base/mem.h"
#include "broker/core/node.h"
#include "broker/metrics/node_summary.h"
#include "schema/apis.h"

enum { JSON_BYTES_MAX = 8 << 10 };

struct stats_summary {
    struct list_link link; /* in `all` */
    struct list *all;
    struct core *core;
    struct node_summary summary;
    struct peer_request *remote;
    struct stats_call *local;
};

static enum err add_histogram(struct buf *json, const char *name,
                              const struct metrics_latency *latency)
{
    uint64_t count = 0;

    TRY(buf_add_format(json, ",\"%s\":[", name));
    for (int i = 0; i < METRICS_LATENCY_BUCKETS - 1; i++) {
        count += latency->buckets[i];
        TRY(buf_add_format(json, "{\"le_us\":%" PRIu64 ",\"count\":%" PRIu64 "},",
                           metrics_latency_bound_us(i), count));
    }
    return buf_add_format(json, "{\"le_us\":null,\"count\":%" PRIu64 "}]",
                          count + latency->buckets[METRICS_LATENCY_BUCKETS - 1]);
}

static enum err add_stats(struct buf *json, const struct core *zero, const struct core_stats *s)
{
    uint64_t requests = 0;

    for (int i = 0; i < METRICS_API_COUNT; i++) {
        requests += s->requests[i];
    }
    TRY(buf_add_format(json,
                       "{\"node\":%d,\"time_ms\":%" PRId64 ",\"bytes_in\":%" PRIu64
                       ",\"bytes_out\":%" PRIu64 ",\"records_in\":%" PRIu64
                       ",\"records_out\":%" PRIu64 ",\"requests\":%" PRIu64
                       ",\"connections\":%" PRIu64,
                       zero->node->broker_id, zero->wall_ms, s->produced_bytes, s->fetched_bytes,
                       s->produced_records, s->fetched_records, requests, s->connections_open));
    TRY(add_histogram(json, "produce_latency", &s->latency[API_PRODUCE]));
    TRY(add_histogram(json, "fetch_latency", &s->latency[API_FETCH]));
    return buf_add_u8(json, '}');
}

static void summary_free(struct stats_summary *s)
{
    list_remove(s->all, &s->link);
    mem_free(s);
}

/* An empty response means that the node was out of memory or had too many summaries in progress. */
static void end(struct stats_call *call, enum err e, struct bytes json)
{
    call->local = NULL;
    call->done(call, e == OK && json.len == 0 ? ERR_LIMIT : e, json);
}

static void summary_made(struct node_summary *summary)
{
    struct stats_summary *s = CONTAINER_OF(summary, struct stats_summary, summary);
    struct buf json;

    buf_init(&json, JSON_BYTES_MAX);
    struct bytes text =
        add_stats(&json, s->core, &summary->stats) == OK ? buf_view(&json) : BYTES("");
    if (s->remote != NULL) {
        peers_respond(s->core, s->remote, text);
    } else if (s->local != NULL) {
        end(s->local, OK, text);
    }
    buf_deinit(&json);
    summary_free(s);
}

/* Returns NULL if too many are in progress, or if out of memory. */
static struct stats_summary *summary_start(struct core *zero, struct list *all)
{
    struct stats_summary *s =
        all != NULL && all->len < STATS_SUMMARIES_MAX ? mem_zalloc(1, sizeof(*s)) : NULL;

    if (s != NULL) {
        s->core = zero;
        s->all = all;
        list_add_last(all, &s->link);
        node_summary_start(zero, &s->summary, summary_made);
    }
    return s;
}

void stats_respond(struct core *c, struct list *summaries, struct peer_request *q)
{
    struct stats_summary *s = summary_start(c, summaries);

    if (s == NULL) {
        peers_respond(c, q, BYTES(""));
    } else {
        s->remote = q;
    }
}

void stats_summaries_free(struct list *summaries)
{
    list_for_each (summaries, link) {
        struct stats_summary *s = CONTAINER_OF(link, struct stats_summary, link);

        node_summary_cancel(&s->summary);
        summary_free(s);
    }
}

static void remote_responded(struct core *on, struct peer_call *remote, enum err e,
                             struct bytes response)
{
    ASSERT_ON_CORE(on);
    end(CONTAINER_OF(remote, struct stats_call, remote), e, response);
}

static void not_started(struct timer *t)
{
    end(CONTAINER_OF(t, struct stats_call, failure), ERR_LIMIT, BYTES_NULL);
}

void stats_call_start(struct core *zero, int32_t node, uint64_t timeout_us, struct stats_call *call)
{
    bool is_local = node == zero->node->broker_id;

    call->core = zero;
    call->local = is_local ? summary_start(zero, call->summaries) : NULL;
    if (call->local != NULL) {
        call->local->local = call;
    } else if (is_local || zero->peers == NULL || zero->feature_level < FEATURE_LEVEL_1) {
        call->failure.fire = not_started;
        core_timer(zero, &call->failure, 0);
    } else {
        call->remote = (struct peer_call){.done = remote_responded};
        peers_call(zero, &call->remote, &(struct peer_message){.node = node, .kind = PEER_STATS},
                   timeout_us);
    }
}

void stats_call_cancel(struct stats_call *call)
{
    if (call->core == NULL) {
        return;
    }
    timer_wheel_cancel(&call->core->timers, &call->failure);
    peers_call_cancel(call->core, &call->remote);
    if (call->local != NULL) {
        call->local->local = NULL;
        call->local = NULL;
    }
}

/* broker/handlers/node_stats.c: NodeStats, a request of Weir's own: the counters for the console's charts.
 *
 * The counters are added up core by core. The response is JSON because older nodes exchange that text (PEER_STATS).
 */
#include "schema/node_stats.h"
#include "broker/handlers/handler.h"

#include "broker/core/collect.h"
#include "broker/core/node.h"

enum { JSON_BYTES_MAX = 8 << 10 };

struct totals {
    struct core_collect collect;
    struct request *rq;
    uint64_t bytes_in, bytes_out, records_in, records_out, requests, connections;
    struct metrics_latency produce, fetch;
};

static bool add_core(struct core *on, struct core_collect *collect)
{
    struct totals *t = CONTAINER_OF(collect, struct totals, collect);
    const struct core_stats *s = &on->stats;

    t->bytes_in += s->produced_bytes;
    t->bytes_out += s->fetched_bytes;
    t->records_in += s->produced_records;
    t->records_out += s->fetched_records;
    t->connections += s->connections_open;
    for (int i = 0; i < METRICS_API_COUNT; i++) {
        t->requests += s->requests[i];
    }
    for (int i = 0; i < METRICS_LATENCY_BUCKETS; i++) {
        t->produce.buckets[i] += s->latency[API_PRODUCE].buckets[i];
        t->fetch.buckets[i] += s->latency[API_FETCH].buckets[i];
    }
    return false;
}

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

static enum err add_totals(struct buf *json, const struct totals *t)
{
    const struct core *c = t->rq->core;

    TRY(buf_add_format(json,
                       "{\"node\":%d,\"time_ms\":%" PRId64 ",\"bytes_in\":%" PRIu64
                       ",\"bytes_out\":%" PRIu64 ",\"records_in\":%" PRIu64
                       ",\"records_out\":%" PRIu64 ",\"requests\":%" PRIu64
                       ",\"connections\":%" PRIu64,
                       c->node->broker_id, c->wall_ms, t->bytes_in, t->bytes_out, t->records_in,
                       t->records_out, t->requests, t->connections));
    TRY(add_histogram(json, "produce_latency", &t->produce));
    TRY(add_histogram(json, "fetch_latency", &t->fetch));
    return buf_add_u8(json, '}');
}

static void collected(struct core_collect *collect)
{
    const struct totals *t = CONTAINER_OF(collect, struct totals, collect);
    struct node_stats_response *out = t->rq->out;
    struct buf json;

    buf_init(&json, JSON_BYTES_MAX);
    enum err e = add_totals(&json, t);
    out->error_code = kafka_error_of(e);
    out->json = e == OK ? arena_copy(t->rq->arena, buf_view(&json)) : BYTES("");
    buf_deinit(&json);
    request_release(t->rq);
}

void handle_node_stats(struct request *rq, const struct node_stats_request *in,
                       struct node_stats_response *out)
{
    struct totals *t = ARENA_NEW(rq->arena, struct totals);

    (void)in;
    (void)out;
    if (t != NULL) {
        *t = (struct totals){.collect = {.visit = add_core, .done = collected}, .rq = rq};
        request_hold(rq);
        core_collect_start(rq->core, &t->collect);
    }
}

/* broker/handlers/node_stats.c: NodeStats, a request of Weir's own: the counters for the console's charts.
 *
 * The counters are added up core by core. The response is JSON because older nodes exchange that text (PEER_STATS).
 */
#include "schema/node_stats.h"
#include "broker/handlers/handler.h"

#include "base/json/json_out.h"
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

static void add_histogram(struct json_out *o, const char *name,
                          const struct metrics_latency *latency)
{
    uint64_t count = 0;

    json_out_open(o, name, '[');
    for (int i = 0; i < METRICS_LATENCY_BUCKETS; i++) {
        count += latency->buckets[i];
        json_out_open(o, NULL, '{');
        if (i < METRICS_LATENCY_BUCKETS - 1) {
            json_out_int_member(o, "le_us", (int64_t)metrics_latency_bound_us(i));
        } else {
            json_out_null_member(o, "le_us");
        }
        json_out_int_member(o, "count", (int64_t)count);
        json_out_close(o, '}');
    }
    json_out_close(o, ']');
}

static enum err add_totals(struct buf *json, const struct totals *t)
{
    struct json_out o = {.buf = json};

    json_out_open(&o, NULL, '{');
    json_out_int_member(&o, "node", t->rq->core->node->broker_id);
    json_out_int_member(&o, "time_ms", t->rq->core->wall_ms);
    json_out_int_member(&o, "bytes_in", (int64_t)t->bytes_in);
    json_out_int_member(&o, "bytes_out", (int64_t)t->bytes_out);
    json_out_int_member(&o, "records_in", (int64_t)t->records_in);
    json_out_int_member(&o, "records_out", (int64_t)t->records_out);
    json_out_int_member(&o, "requests", (int64_t)t->requests);
    json_out_int_member(&o, "connections", (int64_t)t->connections);
    add_histogram(&o, "produce_latency", &t->produce);
    add_histogram(&o, "fetch_latency", &t->fetch);
    json_out_close(&o, '}');
    return o.err;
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

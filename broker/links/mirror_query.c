/* broker/links/mirror_query.c: DescribeConfigs and Fetch requests on a fetcher's connection, outside its session.
 *
 * The mirror's own settings cannot stand in for the source's: a link that was paused has not copied their changes yet.
 */
#include "broker/links/mirror_query.h"

#include "base/backoff.h"
#include "base/mem.h"
#include "broker/config/config_value.h"
#include "schema/apis.h"
#include "schema/describe_configs.h"

#include <stdio.h>

enum {
    ARENA_BYTES_MAX = 1 << 20,
    RESOURCE_TYPE_TOPIC = 2,
    FAILURE_BYTES = 300,
    RETENTION_VALID_US = 10 * 1000 * 1000,
    FETCH_BYTES_FIRST = 1 << 10, /* usually the first batch gives the answer */
    FETCH_BYTES_MAX = 1 << 20,
    FETCH_WAIT_MS = 1000, /* allows the source time to read from its object store */
    THROTTLED_FETCHES_MAX = 20,
};

struct mirror_query {
    struct mirror_fetcher *fetcher;
    struct outbound_call call;
    struct arena arena;
    struct buf frame;
    bool has_response;
    char failure[FAILURE_BYTES]; /* empty: no call has failed */
    uint32_t fetches, throttled;
    struct bytes keys[2];
    struct describe_configs_request_resource resource;
    struct describe_configs_request describe;
    struct describe_configs_response described;
    struct fetch_request fetch;
    struct fetch_response fetched;
};

bool mirror_query_is_pending(const struct mirror_fetcher *f)
{
    return f->query != NULL && outbound_is_pending(&f->query->call);
}

void mirror_query_end(struct mirror_fetcher *f)
{
    if (f->query != NULL) {
        outbound_cancel(&f->query->call);
        arena_deinit(&f->query->arena);
        buf_deinit(&f->query->frame);
        mem_free(f->query);
        f->query = NULL;
    }
}

static void responded(struct outbound_call *call, enum err e)
{
    struct mirror_query *q = CONTAINER_OF(call, struct mirror_query, call);

    q->has_response = true;
    if (e != OK) {
        (void)snprintf(q->failure, sizeof(q->failure), "%s", call->reason);
    }
    mirror_fetcher_wake(q->fetcher, 0);
}

/* Sets *has_response to whether the response to a request of this API has come. Otherwise the query is ready for a request. */
static enum err poll_query(struct mirror_fetcher *f, int16_t api, bool *has_response)
{
    if (f->query == NULL) {
        f->query = mem_zalloc(1, sizeof(*f->query));
        if (f->query == NULL) {
            return fail(ERR_NOMEM, "out of memory for a request to the source");
        }
        f->query->fetcher = f;
        arena_init(&f->query->arena, ARENA_BYTES_MAX);
        buf_init(&f->query->frame, MAX(f->frame.max, 2 * f->converted.max));
    }
    struct mirror_query *q = f->query;

    if (mirror_query_is_pending(f)) {
        return ERR_AGAIN;
    }
    *has_response = q->has_response && q->call.api == api;
    q->has_response = false;
    return q->failure[0] == '\0' ? OK : fail(ERR_CLOSED, "%s", q->failure);
}

static enum err send_query(struct mirror_query *q, struct outbound_call call)
{
    if (q->arena.exhausted) {
        return fail(ERR_NOMEM, "out of memory for a request to the source");
    }
    q->call = call;
    q->call.channel = q->fetcher->channel;
    q->call.arena = &q->arena;
    q->call.frame = &q->frame;
    q->call.done = responded;
    outbound_start(q->fetcher->client->source, q->fetcher->broker, &q->call);
    return ERR_AGAIN;
}

/* ---- the retention of tombstones ---- */

static enum err ask_settings(struct mirror_query *q, struct bytes topic)
{
    arena_reset(&q->arena);
    q->keys[0] = BYTES("cleanup.policy");
    q->keys[1] = BYTES("delete.retention.ms");
    q->resource = (struct describe_configs_request_resource){
        .resource_type = RESOURCE_TYPE_TOPIC,
        .resource_name = arena_copy(&q->arena, topic),
        .configuration_keys = {q->keys, COUNT_OF(q->keys)}};
    q->describe = (struct describe_configs_request){.resources = {&q->resource, 1}};
    return send_query(q, (struct outbound_call){.api = API_DESCRIBE_CONFIGS,
                                                .in = &q->describe,
                                                .out = &q->described});
}

/* Null if the source has not reported it. */
static struct bytes setting(const struct mirror_query *q, struct bytes name)
{
    const struct describe_configs_response_results results = q->described.results;

    for (int32_t i = 0; results.len == 1 && i < results.at[0].configs.len; i++) {
        if (bytes_equal(results.at[0].configs.at[i].name, name)) {
            return results.at[0].configs.at[i].value;
        }
    }
    return BYTES_NULL;
}

/* The source has gaps, so the topic counts as compacted unless the source reports another policy. */
static void take_settings(const struct mirror_query *q, const struct partition *p)
{
    const struct bytes policy = setting(q, q->keys[0]);
    int64_t ms = INT64_MAX;

    if ((policy.at == NULL || config_list_has(policy, BYTES("compact"))) &&
        bytes_to_i64(setting(q, q->keys[1]), &ms) != OK) {
        ms = p->settings.delete_retention_ms;
    }
    if ((p->settings.cleanup & CLEANUP_COMPACT) != 0) {
        ms = MIN(ms, p->settings.delete_retention_ms);
    }
    list_for_each (&q->fetcher->partitions, link) {
        struct mirror_partition *m = CONTAINER_OF(link, struct mirror_partition, place);

        if (uuid_equal(m->partition->key.topic_id, p->key.topic_id)) {
            m->tombstone_ms = ms;
            m->tombstone_valid_us = p->core->now_us + RETENTION_VALID_US;
        }
    }
}

enum err mirror_query_retention(struct mirror_partition *m, int64_t *out)
{
    bool has_response = false;

    if (m->partition->core->now_us >= m->tombstone_valid_us) {
        TRY(poll_query(m->fetcher, API_DESCRIBE_CONFIGS, &has_response));
        if (!has_response) {
            return ask_settings(m->fetcher->query, m->partition->topic);
        }
        take_settings(m->fetcher->query, m->partition);
    }
    *out = m->tombstone_ms;
    return OK;
}

/* ---- batches ---- */

static enum err ask_batches(struct mirror_query *q, const struct mirror_partition *m,
                            int64_t offset)
{
    arena_reset(&q->arena);
    const struct fetch_request_partitions partitions = fetch_request_partitions_new(&q->arena, 1);

    fetch_request_init(&q->fetch);
    q->fetch.min_bytes = 1;
    q->fetch.max_wait_ms = FETCH_WAIT_MS;
    q->fetch.max_bytes = (int32_t)backoff(FETCH_BYTES_FIRST, FETCH_BYTES_MAX, q->fetches);
    q->fetch.topics = fetch_request_topics_new(&q->arena, 1);
    q->fetches++;
    if (!q->arena.exhausted) {
        q->fetch.topics.at[0].topic = arena_copy(&q->arena, m->partition->topic);
        q->fetch.topics.at[0].topic_id = m->source_id;
        q->fetch.topics.at[0].partitions = partitions;
        partitions.at[0].partition = m->partition->key.partition;
        partitions.at[0].current_leader_epoch = m->leader_epoch;
        partitions.at[0].fetch_offset = offset;
        partitions.at[0].partition_max_bytes = q->fetch.max_bytes;
    }
    return send_query(q, (struct outbound_call){.api = API_FETCH,
                                                .version_min = q->fetcher->call.version_min,
                                                .version_max = q->fetcher->call.version_max,
                                                .wait_ms = FETCH_WAIT_MS,
                                                .in = &q->fetch,
                                                .out = &q->fetched});
}

enum err mirror_query_batches(struct mirror_partition *m, int64_t offset, struct bytes *out)
{
    bool has_response = false;

    TRY(poll_query(m->fetcher, API_FETCH, &has_response));
    struct mirror_query *q = m->fetcher->query;
    const struct fetch_response_topics topics = q->fetched.responses;

    /* A source that throttles sends an empty response, and delays the connection's next request. */
    if (!has_response || (topics.len == 0 && q->fetched.throttle_time_ms > 0 &&
                          q->throttled++ < THROTTLED_FETCHES_MAX)) {
        return ask_batches(q, m, offset);
    }
    if (topics.len != 1 || topics.at[0].partitions.len != 1 ||
        topics.at[0].partitions.at[0].error_code != KAFKA_NONE) {
        return fail(ERR_CLOSED, "The source refuses a fetch at offset %" PRId64 ".", offset);
    }
    q->throttled = 0;
    *out = topics.at[0].partitions.at[0].records;
    return OK;
}

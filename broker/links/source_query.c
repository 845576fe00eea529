/* broker/links/source_query.c: Metadata, ListOffsets, DescribeConfigs and DescribeLogDirs requests to a source.
 *
 * A response counts only for topics and partitions that were asked for, and offsets and sizes only if they come from the leader.
 */
#include "broker/links/source_query.h"

#include "base/limits.h"
#include "base/sort.h"
#include "broker/controller/topic_plan.h"
#include "broker/replica/replica_id.h"
#include "protocol/acl.h"
#include "protocol/frame.h"
#include "schema/apis.h"
#include "schema/describe_log_dirs.h"
#include "schema/list_offsets.h"
#include "schema/metadata.h"

#include <stdlib.h>

enum {
    METADATA_WITHOUT_CREATION_FROM = 4,
    METADATA_RIGHTS_FROM = 8,
    LIST_OFFSETS_ISOLATION_FROM = 2,
    LIST_OFFSETS_TIMEOUT_MS = 20 * 1000,
    TIMESTAMP_LATEST = -1,
    TIMESTAMP_EARLIEST = -2,
    CONSUMER_REPLICA_ID = -1,
};

#define NO_MEMORY "The broker has too little memory for the topics of the source."

struct source_call {
    struct outbound_call call;
    struct list_link link;
    struct source_query *query;
    int32_t broker;
    enum source_offset kind;
    void (*take)(struct source_call *c);
    union {
        struct metadata_request metadata;
        struct list_offsets_request offsets;
        struct describe_configs_request configs;
        struct describe_log_dirs_request sizes;
    } in;
    union {
        struct metadata_response metadata;
        struct list_offsets_response offsets;
        struct describe_configs_response configs;
        struct describe_log_dirs_response sizes;
    } out;
};

static void note_failure(struct source_query *q, const char *reason)
{
    if (q->next_failure == NULL) {
        const struct bytes copy =
            arena_copy(q->arena, (struct bytes){(const uint8_t *)reason, strlen(reason) + 1});

        q->next_failure = copy.at == NULL ? NO_MEMORY : (const char *)copy.at;
    }
}

void source_query_wait(struct source_query *q, void (*done)(struct source_query *q))
{
    q->done = done;
    if (list_empty(&q->calls)) {
        q->failure = q->arena->exhausted ? NO_MEMORY : q->next_failure;
        q->next_failure = NULL;
        done(q);
    }
}

static void call_ended(struct outbound_call *call, enum err e)
{
    struct source_call *c = CONTAINER_OF(call, struct source_call, call);
    struct source_query *q = c->query;

    list_remove(&q->calls, &c->link);
    if (e == OK) {
        c->take(c);
    } else {
        note_failure(q, call->reason);
    }
    source_query_wait(q, q->done);
}

/* Returns NULL if the arena is exhausted. */
static struct source_call *call_new(struct source_query *q, int16_t api, int32_t broker,
                                    void (*take)(struct source_call *c))
{
    struct source_call *c = ARENA_NEW(q->arena, struct source_call);

    if (c != NULL) {
        c->call = (struct outbound_call){
            .api = api, .in = &c->in, .out = &c->out, .arena = q->arena, .done = call_ended};
        c->query = q;
        c->broker = broker;
        c->take = take;
        message_init(api_find(api)->request, &c->in);
    }
    return c;
}

static void call_start(struct source_call *c)
{
    if (!c->query->arena->exhausted) {
        list_add_last(&c->query->calls, &c->link);
        outbound_start(c->query->client, c->broker, &c->call);
    }
}

void source_query_cancel(struct source_query *q)
{
    while (!list_empty(&q->calls)) {
        outbound_cancel(&CONTAINER_OF(list_take(&q->calls), struct source_call, link)->call);
    }
}

/* ---- topics ---- */

struct source_topic *source_topic_named(const struct source_query *q, struct bytes name)
{
    return q->topic_count == 0 ? NULL
                               : bsearch(&name, q->topics, (size_t)q->topic_count,
                                         sizeof(*q->topics), sort_compare_bytes);
}

const char *source_check_is_another(const struct source_query *q, const struct image *image)
{
    if (!bytes_equal(outbound_cluster_id(q->client), image_cluster_id(image))) {
        return NULL;
    }
    for (int32_t i = 0; i < q->topic_count; i++) {
        if (image_topic_by_id(image, q->topics[i].id) != NULL) {
            return "The source is this cluster. A link belongs to the cluster that receives the "
                   "copy, and its source is the other one.";
        }
    }
    return NULL;
}

static void take_partitions(struct source_topic *t, const struct metadata_response_topic *from,
                            struct arena *arena)
{
    const int32_t count = from->partitions.len;
    size_t replicas = PARTITION_REPLICA_COUNT_MAX;

    t->leaders = ARENA_ARRAY(arena, int32_t, count);
    if (t->leaders == NULL || from->error_code != KAFKA_NONE) {
        return;
    }
    memset(t->leaders, 0xff, (size_t)count * sizeof(*t->leaders));
    for (int32_t i = 0; i < count; i++) {
        const struct metadata_response_partition *p = &from->partitions.at[i];

        if (p->partition_index < 0 || p->partition_index >= count) {
            return;
        }
        t->leaders[p->partition_index] = p->leader_id;
        /* A partition has more replicas while it is reassigned. */
        replicas = MIN(replicas, (size_t)MAX(p->replica_nodes.len, 1));
    }
    t->partition_count = count;
    t->replication_factor = (int16_t)replicas;
}

static void drop_duplicates(struct source_query *q)
{
    int32_t kept = 0;

    for (int32_t i = 0; i < q->topic_count; i++) {
        if (kept == 0 || !bytes_equal(q->topics[kept - 1].name, q->topics[i].name)) {
            q->topics[kept++] = q->topics[i];
        }
    }
    q->topic_count = kept;
}

static void take_topics(struct source_call *c)
{
    const struct metadata_response *m = &c->out.metadata;
    struct source_query *q = c->query;
    struct bytes why;

    q->brokers = ARENA_ARRAY(q->arena, int32_t, m->brokers.len);
    q->topics = ARENA_ARRAY(q->arena, struct source_topic, m->topics.len);
    if (q->arena->exhausted) {
        return;
    }
    if (m->error_code != KAFKA_NONE || m->brokers.len == 0) {
        note_failure(q, "The source does not know its brokers yet.");
        return;
    }
    for (int32_t i = 0; i < MIN(m->brokers.len, (int32_t)OUTBOUND_BROKERS_MAX); i++) {
        q->brokers[q->broker_count] = m->brokers.at[i].node_id;
        q->broker_count += m->brokers.at[i].node_id >= 0;
    }
    for (int32_t i = 0; i < m->topics.len; i++) {
        const struct metadata_response_topic *from = &m->topics.at[i];
        const int32_t rights = from->topic_authorized_operations;

        if (!from->is_internal && topic_name_ok(from->name, q->arena, &why)) {
            struct source_topic *t = &q->topics[q->topic_count++];

            t->name = from->name;
            t->id = from->topic_id;
            t->is_denied = q->asks_rights && rights != INT32_MIN &&
                           ((uint32_t)rights & acl_bit(ACL_READ)) == 0;
            take_partitions(t, from, q->arena);
        }
    }
    qsort(q->topics, (size_t)q->topic_count, sizeof(*q->topics), sort_compare_bytes);
    drop_duplicates(q);
}

static void prepare_metadata(struct outbound_call *call)
{
    struct source_call *c = CONTAINER_OF(call, struct source_call, call);

    c->in.metadata.include_topic_authorized_operations =
        c->query->asks_rights && call->version >= METADATA_RIGHTS_FROM;
}

void source_list_topics(struct source_query *q)
{
    struct source_call *c = call_new(q, API_METADATA, OUTBOUND_ANY_BROKER, take_topics);

    q->broker_count = q->topic_count = 0;
    if (c != NULL) {
        c->call.version_min = METADATA_WITHOUT_CREATION_FROM;
        c->call.prepare = prepare_metadata;
        c->in.metadata.topics.len = -1;
        c->in.metadata.allow_auto_topic_creation = false;
        call_start(c);
    }
}

/* ---- offsets and sizes ---- */

static int64_t *unknown_numbers(struct arena *arena, int32_t count)
{
    int64_t *numbers = ARENA_ARRAY(arena, int64_t, count);

    if (numbers != NULL) {
        memset(numbers, 0xff, (size_t)count * sizeof(*numbers));
    }
    return numbers;
}

static bool is_led_by(const struct source_topic *t, int32_t partition, int32_t broker)
{
    return t != NULL && t->is_selected && partition >= 0 && partition < t->partition_count &&
           t->leaders[partition] == broker;
}

static int32_t count_led_by(const struct source_topic *t, int32_t broker)
{
    int32_t count = 0;

    for (int32_t i = 0; t->is_selected && i < t->partition_count; i++) {
        count += is_led_by(t, i, broker);
    }
    return count;
}

static void take_offsets(struct source_call *c)
{
    for (int32_t i = 0; i < c->out.offsets.topics.len; i++) {
        const struct list_offsets_response_topic *from = &c->out.offsets.topics.at[i];
        struct source_topic *t = source_topic_named(c->query, from->name);

        for (int32_t k = 0; k < from->partitions.len; k++) {
            const struct list_offsets_response_partition *p = &from->partitions.at[k];

            if (is_led_by(t, p->partition_index, c->broker) && p->error_code == KAFKA_NONE) {
                t->offsets[c->kind][p->partition_index] = MAX(p->offset, (int64_t)-1);
            }
        }
    }
}

static void list_offsets_on(struct source_query *q, int32_t broker, enum source_offset kind)
{
    struct source_call *c = call_new(q, API_LIST_OFFSETS, broker, take_offsets);
    int32_t count = 0;

    for (int32_t i = 0; i < q->topic_count; i++) {
        count += count_led_by(&q->topics[i], broker) > 0;
    }
    struct list_offsets_request_topics topics = list_offsets_request_topics_new(q->arena, count);
    if (c == NULL || topics.len == 0) {
        return;
    }
    struct list_offsets_request_topic *to = topics.at;
    for (const struct source_topic *t = q->topics; to < topics.at + count; t++) {
        if (count_led_by(t, broker) == 0) {
            continue;
        }
        to->name = t->name;
        to->partitions = list_offsets_request_partitions_new(q->arena, count_led_by(t, broker));
        for (int32_t index = 0, k = 0; k < to->partitions.len; index++) {
            to->partitions.at[k].partition_index = index;
            to->partitions.at[k].timestamp =
                kind == SOURCE_START ? TIMESTAMP_EARLIEST : TIMESTAMP_LATEST;
            k += is_led_by(t, index, broker);
        }
        to++;
    }
    c->kind = kind;
    c->call.version_min = LIST_OFFSETS_ISOLATION_FROM;
    c->in.offsets.replica_id = CONSUMER_REPLICA_ID;
    c->in.offsets.isolation_level = (int8_t)(kind == SOURCE_STABLE);
    c->in.offsets.timeout_ms = LIST_OFFSETS_TIMEOUT_MS;
    c->in.offsets.topics = topics;
    call_start(c);
}

void source_list_offsets(struct source_query *q, enum source_offset kind)
{
    for (struct source_topic *t = q->topics; t < q->topics + q->topic_count; t++) {
        t->offsets[kind] = t->is_selected ? unknown_numbers(q->arena, t->partition_count) : NULL;
    }
    for (int32_t i = 0; i < q->broker_count; i++) {
        list_offsets_on(q, q->brokers[i], kind);
    }
}

static void take_directory(struct source_call *c,
                           const struct describe_log_dirs_response_result *directory)
{
    for (int32_t i = 0; i < directory->topics.len; i++) {
        const struct describe_log_dirs_response_topic *from = &directory->topics.at[i];
        struct source_topic *t = source_topic_named(c->query, from->name);

        for (int32_t k = 0; k < from->partitions.len; k++) {
            const struct describe_log_dirs_response_partition *p = &from->partitions.at[k];

            if (is_led_by(t, p->partition_index, c->broker) && !p->is_future_key) {
                t->sizes[p->partition_index] = MAX(p->partition_size, (int64_t)-1);
            }
        }
    }
}

static void take_sizes(struct source_call *c)
{
    for (int32_t i = 0; i < c->out.sizes.results.len; i++) {
        take_directory(c, &c->out.sizes.results.at[i]);
    }
}

void source_list_sizes(struct source_query *q)
{
    for (struct source_topic *t = q->topics; t < q->topics + q->topic_count; t++) {
        t->sizes = t->is_selected ? unknown_numbers(q->arena, t->partition_count) : NULL;
    }
    for (int32_t i = 0; i < q->broker_count; i++) {
        struct source_call *c = call_new(q, API_DESCRIBE_LOG_DIRS, q->brokers[i], take_sizes);

        if (c != NULL) {
            c->in.sizes.topics.len = -1;
            call_start(c);
        }
    }
}

/* ---- settings ---- */

struct describe_configs_response_config *
source_config_named(struct describe_configs_response_configs configs, const char *name)
{
    for (int32_t i = 0; i < configs.len; i++) {
        if (bytes_equal(configs.at[i].name, bytes_of(name))) {
            return &configs.at[i];
        }
    }
    return NULL;
}

static void take_configs(struct source_call *c)
{
    for (int32_t i = 0; i < c->out.configs.results.len; i++) {
        const struct describe_configs_response_result *result = &c->out.configs.results.at[i];
        struct source_topic *t = source_topic_named(c->query, result->resource_name);

        if (t != NULL && t->is_selected) {
            t->configs = result;
        }
    }
}

void source_describe_configs(struct source_query *q)
{
    struct source_call *c = call_new(q, API_DESCRIBE_CONFIGS, OUTBOUND_ANY_BROKER, take_configs);
    int32_t count = 0;

    for (int32_t i = 0; i < q->topic_count; i++) {
        count += q->topics[i].is_selected;
    }
    struct describe_configs_request_resources resources =
        describe_configs_request_resources_new(q->arena, count);
    if (c == NULL || resources.len == 0) {
        return;
    }
    for (int32_t i = 0, k = 0; k < count; i++) {
        resources.at[k].resource_type = RESOURCE_TOPIC;
        resources.at[k].resource_name = q->topics[i].name;
        resources.at[k].configuration_keys.len = -1;
        k += q->topics[i].is_selected;
    }
    c->in.configs.resources = resources;
    c->in.configs.weir_cluster_defaults = true;
    call_start(c);
}

/* tests/unit/share_bounds_test.c: share groups with very large states, changed settings and many members; their state topic. */
#include "broker/image/internal_topics.h"
#include "broker/queues/share_events.h"
#include "broker/queues/share_format.h"
#include "broker/queues/share_leader.h"
#include "schema/delete_records.h"
#include "schema/delete_topics.h"
#include "tests/sim/share_stage.h"

enum { MANY = 20000, BATCH = 2000 };

static const struct share_leader *leader(struct trio *t)
{
    struct uuid id = stage_topic(t, JOBS)->id;
    struct core *c = trio_enter(t, 0, core_of_partition(t->at[0].node, &id, 0));
    const struct share_leader *l = share_leader_active(partition_find(c, &id, 0));

    trio_leave(c);
    return l;
}

/* Acknowledges every second record with the given type, so that each becomes its own span, and
 * accepts the others. */
static void scatter(struct trio *t, enum share_ack_type type)
{
    int8_t types[BATCH];

    for (int i = 0; i < BATCH; i++) {
        types[i] = (int8_t)(i % 2 == 0 ? type : SHARE_ACK_ACCEPT);
    }
    struct bytes batch = stage_build(t, (struct stage_batch){.count = BATCH});

    for (int64_t first = 0; first < 2 * (int64_t)MANY; first += BATCH) {
        struct stage_call *c = stage_call(t, "a", 0);

        CHECK_EQ(stage_send(t, batch).error_code, KAFKA_NONE);
        CHECK_EQ(stage_fetch(t, "a", BATCH, 5000)->count, BATCH);
        c->ack = (struct share_ack){first, first + BATCH - 1, types, BATCH};
        c->part.request.acks = &c->ack;
        c->part.request.ack_count = 1;
        CHECK_EQ(stage_do(t, c)->part.result.ack_error, KAFKA_NONE);
    }
}

/* Spans must be removed over several saves. With 25 times as many spans, a single save would exceed
 * DURABLE_MAP_UNSENT_BYTES_MAX after every reload. */
static void check_removed_in_portions(struct trio *t, uint64_t saves_before)
{
    stage_run_ms(t, 10000);
    CHECK(leader(t)->mark - saves_before > MANY / SHARE_PENDING_MAX);
    CHECK_EQ(stage_describe(t).lag, 0);
    stage_produce(t, (struct stage_batch){0});
    CHECK_ACQUIRED(stage_fetch(t, "a", 9, 5000), 2 * (int64_t)MANY);
    CHECK_EQ(stage_ack(t, "a", 2 * (int64_t)MANY, 2 * (int64_t)MANY, SHARE_ACK_ACCEPT), KAFKA_NONE);
}

TEST(share_groups_forget_many_deleted_records_in_portions)
{
    struct trio t = {.count = 1, .arena = arena};
    struct delete_records_request_partition partition = {.offset = 2 * (int64_t)MANY};
    struct delete_records_request_topic topic = {.name = JOBS, .partitions = {&partition, 1}};
    struct delete_records_request in = {.topics = {&topic, 1}, .timeout_ms = 1000};
    struct delete_records_response out;

    stage_start(&t, NULL, PAIRS("weir.share.backoff.ms", "900000"));
    scatter(&t, SHARE_ACK_RELEASE);

    uint64_t saves = leader(&t)->mark;

    CHECK_OK(trio_call(&t, 0, 0,
                       (struct broker_call){.api = API_DELETE_RECORDS, .in = &in, .out = &out}));
    check_removed_in_portions(&t, saves);
    trio_free(&t);
}

TEST(share_groups_discard_many_dead_letters_in_portions)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, NULL, PAIRS("errors.deadletterqueue.topic.name", "dlq.missing"));
    scatter(&t, SHARE_ACK_REJECT);

    uint64_t saves = leader(&t)->mark;

    stage_configure(&t, RESOURCE_GROUP, GROUP, PAIRS("errors.deadletterqueue.topic.name", ""));
    check_removed_in_portions(&t, saves);
    trio_free(&t);
}

TEST(share_key_order_applies_to_a_backlog_without_priorities_at_once)
{
    for (int restarts = 0; restarts < 2; restarts++) {
        struct trio t = {.count = 1, .arena = arena};

        stage_start(&t, PAIRS("weir.queue", "true"), NULL);
        stage_produce(&t, (struct stage_batch){.count = 10, .keys = 2});
        stage_settle(&t, stage_fetch(&t, "a", 2, 5000), SHARE_ACK_ACCEPT);
        stage_configure(&t, RESOURCE_GROUP, GROUP, PAIRS("weir.share.order", "key"));
        if (restarts > 0) {
            trio_down(&t, 0);
            trio_up(&t, 0);
        }
        CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 5000), 2, 3);
        trio_free(&t);
    }
}

TEST(share_key_order_applies_at_once_and_repeats_no_record_of_high_priority)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, PAIRS("weir.queue", "true"), NULL);
    stage_produce(&t, (struct stage_batch){.count = 2});
    stage_produce(&t, (struct stage_batch){.headers = PAIRS("weir-priority", "9")});
    stage_produce(&t, (struct stage_batch){.count = 2, .key = "k"});
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 5000), 2);
    stage_configure(&t, RESOURCE_GROUP, GROUP, PAIRS("weir.share.order", "key"));
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 5000), 0, 1, 3);
    trio_free(&t);
}

struct worker {
    char name[2];
    struct stage_call *call; /* the call in progress, or NULL */
    int64_t offset;          /* the record that the worker holds, or -1 */
    int64_t resume_us;
};

/* Each member takes one record, works for a moment, and accepts it. Returns the number of accepted records. */
static int run_workers(struct trio *t, int count, int64_t run_us)
{
    enum { STEP_US = 20, WORKERS_MAX = 16, WORK_US = 50 };
    static const int8_t accept = SHARE_ACK_ACCEPT;
    struct worker workers[WORKERS_MAX];
    int accepted = 0, busy = 1;

    for (int i = 0; i < count; i++) {
        workers[i] = (struct worker){.name = {(char)('a' + i)}, .offset = -1};
    }
    for (int64_t now_us = 0; busy > 0; now_us += STEP_US) {
        busy = 0;
        for (struct worker *w = workers; w < workers + count; w++) {
            if (w->call != NULL && w->call->ended) {
                CHECK(w->call->part.result.ack_error == KAFKA_NONE);
                accepted += w->offset >= 0;
                w->offset = w->call->count > 0 ? w->call->offsets[0] : -1;
                w->resume_us = now_us + (w->offset < 0 ? 0 : WORK_US * (w - workers));
                w->call = NULL;
            }
            if (w->call == NULL && now_us >= w->resume_us && (w->offset >= 0 || now_us < run_us)) {
                w->call = stage_call(t, w->name, w->offset < 0);
                w->call->ack = (struct share_ack){w->offset, w->offset, &accept, 1};
                w->call->part.request.acks = &w->call->ack;
                w->call->part.request.ack_count = w->offset >= 0;
                stage_begin(t, 0, w->call);
            }
            busy += w->call != NULL || w->offset >= 0 || now_us < run_us;
        }
        sim_run_for(t->sim, STEP_US);
    }
    return accepted;
}

TEST(share_acknowledgements_of_busy_members_are_committed_together)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, NULL, NULL);
    stage_produce(&t, (struct stage_batch){.count = 10000});
    stage_settle(&t, stage_fetch(&t, "a", 1, 5000), SHARE_ACK_ACCEPT);

    uint64_t before = leader(&t)->mark;
    int accepted = run_workers(&t, 16, 100 * US_PER_MS);
    int saves = (int)(leader(&t)->mark - before);

    CHECK_SAYS(accepted >= 12 * saves, "%d in %d saves", accepted, saves);
    /* A single member does not wait for others. */
    stage_run_ms(&t, 10);
    stage_settle(&t, stage_fetch(&t, "a", 1, 0), SHARE_ACK_ACCEPT);
    CHECK_EQ(leader(&t)->expected_waiters, 1);
    trio_free(&t);
}

/* ---- the state topic ---- */

static enum kafka_error set_topic(struct trio *t, struct bytes name, const char *key,
                                  const char *value)
{
    struct incremental_alter_configs_request_config config = {.name = bytes_of(key),
                                                              .value = bytes_of(value)};
    struct incremental_alter_configs_request_resource resource = {
        .resource_type = RESOURCE_TOPIC, .resource_name = name, .configs = {&config, 1}};
    struct incremental_alter_configs_request in = {.resources = {&resource, 1}};
    struct incremental_alter_configs_response out;

    CHECK_OK(trio_call(
        t, 0, 0,
        (struct broker_call){.api = API_INCREMENTAL_ALTER_CONFIGS, .in = &in, .out = &out}));
    return out.responses.at[0].error_code;
}

/* `key` may be NULL. */
static enum kafka_error create_topic(struct trio *t, struct bytes name, const char *key,
                                     const char *value)
{
    struct create_topics_request_config config = {0};
    struct create_topics_request_topic topic = {
        .name = name, .num_partitions = 1, .replication_factor = 1, .configs = {&config, 0}};
    struct create_topics_request in = {.topics = {&topic, 1}, .timeout_ms = 10000};
    struct create_topics_response out;

    if (key != NULL) {
        config.name = bytes_of(key);
        config.value = bytes_of(value);
        topic.configs.len = 1;
    }
    CHECK_OK(
        trio_call(t, 0, 0, (struct broker_call){.api = API_CREATE_TOPICS, .in = &in, .out = &out}));
    return out.topics.at[0].error_code;
}

TEST(share_state_topic_is_always_compacted_and_cannot_be_deleted)
{
    struct trio t = {.count = 1, .arena = arena};
    struct delete_topics_request_topic topic = {.name = SHARE_STATE_TOPIC};
    struct delete_topics_request in = {.topics = {&topic, 1}, .timeout_ms = 1000};
    struct delete_topics_response out;

    trio_start(&t);
    CHECK_EQ(create_topic(&t, SHARE_STATE_TOPIC, "cleanup.policy", "delete"), KAFKA_INVALID_CONFIG);
    CHECK_EQ(create_topic(&t, SHARE_STATE_TOPIC, NULL, NULL), KAFKA_NONE);
    stage_run_ms(&t, 100);
    CHECK_EQ(stage_topic(&t, SHARE_STATE_TOPIC)->settings.cleanup, CLEANUP_COMPACT);
    CHECK_EQ(set_topic(&t, SHARE_STATE_TOPIC, "cleanup.policy", "compact,delete"),
             KAFKA_INVALID_CONFIG);
    CHECK_EQ(set_topic(&t, SHARE_STATE_TOPIC, "segment.bytes", "2000000"), KAFKA_NONE);
    CHECK_OK(trio_call(&t, 0, 0,
                       (struct broker_call){.api = API_DELETE_TOPICS, .in = &in, .out = &out}));
    CHECK_EQ(out.responses.at[0].error_code, KAFKA_POLICY_VIOLATION);
    trio_free(&t);
}

TEST(share_queue_settings_are_refused_until_all_nodes_know_them)
{
    struct trio t = {.count = 1, .arena = arena, .settings = PAIRS("weir.feature.level.max", "0")};

    trio_start(&t);
    CHECK_EQ(create_topic(&t, JOBS, "weir.queue", "true"), KAFKA_INVALID_CONFIG);
    CHECK_EQ(create_topic(&t, JOBS, NULL, NULL), KAFKA_NONE);
    CHECK_EQ(set_topic(&t, JOBS, "weir.queue.depth.max", "10"), KAFKA_INVALID_CONFIG);
    CHECK_EQ(set_topic(&t, JOBS, "retention.ms", "10"), KAFKA_NONE);
    trio_free(&t);
}

/* tests/sim/tiering_stage.h: a test fixture: a cluster with a bucket and the topic of tiered_model.h, for scripts about partition 0. */
#pragma once

#include "base/log.h"
#include "broker/core/node.h"
#include "broker/image/image_records.h"
#include "schema/describe_remote_logs.h"
#include "tests/sim/tiered_model.h"

enum {
    MS_US = 1000,
    SECOND_US = 1000 * MS_US,
    STEP_US = 250 * MS_US,
    PATIENCE_STEPS = 600,
    SCRATCH_BYTES = 256 << 20,
    BATCH_RECORDS = 10,
    BATCH_BYTES = 1400, /* approximate size */
};

struct stage {
    struct cluster_stage cluster;
    struct tiered_model model;
    struct arena scratch;
    struct sim *sim;
    enum log_level log_level;
};

#define SETTINGS(...) ((const char *const[]){__VA_ARGS__, NULL})
#define TIERED_FOR_EVER \
    "remote.storage.enable", "true", "retention.ms", "-1", "local.retention.ms", "1"
#define WAIT(s_, done_)                                                    \
    for (int step_ = 0; !(done_); step_++) {                               \
        SCENARIO_CHECK(step_ < PATIENCE_STEPS, "not in time: %s", #done_); \
        run_for((s_), STEP_US);                                            \
    }

static inline void run_for(struct stage *s, uint64_t us)
{
    sim_run_for(s->sim, us);
    arena_reset(&s->scratch);
}

/* `starting` is as in struct cluster_stage. */
static inline struct stage *begin_with(struct scenario_run *run, int brokers,
                                       const struct script_topic *topic,
                                       void (*starting)(struct cluster_stage *s, int broker))
{
    static const char *const settings[] = {TIERED_SETTINGS,
                                           "weir.remote.object.bytes",
                                           "4096",
                                           "log.retention.check.interval.ms",
                                           "300",
                                           "weir.erase.delay.ms",
                                           "2000",
                                           "offsets.topic.replication.factor",
                                           "5",
                                           NULL};
    struct stage *s = ARENA_NEW(run->arena, struct stage);

    s->sim = run->sim;
    s->log_level = log_level();
    log_level_set(run->is_traced ? LOG_INFO : LOG_OFF);
    arena_init(&s->scratch, SCRATCH_BYTES);
    s->cluster = (struct cluster_stage){
        .run = run, .count = brokers, .settings = settings, .bucket = bucket_new(run->sim)};
    s->cluster.starting = starting;
    s->model.stage = &s->cluster;
    s->model.bucket = s->cluster.bucket;
    s->model.partition_count = topic->partitions;
    s->model.client = script_client_begin(&s->cluster);
    script_client_arena_set(s->model.client, &s->scratch);
    script_create(s->model.client, topic);
    return s;
}

static inline struct stage *begin(struct scenario_run *run, int brokers,
                                  const struct script_topic *topic)
{
    return begin_with(run, brokers, topic, NULL);
}

static inline struct stage *begin_simply(struct scenario_run *run)
{
    return begin(run, 3, &(struct script_topic){TIERED_TOPIC, 1, {0, 1, 2}, 3, {TIERED_FOR_EVER}});
}

static inline void end(struct stage *s)
{
    script_client_end(s->model.client);
    arena_deinit(&s->scratch);
    log_level_set(s->log_level);
}

static inline void write_batches(struct stage *s, int count)
{
    for (int i = 0; i < count; i++) {
        WAIT(s, tiered_write(&s->model, 0, BATCH_RECORDS));
    }
}

static inline int64_t acked_end(const struct stage *s)
{
    return s->model.partitions[0].acked_end;
}

static inline struct tiering_status status(const struct stage *s)
{
    return tiered_status(&s->model, 0);
}

/* Returns the leader's local log start, or -1 if no replica serves. */
static inline int64_t local_start(const struct stage *s)
{
    const struct partition *p = tiered_leader(&s->model, 0);

    return p == NULL ? -1 : plog_start(p->log);
}

static inline void converge(struct stage *s)
{
    const char *pending;

    for (int step = 0; (pending = tiered_pending(&s->model)) != NULL; step++) {
        SCENARIO_CHECK(step < PATIENCE_STEPS, "no convergence: %s", pending);
        run_for(s, STEP_US);
        tiered_check_bucket(&s->model);
    }
    for (int32_t i = 0; i < s->model.partition_count; i++) {
        tiered_check_records(&s->model, i);
    }
}

/* Writes records, and waits until they are only in the bucket. */
static inline void archive(struct stage *s, int batches)
{
    write_batches(s, batches);
    WAIT(s, local_start(s) >= acked_end(s));
}

static inline void alter(struct stage *s, const char *const *settings)
{
    enum kafka_error e = tiered_alter(&s->model, TIERED_TOPIC, settings);

    SCENARIO_CHECK(e == KAFKA_NONE, "cannot set %s: error %d", settings[0], e);
}

/* While the store is down, the deletion takes effect without an acknowledgement. */
static inline void delete_topic(struct stage *s)
{
    enum kafka_error e;

    WAIT(s, (e = tiered_delete(&s->model, TIERED_TOPIC)) == KAFKA_NONE ||
                e == KAFKA_UNKNOWN_TOPIC_OR_PARTITION ||
                uuid_is_zero(script_topic_id(s->model.client, TIERED_TOPIC)));
}

static inline void set_down(struct stage *s, bool is_down)
{
    struct bucket_faults faults = BUCKET_CALM;

    faults.is_down = is_down;
    bucket_faults_set(s->model.bucket, faults);
}

static inline void power_off(struct stage *s, int broker)
{
    sim_node_power_off(s->cluster.brokers[broker].machine);
    cluster_stage_down(&s->cluster, broker);
}

static inline void power_on(struct stage *s, int broker)
{
    (void)sim_node_restart(s->cluster.brokers[broker].machine);
    (void)cluster_stage_up(&s->cluster, broker);
}

static inline int32_t folder_count(const struct stage *s)
{
    return image_record_count(node_core(s->cluster.brokers[0].node, 0)->image,
                              RECORDS_REMOTE_FOLDER);
}

static inline uint64_t request_count(const struct stage *s)
{
    struct bucket_counts counts = bucket_counts(s->model.bucket);

    return counts.requests[OBJECT_PUT] + counts.requests[OBJECT_GET] +
           counts.requests[OBJECT_DELETE] + counts.requests[OBJECT_LIST];
}

static inline struct describe_remote_logs_response_partition describe(struct stage *s)
{
    struct describe_remote_logs_request rq;
    struct describe_remote_logs_response rs;

    describe_remote_logs_request_init(&rq);
    SCENARIO_CHECK(script_call(s->model.client, script_leader(s->model.client, TIERED_TOPIC, 0),
                               API_DESCRIBE_REMOTE_LOGS, &rq, &rs) &&
                       rs.has_store && rs.topics.len == 1 && rs.topics.at[0].partitions.len == 1,
                   "the leader does not describe its partition");
    return rs.topics.at[0].partitions.at[0];
}

static inline bool is_failing_with(const struct stage *s, const char *text)
{
    return status(s).failure != NULL && strstr(status(s).failure, text) != NULL;
}

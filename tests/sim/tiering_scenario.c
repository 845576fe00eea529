/* tests/sim/tiering_scenario.c: uploads and deletions of tiered topics, with faults of the store, of brokers and of the state topic.
 *
 * PROMISES  Those of tiered_model.h, and that an idle partition makes no request.
 */
#include "tests/sim/tiered_model.h"

#include "base/log.h"
#include "broker/core/node.h"
#include "broker/image/image_records.h"
#include "broker/image/internal_topics.h"
#include "broker/maps/durable_map.h"
#include "broker/tiering/remote_layout.h"
#include "protocol/wire.h"
#include "schema/describe_remote_logs.h"
#include "tests/sim/nemesis.h"

enum {
    MS_US = 1000,
    SECOND_US = 1000 * MS_US,
    STEP_US = 250 * MS_US,
    PATIENCE_STEPS = 600,
    SCRATCH_BYTES = 256 << 20,
    BATCH_RECORDS = 10,
    BATCH_BYTES = 1400, /* about */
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

static void run_for(struct stage *s, uint64_t us)
{
    sim_run_for(s->sim, us);
    arena_reset(&s->scratch);
}

static struct stage *begin(struct scenario_run *run, int brokers, const struct script_topic *topic)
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
    s->model.stage = &s->cluster;
    s->model.bucket = s->cluster.bucket;
    s->model.partition_count = topic->partitions;
    s->model.client = script_client_begin(&s->cluster);
    script_client_arena_set(s->model.client, &s->scratch);
    script_create(s->model.client, topic);
    return s;
}

static struct stage *begin_simply(struct scenario_run *run)
{
    return begin(run, 3, &(struct script_topic){TIERED_TOPIC, 1, {0, 1, 2}, 3, {TIERED_FOR_EVER}});
}

static void end(struct stage *s)
{
    script_client_end(s->model.client);
    arena_deinit(&s->scratch);
    log_level_set(s->log_level);
}

static void write_batches(struct stage *s, int count)
{
    for (int i = 0; i < count; i++) {
        WAIT(s, tiered_write(&s->model, 0, BATCH_RECORDS));
    }
}

static int64_t acked_end(const struct stage *s)
{
    return s->model.partitions[0].acked_end;
}

static struct tiering_status status(const struct stage *s)
{
    return tiered_status(&s->model, 0);
}

/* -1: no replica serves. */
static int64_t local_start(const struct stage *s)
{
    const struct partition *p = tiered_leader(&s->model, 0);

    return p == NULL ? -1 : plog_start(p->log);
}

static void converge(struct stage *s)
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
static void archive(struct stage *s, int batches)
{
    write_batches(s, batches);
    WAIT(s, local_start(s) >= acked_end(s));
}

static void alter(struct stage *s, const char *const *settings)
{
    enum kafka_error e = tiered_alter(&s->model, settings);

    SCENARIO_CHECK(e == KAFKA_NONE, "cannot set %s: error %d", settings[0], e);
}

static void set_down(struct stage *s, bool is_down)
{
    struct bucket_faults faults = BUCKET_CALM;

    faults.is_down = is_down;
    bucket_faults_set(s->model.bucket, faults);
}

static void power_off(struct stage *s, int broker)
{
    sim_node_power_off(s->cluster.brokers[broker].machine);
    cluster_stage_down(&s->cluster, broker);
}

static void power_on(struct stage *s, int broker)
{
    (void)sim_node_restart(s->cluster.brokers[broker].machine);
    (void)cluster_stage_up(&s->cluster, broker);
}

static int32_t folder_count(const struct stage *s)
{
    return image_record_count(node_core(s->cluster.brokers[0].node, 0)->image,
                              RECORDS_REMOTE_FOLDER);
}

static uint64_t request_count(const struct stage *s)
{
    struct bucket_counts counts = bucket_counts(s->model.bucket);

    return counts.requests[OBJECT_PUT] + counts.requests[OBJECT_GET] +
           counts.requests[OBJECT_DELETE] + counts.requests[OBJECT_LIST];
}

static struct describe_remote_logs_response_partition describe(struct stage *s)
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

static bool is_failing_with(const struct stage *s, const char *text)
{
    return status(s).failure != NULL && strstr(status(s).failure, text) != NULL;
}

/* ---- faults ---- */

SCENARIO(tiering_loses_nothing_and_leaves_nothing_behind, SIM_WITH_NET_ERRORS | SIM_FEW_SEEDS)
{
    const char *lag_ms = run->seed % 2 == 0 ? "0" : "700";
    struct stage *s =
        begin(run, 3,
              &(struct script_topic){TIERED_TOPIC,
                                     2,
                                     {SCRIPT_SPREAD},
                                     run->seed % 5 == 0 ? 1 : 3,
                                     {TIERED_FOR_EVER, "weir.remote.lag.max.ms", lag_ms}});
    struct nemesis *nemesis = cluster_stage_nemesis_of(
        &s->cluster, NEMESIS_ALL & ~(1U << NEMESIS_WALL_JUMP), 3 * SECOND_US, 3 * SECOND_US);

    bucket_faults_set(s->model.bucket, tiered_faults());
    for (uint64_t end_us = sim_now(s->sim) + 25 * SECOND_US; sim_now(s->sim) < end_us;) {
        run_for(s, sim_random_range(s->cluster.random, 0, STEP_US));
        tiered_act(&s->model);
    }
    sim_net_heal_all(s->sim);
    nemesis_calm(nemesis);
    nemesis_free(nemesis);
    set_down(s, false);
    converge(s);

    write_batches(s, 3); /* the topic is deleted during these uploads */
    bucket_faults_set(s->model.bucket, tiered_faults());
    WAIT(s, script_controller(s->model.client) >= 0);
    (void)tiered_delete(&s->model);
    cluster_stage_power_cut(&s->cluster, (int)(run->seed % 3));
    WAIT(s, folder_count(s) == 0 && bucket_late_count(s->model.bucket) == 0);
    SCENARIO_CHECK(bucket_object_count(s->model.bucket) == 0, "the deleted topic has left %.*s",
                   BYTES_ARG(bucket_key_at(s->model.bucket, 0)));
    end(s);
}

SCENARIO(tiering_outage_keeps_records_on_the_disk, SIM_FEW_SEEDS)
{
    struct stage *s = begin_simply(run);

    archive(s, 5);
    int64_t uploaded = acked_end(s);

    set_down(s, true);
    write_batches(s, 10);
    run_for(s, 5 * SECOND_US);
    struct describe_remote_logs_response_partition d = describe(s);

    SCENARIO_CHECK(bytes_equal(d.state, BYTES("failing")) && d.failure.len > 0 && d.failing_ms > 0,
                   "the state is %.*s", BYTES_ARG(d.state));
    SCENARIO_CHECK(d.local_start_offset == uploaded && d.remote_end_offset == uploaded &&
                       d.log_start_offset == 0 && d.lag_ms >= 4000 &&
                       d.lag_bytes > 9 * BATCH_BYTES && d.remote_bytes > 4 * BATCH_BYTES,
                   "local start %" PRId64 ", lag %" PRId64 " ms and %" PRId64 " bytes",
                   d.local_start_offset, d.lag_ms, d.lag_bytes);
    set_down(s, false);
    converge(s);
    SCENARIO_CHECK(bytes_equal(describe(s).state, BYTES("active")), "the failure is still shown");

    uint64_t requests = request_count(s);

    run_for(s, 20 * SECOND_US);
    cluster_stage_power_cut(&s->cluster, script_leader(s->model.client, TIERED_TOPIC, 0));
    run_for(s, 30 * SECOND_US);
    SCENARIO_CHECK(request_count(s) == requests, "an idle partition has made %" PRIu64 " requests",
                   request_count(s) - requests);
    end(s);
}

/* The old leader wakes up with a sweep due, and does not know that its successor has uploaded. */
SCENARIO(tiering_deposed_leader_deletes_nothing, SIM_FEW_SEEDS)
{
    struct stage *s = begin_simply(run);

    archive(s, 2);
    set_down(s, true);
    write_batches(s, 2);
    WAIT(s, status(s).failure != NULL);
    set_down(s, false);
    WAIT(s, local_start(s) == acked_end(s));
    int old = script_leader(s->model.client, TIERED_TOPIC, 0);

    for (int i = 0; i < s->cluster.count; i++) {
        if (i != old) {
            sim_net_cut_both(s->cluster.brokers[old].machine, s->cluster.brokers[i].machine);
        }
    }
    sim_node_pause(s->cluster.brokers[old].machine, 25 * SECOND_US);
    uint64_t awake_us = sim_now(s->sim) + 25 * SECOND_US;

    archive(s, 5);
    run_for(s, awake_us + 2 * SECOND_US - MIN(awake_us, sim_now(s->sim)));
    sim_net_heal_all(s->sim);
    converge(s);
    end(s);
}

struct eraser {
    struct durable_map *map;
    int64_t generation;
    bool is_done;
};

static enum err ignore_entry(void *context, struct bytes group, uint64_t key, struct bytes value)
{
    (void)context, (void)group, (void)key, (void)value;
    return OK;
}

static void erase(void *context, int64_t valid_end)
{
    struct eraser *e = context;
    uint8_t group[sizeof(e->generation)];

    (void)valid_end;
    wire_store_u64(group, (uint64_t)e->generation);
    durable_map_drop(e->map, (struct bytes){group, sizeof(group)});
}

static void stop_erasing(void *context)
{
    struct eraser *e = context;

    durable_map_close(e->map);
    e->is_done = true;
}

static void erased(void *context, uint64_t mark)
{
    (void)mark;
    stop_erasing(context);
}

/* Empties the partition's map behind its leader's back, as a loss of the state topic would. */
static void lose_map(struct stage *s)
{
    static const struct durable_map_user user = {REMOTE_STATE_TOPIC, ignore_entry, erase, erased,
                                                 stop_erasing};
    const struct partition *leader = tiered_leader(&s->model, 0);
    struct eraser e = {.generation = tiered_folder(&s->model)->generation};
    const struct core *before = core_act_as(leader->core);

    ASSERT(durable_map_open(partition_find(leader->core, &leader->key.topic_id, 0), &user, &e,
                            &e.map) == OK);
    (void)core_act_as(before);
    WAIT(s, e.is_done);
}

SCENARIO(tiering_rebuilds_a_lost_list_from_the_bucket, SIM_FEW_SEEDS)
{
    struct stage *s = begin_simply(run);
    bool loses_manifest = run->seed % 2 == 0;

    bucket_faults_set(s->model.bucket, tiered_faults());
    archive(s, 60);
    WAIT(s, tiered_trim(&s->model, 0, 3 * BATCH_RECORDS) == KAFKA_NONE);
    converge(s);
    int64_t objects = status(s).objects;

    lose_map(s);
    if (loses_manifest) {
        bucket_lose(s->model.bucket,
                    bucket_key_at(s->model.bucket, bucket_object_count(s->model.bucket) - 1));
    }
    archive(s, 1);
    converge(s);
    SCENARIO_CHECK(status(s).objects == objects + 1, "%" PRId64 " objects became %" PRId64, objects,
                   status(s).objects);
    cluster_stage_blackout(&s->cluster);
    converge(s);

    /* An object that is lost together with the list becomes a hole, which a reader cannot skip. */
    bucket_lose(s->model.bucket, bucket_key_at(s->model.bucket, 0));
    lose_map(s);
    archive(s, 1);
    struct script_reader r = {.topic = TIERED_TOPIC, .next = 3 * BATCH_RECORDS};

    SCENARIO_CHECK(describe(s).missing_offsets > 0, "the hole is not reported");
    SCENARIO_CHECK(script_try_fetch(s->model.client,
                                    script_leader(s->model.client, TIERED_TOPIC, 0),
                                    &r) == KAFKA_STORAGE_ERROR,
                   "the hole can be read");
    WAIT(s, tiered_trim(&s->model, 0, 30 * BATCH_RECORDS) == KAFKA_NONE);
    WAIT(s, status(s).delete_lag_offsets == 0);
    converge(s);
    end(s);
}

SCENARIO(tiering_forced_recovery_does_not_mix_histories, SIM_FEW_SEEDS)
{
    struct stage *s =
        begin(run, 5,
              &(struct script_topic){TIERED_TOPIC,
                                     1,
                                     {0, 1, 2},
                                     3,
                                     {TIERED_FOR_EVER, "unclean.leader.election.enable", "true"}});
    struct tiered_partition *p = &s->model.partitions[0];

    archive(s, 4);
    set_down(s, true); /* so that one object has records from before and after the survivor's end */
    write_batches(s, 1);
    run_for(s, STEP_US);
    power_off(s, 2);
    int64_t kept = p->acked_end;

    write_batches(s, 1);
    set_down(s, false);
    archive(s, 6);
    int64_t last_lost = p->acked_end - 1;
    int32_t lost_serial = p->serials[last_lost];

    power_off(s, 0);
    power_off(s, 1);
    power_on(s, 2);
    memset(&p->serials[kept], 0, (size_t)(p->acked_end - kept) * sizeof(p->serials[0]));
    archive(s, 12);
    SCENARIO_CHECK(p->acked_end == kept + 12 * BATCH_RECORDS,
                   "the survivor had %" PRId64 " records", p->acked_end - 12 * BATCH_RECORDS);
    power_on(s, 0);
    power_on(s, 1);
    run_for(s, 30 * SECOND_US);
    tiered_check_bucket(&s->model);
    tiered_check_records(&s->model, 0);
    lose_map(s);
    archive(s, 1);
    run_for(s, 5 * SECOND_US);
    tiered_check_records(&s->model, 0);

    p->serials[last_lost] = lost_serial;
    SCENARIO_CHECK(tiered_bucket_has(&s->model, 0, last_lost),
                   "the only copy of the lost records was deleted");
    WAIT(s, tiered_trim(&s->model, 0, p->acked_end) == KAFKA_NONE);
    WAIT(s, !tiered_bucket_has(&s->model, 0, last_lost));
    end(s);
}

SCENARIO(tiering_former_owner_leaves_the_folder_alone, SIM_FEW_SEEDS)
{
    struct stage *s = begin_simply(run);
    char room[REMOTE_OWNER_BYTES + 1];
    struct remote_key key;

    archive(s, 8);
    converge(s);
    remote_owner_key(tiered_folder(&s->model), &key);
    bucket_write(s->model.bucket, remote_key_view(&key),
                 remote_owner_text(tiered_folder(&s->model)->owner_id + 1, room));
    uint32_t objects = bucket_object_count(s->model.bucket);
    struct bucket_counts before = bucket_counts(s->model.bucket);
    int64_t uploaded = acked_end(s);

    WAIT(s, tiered_trim(&s->model, 0, 6 * BATCH_RECORDS) == KAFKA_NONE);
    WAIT(s, is_failing_with(s, "another cluster"));
    cluster_stage_blackout(&s->cluster);
    write_batches(s, 4);
    run_for(s, 5 * SECOND_US);
    SCENARIO_CHECK(local_start(s) == uploaded, "records were deleted from the disk");
    SCENARIO_CHECK(tiered_delete(&s->model) == KAFKA_NONE, "the topic cannot be deleted");
    WAIT(s, folder_count(s) == 0);
    struct bucket_counts after = bucket_counts(s->model.bucket);

    SCENARIO_CHECK(bucket_object_count(s->model.bucket) == objects &&
                       after.requests[OBJECT_PUT] == before.requests[OBJECT_PUT] &&
                       after.requests[OBJECT_DELETE] == before.requests[OBJECT_DELETE],
                   "the folder was changed");
    end(s);
}

/* ---- settings ---- */

SCENARIO(tiering_retention_and_erasure_reach_the_bucket, SIM_FEW_SEEDS)
{
    struct stage *s = begin_simply(run);

    bucket_faults_set(s->model.bucket, tiered_faults());
    archive(s, 40);
    WAIT(s, tiered_trim(&s->model, 0, BATCH_RECORDS) == KAFKA_NONE); /* inside the first object */
    WAIT(s, !tiered_bucket_has(&s->model, 0, BATCH_RECORDS - 1));
    converge(s);

    /* Records that are in both tiers, and failed uploads, count once. */
    s->model.expires = true;
    alter(s, SETTINGS("local.retention.ms", "-1"));
    alter(s, SETTINGS("weir.remote.lag.max.ms", "0"));
    write_batches(s, 10);
    alter(s, SETTINGS("retention.bytes", "30000"));
    WAIT(s, status(s).start > BATCH_RECORDS);
    converge(s);
    SCENARIO_CHECK(status(s).bytes >= 29000 && status(s).bytes < 30000 + 4096,
                   "%" PRId64 " bytes are left", status(s).bytes);
    SCENARIO_CHECK(!tiered_bucket_has(&s->model, 0, status(s).start - 1),
                   "an expired object is left");

    /* Records expire on time, even if they could never be uploaded. */
    set_down(s, true);
    write_batches(s, 2);
    alter(s, SETTINGS("retention.ms", "10000", "local.retention.ms", "1"));
    run_for(s, 8 * SECOND_US);
    SCENARIO_CHECK(local_start(s) <= acked_end(s) - 2 * BATCH_RECORDS,
                   "records were deleted early");
    run_for(s, 4 * SECOND_US);
    SCENARIO_CHECK(status(s).start == acked_end(s) && local_start(s) == acked_end(s) &&
                       status(s).delete_lag_offsets > 0,
                   "records were deleted late");
    set_down(s, false);
    converge(s);
    SCENARIO_CHECK(bucket_object_count(s->model.bucket) == 1, "more than the manifest is left");
    end(s);
}

SCENARIO(tiering_can_be_enabled_paused_and_disabled, SIM_FEW_SEEDS)
{
    struct stage *s = begin(
        run, 3, &(struct script_topic){TIERED_TOPIC, 1, {0, 1, 2}, 3, {"retention.ms", "-1"}});
    struct tiered_partition *p = &s->model.partitions[0];

    write_batches(s, 6);
    WAIT(s, tiered_trim(&s->model, 0, BATCH_RECORDS + 3) == KAFKA_NONE);
    alter(s, SETTINGS(TIERED_FOR_EVER));
    archive(s, 6);
    converge(s);

    SCENARIO_CHECK(tiered_alter(&s->model, SETTINGS("remote.log.copy.disable", "true")) ==
                       KAFKA_INVALID_CONFIG,
                   "a pause with a local retention");
    alter(s, SETTINGS("remote.log.copy.disable", "true", "local.retention.ms", "-2",
                      "weir.remote.lag.max.ms", "0"));
    run_for(s, STEP_US);
    int64_t uploaded = acked_end(s);

    write_batches(s, 6);
    run_for(s, 3 * SECOND_US);
    SCENARIO_CHECK(bytes_equal(describe(s).state, BYTES("paused")) && status(s).end == uploaded &&
                       status(s).lag_bytes > 0,
                   "no pause");
    tiered_check_records(&s->model, 0);
    alter(s, SETTINGS("remote.log.copy.disable", "false"));
    converge(s);

    SCENARIO_CHECK(tiered_alter(&s->model, SETTINGS("remote.storage.enable", "false")) ==
                       KAFKA_INVALID_CONFIG,
                   "disabled without consent");
    p->trim_sent = p->trim_acked = local_start(s);
    alter(s, SETTINGS("remote.storage.enable", "false", "remote.log.delete.on.disable", "true"));
    run_for(s, run->seed % 2 == 0 ? 0 : SECOND_US);
    alter(s, SETTINGS(TIERED_FOR_EVER)); /* while the old folder is being emptied */
    archive(s, 6);
    WAIT(s, folder_count(s) == 1);
    SCENARIO_CHECK(!tiered_bucket_has(&s->model, 0, uploaded - 1), "the old folder is not empty");
    cluster_stage_blackout(&s->cluster);
    converge(s);
    end(s);
}

/* Returns how long the acknowledged records take to reach the bucket. */
static uint64_t upload_ms(struct stage *s)
{
    uint64_t since_us = sim_now(s->sim);

    WAIT(s, status(s).end == acked_end(s));
    return (sim_now(s->sim) - since_us) / MS_US;
}

#define CHECK_UPLOAD_MS(s_, min_, max_)                                                        \
    do {                                                                                       \
        uint64_t ms_ = upload_ms(s_);                                                          \
        SCENARIO_CHECK(ms_ >= (min_) && ms_ <= (max_), "the upload took %" PRIu64 " ms", ms_); \
    } while (0)

SCENARIO(tiering_uploads_when_its_settings_say, SIM_FEW_SEEDS)
{
    struct stage *s = begin(run, 3,
                            &(struct script_topic){TIERED_TOPIC,
                                                   1,
                                                   {0, 1, 2},
                                                   3,
                                                   {"remote.storage.enable", "true",
                                                    "weir.remote.lag.max.ms", "6000"}});

    run_for(s, 3 * SECOND_US);
    write_batches(s, 1); /* stays in the active segment */
    CHECK_UPLOAD_MS(s, 5500, 7500);
    run_for(s, 10 * SECOND_US);
    write_batches(s, 1);
    CHECK_UPLOAD_MS(s, 5500, 7500);

    alter(s, SETTINGS("weir.remote.lag.max.ms", "-1", "remote.copy.lag.ms", "8000"));
    write_batches(s, 1);
    run_for(s, 2 * SECOND_US);
    int64_t closed = acked_end(s);

    write_batches(s, 1); /* closes the segment */
    run_for(s, 5 * SECOND_US);
    SCENARIO_CHECK(status(s).end < closed, "remote.copy.lag.ms is ignored");
    run_for(s, 3 * SECOND_US);
    SCENARIO_CHECK(status(s).end == closed,
                   "the closed segment is not uploaded, or the active one is");
    closed = acked_end(s);
    alter(s, SETTINGS("remote.copy.lag.ms", "600000", "remote.copy.lag.bytes", "3000"));
    write_batches(s, 1);
    run_for(s, 2 * SECOND_US);
    SCENARIO_CHECK(status(s).end < closed, "uploaded before remote.copy.lag.bytes was reached");
    write_batches(s, 2);
    run_for(s, 2 * SECOND_US);
    SCENARIO_CHECK(status(s).end >= closed, "remote.copy.lag.bytes is ignored");

    alter(s, SETTINGS("weir.remote.lag.max.ms", "0", "remote.copy.lag.ms", "0"));
    converge(s);
    int leader = script_leader(s->model.client, TIERED_TOPIC, 0);

    script_set_broker_config(s->model.client, leader,
                             "remote.log.manager.copy.max.bytes.per.second", "5000");
    write_batches(s, 40);
    CHECK_UPLOAD_MS(s, 9000, 14000);
    script_set_broker_config(s->model.client, leader,
                             "remote.log.manager.copy.max.bytes.per.second", "1");
    write_batches(s, 10);
    run_for(s, 3 * SECOND_US);
    script_set_broker_config(s->model.client, leader,
                             "remote.log.manager.copy.max.bytes.per.second", "100000000");
    CHECK_UPLOAD_MS(s, 1, 3000);
    end(s);
}

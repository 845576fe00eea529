/* tests/sim/tiering_backup_scenario.c: the disks of a cluster with a tiered topic are copied, and the copy is put back or started too.
 *
 * PROMISES  A backup and the bucket give the whole log. Offsets are reused only while the store is down, and both histories then stay.
 *           A copy beside its original changes nothing in the bucket.
 */
#include "tests/sim/tiering_backup_stage.h"

#include "broker/tiering/store_access.h"
#include "schema/registry_request.h"

#include <stdio.h>

#define COPY_HOST "10.0.7.1"

SCENARIO(tiering_backup_and_bucket_give_the_whole_log, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, run->seed % 2 == 0 ? 1 : 3);

    back_up(s);
    for (int round = 0; round < 3; round++) {
        cluster_stage_blackout(&s->cluster);
        archive(s, 3);
        if (round == 1) { /* beyond the backup's end */
            WAIT(s, tiered_trim(&s->model, 0, acked_end(s) - BATCH_RECORDS) == KAFKA_NONE);
            archive(s, 1);
        }
        int64_t uploaded = acked_end(s);
        int32_t epoch = tiered_leader(&s->model, 0)->replica.role.epoch;

        put_back(s);
        if (run->seed % 3 != 0) {
            SCENARIO_CHECK(sim_run_until(s->sim, has_moved, s, PATIENCE_STEPS * STEP_US),
                           "the log does not continue");
            sim_run_for(s->sim, sim_random_range(s->cluster.random, 0, 10 * MS_US));
            cluster_stage_blackout(&s->cluster);
        }
        write_batches(s, 1);
        SCENARIO_CHECK(acked_end(s) >= uploaded + BATCH_RECORDS, "offset %" PRId64 " is used again",
                       acked_end(s) - BATCH_RECORDS);
        converge(s);
        SCENARIO_CHECK(tiered_leader(&s->model, 0)->replica.role.epoch >= epoch,
                       "the leader epoch went back");
    }
    end(s);
}

/* The second producer gets its id before the cluster can know that it is a backup. */
SCENARIO(tiering_backup_takes_no_new_batch_for_a_retry, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 1);

    back_up(s);
    int64_t offset = send_as(s, new_producer_id(s));

    archive(s, 1);
    set_down(s, true);
    put_back(s);
    int64_t id = new_producer_id(s);

    set_down(s, false);
    WAIT(s, has_moved(s));
    SCENARIO_CHECK(send_as(s, id) > offset, "a new batch was acknowledged but not stored");
    end(s);
}

static bool has_last_record(void *stage)
{
    return tiered_bucket_has(&((const struct stage *)stage)->model, 0, acked_end(stage) - 1);
}

/* The first producers' objects are trimmed, so only the manifest knows them. The last producer's object has no manifest. */
SCENARIO(tiering_backup_recognizes_retries_of_all_uploaded_batches, SIM_FEW_SEEDS)
{
    enum { PRODUCERS = 1100, STRIDE = 100 };
    struct stage *s = begin_with_heartbeats(run, run->seed % 2 == 0 ? 3 : 1);
    int64_t *offsets = ARENA_ARRAY(run->arena, int64_t, PRODUCERS + 1);

    back_up(s);
    for (int64_t id = 0; id < PRODUCERS; id++) {
        offsets[id] = send_as(s, id);
    }
    WAIT(s, tiered_trim(&s->model, 0, offsets[PRODUCERS / 2]) == KAFKA_NONE);
    archive(s, 1);
    offsets[PRODUCERS] = send_as(s, PRODUCERS);
    write_batches(s, 1);
    SCENARIO_CHECK(sim_run_until(s->sim, has_last_record, s, PATIENCE_STEPS * STEP_US),
                   "no upload");
    for (int round = 0; round < 2; round++) {
        put_back(s);
        for (int64_t id = 0; id <= PRODUCERS; id += STRIDE) {
            SCENARIO_CHECK(send_as(s, id) == offsets[id],
                           "the batch of producer %" PRId64 " is stored twice", id);
        }
        archive(s, 1);
    }
    end(s);
}

/* Returns a follower that has committed the empty batches and still has them, or -1. */
static int filled_follower(const struct stage *s)
{
    for (int i = 0; i < s->cluster.count; i++) {
        const struct partition *p = script_replica(s->model.client, i, TIERED_TOPIC, 0);

        if (p != NULL && !p->replica.role.serving && plog_start(p->log) < acked_end(s) &&
            partition_high_watermark(p) >= acked_end(s)) {
            return i;
        }
    }
    return -1;
}

static bool has_filled(void *stage)
{
    return filled_follower(stage) >= 0 || (local_start(stage) >= acked_end(stage));
}

static void ignore_record(void *context, const struct script_record *r)
{
    (void)context, (void)r;
}

SCENARIO(tiering_follower_does_not_serve_the_gap_of_a_catch_up, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 3);
    struct script_reader r = {.topic = TIERED_TOPIC, .take = ignore_record, .next = acked_end(s)};

    back_up(s);
    archive(s, 3);
    put_back(s);
    SCENARIO_CHECK(sim_run_until(s->sim, has_filled, s, PATIENCE_STEPS * STEP_US), "no catch-up");
    int follower = filled_follower(s);

    if (follower >= 0) {
        for (int i = 1; i < s->cluster.count; i++) {
            sim_net_cut_both(s->cluster.brokers[follower].machine,
                             s->cluster.brokers[(follower + i) % s->cluster.count].machine);
        }
        for (int attempt = 0; attempt < 3; attempt++) {
            (void)script_try_fetch(s->model.client, follower, &r);
        }
        SCENARIO_CHECK(r.next < acked_end(s), "the consumer has skipped uploaded records");
        sim_net_heal_all(s->sim);
    }
    write_batches(s, 1);
    converge(s);
    end(s);
}

static bool has_committed_gap(void *stage)
{
    const struct stage *s = stage;

    return has_moved(stage) &&
           partition_high_watermark(tiered_leader(&s->model, 0)) >= acked_end(s);
}

SCENARIO(tiering_interrupted_catch_up_hides_its_gap_during_an_outage, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 3);
    struct script_reader r = {.topic = TIERED_TOPIC, .take = ignore_record, .next = acked_end(s)};

    back_up(s);
    archive(s, 3);
    int64_t uploaded = acked_end(s);

    put_back(s);
    SCENARIO_CHECK(sim_run_until(s->sim, has_committed_gap, s, PATIENCE_STEPS * STEP_US),
                   "no catch-up");
    set_down(s, true);
    cluster_stage_blackout(&s->cluster);
    write_batches(s, 1);
    for (int attempt = 0; attempt < 9; attempt++) {
        (void)script_try_fetch(s->model.client, attempt % s->cluster.count, &r);
    }
    SCENARIO_CHECK(r.next < uploaded, "the consumer has skipped uploaded records");
    set_down(s, false);
    converge(s);
    end(s);
}

static bool accepts_writes(void *stage)
{
    const struct partition *p = tiered_leader(&((const struct stage *)stage)->model, 0);

    return p != NULL && !p->holds_writes;
}

SCENARIO(tiering_interrupted_leader_leaves_the_catch_up_to_the_next, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 3);

    back_up(s);
    archive(s, 3);
    set_down(s, true);
    put_back(s);
    run_for(s, (run->seed % 2 == 0 ? 150 : 20) * SECOND_US);
    int leader = script_leader(s->model.client, TIERED_TOPIC, 0);

    for (int i = 1; run->seed % 2 != 0 && i < s->cluster.count; i++) {
        cluster_stage_power_cut(&s->cluster, (leader + i) % s->cluster.count);
        run_for(s, 8 * SECOND_US);
    }
    power_off(s, leader);
    set_down(s, false);
    SCENARIO_CHECK(sim_run_until(s->sim, accepts_writes, s, PATIENCE_STEPS * STEP_US) &&
                       has_moved(s),
                   "the new leader gives out uploaded offsets");
    power_on(s, leader);
    write_batches(s, 1);
    converge(s);
    end(s);
}

/* Neither an election nor a restart ends the wait, even after the followers have begun to trust their leader. */
static void check_waits_for_store(struct stage *s)
{
    for (int round = 0; round < 3; round++) {
        run_for(s, (round == 0 ? 150 : 20) * SECOND_US);
        SCENARIO_CHECK(!accepts_writes(s) && is_failing_with(s, "clients wait for the store"),
                       "uploaded offsets would be used again in round %d", round);
        int leader = script_leader(s->model.client, TIERED_TOPIC, 0);

        power_off(s, leader);
        run_for(s, 5 * SECOND_US);
        power_on(s, leader);
    }
}

/* Once a leader has compared the log with the store, a restart during an outage is an ordinary one. */
static void check_waits_only_once(struct stage *s)
{
    WAIT(s, accepts_writes(s) && status(s).is_loaded && status(s).failure == NULL);
    run_for(s, 5 * SECOND_US);
    set_down(s, true);
    cluster_stage_power_cut(&s->cluster, script_leader(s->model.client, TIERED_TOPIC, 0));
    write_batches(s, 1);
    set_down(s, false);
    WAIT(s, status(s).is_loaded && status(s).failure == NULL);
}

SCENARIO(tiering_restored_node_waits_for_the_store, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, run->seed / 2 % 2 == 0 ? 1 : 3);

    back_up(s);
    archive(s, 3);
    set_down(s, true);
    put_back(s);
    for (int i = 0; i < s->cluster.count; i++) {
        power_off(s, i);
    }
    for (int i = 0; i < s->cluster.count; i++) {
        const struct command offline = {.machine = s->cluster.brokers[i].machine,
                                        .arena = run->arena};

        SCENARIO_CHECK(command_run(&offline, "cluster restore --yes -d /data0").status == 0,
                       "the directory is not restored");
        power_on(s, i);
    }
    check_waits_for_store(s);
    if (run->seed % 2 == 0) {
        WAIT(s, tiered_alter(&s->model, TIERED_TOPIC,
                             SETTINGS("remote.log.copy.disable", "true", "local.retention.ms",
                                      "-2")) == KAFKA_NONE);
        WAIT(s, accepts_writes(s));
    }
    set_down(s, false);
    WAIT(s, has_moved(s));
    check_waits_only_once(s);
    tiered_check_records(&s->model, 0);
    end(s);
}

static void hold_level_4(struct cluster_stage *s, int broker)
{
    cluster_stage_configure(s, broker, "weir.feature.level.max", "4");
}

static struct stage *begin_three(struct scenario_run *run, bool is_level_4)
{
    struct stage *s =
        begin_with(run, 3, &(struct script_topic){TIERED_TOPIC, 1, {0, 1, 2}, 3, {TIERED_FOR_EVER}},
                   is_level_4 ? hold_level_4 : NULL);

    archive(s, 3);
    return s;
}

/* From level 5 on, this holds even if the directory does not show that the clock is behind. */
SCENARIO(tiering_node_restored_under_a_slow_clock_waits_for_the_store, SIM_FEW_SEEDS)
{
    enum { BEHIND_MS = 24 * 3600 * 1000 };
    const bool is_level_4 = run->seed % 2 == 0;
    struct stage *s = begin_three(run, is_level_4);

    back_up(s);
    archive(s, 3);
    set_down(s, true);
    put_back(s);
    for (int i = 0; i < s->cluster.count; i++) {
        const struct command offline = {.machine = s->cluster.brokers[i].machine,
                                        .arena = run->arena};

        power_off(s, i);
        if (!is_level_4) {
            sim_disk_remove(disk_of(s, i), "/data0/clock");
        }
        sim_node_wall_jump(offline.machine, -BEHIND_MS);
        SCENARIO_CHECK(command_run(&offline, "cluster restore --yes -d /data0").status == 0,
                       "the directory is not restored");
        sim_node_wall_jump(offline.machine, BEHIND_MS);
    }
    for (int i = 0; i < s->cluster.count; i++) {
        power_on(s, i);
    }
    check_waits_for_store(s);
    set_down(s, false);
    WAIT(s, has_moved(s));
    tiered_check_records(&s->model, 0);
    end(s);
}

SCENARIO(tiering_node_left_empty_in_a_restore_waits_for_the_store, SIM_FEW_SEEDS)
{
    enum { EMPTY = 0, ELECTIONS_MAX = 30 };
    struct stage *s = begin_three(run, run->seed % 2 == 0);

    back_up(s);
    archive(s, 3);
    set_down(s, true);
    put_back(s);
    for (int i = 0; i < s->cluster.count; i++) {
        const struct command offline = {.machine = s->cluster.brokers[i].machine,
                                        .arena = run->arena};

        power_off(s, i);
        SCENARIO_CHECK(command_run(&offline, "cluster restore --yes -d /data0").status == 0,
                       "the directory is not restored");
    }
    s->cluster.brokers[EMPTY].disks++;
    for (int i = 0; i < s->cluster.count; i++) {
        power_on(s, i);
    }
    run_for(s, 60 * SECOND_US);
    for (int i = 0, leader; (leader = script_leader(s->model.client, TIERED_TOPIC, 0)) != EMPTY;
         i++) {
        SCENARIO_CHECK(i < ELECTIONS_MAX, "the empty node is never elected");
        power_off(s, leader);
        run_for(s, 5 * SECOND_US);
        power_on(s, leader);
        run_for(s, 5 * SECOND_US);
    }
    check_waits_for_store(s);
    set_down(s, false);
    WAIT(s, has_moved(s));
    tiered_check_records(&s->model, 0);
    end(s);
}

SCENARIO(tiering_health_says_that_a_reclaim_needs_level_5, SIM_FEW_SEEDS)
{
    const bool is_level_4 = run->seed % 2 == 0;
    struct stage *s = begin_three(run, is_level_4);
    struct tiered_partition *p = &s->model.partitions[0];
    struct command how = terminal(s);
    const char *health = "";

    back_up(s);
    int64_t kept = p->acked_end - BATCH_RECORDS;

    archive(s, 4);
    set_down(s, true);
    put_back(s);
    memset(&p->serials[kept], 0, (size_t)(p->acked_end - kept) * sizeof(p->serials[0]));
    write_batches(s, 2);
    set_down(s, false);
    WAIT(s, is_failing_with(s, "two histories"));
    WAIT(s, strstr(health = command_run(&how, "cluster health -o json" ORIGINAL).out,
                   "two histories") != NULL);
    SCENARIO_CHECK((strstr(health, "once the upgrade to feature level 5 is finished") != NULL) ==
                       is_level_4,
                   "wrong advice: %s", health);
    SCENARIO_CHECK(strstr(store_access_failure(STORE_USED_BY_OTHER), "level 5") != NULL &&
                       strstr(store_access_failure(STORE_KEEPS_MORE), "level 5") != NULL,
                   "the advice names no level");
    end(s);
}

/* The list of objects ends with the log, but the survivor cannot know that the list is current. */
SCENARIO(tiering_forced_recovery_waits_for_the_store, SIM_FEW_SEEDS)
{
    struct stage *s =
        begin(run, 5, &(struct script_topic){TIERED_TOPIC, 1, {0, 1, 2}, 3, {TIERED_FOR_EVER}});
    struct command how = terminal(s);

    archive(s, 1);
    run_for(s, SECOND_US);
    power_off(s, 0);
    set_down(s, true);
    power_off(s, 1);
    power_off(s, 2);
    power_on(s, 0);
    run_for(s, 30 * SECOND_US);
    WAIT(s, command_run(&how, "partition recover --force --yes" ORIGINAL).status == 0);
    for (int i = 1; run->seed % 2 == 0 && i <= 2; i++) {
        power_on(s, i);
    }
    check_waits_for_store(s);
    set_down(s, false);
    check_waits_only_once(s);
    tiered_check_records(&s->model, 0);
    end(s);
}

SCENARIO(tiering_reused_offsets_keep_both_histories, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, run->seed % 2 == 0 ? 1 : 3);
    struct tiered_partition *p = &s->model.partitions[0];
    struct command how = terminal(s);

    back_up(s);
    int64_t kept = p->acked_end - BATCH_RECORDS;

    archive(s, 4);
    int64_t last = p->acked_end - 1;
    int32_t serial = p->serials[last];

    set_down(s, true);
    put_back(s);
    memset(&p->serials[kept], 0, (size_t)(p->acked_end - kept) * sizeof(p->serials[0]));
    write_batches(s, run->seed % 4 < 2 ? 2 : 8);
    set_down(s, false);
    WAIT(s, is_failing_with(s, "two histories"));
    archive(s, 8);
    cluster_stage_blackout(&s->cluster);
    run_for(s, 40 * SECOND_US);
    WAIT(s, is_failing_with(s, "two histories"));
    tiered_check_bucket(&s->model);
    tiered_check_records(&s->model, 0);
    WAIT(s, command_run(&how, "remote reclaim --all --accept-loss" ORIGINAL).status == 0);
    WAIT(s, status(s).is_loaded && status(s).failure == NULL);

    p->serials[last] = serial;
    SCENARIO_CHECK(tiered_bucket_has(&s->model, 0, last), "the other history was deleted");
    WAIT(s, tiered_trim(&s->model, 0, p->acked_end) == KAFKA_NONE);
    WAIT(s, !tiered_bucket_has(&s->model, 0, last));
    end(s);
}

SCENARIO(tiering_backup_does_not_apply_its_shorter_retention, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 1);

    alter(s, SETTINGS("retention.ms", "60000"));
    back_up(s);
    alter(s, SETTINGS("retention.ms", "-1"));
    archive(s, 3);
    run_for(s, 70 * SECOND_US);
    set_down(s, run->seed % 2 == 0);
    put_back(s);
    run_for(s, 10 * SECOND_US);
    set_down(s, false);
    WAIT(s, is_failing_with(s, "retention is paused") &&
                is_failing_with(s, "(needs feature level 5)"));
    run_for(s, 30 * SECOND_US);
    WAIT(s, tiered_alter(&s->model, TIERED_TOPIC, SETTINGS("retention.ms", "-1")) == KAFKA_NONE);
    converge(s);
    end(s);
}

/* Each restart adds metadata records, so the backup's metadata no longer looks older than the heartbeat. */
SCENARIO(tiering_backup_does_not_apply_its_shorter_default_retention, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 1);
    struct command how = terminal(s);

    WAIT(s, command_run(&how, "config set log.retention.ms=60000" ORIGINAL).status == 0);
    WAIT(s,
         command_run(&how, "topic alter " TIERED_TOPIC " --unset retention.ms" ORIGINAL).status ==
             0);
    back_up(s);
    WAIT(s, command_run(&how, "config set log.retention.ms=-1" ORIGINAL).status == 0);
    archive(s, 3);
    run_for(s, 70 * SECOND_US);
    set_down(s, run->seed % 2 == 0);
    put_back(s);
    run_for(s, 3 * SECOND_US);
    cluster_stage_blackout(&s->cluster);
    run_for(s, 20 * SECOND_US);
    set_down(s, false);
    run_for(s, 30 * SECOND_US);
    WAIT(s, command_run(&how, "config set log.retention.ms=-1" ORIGINAL).status == 0);
    converge(s);

    /* A shorter default in the configuration file is the operator's decision. */
    WAIT(s, command_run(&how, "config unset log.retention.ms" ORIGINAL).status == 0);
    run_for(s, SECOND_US);
    power_off(s, 0);
    cluster_stage_configure(&s->cluster, 0, "log.retention.ms", "60000");
    power_on(s, 0);
    WAIT(s, !tiered_bucket_has(&s->model, 0, 0));
    end(s);
}

SCENARIO(tiering_backup_does_not_apply_the_retention_of_its_configuration_file, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 1);
    struct command how = terminal(s);

    WAIT(s,
         command_run(&how, "topic alter " TIERED_TOPIC " --unset retention.ms" ORIGINAL).status ==
             0);
    back_up(s);
    cluster_stage_blackout(&s->cluster);
    archive(s, 3);
    run_for(s, 70 * SECOND_US);
    set_down(s, true);
    put_back(s);
    for (int i = 0; i < 8; i++) {
        power_off(s, 0);
        cluster_stage_configure(&s->cluster, 0, "log.retention.ms", "60000");
        power_on(s, 0);
        run_for(s, 3 * SECOND_US);
    }
    set_down(s, false);
    run_for(s, 60 * SECOND_US);
    SCENARIO_CHECK(tiered_bucket_has(&s->model, 0, 0), "uploaded records have expired");
    WAIT(s, command_run(&how, "remote reclaim --all --force" ORIGINAL).status == 0);
    WAIT(s, !tiered_bucket_has(&s->model, 0, 0));
    end(s);
}

static bool ask_registry(struct stage *s, const char *method, const char *body)
{
    enum { HTTP_OK = 200 };
    const struct registry_request_request rq = {.method = bytes_of(method),
                                                .target = BYTES("/subjects/later/versions"),
                                                .body = bytes_of(body)};
    struct registry_request_response rs;

    return script_call(s->model.client, 0, API_REGISTRY_REQUEST, &rq, &rs) && rs.status == HTTP_OK;
}

SCENARIO(tiering_backup_gets_later_schemas_even_after_restarts, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 1);

    back_up(s);
    WAIT(s, ask_registry(s, "POST", "{\"schema\":\"\\\"long\\\"\"}"));
    run_for(s, 10 * SECOND_US);
    set_down(s, true);
    put_back(s);
    for (int i = 0; i < 8; i++) {
        run_for(s, 3 * SECOND_US);
        cluster_stage_blackout(&s->cluster);
    }
    set_down(s, false);
    WAIT(s, ask_registry(s, "GET", ""));
    end(s);
}

SCENARIO(tiering_silent_store_delays_producers_only_briefly, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 1);

    power_off(s, 0);
    cluster_stage_configure(&s->cluster, 0, "weir.remote.request.timeout.ms", "60000");
    bucket_cut_off(s->model.bucket, s->cluster.brokers[0].machine, true);
    power_on(s, 0);
    uint64_t started_us = sim_now(s->sim);

    write_batches(s, 1);
    SCENARIO_CHECK(sim_now(s->sim) - started_us < 20 * SECOND_US,
                   "the producer waited for the store");
    bucket_cut_off(s->model.bucket, s->cluster.brokers[0].machine, false);
    archive(s, 1);
    WAIT(s, status(s).failure == NULL);
    end(s);
}

struct copy {
    struct sim_node *machine;
    struct config *config;
    struct node *node;
    struct node_voter voter;
};

static void copy_start(struct stage *s, struct copy *c)
{
    struct node_options options = {.env = sim_node_env(c->machine),
                                   .config = c->config,
                                   .data_dir = BYTES("/data0"),
                                   .core_count = 1,
                                   .memory_bytes = 64 << 20,
                                   .voters = &c->voter,
                                   .voter_count = 1,
                                   .clustered = true,
                                   .object_backend = bucket_backend(s->model.bucket)};

    SCENARIO_CHECK(node_new(&options, &c->node) == OK && node_start(c->node) == OK,
                   "the copy does not start: %s", err_crumb());
}

static void copy_stop(struct copy *c)
{
    sim_node_power_off(c->machine);
    node_free(c->node);
    (void)sim_node_restart(c->machine);
}

static struct copy copy_of(struct stage *s)
{
    static const char *const settings[] = {TIERED_SETTINGS,
                                           "weir.remote.heartbeat.interval.ms",
                                           "4000",
                                           "log.retention.check.interval.ms",
                                           "300",
                                           "node.id",
                                           "0",
                                           "listeners",
                                           "PLAINTEXT://10.0.7.1:9092"};
    struct copy c = {.machine = sim_node_add(s->sim, COPY_HOST), .voter = s->cluster.voters[0]};

    (void)snprintf(c.voter.at.host, sizeof(c.voter.at.host), COPY_HOST);
    ASSERT(config_new(&c.config) == OK);
    for (size_t i = 0; i < COUNT_OF(settings); i += 2) {
        ASSERT(config_set(c.config, bytes_of(settings[i]), bytes_of(settings[i + 1]),
                          CONFIG_FROM_SET) == OK);
    }
    sim_disk_copy(disk_of(s, 0), "/data0", sim_node_disk(c.machine), "/data0");
    return c;
}

static bool is_known_as(const struct copy *c, enum store_access access)
{
    return store_access(node_core(c->node, 0)) == access;
}

static uint64_t change_count(const struct stage *s)
{
    struct bucket_counts counts = bucket_counts(s->model.bucket);

    return counts.requests[OBJECT_PUT] + counts.requests[OBJECT_DELETE];
}

/* The copy's retention would delete everything. */
SCENARIO(tiering_copy_beside_its_original_changes_nothing, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 1);

    alter(s, SETTINGS("retention.ms", "60000"));
    struct copy c = copy_of(s);

    alter(s, SETTINGS("retention.ms", "-1"));
    if (run->seed % 2 == 0) {
        archive(s, 3);
    }
    copy_start(s, &c);
    for (int step = 0; !is_known_as(&c, STORE_USED_BY_OTHER); step++) {
        SCENARIO_CHECK(step < PATIENCE_STEPS && !is_known_as(&c, STORE_GRANTED),
                       "the copy is not recognized");
        run_for(s, STEP_US);
    }
    archive(s, 2);
    run_for(s, 5 * SECOND_US);
    power_off(s, 0);
    copy_stop(&c);
    uint64_t changes = change_count(s);

    copy_start(s, &c);
    run_for(s, 70 * SECOND_US);
    SCENARIO_CHECK(change_count(s) == changes, "the copy has changed the bucket");
    power_on(s, 0);
    archive(s, 2);
    converge(s);
    copy_stop(&c);
    config_free(c.config);
    end(s);
}

SCENARIO(tiering_copy_at_level_4_stays_read_only_after_a_restart, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with(
        run, 1, &(struct script_topic){TIERED_TOPIC, 1, {0}, 1, {TIERED_FOR_EVER}}, hold_level_4);
    const struct command how = terminal(s);
    const bool upgrades = run->seed % 2;

    power_off(s, 0);
    cluster_stage_configure(&s->cluster, 0, "weir.remote.heartbeat.interval.ms", "4000");
    power_on(s, 0);
    archive(s, 3);
    struct copy c = copy_of(s);

    ASSERT(config_set(c.config, BYTES("weir.feature.level.max"), BYTES("4"), CONFIG_FROM_SET) ==
           OK);
    copy_start(s, &c);
    WAIT(s, is_known_as(&c, STORE_USED_BY_OTHER));
    run_for(s, 5 * SECOND_US);
    power_off(s, 0);
    copy_stop(&c);
    const uint64_t changes = change_count(s);

    ASSERT(config_set(c.config, BYTES("weir.feature.level.max"), bytes_of(upgrades ? "5" : "4"),
                      CONFIG_FROM_SET) == OK);
    copy_start(s, &c);
    run_for(s, 70 * SECOND_US);
    SCENARIO_CHECK(change_count(s) == changes, "the copy has changed the bucket");
    const struct command_result r =
        command_run(&how, "%s -b " COPY_HOST,
                    upgrades ? "remote reclaim --all" : "config unset " REMOTE_COPY_SETTING);

    SCENARIO_CHECK(r.status == 0, "the override fails: %s", r.err);
    WAIT(s, is_known_as(&c, STORE_GRANTED));
    copy_stop(&c);
    config_free(c.config);
    power_on(s, 0);
    end(s);
}

SCENARIO(tiering_copy_gives_way_when_its_original_reaches_the_store_again, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 1);

    bucket_cut_off(s->model.bucket, s->cluster.brokers[0].machine, true);
    write_batches(s, 2);
    struct copy c = copy_of(s);

    write_batches(s, 2);
    copy_start(s, &c);
    WAIT(s, is_known_as(&c, STORE_GRANTED));
    run_for(s, 5 * SECOND_US);
    bucket_cut_off(s->model.bucket, s->cluster.brokers[0].machine, false);
    WAIT(s, is_known_as(&c, STORE_USED_BY_OTHER));
    archive(s, 2);
    WAIT(s, status(s).failure == NULL);
    tiered_check_bucket(&s->model);
    tiered_check_records(&s->model, 0);
    copy_stop(&c);
    config_free(c.config);
    end(s);
}

SCENARIO(tiering_heartbeat_writer_detects_its_own_wrong_store, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, run->seed % 2 == 0 ? 1 : 3);
    struct bucket *wrong = bucket_new(run->sim);
    struct command how = terminal(s);

    WAIT(s, tiered_folder(&s->model)->store_id != 0);
    s->cluster.bucket = wrong;
    cluster_stage_blackout(&s->cluster);
    s->cluster.bucket = s->model.bucket;
    delete_topic(s);
    script_create(s->model.client, &(struct script_topic){"later", 1, {0}, 1, {TIERED_FOR_EVER}});
    run_for(s, 80 * SECOND_US);
    SCENARIO_CHECK(command_run(&how, "remote reclaim --all" ORIGINAL).status != 0 &&
                       bucket_object_count(wrong) == 0 && folder_count(s) == 2,
                   "the wrong store was used");
    if (run->seed % 4 < 2) {
        cluster_stage_blackout(&s->cluster);
        WAIT(s, !tiered_bucket_has(&s->model, 0, 0));
    } else {
        WAIT(s, command_run(&how, "remote reclaim --all --accept-loss" ORIGINAL).status == 0);
    }
    WAIT(s, folder_count(s) == 1);
    cluster_stage_blackout(&s->cluster);
    bucket_free(wrong);
    end(s);
}

SCENARIO(tiering_trim_gives_up_the_lost_objects_of_a_partition, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 3);
    struct bucket *b = s->model.bucket;
    int64_t lost_end = acked_end(s);

    alter(s, SETTINGS("local.retention.ms", "-1", "weir.remote.lag.max.ms", "0"));
    run_for(s, 5 * SECOND_US);
    write_batches(s, 2); /* these batches stay on the disks, and are uploaded again */
    converge(s);
    while (bytes_starts_with(bucket_key_at(b, bucket_object_count(b) - 1), BYTES("topics/"))) {
        bucket_lose(b, bucket_key_at(b, bucket_object_count(b) - 1));
    }
    write_batches(s, 1);
    WAIT(s, is_failing_with(s, "trimming partition 0"));
    WAIT(s, tiered_trim(&s->model, 0, lost_end) == KAFKA_NONE);
    alter(s, SETTINGS(TIERED_FOR_EVER));
    archive(s, 1);
    tiered_check_bucket(&s->model);
    tiered_check_records(&s->model, 0);
    end(s);
}

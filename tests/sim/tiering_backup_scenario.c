/* tests/sim/tiering_backup_scenario.c: the disks of a cluster with a tiered topic are copied, and the copy is put back.
 *
 * PROMISES  A backup and the bucket give the whole log.
 */
#include "tests/sim/tiering_backup_stage.h"

#include "schema/registry_request.h"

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

#define SUBJECT "/subjects/later"

static bool ask_registry(struct stage *s, const char *method, const char *target, const char *body)
{
    enum { HTTP_OK = 200 };
    const struct registry_request_request rq = {
        .method = bytes_of(method), .target = bytes_of(target), .body = bytes_of(body)};
    struct registry_request_response rs;

    return script_call(s->model.client, 0, API_REGISTRY_REQUEST, &rq, &rs) && rs.status == HTTP_OK;
}

SCENARIO(tiering_backup_gets_later_schemas_even_after_restarts, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 1);

    back_up(s);
    WAIT(s, ask_registry(s, "POST", SUBJECT "/versions", "{\"schema\":\"\\\"long\\\"\"}"));
    run_for(s, 10 * SECOND_US);
    set_down(s, true);
    put_back(s);
    for (int i = 0; i < 8; i++) {
        run_for(s, 3 * SECOND_US);
        cluster_stage_blackout(&s->cluster);
    }
    set_down(s, false);
    WAIT(s, ask_registry(s, "GET", SUBJECT "/versions", ""));
    end(s);
}

/* The cluster has fewer schemas than its last heartbeat says, as a backup would. */
SCENARIO(tiering_restart_brings_no_deleted_schema_back, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, run->seed % 2 == 0 ? 1 : 3);

    archive(s, 1);
    WAIT(s, ask_registry(s, "POST", SUBJECT "/versions", "{\"schema\":\"\\\"long\\\"\"}"));
    run_for(s, 10 * SECOND_US);
    set_down(s, true);
    WAIT(s, ask_registry(s, "DELETE", SUBJECT, ""));
    WAIT(s, ask_registry(s, "DELETE", SUBJECT "?permanent=true", ""));
    cluster_stage_blackout(&s->cluster);
    set_down(s, false);
    archive(s, 1);
    WAIT(s, ask_registry(s, "GET", "/subjects", ""));
    SCENARIO_CHECK(!ask_registry(s, "GET", SUBJECT "/versions", ""), "the deleted schema is back");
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

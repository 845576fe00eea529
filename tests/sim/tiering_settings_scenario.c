/* tests/sim/tiering_settings_scenario.c: what the settings of a tiered topic do: retention, pausing, disabling, delays and the quota.
 *
 * PROMISES  Those of tiered_model.h, and that nothing is uploaded or deleted early or late.
 */
#include "tests/sim/tiering_stage.h"

SCENARIO(tiering_retention_and_erasure_reach_the_bucket, SIM_FEW_SEEDS)
{
    struct stage *s = begin_simply(run);

    bucket_faults_set(s->model.bucket, tiered_faults());
    archive(s, 40);
    WAIT(s, tiered_trim(&s->model, 0, BATCH_RECORDS) == KAFKA_NONE); /* inside the first object */
    WAIT(s, !tiered_bucket_has(&s->model, 0, BATCH_RECORDS - 1));
    WAIT(s, tiered_trim(&s->model, 0, BATCH_RECORDS + 3) == KAFKA_NONE); /* inside a batch */
    WAIT(s, !tiered_bucket_has(&s->model, 0, BATCH_RECORDS + 2));
    converge(s);

    /* Records that are in both tiers, and failed uploads, count once. */
    s->model.expires = true;
    alter(s, SETTINGS("local.retention.ms", "-1"));
    alter(s, SETTINGS("weir.remote.lag.max.ms", "0"));
    write_batches(s, 10);
    alter(s, SETTINGS("retention.bytes", "30000"));
    WAIT(s, status(s).start > BATCH_RECORDS + 3);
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

    SCENARIO_CHECK(
        tiered_alter(&s->model, TIERED_TOPIC, SETTINGS("remote.log.copy.disable", "true")) ==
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

    SCENARIO_CHECK(tiered_alter(&s->model, TIERED_TOPIC,
                                SETTINGS("remote.storage.enable", "false")) == KAFKA_INVALID_CONFIG,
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

SCENARIO(tiering_trim_is_acknowledged_when_the_store_has_it, SIM_FEW_SEEDS)
{
    struct stage *s = begin_simply(run);

    s->model.awaits_trims = true;
    archive(s, 10);
    const uint64_t started_us = sim_now(s->sim);

    for (int64_t offset = 1; offset <= 10; offset++) {
        SCENARIO_CHECK(tiered_trim(&s->model, 0, offset) == KAFKA_NONE, "the trim fails");
        tiered_check_bucket(&s->model);
    }
    SCENARIO_CHECK(sim_now(s->sim) - started_us < 7 * SECOND_US, "each trim takes a second");
    set_down(s, true);
    for (int i = 0; i < 2; i++) {
        SCENARIO_CHECK(tiered_trim(&s->model, 0, acked_end(s)) == KAFKA_REQUEST_TIMED_OUT,
                       "a trim that the store lacks did not time out");
        SCENARIO_CHECK(local_start(s) == acked_end(s), "the outage keeps trimmed records on disk");
    }
    set_down(s, false);
    WAIT(s, tiered_trim(&s->model, 0, acked_end(s)) == KAFKA_NONE);
    tiered_check_bucket(&s->model);
    converge(s);
    end(s);
}

SCENARIO(tiering_trim_passes_throttled_uploads, SIM_FEW_SEEDS)
{
    const struct script_topic other = {"other", 80, {0}, 1, {TIERED_FOR_EVER}};
    struct stage *s =
        begin(run, 1, &(struct script_topic){TIERED_TOPIC, 1, {0}, 1, {TIERED_FOR_EVER}});

    s->model.awaits_trims = true;
    archive(s, 4);
    script_create(s->model.client, &other);
    script_set_broker_config(s->model.client, 0, "remote.log.manager.copy.max.bytes.per.second",
                             "200");
    write_batches(s, 10);
    run_for(s, 2 * SECOND_US);
    for (int32_t i = 0; i < other.partitions; i++) {
        const struct script_batch batch = {other.name, i, -1, 10, 1};

        WAIT(s, script_produce(s->model.client, 0, &batch).error == KAFKA_NONE);
    }
    /* The uploads must finish although each one is interrupted. */
    for (int64_t offset = 1; status(s).end < acked_end(s); offset++) {
        SCENARIO_CHECK(offset < 4 * BATCH_RECORDS, "trims starve the uploads");
        run_for(s, 10 * SECOND_US);
        SCENARIO_CHECK(tiered_trim(&s->model, 0, offset) == KAFKA_NONE,
                       "a trim waits for the quota");
        tiered_check_bucket(&s->model);
    }
    end(s);
}

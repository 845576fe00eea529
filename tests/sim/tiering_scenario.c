/* tests/sim/tiering_scenario.c: uploads and deletions of tiered topics, with faults of the store, of brokers and of the state topic.
 *
 * PROMISES  Those of tiered_model.h, and that an idle partition makes no request.
 */
#include "tests/sim/tiering_stage.h"

#include "broker/image/internal_topics.h"
#include "broker/maps/durable_map.h"
#include "broker/tiering/remote_layout.h"
#include "protocol/wire.h"
#include "tests/sim/ledger_stage.h"
#include "tests/sim/nemesis.h"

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
    delete_topic(s);
    cluster_stage_power_cut(&s->cluster, (int)(run->seed % 3));
    WAIT(s, folder_count(s) == 0 && bucket_late_count(s->model.bucket) == 0);
    SCENARIO_CHECK(bucket_object_count(s->model.bucket) == 0, "the deleted topic has left %.*s",
                   BYTES_ARG(bucket_key_at(s->model.bucket, 0)));
    end(s);
}

SCENARIO(tiering_keeps_aborted_records_hidden, SIM_FEW_SEEDS)
{
    struct stage *s =
        begin(run, 3,
              &(struct script_topic){LEDGER_TOPIC,
                                     LEDGER_PARTITIONS,
                                     {SCRIPT_SPREAD},
                                     3,
                                     {TIERED_FOR_EVER, "weir.remote.lag.max.ms", "0"}});
    struct ledger_stage_options options = {.sim = s->sim,
                                           .seed = run->seed,
                                           .port = s->cluster.voters[0].at.port,
                                           .server_count = s->cluster.count,
                                           .pause_us_max = STEP_US};
    struct ledger_stage ledger;

    for (int i = 0; i < s->cluster.count; i++) {
        options.nodes[i] = &s->cluster.brokers[i].node;
    }
    ledger_stage_set(&ledger, &options);
    run_for(s, 10 * SECOND_US);
    ledger_stage_finish(&ledger);
    run_for(s, 5 * SECOND_US);
    ledger_stage_check(&ledger);
    SCENARIO_CHECK(bucket_counts(s->model.bucket).bytes_got > 0,
                   "nothing was read from the bucket");
    ledger_stage_teardown(&ledger);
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
    int old = script_leader(s->model.client, TIERED_TOPIC, 0);

    for (int i = 0; i < s->cluster.count; i++) {
        if (i != old) {
            sim_net_cut_both(s->cluster.brokers[old].machine, s->cluster.brokers[i].machine);
        }
    }
    sim_node_pause(s->cluster.brokers[old].machine, 25 * SECOND_US);
    uint64_t awake_us = sim_now(s->sim) + 25 * SECOND_US;

    set_down(s, false);
    archive(s, 5);
    run_for(s, awake_us + 2 * SECOND_US - MIN(awake_us, sim_now(s->sim)));
    sim_net_heal_all(s->sim);
    converge(s);
    end(s);
}

/* The leader sleeps through all sweeps of its successor, and then retries its upload. */
SCENARIO(tiering_sweeps_the_late_upload_of_a_suspended_leader, SIM_FEW_SEEDS)
{
    struct stage *s = begin_simply(run);

    archive(s, 2);
    set_down(s, true);
    write_batches(s, 2);
    WAIT(s, status(s).failure != NULL);
    int old = script_leader(s->model.client, TIERED_TOPIC, 0);

    for (int i = 1; i < s->cluster.count; i++) {
        sim_net_cut_both(s->cluster.brokers[old].machine,
                         s->cluster.brokers[(old + i) % s->cluster.count].machine);
    }
    sim_node_suspend(s->cluster.brokers[old].machine, 45 * SECOND_US);
    set_down(s, false);
    run_for(s, 47 * SECOND_US);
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

SCENARIO(tiering_forced_recovery_continues_after_the_objects, SIM_FEW_SEEDS)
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
    write_batches(s, 1);
    set_down(s, false);
    archive(s, 6);
    int64_t uploaded = p->acked_end;

    power_off(s, 0);
    power_off(s, 1);
    power_on(s, 2);
    archive(s, 12);
    SCENARIO_CHECK(p->acked_end >= uploaded + 12 * BATCH_RECORDS,
                   "the survivor continued at %" PRId64, p->acked_end - 12 * BATCH_RECORDS);
    power_on(s, 0);
    power_on(s, 1);
    run_for(s, 30 * SECOND_US);
    tiered_check_bucket(&s->model);
    tiered_check_records(&s->model, 0);
    lose_map(s);
    archive(s, 1);
    run_for(s, 5 * SECOND_US);
    tiered_check_records(&s->model, 0);

    converge(s);
    end(s);
}

static bool is_served(void *stage)
{
    return tiered_leader(&((const struct stage *)stage)->model, 0) != NULL;
}

SCENARIO(tiering_replaced_disks_need_only_the_local_part, SIM_FEW_SEEDS)
{
    int32_t replicas = run->seed % 2 == 0 ? 1 : 3;
    struct stage *s = begin(
        run, 3, &(struct script_topic){TIERED_TOPIC, 1, {0, 1, 2}, replicas, {TIERED_FOR_EVER}});

    archive(s, 20);
    converge(s);
    int64_t uploaded = acked_end(s);

    cluster_stage_empty(&s->cluster, 0);
    if (replicas ==
        1) { /* a producer is waiting when it comes back, and it may crash while it resumes */
        SCENARIO_CHECK(sim_run_until(s->sim, is_served, s, PATIENCE_STEPS * STEP_US), "no leader");
        sim_run_for(s->sim, sim_random_range(s->cluster.random, 0, 10 * MS_US));
        if (run->seed % 4 == 0) {
            cluster_stage_power_cut(&s->cluster, 0);
        }
    }
    write_batches(s, 1);
    SCENARIO_CHECK(acked_end(s) >= uploaded + BATCH_RECORDS, "the log continues at %" PRId64,
                   acked_end(s) - BATCH_RECORDS);
    WAIT(s, script_replica(s->model.client, 0, TIERED_TOPIC, 0) != NULL &&
                plog_end(script_replica(s->model.client, 0, TIERED_TOPIC, 0)->log) == acked_end(s));
    SCENARIO_CHECK(plog_bytes(script_replica(s->model.client, 0, TIERED_TOPIC, 0)->log) <
                       5 * BATCH_BYTES,
                   "old records were copied");
    WAIT(s, local_start(s) == acked_end(s));
    tiered_check_bucket(&s->model);
    tiered_check_records(&s->model, 0);
    end(s);
}

SCENARIO(tiering_lost_disk_and_list_continue_after_the_objects, SIM_FEW_SEEDS)
{
    struct stage *s =
        begin(run, 3, &(struct script_topic){TIERED_TOPIC, 1, {0}, 1, {TIERED_FOR_EVER}});

    archive(s, 6);
    converge(s);
    int64_t uploaded = acked_end(s);

    lose_map(s);
    cluster_stage_empty(&s->cluster, 0);
    write_batches(s, 1);
    SCENARIO_CHECK(acked_end(s) >= uploaded + BATCH_RECORDS, "the log continues at %" PRId64,
                   acked_end(s) - BATCH_RECORDS);
    WAIT(s, local_start(s) == acked_end(s));
    tiered_check_bucket(&s->model);
    tiered_check_records(&s->model, 0);
    end(s);
}

/* A new partition cannot be distinguished from one that has lost its disk and its list. */
SCENARIO(tiering_new_partition_takes_records_while_the_store_is_down, SIM_FEW_SEEDS)
{
    struct stage *s =
        begin(run, 3, &(struct script_topic){TIERED_TOPIC, 1, {0}, 1, {TIERED_FOR_EVER}});

    converge(s);
    lose_map(s);
    set_down(s, true);
    cluster_stage_power_cut(&s->cluster, 0);
    write_batches(s, 2);
    set_down(s, false);
    WAIT(s, local_start(s) == acked_end(s));
    tiered_check_bucket(&s->model);
    tiered_check_records(&s->model, 0);
    end(s);
}

SCENARIO(tiering_broker_without_a_store_deletes_nothing, SIM_FEW_SEEDS)
{
    struct stage *s =
        begin(run, 3, &(struct script_topic){TIERED_TOPIC, 1, {0}, 1, {TIERED_FOR_EVER}});

    archive(s, 4);
    int64_t uploaded = acked_end(s);

    power_off(s, 0);
    s->cluster.bucket = NULL;
    cluster_stage_configure(&s->cluster, 0, "weir.remote.url", "");
    power_on(s, 0);
    s->cluster.bucket = s->model.bucket;
    WAIT(s, is_failing_with(s, "weir.remote.url is not set"));
    write_batches(s, 4);
    run_for(s, 5 * SECOND_US);
    SCENARIO_CHECK(local_start(s) == uploaded && status(s).start == 0, "records were deleted");
    delete_topic(s);
    WAIT(s, folder_count(s) == 0);
    SCENARIO_CHECK(bucket_object_count(s->model.bucket) == 0,
                   "no other broker has emptied the folder");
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
    run_for(s, 2 * SECOND_US);
    bucket_lose(s->model.bucket,
                remote_key_view(&key)); /* as when the new owner deletes the topic */
    cluster_stage_blackout(&s->cluster);
    write_batches(s, 4);
    run_for(s, 5 * SECOND_US);
    SCENARIO_CHECK(local_start(s) == uploaded, "records were deleted from the disk");
    bucket_write(s->model.bucket, remote_key_view(&key),
                 remote_owner_text(tiered_folder(&s->model)->owner_id + 1, room));
    delete_topic(s);
    WAIT(s, folder_count(s) == 0);
    struct bucket_counts after = bucket_counts(s->model.bucket);

    SCENARIO_CHECK(bucket_object_count(s->model.bucket) == objects &&
                       after.requests[OBJECT_PUT] == before.requests[OBJECT_PUT] &&
                       after.requests[OBJECT_DELETE] == before.requests[OBJECT_DELETE],
                   "the folder was changed");
    end(s);
}

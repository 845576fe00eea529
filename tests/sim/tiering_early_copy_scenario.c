/* tests/sim/tiering_early_copy_scenario.c: copies that are made before every node has had access to the store with this release.
 *
 * PROMISES  A copy from around the first heartbeat, or from an upgrade, changes nothing in the bucket until the operator confirms it.
 *           A new cluster does not take itself for a copy.
 */
#include "tests/sim/tiering_location_stage.h"

#include "tests/sim/draws.h"

/* Half of the seeds stay below feature level 5, where a heartbeat does not list its cluster's processes. */
static void start_new(struct cluster_stage *s, int broker)
{
    if (s->run->seed % 2 == 1) {
        hold_level_4(s, broker);
    }
    cluster_stage_configure(s, broker, "weir.remote.heartbeat.interval.ms", "4000");
    if (s->brokers[broker].starts == 0) {
        sim_disk_attach(sim_node_disk(s->brokers[broker].machine));
        sim_disk_touch(sim_node_disk(s->brokers[broker].machine));
    }
}

/* Returns null if there is no heartbeat. */
static struct bytes heartbeat_key(const struct bucket *b)
{
    for (uint32_t i = 0; i < bucket_object_count(b); i++) {
        if (bytes_ends_with(bucket_key_at(b, i), BYTES("/heartbeat"))) {
            return bucket_key_at(b, i);
        }
    }
    return BYTES_NULL;
}

static bool has_heartbeat(void *bucket)
{
    return heartbeat_key(bucket).at != NULL;
}

static void may_lose_heartbeat(struct stage *s)
{
    if (draw_option(s->cluster.run, "loses_heartbeat", 50)) {
        bucket_lose(s->model.bucket, arena_copy(&s->scratch, heartbeat_key(s->model.bucket)));
    }
}

/* No node has read the heartbeat back yet, so none has had access. */
static struct stage *begin_until_first_heartbeat(struct scenario_run *run, int count)
{
    struct stage *s = begin_with(
        run, count, &(struct script_topic){TIERED_TOPIC, 1, {0, 1, 2}, count, {TIERED_FOR_EVER}},
        start_new);

    SCENARIO_CHECK(sim_run_until(s->sim, has_heartbeat, s->model.bucket, LONG_WATCH_US),
                   "no heartbeat");
    set_down(s, true);
    return s;
}

/* The node that stays down may be the one that has written the heartbeat. */
SCENARIO(tiering_new_cluster_that_stops_after_its_first_heartbeat_is_no_copy, SIM_FEW_SEEDS)
{
    struct stage *s = begin_until_first_heartbeat(run, 3);
    const int late = (int)(run->seed % 3), next = (late + 1) % 3;

    run_for(s, draw_option(run, "stops_at_once", 50) ? 0 : SECOND_US);
    all_off(s);
    set_down(s, false);
    power_on(s, next);
    power_on(s, (late + 2) % 3);
    for (uint64_t us = 0; us < 2 * LONG_WATCH_US; us += STEP_US) {
        run_for(s, STEP_US);
        SCENARIO_CHECK(!store_is_of_original(node_core(s->cluster.brokers[next].node, 0)),
                       "the cluster takes itself for a copy");
    }
    power_on(s, late);
    WAIT(s, all_have(s, STORE_GRANTED));
    archive(s, 1);
    end(s);
}

/* The original's processes keep running, so its later heartbeats list runs that the copy knows as its own. */
SCENARIO(tiering_copy_from_the_first_heartbeat_waits_for_the_operator, SIM_FEW_SEEDS)
{
    struct stage *s = begin_until_first_heartbeat(run, run->seed / 2 % 2 == 0 ? 3 : 1);
    const bool is_snapshot = draw_option(run, "snapshot", 50);

    run_for(s, SECOND_US);
    for (int i = 0; i < s->cluster.count; i++) {
        sim_disk_copy(disk_of(s, i), "/data0", disk_of(s, i), "/backup");
    }
    set_down(s, false);
    if (is_snapshot || draw_option(run, "original_goes_on", 50)) {
        archive(s, 1);
        run_for(s, LONG_WATCH_US);
    }
    all_off(s);
    promises_free(s->cluster.promises);
    s->cluster.promises = promises_new();
    for (int i = 0; i < s->cluster.count; i++) {
        unpack(s, i, "/data0", true);
        if (is_snapshot) {
            sim_disk_touch_one(disk_of(s, i), "/data0/clock");
        }
        set_host_name(s, i, "spare\n");
    }
    run_for(s, SECOND_US); /* the original's last requests arrive */
    const uint64_t changes = change_count(s);

    all_on(s);
    run_for(s, 3 * LONG_WATCH_US);
    SCENARIO_CHECK(change_count(s) == changes, "the copy has changed the bucket");
    SCENARIO_CHECK(store_is_of_original(node_core(s->cluster.brokers[0].node, 0)),
                   "the copy does not report the pause");
    end(s);
}

/* Older releases have no location file, and the store is down after the upgrade. */
SCENARIO(tiering_copy_from_just_after_an_upgrade_waits_for_the_operator, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, run->seed % 2 == 0 ? 3 : 1);
    const bool is_copied = run->seed / 2 % 2 == 0;

    all_off(s);
    set_down(s, true);
    for (int i = 0; i < s->cluster.count; i++) {
        sim_disk_remove(disk_of(s, i), "/data0/location");
        sim_disk_touch(disk_of(s, i));
    }
    for (int round = 0; round < 2; round++) { /* the first startup sees the new file times */
        all_on(s);
        run_for(s, 5 * SECOND_US);
        all_off(s);
        for (int i = 0; round == 0 && i < s->cluster.count; i++) {
            sim_disk_remove(disk_of(s, i), "/data0/location");
        }
    }
    for (int i = 0; i < s->cluster.count; i++) {
        if (is_copied && draw_option(run, "snapshot", 50)) {
            sim_disk_copy(disk_of(s, i), "/data0", disk_of(s, i), "/backup");
            unpack(s, i, "/data0", false);
            sim_disk_touch_one(disk_of(s, i), "/data0/clock");
            set_host_name(s, i, "spare\n");
        } else if (is_copied) {
            move_by_copying(s, i);
        } else {
            set_host_name(s, i, "container\n");
        }
    }
    set_down(s, false);
    all_on(s);
    WAIT(s, all_have(s, is_copied ? STORE_MOVED_COPY : STORE_GRANTED));
    end(s);
}

/* One directory has not been opened by this release, or looks as if it had only moved. The others know better. */
SCENARIO(tiering_copy_from_a_rolling_upgrade_waits_for_the_operator, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 3);

    make_writer(s, (int)(run->seed % 3));
    copy_elsewhere(s, KEEPS_TIMES);
    if (draw_option(run, "one_has_no_signs", 50)) {
        sim_disk_touch_one(disk_of(s, (int)(run->seed % 3)), "/data0/clock");
    } else {
        sim_disk_remove(disk_of(s, (int)(run->seed % 3)), "/data0/location");
    }
    may_lose_heartbeat(s);
    const uint64_t changes = change_count(s);

    for (int round = 0; round < 2; round++) { /* a restart removes the signs of a copy */
        all_on(s);
        run_for(s, 3 * LONG_WATCH_US);
        SCENARIO_CHECK(change_count(s) == changes, "the copy has changed the bucket");
        WAIT(s, all_have(s, STORE_MOVED_COPY));
        all_off(s);
    }
    all_on(s);
    WAIT(s, all_have(s, STORE_MOVED_COPY));
    confirm(s, false);
    archive(s, 1);
    end(s);
}

/* No directory has been opened by this release, so none knows its location. The original runs on for longer than an older release
 * takes to save its clock. */
SCENARIO(tiering_copy_from_an_older_release_waits_for_the_operator, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, run->seed % 2 == 0 ? 3 : 1);
    const bool is_snapshot = run->seed / 2 % 2 == 0;

    archive(s, 1);
    run_for(s, 5 * SECOND_US);
    for (int i = 0; i < s->cluster.count; i++) {
        sim_disk_copy(disk_of(s, i), "/data0", disk_of(s, i), "/backup");
        sim_disk_remove(disk_of(s, i), "/backup/location");
    }
    run_for(s, is_snapshot ? (uint64_t)CLOCK_SAVE_MS * MS_US + 2 * LONG_WATCH_US : 0);
    all_off(s);
    promises_free(s->cluster.promises);
    s->cluster.promises = promises_new();
    for (int i = 0; i < s->cluster.count; i++) {
        sim_disk_copy(disk_of(s, i), "/backup", disk_of(s, i), "/data0");
        if (is_snapshot) {
            sim_disk_touch_one(disk_of(s, i), "/data0/clock");
        }
    }
    run_for(s, SECOND_US); /* the original's last requests arrive */
    const uint64_t changes = change_count(s);

    for (int round = 0; round < 2; round++) { /* a restart removes the signs of a copy */
        all_on(s);
        run_for(s, 3 * LONG_WATCH_US);
        SCENARIO_CHECK(change_count(s) == changes, "the copy has changed the bucket");
        all_off(s);
    }
    all_on(s);
    WAIT(s, all_have(s, STORE_MOVED_COPY) && status(s).is_loaded);
    confirm(s, draw_option(run, "confirms_offline", 50));
    archive(s, 1);
    end(s);
}

static void start_without_store(struct cluster_stage *s, int broker)
{
    if (s->brokers[broker].starts == 0) {
        set_down(CONTAINER_OF(s, struct stage, cluster), true);
    }
    start_new(s, broker);
}

/* The original has never reached the store, so there is no heartbeat to watch. It would later take the copy's objects for its own. */
SCENARIO(tiering_copy_writes_no_first_heartbeat, SIM_FEW_SEEDS)
{
    const int count = run->seed / 2 % 2 == 0 ? 3 : 1;
    const bool is_copied = draw_option(run, "copies", 70);
    struct stage *s = begin_with(
        run, count, &(struct script_topic){TIERED_TOPIC, 1, {0, 1, 2}, count, {TIERED_FOR_EVER}},
        start_without_store);

    write_batches(s, 1);
    run_for(s, 5 * SECOND_US);
    all_off(s);
    for (int i = 0; i < count; i++) {
        if (is_copied) {
            move_by_copying(s, i);
        }
        set_host_name(s, i, "spare\n");
    }
    run_for(s, SECOND_US);
    set_down(s, false);
    all_on(s);
    if (is_copied) {
        run_for(s, 3 * LONG_WATCH_US);
        SCENARIO_CHECK(bucket_object_count(s->model.bucket) == 0, "the copy has written objects");
        SCENARIO_CHECK(store_is_of_original(node_core(s->cluster.brokers[0].node, 0)),
                       "the copy does not report the pause");
        if (run->seed % 2 == 0) {
            confirm(s, false);
        } else { /* a reclaim needs feature level 5 */
            const struct command how = terminal(s);

            WAIT(s, command_run(&how, "config unset " REMOTE_COPY_SETTING ORIGINAL).status == 0);
        }
    }
    WAIT(s, all_have(s, STORE_GRANTED));
    archive(s, 1);
    end(s);
}

/* tests/sim/tiering_location_scenario.c: the nodes of a cluster with a tiered topic start on machines with other host names.
 *
 * PROMISES  A copy in a new location changes nothing in the bucket until the operator confirms it, even if the original has stopped.
 *           Neither a new host name alone nor one moved node pauses the uploads.
 */
#include "tests/sim/tiering_backup_stage.h"

#include "broker/tiering/store_access.h"
#include "tests/sim/draws.h"

enum { LONG_WATCH_US = 17 * SECOND_US }; /* with the heartbeats of begin_with_heartbeats() */

enum { LOCATION_BYTES_MAX = 64 };

/* An OLDER_SNAPSHOT lacks metadata changes of the original, and an IDLE_SNAPSHOT only its later heartbeats. */
enum copy_method { KEEPS_TIMES, SETS_TIMES, OLDER_SNAPSHOT, IDLE_SNAPSHOT, COPY_METHOD_COUNT };

static void set_host_name(struct stage *s, int broker, const char *name)
{
    sim_disk_put_dir(disk_of(s, broker), "/proc");
    sim_disk_put_dir(disk_of(s, broker), "/proc/sys");
    sim_disk_put_dir(disk_of(s, broker), "/proc/sys/kernel");
    sim_disk_put(disk_of(s, broker), "/proc/sys/kernel/hostname", bytes_of(name));
}

static bool all_have(const struct stage *s, enum store_access access)
{
    for (int i = 0; i < s->cluster.count; i++) {
        if (store_access(node_core(s->cluster.brokers[i].node, 0)) != access) {
            return false;
        }
    }
    return true;
}

static uint64_t change_count(const struct stage *s)
{
    const struct bucket_counts counts = bucket_counts(s->model.bucket);

    return counts.requests[OBJECT_PUT] + counts.requests[OBJECT_DELETE];
}

/* Like alter(), but waits for the nodes to start. */
static void set(struct stage *s, const char *const *settings)
{
    WAIT(s, tiered_alter(&s->model, TIERED_TOPIC, settings) == KAFKA_NONE);
}

static void all_off(struct stage *s)
{
    for (int i = 0; i < s->cluster.count; i++) {
        power_off(s, i);
    }
}

static void all_on(struct stage *s)
{
    for (int i = 0; i < s->cluster.count; i++) {
        power_on(s, i);
    }
}

static void move_by_copying(struct stage *s, int broker)
{
    const char *dir = s->cluster.brokers[broker].disks == 0 ? "/data0" : "/data1";

    sim_disk_copy(disk_of(s, broker), dir, disk_of(s, broker), "/backup");
    sim_disk_copy(disk_of(s, broker), "/backup", disk_of(s, broker), dir);
    set_host_name(s, broker, "new\n");
}

/* Stops the original, and leaves a copy of each of its directories on a machine with another name. */
static void copy_elsewhere(struct stage *s, enum copy_method method)
{
    all_off(s);
    for (int i = 0; i < s->cluster.count; i++) {
        sim_disk_touch(disk_of(s, i)); /* from here on, files have modification times */
    }
    all_on(s);
    archive(s, 1);
    run_for(s, 5 * SECOND_US);
    if (method != IDLE_SNAPSHOT) {
        all_off(s);
    }
    for (int i = 0; i < s->cluster.count; i++) {
        sim_disk_copy(disk_of(s, i), "/data0", disk_of(s, i), "/backup");
    }
    if (method == OLDER_SNAPSHOT) {
        all_on(s);
        for (int i = 0; i < 20; i++) {
            set(s, SETTINGS("segment.ms", i % 2 ? "7000000" : "8000000"));
        }
        archive(s, 1);
    }
    if (method >= OLDER_SNAPSHOT) {
        run_for(s, method == IDLE_SNAPSHOT ? 2 * LONG_WATCH_US : 5 * SECOND_US);
        all_off(s);
        promises_free(s->cluster.promises);
        s->cluster.promises = promises_new();
    }
    for (int i = 0; i < s->cluster.count; i++) {
        sim_disk_copy(disk_of(s, i), "/backup", disk_of(s, i), "/data0");
        if (method == SETS_TIMES) {
            sim_disk_touch(disk_of(s, i));
        } else if (method >= OLDER_SNAPSHOT) {
            sim_disk_touch_one(disk_of(s, i), "/data0/clock");
        }
        set_host_name(s, i, "spare\n");
    }
    run_for(s, SECOND_US); /* the original's last requests arrive */
}

static void confirm(struct stage *s, bool is_offline)
{
    const struct command how = terminal(s);

    if (!is_offline) {
        const struct command_result r = command_run(&how, "remote reclaim --all" ORIGINAL);

        SCENARIO_CHECK(r.status == 0, "the reclaim fails: %s", r.err);
        return;
    }
    all_off(s);
    for (int i = 0; i < s->cluster.count; i++) {
        const struct command offline = {.machine = s->cluster.brokers[i].machine,
                                        .arena = how.arena};

        (void)sim_node_restart(offline.machine);
        SCENARIO_CHECK(command_run(&offline, "cluster restore --yes -d /data0").status == 0,
                       "the directory is not restored");
        (void)cluster_stage_up(&s->cluster, i);
    }
}

/* Makes the broker the one that writes the heartbeat. */
static void make_writer(struct stage *s, int broker)
{
    const struct command how = terminal(s);

    WAIT(s, command_run(&how, "partition move __remote_log_state -p 0 --onto %d,%d,%d" ORIGINAL,
                        broker, (broker + 1) % 3, (broker + 2) % 3)
                    .status == 0);
    WAIT(s, command_run(&how, "partition elect __remote_log_state" ORIGINAL).status == 0);
}

SCENARIO(tiering_copy_in_a_new_location_waits_for_the_operator, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, draw_option(run, "three_nodes", 50) ? 3 : 1);

    copy_elsewhere(s, (enum copy_method)(run->seed % COPY_METHOD_COUNT));
    const uint64_t changes = change_count(s);

    all_on(s);
    set(s, SETTINGS("retention.ms", "1"));
    for (int round = 0; round < 2; round++) { /* a restart removes the signs of a copy */
        WAIT(s, all_have(s, STORE_MOVED_COPY));
        run_for(s, 2 * LONG_WATCH_US);
        all_off(s);
        all_on(s);
    }
    set(s, SETTINGS("retention.ms", "-1"));
    write_batches(s, 1);
    WAIT(s, is_failing_with(s, "new location"));
    const struct command how = terminal(s);
    const struct command_result one = command_run(&how, "remote reclaim " TIERED_TOPIC ORIGINAL);

    SCENARIO_CHECK(one.status != 0 && strstr(one.err, "--all") != NULL,
                   "the reclaim of one topic confirms the whole copy: %s", one.err);
    SCENARIO_CHECK(strstr(command_run(&how, "backup enable" ORIGINAL).err, "new location") != NULL,
                   "a paused copy claims to start a backup");
    SCENARIO_CHECK(change_count(s) == changes, "the copy has changed the bucket");
    confirm(s, draw_option(run, "confirms_offline", 50));
    WAIT(s, all_have(s, STORE_GRANTED));
    run_for(s, SECOND_US);
    all_off(s);
    all_on(s);
    archive(s, 2);
    converge(s);
    end(s);
}

/* An empty node has no sign of a copy. Two of them form a quorum without the node that has one. */
SCENARIO(tiering_copy_waits_for_the_store_once_it_is_reclaimed, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 3);
    const struct command how = terminal(s);
    const bool is_reclaimed = run->seed % 2 == 1;
    const enum kafka_error expected = is_reclaimed ? KAFKA_REQUEST_TIMED_OUT : KAFKA_NONE;
    enum kafka_error e;

    copy_elsewhere(s, KEEPS_TIMES);
    all_on(s);
    WAIT(s, all_have(s, STORE_MOVED_COPY) && status(s).is_loaded);
    SCENARIO_CHECK(!is_reclaimed || command_run(&how, "remote reclaim --all" ORIGINAL).status == 0,
                   "the reclaim fails");
    set_down(s, true);
    run_for(s, 5 * SECOND_US);
    s->model.awaits_trims = true;
    WAIT(s, (e = tiered_trim(&s->model, 0, 1)) != KAFKA_NETWORK_EXCEPTION);
    SCENARIO_CHECK(e != KAFKA_NONE || !is_reclaimed, "the trim is acknowledged without the store");
    WAIT(s, (e = tiered_delete(&s->model, TIERED_TOPIC)) != KAFKA_NETWORK_EXCEPTION);
    SCENARIO_CHECK(e == expected, "the deletion ends with error %d", e);
    end(s);
}

SCENARIO(tiering_empty_node_of_a_copy_does_not_take_the_store, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 3);
    const int empty = (int)(run->seed % 3), copied = (empty + 2) % 3;

    copy_elsewhere(s, KEEPS_TIMES);
    const uint64_t changes = change_count(s);

    all_on(s);
    WAIT(s, all_have(s, STORE_MOVED_COPY));
    cluster_stage_empty(&s->cluster, empty);
    make_writer(s, empty);
    run_for(s, 2 * LONG_WATCH_US);
    SCENARIO_CHECK(all_have(s, STORE_MOVED_COPY) && change_count(s) == changes,
                   "the empty node has taken the store over");
    cluster_stage_empty(&s->cluster, (empty + 1) % 3);
    run_for(s, 2 * LONG_WATCH_US);
    all_off(s);
    if (draw_option(run, "copies_again", 50)) {
        move_by_copying(s, empty);
    }
    power_on(s, empty);
    power_on(s, (empty + 1) % 3);
    run_for(s, 3 * LONG_WATCH_US);
    SCENARIO_CHECK(change_count(s) == changes, "the empty nodes have taken the store over");
    SCENARIO_CHECK(store_access(node_core(s->cluster.brokers[empty].node, 0)) == STORE_MOVED_COPY,
                   "the empty node does not report the pause");
    power_on(s, copied);
    confirm(s, false);
    archive(s, 1);
    converge(s);
    end(s);
}

/* The writes of the location file fail for a while, which must delay neither the startup nor the uploads. */
SCENARIO(tiering_new_host_names_alone_pause_nothing, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, run->seed % 2 ? 3 : 1);

    all_off(s);
    for (int i = 0; i < s->cluster.count; i++) {
        set_host_name(s, i, "container\n");
    }
    all_on(s);
    sim_disk_fault_add(disk_of(s, 0), &(struct sim_disk_fault){.op = SIM_DISK_WRITE,
                                                               .path_part = "location",
                                                               .nth = 1,
                                                               .for_ever = true,
                                                               .err = ERR_NOSPACE});
    archive(s, 2);
    WAIT(s, sim_disk_fault_count(disk_of(s, 0)) > 1);
    sim_disk_faults_clear(disk_of(s, 0));
    run_for(s, 10 * SECOND_US);
    back_up(s);
    put_back(s); /* this is in place only if the new location was saved */
    archive(s, 1);
    WAIT(s, all_have(s, STORE_GRANTED));
    end(s);
}

/* One of the moved nodes writes the heartbeat, and may lead again before another node has listed its new process. */
SCENARIO(tiering_nodes_that_move_one_at_a_time_pause_nothing, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 3);
    const struct command how = terminal(s);

    WAIT(s, command_run(&how, "partition move __remote_log_state -p 0 --onto %d" ORIGINAL,
                        (int)(run->seed % 3))
                    .status == 0);
    for (int i = 0; i < s->cluster.count; i++) {
        power_off(s, i);
        move_by_copying(s, i);
        power_on(s, i);
        WAIT(s, all_have(s, STORE_GRANTED));
        archive(s, 1);
    }
    converge(s);
    end(s);
}

/* The other nodes are the original's, so the cluster is the original. */
SCENARIO(tiering_node_that_moves_during_a_full_stop_pauses_nothing, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 3);
    const struct command how = terminal(s);
    const int writer = (int)(run->seed % 3);

    WAIT(s, command_run(&how, "partition move __remote_log_state -p 0 --onto %d" ORIGINAL, writer)
                    .status == 0);
    run_for(s, 10 * SECOND_US);
    all_off(s);
    if (draw_option(run, "moves_two", 50)) {
        move_by_copying(s, (writer + 1) % 3);
    }
    move_by_copying(s, writer);
    all_on(s);
    WAIT(s, all_have(s, STORE_GRANTED));
    archive(s, 1);
    converge(s);
    end(s);
}

/* The metadata must not mark the cluster as a copy while a broker that could prove the opposite is down. */
SCENARIO(tiering_backup_continues_when_an_unmoved_node_starts_late, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 3);
    const struct command how = terminal(s);

    delete_topic(s);
    WAIT(s, folder_count(s) == 0);
    WAIT(s, command_run(&how, "backup enable" ORIGINAL).status == 0);
    run_for(s, 10 * SECOND_US);
    all_off(s);
    for (int i = 0; i < 2; i++) {
        move_by_copying(s, i);
        power_on(s, i);
    }
    run_for(s, 2 * LONG_WATCH_US);
    power_on(s, 2);
    WAIT(s, all_have(s, STORE_GRANTED));
    end(s);
}

/* The node may restart before it has any sign that its cluster uses a store. */
SCENARIO(tiering_empty_node_is_recorded_as_new_at_its_first_startup, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 3);
    struct buf text;

    set_down(s, true);
    cluster_stage_empty(&s->cluster, 0);
    power_off(s, 0);
    buf_init(&text, LOCATION_BYTES_MAX);
    SCENARIO_CHECK(sim_disk_peek(disk_of(s, 0), "/data1/location", &text) == OK &&
                       bytes_ends_with(buf_view(&text), BYTES(" new\n")),
                   "the directory is not recorded as new");
    buf_deinit(&text);
    set_down(s, false);
    power_on(s, 0);
    WAIT(s, all_have(s, STORE_GRANTED));
    end(s);
}

static void start_at_level_4(struct cluster_stage *s, int broker)
{
    hold_level_4(s, broker);
    cluster_stage_configure(s, broker, "weir.remote.heartbeat.interval.ms", "4000");
}

/* Half of the seeds stay below feature level 5, where a heartbeat does not list its cluster's processes. */
static void start_new(struct cluster_stage *s, int broker)
{
    if (s->run->seed % 2 == 1) {
        hold_level_4(s, broker);
    }
    cluster_stage_configure(s, broker, "weir.remote.heartbeat.interval.ms", "4000");
    if (s->brokers[broker].starts == 0) {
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
        sim_disk_copy(disk_of(s, i), "/backup", disk_of(s, i), "/data0");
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
        if (is_copied) {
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

/* One directory has not been opened by this release. It may have been put back in place, but the others know better. */
SCENARIO(tiering_copy_from_a_rolling_upgrade_waits_for_the_operator, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 3);

    copy_elsewhere(s, KEEPS_TIMES);
    sim_disk_remove(disk_of(s, (int)(run->seed % 3)), "/data0/location");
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

/* The store fails before a heartbeat shows the reclaim, so the metadata of the second copy outranks the heartbeat. */
SCENARIO(tiering_reclaim_does_not_confirm_a_later_copy, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, run->seed % 2 == 0 ? 3 : 1);

    copy_elsewhere(s, KEEPS_TIMES);
    all_on(s);
    WAIT(s, all_have(s, STORE_MOVED_COPY) && status(s).is_loaded);
    confirm(s, false);
    set_down(s, true);
    run_for(s, 5 * SECOND_US);
    all_off(s);
    for (int i = 0; i < s->cluster.count; i++) {
        move_by_copying(s, i);
    }
    set_down(s, false);
    run_for(s, SECOND_US);
    const uint64_t changes = change_count(s);

    for (int round = 0; round < 2; round++) {
        all_on(s);
        run_for(s, 3 * LONG_WATCH_US);
        if (round == 0 && s->cluster.count > 1) { /* this node learns of the reclaim only now */
            cluster_stage_empty(&s->cluster, 1);
            make_writer(s, 1);
            run_for(s, 2 * LONG_WATCH_US);
        }
        SCENARIO_CHECK(change_count(s) == changes, "the second copy has changed the bucket");
        all_off(s);
    }
    all_on(s);
    WAIT(s, all_have(s, STORE_MOVED_COPY) && status(s).is_loaded);
    confirm(s, false);
    WAIT(s, all_have(s, STORE_GRANTED));
    end(s);
}

/* Below feature level 5, the operator confirms a copy by removing its mark. */
SCENARIO(tiering_removed_mark_does_not_confirm_a_later_copy, SIM_FEW_SEEDS)
{
    const int count = run->seed % 2 == 0 ? 3 : 1;
    struct stage *s = begin_with(
        run, count, &(struct script_topic){TIERED_TOPIC, 1, {0, 1, 2}, count, {TIERED_FOR_EVER}},
        start_at_level_4);
    const struct command how = terminal(s);

    copy_elsewhere(s, KEEPS_TIMES);
    all_on(s);
    WAIT(s, all_have(s, STORE_USED_BY_OTHER));
    set_down(s, true);
    run_for(s, 5 * SECOND_US);
    WAIT(s, command_run(&how, "config unset " REMOTE_COPY_SETTING ORIGINAL).status == 0);
    run_for(s, 5 * SECOND_US);
    all_off(s);
    const bool is_copied = draw_option(run, "copies_again", 70);

    for (int i = 0; is_copied && i < count; i++) {
        move_by_copying(s, i);
    }
    set_down(s, false);
    const uint64_t changes = change_count(s);

    all_on(s);
    run_for(s, 3 * LONG_WATCH_US);
    SCENARIO_CHECK(is_copied ? change_count(s) == changes : all_have(s, STORE_GRANTED),
                   "the confirmation does not apply to exactly the first copy");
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

/* Without a tiered topic there is nothing to reclaim. */
SCENARIO(tiering_copy_with_only_a_backup_waits_until_that_is_enabled, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, run->seed % 2 ? 3 : 1);
    const struct command how = terminal(s);
    const bool erases_early = draw_option(run, "erases_early", 50);

    delete_topic(s);
    WAIT(s, folder_count(s) == 0);
    WAIT(s, command_run(&how, "backup enable" ORIGINAL).status == 0);
    run_for(s, 10 * SECOND_US);
    all_off(s);
    for (int i = 0; i < s->cluster.count; i++) {
        move_by_copying(s, i);
    }
    run_for(s, SECOND_US);
    const uint64_t changes = change_count(s);

    all_on(s);
    if (erases_early) { /* before the copy is recognized */
        WAIT(s, command_run(&how, "backup disable" ORIGINAL).status == 0);
        const char *err = command_run(&how, "backup purge --all --yes" ORIGINAL).err;

        SCENARIO_CHECK(strstr(err, "may be a copy") != NULL, "the erasure is not refused: %s", err);
    }
    WAIT(s, strstr(command_run(&how, "backup status" ORIGINAL).err, "backup enable") != NULL);
    SCENARIO_CHECK(erases_early || strstr(command_run(&how, "cluster health" ORIGINAL).out,
                                          "backup status") != NULL,
                   "the health check does not report the stopped backup");
    const struct command_result reclaim = command_run(&how, "remote reclaim --all" ORIGINAL);

    SCENARIO_CHECK(reclaim.status != 0 && strstr(reclaim.err, "backup enable") != NULL,
                   "a reclaim without topics does not name the right command: %s", reclaim.err);
    if (draw_option(run, "creates_topic", 50)) {
        WAIT(s, command_run(&how, "topic create later --config remote.storage.enable=true" ORIGINAL)
                        .status == 0);
        all_off(s);
        all_on(s);
    }
    run_for(s, 2 * LONG_WATCH_US);
    SCENARIO_CHECK(change_count(s) == changes, "the copy has changed the bucket");
    WAIT(s, command_run(&how, "backup enable" ORIGINAL).status == 0);
    WAIT(s, all_have(s, STORE_GRANTED));
    end(s);
}

/* tests/sim/tiering_location_scenario.c: the nodes of a cluster with a tiered topic start on machines with other host names.
 *
 * PROMISES  A copy in a new location changes nothing in the bucket until the operator confirms it, even if the original has stopped.
 *           Neither a new host name on the same volume nor one moved node pauses the uploads.
 */
#include "tests/sim/tiering_location_stage.h"

#include "broker/image/backup_state.h"
#include "schema/alter_backup.h"
#include "tests/sim/draws.h"

enum { LOCATION_BYTES_MAX = 64 };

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

/* The broker that gets the second request may not have read the heartbeat that the first one has caused. */
SCENARIO(tiering_reclaim_can_be_repeated_at_once, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 3);

    make_writer(s, (int)(run->seed % 3));
    copy_elsewhere(s, KEEPS_TIMES);
    all_on(s);
    WAIT(s, all_have(s, STORE_MOVED_COPY) && status(s).is_loaded);
    for (int i = 0; i < 3; i++) {
        confirm(s, false);
    }
    archive(s, 1);
    end(s);
}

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

/* An empty node has no sign of a copy. Two of them form a quorum without the node that has one. */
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

static void put_kernel_file(struct stage *s, const char *path, const char *text)
{
    for (int i = 0; i < s->cluster.count; i++) {
        sim_disk_put(disk_of(s, i), path, bytes_of(text));
    }
}

static void recreate_containers(struct stage *s, const char *name, const char *boot_id)
{
    all_off(s);
    for (int i = 0; i < s->cluster.count; i++) {
        set_host_name(s, i, name);
    }
    put_kernel_file(s, "/proc/sys/kernel/random/boot_id", boot_id);
    all_on(s);
}

/* After a reboot, only the host name shows that the volume is the same. A snapshot's disk may have the same serial number. */
SCENARIO(tiering_recreated_containers_pause_only_on_a_volume_that_is_not_recognized, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, run->seed % 2 ? 3 : 1);

    put_kernel_file(s, "/sys/dev/block/0:0/serial", "drive-scsi0\n");
    all_off(s);
    put_kernel_file(s, "/proc/sys/kernel/random/boot_id", "1\n");
    all_on(s);
    WAIT(s, all_have(s, STORE_GRANTED));
    recreate_containers(s, "first\n", "1\n");
    WAIT(s, all_have(s, STORE_GRANTED));
    run_for(s, 5 * SECOND_US);
    recreate_containers(s, "second\n", "2\n");
    WAIT(s, all_have(s, STORE_MOVED_COPY) && status(s).is_loaded);
    confirm(s, false);
    archive(s, 1);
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
                       memmem(text.at, text.len, " new\n", strlen(" new\n")) != NULL,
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

/* Sends the request itself, because the command refuses before it asks the controller. */
static void expect_refusal(struct stage *s, const char *action, int64_t keep_ms, const char *text)
{
    const struct alter_backup_request request = {
        .action = bytes_of(action), .keep_ms = keep_ms, .topic = BYTES("")};
    struct alter_backup_response response;

    WAIT(s, script_try(s->model.client, 0, API_ALTER_BACKUP, &request, &response));
    const char *message =
        (const char *)arena_format(&s->scratch, "%.*s%c", BYTES_ARG(response.error_message), 0).at;

    SCENARIO_CHECK(strstr(message, text) != NULL, "'%s' is not refused: %s", action, message);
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
        expect_refusal(s, "erase", 0, "may be a copy");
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

static struct backup_record backup_of(const struct stage *s)
{
    return image_backup(node_core(s->cluster.brokers[0].node, 0)->image);
}

static void restart_with_heartbeats(struct stage *s, const char *interval_ms)
{
    all_off(s);
    for (int i = 0; i < s->cluster.count; i++) {
        cluster_stage_configure(&s->cluster, i, "weir.remote.heartbeat.interval.ms", interval_ms);
    }
    all_on(s);
}

SCENARIO(tiering_unconfirmed_copy_cannot_shorten_or_erase_the_backup, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, run->seed % 2 ? 3 : 1);
    const struct command how = terminal(s);

    WAIT(s, command_run(&how, "backup enable" ORIGINAL).status == 0);
    run_for(s, 10 * SECOND_US);
    copy_elsewhere(s, KEEPS_TIMES);
    all_on(s);
    WAIT(s, command_run(&how, "backup disable" ORIGINAL).status == 0);
    const char *err = command_run(&how, "backup enable --keep 1s --yes" ORIGINAL).err;

    SCENARIO_CHECK(strstr(err, "a copy") != NULL, "the shorter retention is not refused: %s", err);
    expect_refusal(s, "enable", 1000, "a copy");
    set_down(s, true); /* without heartbeats, the copy would use the store */
    restart_with_heartbeats(s, "0");
    WAIT(s, command_run(&how, "backup disable" ORIGINAL).status == 0);
    err = command_run(&how, "backup purge --all --yes" ORIGINAL).err;
    SCENARIO_CHECK(strstr(err, "a copy") != NULL, "the erasure is not refused: %s", err);
    expect_refusal(s, "erase", 0, "Cannot erase");
    end(s);
}

/* The store is down while the original makes the change, so the copy's metadata has it and the heartbeat does not. */
SCENARIO(tiering_recognized_copy_undoes_what_would_erase_the_backup, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, run->seed % 2 ? 3 : 1);
    const struct command how = terminal(s);

    if (draw_option(run, "only_backup", 50)) {
        delete_topic(s);
        WAIT(s, folder_count(s) == 0);
    }
    WAIT(s, command_run(&how, "backup enable" ORIGINAL).status == 0);
    run_for(s, 10 * SECOND_US);
    const int64_t keep_ms = backup_of(s).keep_ms;

    set_down(s, true);
    if (run->seed / 2 % 2 == 0) {
        WAIT(s, command_run(&how, "backup enable --keep 1s --yes" ORIGINAL).status == 0);
    } else {
        WAIT(s, command_run(&how, "backup disable" ORIGINAL).status == 0);
        (void)command_run(&how, "backup purge --all --yes" ORIGINAL);
        SCENARIO_CHECK(backup_of(s).state == BACKUP_ERASING, "the erasure has not begun");
    }
    all_off(s);
    for (int i = 0; i < s->cluster.count; i++) {
        move_by_copying(s, i);
    }
    set_down(s, false);
    all_on(s);
    run_for(s, 2 * LONG_WATCH_US);
    SCENARIO_CHECK(backup_of(s).keep_ms == keep_ms && backup_of(s).state == BACKUP_ENABLED,
                   "a confirmation of the copy would erase the original's backup");
    end(s);
}

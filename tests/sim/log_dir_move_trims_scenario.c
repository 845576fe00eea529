/* tests/sim/log_dir_move_trims_scenario.c: trims of a replica that moves between two disks of its broker.
 *
 * PROMISE  After a trim is acknowledged, no folder of a move that an operator could use has an earlier log start.
 */
#include "base/durable_file.h"
#include "broker/partition/directory_moves.h"
#include "storage/move/move_internal.h"
#include "storage/recovery/witness.h"
#include "tests/sim/command.h"
#include "tests/sim/moving_stage.h"
#include "tests/sim/sim_disk_copy.h"

static void trim_to(const struct command *how, int64_t offset)
{
    SCENARIO_CHECK(
        command_run(how, "topic trim " SOLE " --to %" PRId64 " --yes -b 10.0.0.1", offset).status ==
            0,
        "the trim fails");
}

static int64_t witnessed_start(const struct moving *m, const char *dir)
{
    int64_t start;

    ASSERT(witness_read_start(sim_node_env(m->stage.brokers[0].machine), dir, &start) == OK);
    return start;
}

SCENARIO(log_dir_moves_take_the_witnessed_start_along, SIM_FEW_SEEDS)
{
    const struct command how = {.machine = sim_node_add(run->sim, "10.0.6.1"), .arena = run->arena};
    char source[ENV_PATH_BYTES], target[ENV_PATH_BYTES];
    struct moving m;

    begin(&m, run, NULL);
    append(&m, false);
    trim_to(&how, 1);
    plog_dir(replica(&m)->log, source);
    (void)script_try_move(m.client, 0, &sole, "/a");
    wait_for_moves(&m);
    plog_dir(replica(&m)->log, target);
    SCENARIO_CHECK(witnessed_start(&m, source) == 0 && witnessed_start(&m, target) == 1,
                   "the start has not moved");
    witness_raise_start(sim_node_env(m.stage.brokers[0].machine), source, 2);
    script_set_broker_config(m.client, 0, THROTTLE, "100");
    (void)script_try_move(m.client, 0, &sole, "/b");
    script_sleep(m.client, SECOND_US);
    SCENARIO_CHECK(place_of(replica(&m)) == 0 && witnessed_start(&m, source) == 0,
                   "the start of a lost folder stays during the copy");
    wait_for_moves(&m);
    SCENARIO_CHECK(witnessed_start(&m, source) == 1, "the start has not moved back");
    script_client_end(m.client);
}

/* The copy replaces the source's folder, because without the source disk the replica would need a recovery first. */
SCENARIO(log_dir_moves_leave_no_trimmed_records_in_a_copy, SIM_FEW_SEEDS)
{
    const struct command how = {.machine = sim_node_add(run->sim, "10.0.6.1"), .arena = run->arena};
    char source[ENV_PATH_BYTES], copy[ENV_PATH_BYTES], mark[ENV_PATH_BYTES];
    int64_t start = 1;
    struct moving m;

    begin(&m, run, NULL);
    while (m.end < 60) {
        append(&m, false);
    }
    trim_to(&how, start);
    script_set_broker_config(m.client, 0, THROTTLE, "10000");
    (void)script_try_move(m.client, 0, &sole, "/a");
    script_sleep(m.client, (uint64_t)3 * SECOND_US);
    if (run->seed % 3 > 0) {
        start = run->seed % 3 == 1 ? 5 : 55; /* within the copy, or beyond its end */
        sim_disk_fault_add(m.disks[0][0],
                           &(struct sim_disk_fault){.op = SIM_DISK_WRITE,
                                                    .path_part = "-future/checkpoint",
                                                    .nth = 1,
                                                    .slow_us = SECOND_US});
        trim_to(&how, start);
    }
    move_folder_path(&replica(&m)->log->move.running->copy, copy);
    sim_disk_copy(m.disks[0][0], copy, m.disks[0][1], "/b/saved");
    (void)script_try_move(m.client, 0, &sole, "/b");
    wait_for_moves(&m);
    plog_dir(replica(&m)->log, source);
    node_stop_begin(m.stage.brokers[0].node);
    cluster_stage_stop_end(&m.stage, 0);
    sim_disk_copy(m.disks[0][1], "/b/saved", m.disks[0][1], source);
    sim_disk_put(m.disks[0][1], small_file_path(source, "lost-end", mark), BYTES("replaced\n"));
    for (int i = 0; i < 2; i++) {
        restart(&m, -1);
        const struct plog *l = replica(&m)->log;

        SCENARIO_CHECK(plog_end(l) > 5 && plog_start(l) == MIN(start, plog_end(l)),
                       "the copy has offsets %" PRId64 " to %" PRId64, plog_start(l), plog_end(l));
    }
    script_client_end(m.client);
}

SCENARIO(log_dir_moves_release_a_trim_when_the_target_hangs, SIM_FEW_SEEDS)
{
    const struct command how = {.machine = sim_node_add(run->sim, "10.0.6.1"), .arena = run->arena};
    struct moving m;

    begin(&m, run, NULL);
    append(&m, false);
    script_set_broker_config(m.client, 0, THROTTLE, "10");
    (void)script_try_move(m.client, 0, &sole, "/a");
    script_sleep(m.client, (uint64_t)10 * SECOND_US);
    sim_disk_fault_add(
        m.disks[0][0],
        &(struct sim_disk_fault){
            .op = SIM_DISK_WRITE, .nth = 1, .for_ever = true, .slow_us = (uint64_t)60 * SECOND_US});
    const struct command_result r =
        command_run(&how, "topic trim " SOLE " --to 1 --yes -b 10.0.0.1");

    SCENARIO_CHECK(r.status == 0 && strstr(r.err, "waiting for") != NULL, "%s", r.err);
    SCENARIO_CHECK(directory_status(m.stage.brokers[0].node, 1).is_offline,
                   "the hang is not reported");
    sim_disk_faults_clear(m.disks[0][0]);
    script_sleep(m.client, (uint64_t)120 * SECOND_US);
    append(&m, false);
    script_client_end(m.client);
}

static void trim_and_check(struct moving *m, int64_t offset)
{
    const enum kafka_error e = script_try_trim(m->client, 0, SOLE, offset);

    SCENARIO_CHECK(e == KAFKA_NONE, "the trim fails with error %d", e);
    for (int i = 0; i < 2; i++) {
        check_starts_of_moves(m->disks[0][i], SOLE, offset);
    }
}

static void begin_slow_move(struct moving *m, struct scenario_run *run)
{
    begin(m, run, NULL);
    while (m->end < 60) {
        append(m, false);
    }
    script_set_broker_config(m->client, 0, THROTTLE, "10000");
    (void)script_try_move(m->client, 0, &sole, "/a");
    script_sleep(m->client, (uint64_t)3 * SECOND_US);
}

static void delay(struct sim_disk *disk, enum sim_disk_op op, const char *path_part)
{
    sim_disk_fault_add(disk,
                       &(struct sim_disk_fault){
                           .op = op, .path_part = path_part, .nth = 1, .slow_us = SECOND_US / 2});
}

/* A simulated job takes effect at once, so only a slow failure keeps the folder's name for a while. */
static void refuse_rename(struct sim_disk *disk, const char *path_part, bool for_ever)
{
    sim_disk_fault_add(disk, &(struct sim_disk_fault){.op = SIM_DISK_RENAME,
                                                      .path_part = path_part,
                                                      .nth = 1,
                                                      .for_ever = for_ever,
                                                      .err = ERR_NOSPACE,
                                                      .slow_us = SECOND_US / 4});
}

SCENARIO(log_dir_moves_hold_a_trim_until_a_cancelled_copy_is_gone, SIM_FEW_SEEDS)
{
    struct moving m;

    begin_slow_move(&m, run);
    if (run->seed % 3 == 0) { /* a piece is still being written */
        delay(m.disks[0][0], SIM_DISK_WRITE, "-future/");
        script_sleep(m.client, SECOND_US / 4);
    } else if (run->seed % 3 == 1) {
        refuse_rename(m.disks[0][0], "-future", false);
    } else { /* a full disk keeps the name until the files are removed */
        refuse_rename(m.disks[0][0], "-future", true);
    }
    (void)script_try_move(m.client, 0, &sole, "/b");
    trim_and_check(&m, 5);
    script_client_end(m.client);
}

static bool has_arrived(void *stage)
{
    return place_of(replica(CONTAINER_OF(stage, struct moving, stage))) == 0;
}

SCENARIO(log_dir_moves_hold_a_trim_until_the_source_is_gone, SIM_FEW_SEEDS)
{
    struct moving m;

    begin_slow_move(&m, run);
    refuse_rename(m.disks[0][1], "-left", false);
    SCENARIO_CHECK(sim_run_until(run->sim, has_arrived, &m.stage, PATIENCE_US),
                   "the move does not end");
    trim_and_check(&m, 5);
    script_client_end(m.client);
}

SCENARIO(log_dir_moves_continue_without_the_old_copy_after_a_restart, SIM_FEW_SEEDS)
{
    struct moving m;

    begin_slow_move(&m, run);
    struct sim_disk *target = m.disks[0][0];

    node_stop_begin(m.stage.brokers[0].node);
    cluster_stage_stop_end(&m.stage, 0);
    (void)sim_node_restart(m.stage.brokers[0].machine);
    delay(m.disks[0][1], SIM_DISK_SYNC_DIR, "/" SOLE); /* the move prepares its source first */
    if (run->seed % 2 == 1) {
        sim_disk_fault_add(target, &(struct sim_disk_fault){.op = SIM_DISK_RENAME,
                                                            .path_part = "-future",
                                                            .nth = 1,
                                                            .err = ERR_NOSPACE});
    }
    SCENARIO_CHECK(cluster_stage_up(&m.stage, 0), "no startup");
    (void)script_try_move(m.client, 0, &sole, "/nowhere"); /* ends the old connection */
    trim_and_check(&m, 5);
    wait_for_moves(&m);
    SCENARIO_CHECK(has_arrived(&m.stage), "the move does not continue: %s",
                   directory_move_status(replica(&m)).error);
    script_client_end(m.client);
}

SCENARIO(log_dir_moves_give_up_a_disk_that_keeps_a_cancelled_copy, SIM_FEW_SEEDS)
{
    struct moving m;

    begin_slow_move(&m, run);
    refuse_rename(m.disks[0][0], "-future", true);
    sim_disk_fault_add(m.disks[0][0], &(struct sim_disk_fault){.op = SIM_DISK_UNLINK,
                                                               .path_part = "-future/",
                                                               .nth = 1,
                                                               .for_ever = true,
                                                               .err = ERR_IO});
    (void)script_try_move(m.client, 0, &sole, "/b");
    for (int i = 0; script_try_trim(m.client, 0, SOLE, 5) != KAFKA_NONE; i++) {
        SCENARIO_CHECK(i < 10, "the trim never succeeds");
    }
    SCENARIO_CHECK(directory_status(m.stage.brokers[0].node, 1).is_offline,
                   "an online disk has trimmed records");
    script_client_end(m.client);
}

SCENARIO(log_dir_moves_remove_the_copy_of_a_lost_source_with_its_replica, SIM_FEW_SEEDS)
{
    const struct command how = {.machine = sim_node_add(run->sim, "10.0.6.1"), .arena = run->arena};
    struct moving m;

    begin_slow_move(&m, run);
    node_stop_begin(m.stage.brokers[0].node);
    cluster_stage_stop_end(&m.stage, 0);
    restart(&m, 1);
    script_create(m.client, &(struct script_topic){"other", 1, {0}, 1, {NULL}});
    script_sleep(m.client, SECOND_US);
    SCENARIO_CHECK(sim_disk_count_files(m.disks[0][0], "-future/") > 0, "the only copy is removed");
    SCENARIO_CHECK(command_run(&how, "topic delete " SOLE " --yes -b 10.0.0.1").status == 0,
                   "the deletion fails");
    script_sleep(m.client, SECOND_US);
    SCENARIO_CHECK(sim_disk_count_files(m.disks[0][0], "/" SOLE "/") == 0,
                   "the copy outlasts its topic");
    script_client_end(m.client);
}

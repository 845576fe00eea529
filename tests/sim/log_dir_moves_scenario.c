/* tests/sim/log_dir_moves_scenario.c: replicas move between two disks of their broker, while everything fails that can.
 *
 * MODEL    The end of a sole replica, and a file beside its segments. With a disk missing, the replica is offline or continues at its
 *          end. With both disks it has all records, and files on only one. The stage checks the replicated partitions.
 */
#include "broker/partition/directory_moves.h"
#include "storage/scrub.h"
#include "storage/storage_internal.h"
#include "tests/sim/moving_stage.h"
#include "tests/sim/nemesis.h"

enum { OPERATIONS_MAX = 100, ROLLING_SECONDS = 300 };

static void count_record(void *context, const struct script_record *r)
{
    *(int64_t *)context += r->value.len == VALUE_BYTES;
}

static void check_one_copy(struct moving *m)
{
    int64_t count = 0;
    uint64_t size = 0;

    wait_for_moves(m);
    append(m, false);
    script_read_all(
        m->client, &(struct script_reader){.topic = SOLE, .take = count_record, .context = &count});
    const int at = place_of(replica(m));

    SCENARIO_CHECK(count == m->end, "%" PRId64 " of %" PRId64 " records", count, m->end);
    SCENARIO_CHECK(sim_disk_size(m->disks[0][at], extra_file(m), &size) && size == strlen("extra"),
                   "a file was not moved");
    SCENARIO_CHECK(sim_disk_count_files(m->disks[0][!at], "/" SOLE "/") == 0,
                   "a second copy stays");
}

enum fault { POWER, KILL, ERRORS, ONE_ERROR, FULL, HANG, FAULT_COUNT };

static void plan_fault(struct sim_disk *disk, enum fault fault, uint64_t nth)
{
    if (fault == POWER || fault == KILL) {
        (fault == POWER ? sim_disk_crash_in : sim_disk_kill_in)(disk, nth);
        return;
    }
    sim_disk_fault_add(
        disk, &(struct sim_disk_fault){.op = SIM_DISK_ANY,
                                       .nth = nth,
                                       .for_ever = fault == ERRORS || fault == HANG,
                                       .err = fault == HANG   ? OK
                                              : fault == FULL ? ERR_NOSPACE
                                                              : ERR_IO,
                                       .slow_us = fault == HANG ? (uint64_t)10 * SECOND_US : 0});
}

/* Returns false if the move ended before that operation. */
static bool move_with_fault(struct moving *m, enum fault fault, bool hits_target, uint64_t nth)
{
    const int from = place_of(replica(m)), first = (int)sim_random_below(m->stage.random, 2);
    struct sim_disk *disk = m->disks[0][from ^ hits_target];
    const uint64_t before = sim_disk_op_count(disk);

    sim_note(m->stage.run->sim, "fault %d at operation %" PRIu64 " of %s", fault, nth,
             paths[from ^ hits_target]);
    plan_fault(disk, fault, nth);
    (void)script_try_move(m->client, 0, &sole, paths[!from]);
    if (fault == HANG && !sim_run_until(m->stage.run->sim, is_over, &m->stage, PATIENCE_US / 6)) {
        sim_disk_faults_clear(disk);
    }
    wait_for_moves(m);
    const bool was_hit = sim_disk_op_count(disk) >= before + nth;

    sim_disk_crash_in(disk, 0);
    script_sleep(m->client, SECOND_US / 10);
    if (fault > KILL && hits_target && place_of(replica(m)) == from) {
        append(m, true);
    }
    for (int i = 0; i < 2; i++) {
        restart(m, first ^ i);
        append(m, true);
    }
    restart(m, -1);
    check_one_copy(m);
    return was_hit;
}

static void sweep(struct scenario_run *run, enum fault fault)
{
    static const char *const impatient[] = {"log.dir.failure.timeout.ms", "4000", NULL};
    struct moving m;

    begin(&m, run, impatient);
    /* Hangs take long, and the log gains segments meanwhile. */
    const uint64_t step = fault == HANG ? sim_random_range(m.stage.random, 3, 5) : 1;

    for (int hits_target = 0; hits_target < 2; hits_target++) {
        for (uint64_t nth = 1; move_with_fault(&m, fault, hits_target, nth); nth += step) {
            SCENARIO_CHECK(nth < OPERATIONS_MAX, "a move takes too many operations");
            /* Otherwise each round could add more operations to a move than the sweep advances. */
            if (sim_now(run->sim) > (uint64_t)ROLLING_SECONDS * SECOND_US) {
                script_set_topic_config(m.client, SOLE, "segment.ms", "86400000");
            }
        }
    }
    script_client_end(m.client);
}

SCENARIO(log_dir_moves_survive_every_crash, SIM_FEW_SEEDS)
{
    sweep(run, (enum fault)(run->seed % ERRORS));
}

SCENARIO(log_dir_moves_survive_every_disk_fault, SIM_FEW_SEEDS)
{
    sweep(run, (enum fault)(ERRORS + run->seed % (FAULT_COUNT - ERRORS)));
}

SCENARIO(log_dir_moves_refuse_no_append, SIM_FEW_SEEDS)
{
    struct moving m;

    begin(&m, run, NULL);
    for (int i = 0; i < 20; i++) {
        (void)script_try_move(m.client, 0, &sole, paths[i % 2]);
        for (uint64_t n = sim_random_below(m.stage.random, 12); n > 0; n--) {
            append(&m, false);
        }
        script_sleep(m.client, sim_random_below(m.stage.random, SECOND_US / 50));
        if (i % 4 == 3) {
            node_stop_begin(m.stage.brokers[0].node);
            cluster_stage_stop_end(&m.stage, 0);
            restart(&m, -1);
        }
    }
    wait_for_moves(&m);
    restart(&m, -1);
    check_one_copy(&m);
    script_client_end(m.client);
}

SCENARIO(log_dir_moves_report_an_unreadable_segment, SIM_FEW_SEEDS)
{
    static const char *const unscrubbed[] = {"weir.scrub.rate", "0", NULL};
    struct moving m;

    begin(&m, run, unscrubbed);
    node_stop_begin(m.stage.brokers[0].node);
    cluster_stage_stop_end(&m.stage, 0);
    restart(&m, -1);
    sim_disk_fault_add(
        m.disks[0][1],
        &(struct sim_disk_fault){
            .op = SIM_DISK_READ, .path_part = ".log", .nth = 1, .for_ever = true, .err = ERR_IO});
    (void)script_try_move(m.client, 0, &sole, "/a");
    wait_for_moves(&m);
    script_sleep(m.client, (uint64_t)10 * SECOND_US);
    SCENARIO_CHECK(place_of(replica(&m)) == 1 && plog_has_corruption(replica(&m)->log),
                   "a replica that a move cannot read is not marked as corrupt");
    script_sleep(m.client, sim_random_below(m.stage.random, (uint64_t)60 * SECOND_US));
    sim_disk_faults_clear(m.disks[0][1]);
    if (run->seed % 2 == 0) {
        (void)script_try_move(m.client, 0, &sole, "/a");
    }
    script_sleep(m.client, (uint64_t)100 * SECOND_US);
    SCENARIO_CHECK(!plog_has_corruption(replica(&m)->log),
                   "a sole replica stays corrupt, although it can be read again");
    check_one_copy(&m);
    script_client_end(m.client);
}

SCENARIO(log_dir_moves_give_up_on_a_full_or_slow_target, SIM_FEW_SEEDS)
{
    struct moving m;

    begin(&m, run, NULL);
    for (int is_slow = 0; is_slow < 2; is_slow++) {
        sim_disk_fill(m.disks[0][0], is_slow ? 0 : 97);
        sim_disk_fault_add(m.disks[0][0], &(struct sim_disk_fault){
                                              .op = SIM_DISK_READ,
                                              .path_part = "/extra",
                                              .nth = 1,
                                              .for_ever = true,
                                              .slow_us = is_slow ? (uint64_t)9 * SECOND_US : 0});
        (void)script_try_move(m.client, 0, &sole, "/a");
        wait_for_moves(&m);
        const struct directory_move_status s = directory_move_status(replica(&m));

        SCENARIO_CHECK(strstr(s.error, is_slow ? "too slow" : "free space") != NULL, "%s", s.error);
        sim_disk_faults_clear(m.disks[0][0]);
        script_sleep(m.client, (uint64_t)10 * SECOND_US);
        check_one_copy(&m);
    }
    script_client_end(m.client);
}

static bool has_forget(struct bytes group)
{
    struct journal_group g;
    struct journal_entry e;

    if (journal_group_read(group, &g) != OK) {
        return false;
    }
    while (journal_entry_next(&g.entries, &e) == OK) {
        if (e.kind == JOURNAL_FORGET) {
            return true;
        }
    }
    return false;
}

static void corrupt_forgets(struct sim_disk *disk)
{
    struct buf names, file;

    buf_init(&names, SIZE_MAX / 2);
    buf_init(&file, SIZE_MAX / 2);
    SCENARIO_CHECK(sim_disk_files(disk, &names) == OK, "no list of files");
    for (size_t at = 0; at < names.len; at += strlen((const char *)names.at + at) + 1) {
        const char *path = (const char *)names.at + at;

        buf_reset(&file);
        SCENARIO_CHECK(strstr(path, ".journal") == NULL || sim_disk_peek(disk, path, &file) == OK,
                       "cannot read %s", path);
        for (size_t block = 0; block < file.len; block += JOURNAL_BLOCK_BYTES) {
            if (has_forget(bytes_slice(buf_view(&file), block, file.len))) {
                (void)sim_disk_flip(disk, path, block + JOURNAL_GROUP_HEADER_BYTES, 1);
            }
        }
    }
    buf_deinit(&file);
    buf_deinit(&names);
}

/* Large appends bypass the journal, whose old entries then say where the log ends. */
SCENARIO(log_dir_moves_return_to_an_old_journal, SIM_FEW_SEEDS)
{
    static const char *const settings[] = {"weir.stream.bytes", "1", NULL};
    struct moving m;

    begin(&m, run, settings);
    for (int to = 0; to < 2; to++) {
        for (int i = 0; i < 10; i++) {
            append(&m, false);
        }
        (void)script_try_move(m.client, 0, &sole, paths[to]);
        wait_for_moves(&m);
        SCENARIO_CHECK(place_of(replica(&m)) == to, "the move has failed");
    }
    corrupt_forgets(m.disks[0][1]);
    if (run->seed % 2 == 1) { /* also in the directory that it has just left */
        corrupt_forgets(m.disks[0][0]);
    }
    restart(&m, -1);
    check_one_copy(&m);
    script_client_end(m.client);
}

SCENARIO(log_dir_moves_give_up_on_an_old_journal_that_stays, SIM_FEW_SEEDS)
{
    struct moving m;

    begin(&m, run, NULL);
    sim_disk_fault_add(m.disks[0][0], &(struct sim_disk_fault){.op = SIM_DISK_UNLINK,
                                                               .path_part = ".journal",
                                                               .nth = 1,
                                                               .for_ever = true,
                                                               .err = ERR_IO});
    (void)script_try_move(m.client, 0, &sole, "/a");
    wait_for_moves(&m);
    const struct directory_move_status s = directory_move_status(replica(&m));

    SCENARIO_CHECK(strstr(s.error, "old journal") != NULL, "the move ends with '%s'", s.error);
    check_one_copy(&m);
    script_client_end(m.client);
}

SCENARIO(log_dir_moves_pass_one_that_falls_behind, SIM_FEW_SEEDS)
{
    const struct script_topic idle = {"idle", 8, {0}, 1, {NULL}};
    struct moving m;

    begin(&m, run, NULL);
    script_create(m.client, &idle);
    script_set_broker_config(m.client, 0, THROTTLE, "100");
    (void)script_try_move(m.client, 0, &sole, "/a");
    (void)script_try_move(m.client, 0, &idle, "/a");
    for (int seconds = 0; directory_move_status(replica(&m)).error[0] == '\0'; seconds += 5) {
        SCENARIO_CHECK(seconds < 2000, "the move never ends");
        for (int32_t i = 0; seconds == 300 && i < idle.partitions; i++) {
            SCENARIO_CHECK(place_of(script_replica(m.client, 0, idle.name, i)) == 0,
                           "a move still waits");
        }
        append(&m, false);
        script_sleep(m.client, (uint64_t)5 * SECOND_US);
    }
    script_sleep(m.client, (uint64_t)5 * SECOND_US);
    check_one_copy(&m);
    script_client_end(m.client);
}

/* Elections truncate logs that are being copied, and reassignments remove them. */
SCENARIO(log_dir_moves_keep_votes_and_records, SIM_FEW_SEEDS)
{
    const struct script_topic busy = {.name = NODE_TOPIC, .partitions = NODE_TOPIC_PARTITIONS};
    struct moving m = {
        .stage = {
            .run = run, .count = BROKERS_MAX, .pause_us_max = SECOND_US / 2, .starting = starting}};

    m.client = script_client_begin(&m.stage);
    script_set_broker_config(m.client, 0, THROTTLE, "4000");
    struct nemesis *nemesis =
        cluster_stage_nemesis(&m.stage, (uint64_t)2 * SECOND_US, (uint64_t)2 * SECOND_US);

    for (int i = 0; i < 100; i++) {
        (void)script_try_move(m.client, i % BROKERS_MAX, &busy,
                              paths[sim_random_below(m.stage.random, 2)]);
        script_sleep(m.client, sim_random_below(m.stage.random, SECOND_US / 3));
        if (i % 40 == 39) {
            cluster_stage_move(&m.stage);
        }
    }
    nemesis_calm(nemesis);
    cluster_stage_check(&m.stage);
    cluster_stage_blackout(&m.stage);
    cluster_stage_read_again(&m.stage);
    cluster_stage_check(&m.stage);
    nemesis_free(nemesis);
    script_client_end(m.client);
}

static bool has_copied(void *stage)
{
    return directory_move_status(replica(CONTAINER_OF(stage, struct moving, stage))).bytes >
           VALUE_BYTES;
}

static enum err accept_batch(void *context, struct bytes batch)
{
    (void)context;
    (void)batch;
    return OK;
}

/* The copy has a part of a deposed leader's last batch, which the next leader replaces. */
SCENARIO(log_dir_moves_follow_a_truncation, SIM_FEW_SEEDS)
{
    const struct script_topic topic = {
        SOLE, 1, {0, 1, 2}, BROKERS_MAX, {"segment.ms", "600000", NULL}};
    struct moving m = {.stage = {.run = run, .count = BROKERS_MAX, .starting = starting}};

    m.client = script_client_begin(&m.stage);
    script_set_broker_config(m.client, 0, THROTTLE, "2000");
    (void)script_try_move(m.client, 0, &topic, "/a");
    script_create(m.client, &topic);
    script_sleep(m.client, SECOND_US);
    for (int i = 1; i < BROKERS_MAX; i++) {
        sim_net_cut_both(m.stage.brokers[0].machine, m.stage.brokers[i].machine);
    }
    (void)script_produce(m.client, 0, &(struct script_batch){SOLE, 0, 1, VALUE_BYTES, 50});
    (void)script_try_move(m.client, 0, &topic, "/b");
    SCENARIO_CHECK(cluster_stage_wait(&m.stage, has_copied, PATIENCE_US), "nothing is copied");
    script_sleep(m.client, (uint64_t)5 * SECOND_US);
    (void)script_produce(m.client, script_leader(m.client, SOLE, 0),
                         &(struct script_batch){SOLE, 0, -1, VALUE_BYTES, 1});
    sim_net_heal_all(run->sim);
    wait_for_moves(&m);
    script_sleep(m.client, SECOND_US);
    cluster_stage_power_cut(&m.stage, 0);
    const struct plog *log = replica(&m)->log;

    SCENARIO_CHECK(place_of(replica(&m)) == 1 && plog_end(log) == 1 && plog_state(log) == OK &&
                       plog_scan(replica(&m)->log, 0, accept_batch, NULL) == OK,
                   "the copy is corrupt");
    script_client_end(m.client);
}

static int count_on_a(const struct moving *m, const struct script_topic *t)
{
    int count = 0;

    script_sleep(m->client, (uint64_t)20 * SECOND_US);
    for (int32_t i = 0; i < t->partitions; i++) {
        count += place_of(script_replica(m->client, 0, t->name, i)) == 0;
    }
    return count;
}

SCENARIO(log_dir_moves_even_out_disks, SIM_FEW_SEEDS)
{
    static const char *const settings[] = {"weir.balancer.interval.ms", "1000",
                                           "weir.balancer.skew.ms", "30000", NULL};
    const struct script_topic large = {"large", 8, {0}, 1, {NULL}};
    struct moving m;

    begin(&m, run, settings);
    script_set_broker_config(m.client, 0, "cordoned.log.dirs", "/data0");
    (void)script_try_move(m.client, 0, &large, "/a");
    script_create(m.client, &large);
    for (int32_t i = 0; i < 4 * large.partitions; i++) {
        (void)script_produce(m.client, 0, &(struct script_batch){"large", i / 4, -1, 900000, 1});
    }
    (void)script_try_move(m.client, 0, &(struct script_topic){.name = "large", .partitions = 1},
                          "/a");
    script_set_broker_config(m.client, 0, "weir.balancer.enable", "false");
    for (int i = 0; i < 2; i++) {
        sim_disk_capacity_set(m.disks[0][i], 100 << 20);
    }
    SCENARIO_CHECK(count_on_a(&m, &large) + count_on_a(&m, &large) == 16,
                   "it moves while it is off");
    script_set_broker_config(m.client, 0, "weir.balancer.enable", "true");
    SCENARIO_CHECK(count_on_a(&m, &large) == 8, "it does not wait for lasting skew");
    const int left = count_on_a(&m, &large);

    SCENARIO_CHECK(count_on_a(&m, &large) == left, "it keeps moving");
    const int64_t gap = (int64_t)(sim_disk_used(m.disks[0][0]) - sim_disk_used(m.disks[0][1]));

    /* The journals count too, so the number of replicas that stay varies. */
    SCENARIO_CHECK(gap > -(8 << 20) && (gap < 8 << 20 || left == 1),
                   "%d stay, and %" PRId64 " more bytes", left, gap);
    SCENARIO_CHECK(place_of(script_replica(m.client, 0, "large", 0)) == 0, "it undoes a placement");
    script_client_end(m.client);
}

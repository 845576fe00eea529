/* tests/unit/deferred_test.c: a startup without room for the journal's records leaves logs offline, and opens them later. */
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/unit/store_work.h"

enum { METADATA = 0, DISK_BYTES = 256 << 20, BATCHES = 25, VALUE_BYTES = 8000, CRASH_OPS = 70 };

enum lack { LACK_BYTES, LACK_FILES };

static enum err append(struct storage_host *h, int log, int bytes)
{
    return storage_append(h, log,
                          &(struct storage_sent){.records = 1,
                                                 .value_bytes = bytes,
                                                 .timestamp = 1000 + h->logs[log].model.end,
                                                 .epoch = MAX(plog_epoch(h->logs[log].log), 0),
                                                 .producer = -1});
}

static void pass_seconds(struct storage_host *h, int seconds)
{
    for (int i = 0; i < seconds; i++) {
        sim_run_for(h->sim, 1000000);
        storage_settle(h);
    }
}

static void accepts(struct storage_host *h, int log)
{
    CHECK_OK(append(h, log, 10));
    storage_settle(h);
    CHECK_EQ(plog_durable_end(h->logs[log].log), h->logs[log].model.end);
}

static int offline_count(const struct storage_host *h)
{
    int count = 0;

    for (int i = 0; i < STORAGE_LOGS; i++) {
        count += h->logs[i].log != NULL && !plog_is_known(h->logs[i].log);
    }
    return count;
}

/* All records are only in the journal. The last group is small. */
static struct storage_host *host_new(struct sim **sim, uint64_t seed, int cores)
{
    struct sim_profile profile = work_rough();
    struct storage_host *h = work_host(sim, seed, &profile);

    h->bypass_bytes = 0;
    h->journal_file_bytes = 416 << 10;
    h->memory_bytes = 16 << 20;
    for (int i = 0; i < STORAGE_LOGS; i++) {
        h->logs[i].settings.segment_bytes = 1 << 20;
    }
    sim_disk_capacity_set(sim_node_disk(h->node), DISK_BYTES);
    CHECK_OK(storage_start(h, cores));
    for (int log = 1; log < STORAGE_LOGS; log++) {
        for (int i = 0; i < BATCHES; i++) {
            CHECK_OK(append(h, log, VALUE_BYTES));
        }
        storage_settle(h);
    }
    accepts(h, METADATA);
    CHECK(!work_has_file(h, ".log"));
    return h;
}

/* Another program takes all free space, and all that the reserves of the cores would free. */
static void fill(struct storage_host *h, enum lack lack)
{
    static const char *const reserves[] = {"/data/reserve-0", "/data/reserve-1"};
    struct sim_disk *d = sim_node_disk(h->node);

    for (size_t i = 0; i < COUNT_OF(reserves); i++) {
        (void)env_unlink(h->env, reserves[i]);
    }
    CHECK_OK(env_sync_dir(h->env, "/data"));
    if (lack == LACK_BYTES) {
        sim_disk_capacity_set(d, sim_disk_used(d));
    } else {
        sim_disk_free_files_set(d, 0);
    }
}

static void make_room(struct storage_host *h)
{
    sim_disk_capacity_set(sim_node_disk(h->node), DISK_BYTES);
    sim_disk_free_files_set(sim_node_disk(h->node), UINT64_MAX);
}

static struct storage_host *start_on_full_disk(struct sim **sim, uint64_t seed, enum lack lack)
{
    struct storage_host *h = host_new(sim, seed, 1 + (int)(seed % 2));

    fill(h, lack);
    h->logs_may_fail = true;
    CHECK_OK(storage_crash_and_restart(h, 1 + (int)(seed / 2 % 2), seed % 3 == 0));
    CHECK(offline_count(h) > 0);
    return h;
}

static void check_online(struct storage_host *h)
{
    pass_seconds(h, 5);
    CHECK_EQ(offline_count(h), 0);
    h->logs_may_fail = false;
    storage_check(h);
    CHECK(!work_has_file(h, "/journal/1-"));
    for (int log = 0; log < STORAGE_LOGS; log++) {
        accepts(h, log);
    }
    CHECK_OK(storage_crash_and_restart(h, 2, true));
    storage_check(h);
}

TEST(logs_without_room_stay_offline_through_restarts_and_come_online_by_themselves)
{
    for (uint64_t seed = 1; seed <= 16; seed++) {
        struct sim *sim;
        struct storage_host *h = start_on_full_disk(&sim, seed, seed > 8 ? LACK_FILES : LACK_BYTES);
        const int last = STORAGE_LOGS - 1;
        uint64_t ticket;
        int64_t next;

        pass_seconds(h, 3);
        CHECK_ERR(append(h, last, 10), ERR_NOSPACE);
        CHECK_ERR(storage_read(h, last, 0, 1000, &next), ERR_IO);
        CHECK_ERR(plog_note_set(h->logs[last].log, BYTES("vote"), &ticket), ERR_NOSPACE);
        for (int i = 0; i < 10; i++) {
            accepts(h, METADATA);
            pass_seconds(h, 1);
        }
        if (seed % 4 == 1) {
            CHECK_ERR(storage_stop(h), ERR_NOSPACE);
            CHECK_OK(storage_start(h, 2));
        } else if (seed % 4 > 1) {
            CHECK_OK(storage_crash_and_restart(h, 1, seed % 4 == 2));
        }
        accepts(h, METADATA);
        make_room(h);
        check_online(h);
        work_end(h, sim);
    }
}

TEST(a_crash_at_any_point_while_offline_logs_are_opened_loses_nothing)
{
    for (uint64_t op = 1; op <= CRASH_OPS; op++) {
        struct sim *sim;
        struct storage_host *h = start_on_full_disk(&sim, op, op % 5 < 2 ? LACK_FILES : LACK_BYTES);
        struct sim_disk *d = sim_node_disk(h->node);

        accepts(h, METADATA);
        make_room(h);
        (op % 3 == 0 ? sim_disk_kill_in : sim_disk_crash_in)(d, op);
        pass_seconds(h, 4);
        sim_disk_crash_in(d, 0);
        CHECK_OK(storage_crash_and_restart(h, 1, op % 3 != 0));
        check_online(h);
        work_end(h, sim);
    }
}

TEST(deleting_the_offline_logs_frees_the_old_journal_files)
{
    for (uint64_t seed = 1; seed <= 4; seed++) {
        struct sim *sim;
        struct storage_host *h = start_on_full_disk(&sim, seed, LACK_FILES);

        for (uint64_t i = 0; i < seed; i++) { /* perhaps while a helper tries to open them */
            (void)storage_turn(h);
        }
        for (int log = 1; log < STORAGE_LOGS; log++) {
            plog_delete(h->logs[log].log);
            h->logs[log].log = NULL;
        }
        pass_seconds(h, 3);
        CHECK(!work_has_file(h, "/journal/1-"));
        accepts(h, METADATA);
        work_end(h, sim);
    }
}

TEST(an_offline_log_whose_files_fail_later_does_not_hold_up_the_others)
{
    static const enum sim_disk_op ops[] = {SIM_DISK_WRITE, SIM_DISK_SYNC};

    for (size_t i = 0; i < COUNT_OF(ops); i++) {
        struct sim *sim;
        struct storage_host *h = start_on_full_disk(&sim, 1 + i, LACK_FILES);

        sim_disk_fault_add(
            sim_node_disk(h->node),
            &(struct sim_disk_fault){
                .op = ops[i], .path_part = "A-3/", .nth = 1, .for_ever = true, .err = ERR_IO});
        make_room(h);
        pass_seconds(h, 5);
        CHECK_ERR(plog_state(h->logs[3].log), ERR_IO);
        CHECK(!work_has_file(h, "/journal/1-"));
        accepts(h, 2);
        sim_disk_faults_clear(sim_node_disk(h->node));
        CHECK_OK(storage_crash_and_restart(h, 1, true));
        check_online(h);
        work_end(h, sim);
    }
}

TEST(old_journal_files_that_cannot_be_removed_later_keep_the_new_ones)
{
    struct sim *sim;
    struct storage_host *h = start_on_full_disk(&sim, 2, LACK_FILES);

    sim_disk_fault_add(sim_node_disk(h->node),
                       &(struct sim_disk_fault){
                           .op = SIM_DISK_UNLINK, .path_part = "/1-0-", .nth = 1, .err = ERR_IO});
    accepts(h, METADATA);
    make_room(h);
    pass_seconds(h, 5);
    CHECK_ERR(append(h, 1, 10), ERR_IO);
    CHECK_ERR(append(h, 2, 10), ERR_IO);
    storage_check(h);
    CHECK_OK(storage_crash_and_restart(h, 1, true));
    check_online(h);
    work_end(h, sim);
}

/* Inodes run short while the broker runs. New logs must leave some for the journal. */
TEST(new_logs_do_not_take_the_last_inodes)
{
    struct sim *sim;
    struct storage_host *h = host_new(&sim, 1, 1);

    sim_disk_free_files_set(sim_node_disk(h->node), 6);
    for (int log = 1; log < STORAGE_LOGS; log++) {
        flush_want(h->logs[log].log);
    }
    for (int i = 0; i < 80; i++) { /* more than one journal file */
        accepts(h, METADATA);
        pass_seconds(h, i % 8 == 0);
    }
    CHECK_ERR(append(h, 1, 10), ERR_NOSPACE);
    make_room(h);
    pass_seconds(h, 3);
    accepts(h, 1);
    storage_check(h);
    work_end(h, sim);
}

TEST(first_checkpoints_do_not_take_the_last_inodes)
{
    enum { FREE_FILES = 6 };
    struct sim *sim;
    struct storage_host *h = host_new(&sim, 1, 1);
    struct env_disk_space space;

    CHECK_OK(storage_crash_and_restart(h, 1, false)); /* segments without checkpoints */
    storage_settle(h);
    sim_disk_free_files_set(sim_node_disk(h->node), FREE_FILES);
    for (int log = 1; log < STORAGE_LOGS; log++) {
        CHECK_OK(checkpoint_take(h->logs[log].log));
        flush_want(h->logs[log].log);
    }
    pass_seconds(h, 5);
    CHECK_OK(env_space(h->env, "/data", &space));
    CHECK(space.free_files >= FREE_FILES);
    accepts(h, METADATA);
    work_end(h, sim);
}

TEST(logs_that_all_fit_are_not_left_offline)
{
    struct sim *sim;
    struct storage_host *h = host_new(&sim, 1, 1);

    CHECK_OK(storage_crash_and_restart(h, 1, false));
    for (int log = 0; log < STORAGE_LOGS; log++) {
        CHECK_OK(append(h, log, VALUE_BYTES));
    }
    storage_settle(h);
    fill(h, LACK_FILES);
    sim_disk_free_files_set(sim_node_disk(h->node), 6);
    CHECK_OK(storage_crash_and_restart(h, 1, false));
    CHECK_EQ(offline_count(h), 0);
    storage_check(h);
    work_end(h, sim);
}

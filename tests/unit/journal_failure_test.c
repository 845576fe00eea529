/* tests/unit/journal_failure_test.c: after a failed write or fsync, the journal continues in another file. */
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/unit/store_work.h"

enum { STEP_US = 500, STEPS = 200, BYSTANDER = 4, CRASH_OPS = 24 };

static const enum sim_disk_op ops[] = {SIM_DISK_WRITE, SIM_DISK_SYNC};

static enum err append(struct storage_host *h, int log, int bytes, bool wants_written)
{
    return storage_append(h, log,
                          &(struct storage_sent){.records = 1,
                                                 .value_bytes = bytes,
                                                 .timestamp = 1000 + h->logs[log].model.end,
                                                 .epoch = MAX(plog_epoch(h->logs[log].log), 0),
                                                 .producer = -1,
                                                 .wants_written = wants_written});
}

static void pass_seconds(struct storage_host *h, int seconds)
{
    for (int i = 0; i < seconds; i++) {
        sim_run_for(h->sim, 1000000);
        storage_settle(h);
    }
}

static void fail_journal(struct storage_host *h, enum sim_disk_op op, uint64_t nth, bool for_ever)
{
    sim_disk_fault_add(
        sim_node_disk(h->node),
        &(struct sim_disk_fault){
            .op = op, .path_part = ".journal", .nth = nth, .for_ever = for_ever, .err = ERR_IO});
}

static void check_all_accept(struct storage_host *h)
{
    for (int i = 0; i < STORAGE_LOGS; i++) {
        CHECK_OK(append(h, i, 10, false));
        storage_settle(h);
        CHECK_EQ(plog_durable_end(h->logs[i].log), h->logs[i].model.end);
    }
}

TEST(one_journal_failure_is_never_seen_by_logs_outside_the_failed_group)
{
    for (uint64_t seed = 1; seed <= 16; seed++) {
        struct sim *sim;
        struct storage_host *h = work_host(&sim, seed, NULL);

        CHECK_OK(storage_start(h, 1));
        work_script(h);
        fail_journal(h, ops[seed / 4 % 2], 1, false);
        CHECK_OK(append(h, 0, 100, seed > 8));
        for (int i = 0; i < STEPS; i++) {
            (void)storage_turn(h);
            CHECK_OK(plog_state(h->logs[BYSTANDER].log));
            sim_run_for(sim, STEP_US);
        }
        CHECK_EQ(sim_disk_fault_count(sim_node_disk(h->node)), 1);
        CHECK(!h->logs[BYSTANDER].failed);
        check_all_accept(h);
        CHECK_OK(storage_stop(h));
        CHECK_OK(storage_start(h, 1));
        storage_check(h);
        work_end(h, sim);
    }
}

static bool is_running(const struct storage_host *h)
{
    return sim_node_up(h->node) && !sim_node_crashed(h->node);
}

/* The failed group may be torn, whole or missing afterwards. Newer appends take the offsets that it had. */
static void crash_after_failure(uint64_t seed, uint64_t crash_op)
{
    struct sim_profile profile = work_rough();
    struct sim *sim;
    struct storage_host *h = work_host(&sim, seed, &profile);
    struct sim_disk *d = sim_node_disk(h->node);
    bool power_off = (seed + crash_op) % 3 > 0;

    CHECK_OK(storage_start(h, 1));
    fail_journal(h, ops[seed / 4 % 2], 1 + seed * 5 % 37, false);
    for (int i = 0, planned = 0; i < 10 * STEPS && is_running(h); i++) {
        if (!planned && sim_disk_fault_count(d) > 0) {
            (power_off ? sim_disk_crash_in : sim_disk_kill_in)(d, crash_op);
            planned = 1;
        }
        work_append(h);
        (void)storage_turn(h);
        sim_run_for(sim, STEP_US);
    }
    CHECK_SAYS(!is_running(h), "seed %" PRIu64 ": the journal does not continue: %s", seed,
               err_name(h->stores[0]->journal_err));
    CHECK_OK(storage_crash_and_restart(h, 2, power_off));
    storage_check(h);
    CHECK_OK(storage_crash_and_restart(h, 1, true));
    storage_check(h);
    work_end(h, sim);
}

TEST(a_crash_at_any_point_after_a_journal_failure_loses_nothing)
{
    for (uint64_t seed = 1; seed <= 8; seed++) {
        for (uint64_t op = 1; op <= CRASH_OPS; op++) {
            crash_after_failure(seed + 8 * (op % 4), op);
        }
    }
}

TEST(a_journal_recovers_from_a_short_outage_and_gives_up_in_a_long_one)
{
    for (uint64_t seed = 1; seed <= 8; seed++) {
        struct sim *sim;
        struct storage_host *h = work_host(&sim, seed, NULL);
        struct sim_disk *d = sim_node_disk(h->node);

        CHECK_OK(storage_start(h, 1));
        work_script(h);
        fail_journal(h, ops[seed % 2], 1, true);
        CHECK_OK(append(h, 1, 100, seed > 4));
        pass_seconds(h, 11); /* more attempts than the journal has files */
        CHECK_ERR(append(h, BYSTANDER, 10, false), ERR_IO);
        sim_disk_faults_clear(d);
        pass_seconds(h, 2);
        check_all_accept(h);

        fail_journal(h, ops[seed % 2], 1, true);
        CHECK_OK(append(h, 1, 100, seed > 4));
        pass_seconds(h, 30);
        uint64_t done = sim_disk_op_count(d);
        sim_disk_faults_clear(d);
        pass_seconds(h, 90);
        CHECK_EQ(sim_disk_op_count(d), done);
        CHECK_ERR(append(h, BYSTANDER, 10, false), ERR_IO);
        storage_check(h);
        CHECK_OK(storage_crash_and_restart(h, 1, seed % 3 == 0));
        storage_check(h);
        work_end(h, sim);
    }
}

TEST(rare_journal_failures_never_add_up)
{
    struct sim *sim;
    struct storage_host *h = work_host(&sim, 4, NULL);

    CHECK_OK(storage_start(h, 1));
    for (int i = 0; i < 40; i++) {
        fail_journal(h, ops[i % 2], 1, false);
        CHECK_OK(append(h, 1, 100, i % 3 == 0));
        storage_settle(h);
        sim_disk_faults_clear(sim_node_disk(h->node));
        check_all_accept(h);
        sim_run_for(sim, 61 * UINT64_C(1000000));
    }
    CHECK_EQ(h->stores[0]->journal.shared->files.used.len +
                 h->stores[0]->journal.shared->files.gone.len,
             1);
    storage_check(h);
    work_end(h, sim);
}

/* A reused file whose new header was not written still shows its old entries. They must not reach the quarantine file. */
TEST(a_log_that_fails_together_with_the_journal_keeps_its_records)
{
    for (uint64_t seed = 1; seed <= 60; seed++) {
        struct sim_profile profile = work_forgetful();
        struct sim *sim;
        struct storage_host *h = work_host(&sim, seed * 4, &profile);
        struct sim_disk *d = sim_node_disk(h->node);

        h->logs_may_fail = true;
        CHECK_OK(storage_start(h, 1));
        work_script(h);
        CHECK_OK(append(h, 1, 100, false));
        storage_settle(h);
        CHECK_OK(storage_truncate(h, 1, h->logs[1].model.end - 1));
        fail_journal(h, ops[seed % 2], 1 + seed / 2, false);
        for (int i = 0; i < 10 * STEPS && sim_disk_fault_count(d) == 0; i++) {
            (void)append(h, 1, 3000, false);
            (void)storage_turn(h);
            sim_run_for(sim, STEP_US);
        }
        plog_fail(h->logs[1].log, "a test");
        work_script(h);
        CHECK_OK(plog_state(h->logs[BYSTANDER].log));
        h->logs_may_fail = false;
        CHECK_OK(storage_crash_and_restart(h, 1, true));
        storage_check(h);
        work_end(h, sim);
    }
}

/* tests/unit/portion_test.c: a startup with more replicated logs than one portion of synced files holds. */
#include "storage/recovery/portion.h"

#include "base/env_linux.h"
#include "base/mem.h"
#include "storage/recovery/deferred.h"
#include "storage/recovery/opening.h"
#include "storage/recovery/witness.h"
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/unit/store_work.h"

#include <stdlib.h>
#include <unistd.h>

enum { LOGS = 10, MEMORY_BYTES = 8 << 20, FAILING = 4 };

#define DATA_DIR "/data"

struct many {
    struct sim *sim;
    struct sim_node *node;
    struct env *env;
    struct env_poller *poller;
    struct env_lane *read_lane;
    struct store *store;
    struct plog *logs[LOGS];
};

static enum err open_all(struct many *m, struct store_recovery *r)
{
    TRY(env_poller_new(m->env, &m->poller));
    TRY(env_lane_new(m->env, "read", 1, &m->read_lane));
    struct store_config config = {.env = m->env,
                                  .home = m->poller,
                                  .data_dir = DATA_DIR,
                                  .memory_bytes_max = MEMORY_BYTES,
                                  .files_max = STORE_FILES_MIN,
                                  .erase_delay_us = RETRY_US,
                                  .recovery = r,
                                  .read_lane = m->read_lane};

    expiry_clock_resume(&config.clock, env_now_us(m->env), env_wall_ms(m->env));
    TRY(store_new(&config, &m->store));
    for (int i = 0; i < LOGS; i++) {
        const struct plog_config log = {
            .key = {uuid_random(1, 1), i},
            .topic = BYTES("many"),
            .settings = {.segment_bytes = 1 << 20, .segment_ms = INT32_MAX},
            .role = PLOG_RECORDS};

        TRY(plog_open(m->store, &log, &m->logs[i]));
        CHECK(sim_node_handle_count(m->node) <= STORE_FILES_MIN);
    }
    return OK;
}

/* Ends the process. The next one has opened nothing yet. */
static void end_process(struct many *m, bool power_off)
{
    if (sim_node_up(m->node)) {
        (power_off ? sim_node_power_off : sim_node_kill)(m->node);
    }
    store_free(m->store);
    for (int i = 0; i < LOGS; i++) {
        plog_free(m->logs[i]);
    }
    env_lane_free(m->env, m->read_lane);
    env_poller_free(m->env, m->poller);
    *m = (struct many){.sim = m->sim, .node = m->node, .env = sim_node_restart(m->node)};
}

static enum err start(struct many *m)
{
    struct store_recovery *r;

    TRY(store_recover(m->env, DATA_DIR, &r));
    enum err e = open_all(m, r);
    if (e != OK) {
        store_recover_free(r);
        return e;
    }
    return store_recover_end(r);
}

/* Each log gets a vote and an entry, in the journal only. */
static void elect(struct many *m, uint8_t term)
{
    const struct plog_internal entry = {INTERNAL_TERM_START, BYTES(""), term, 5};
    struct plog_appended at;
    uint64_t ticket = 0;

    for (int i = 0; i < LOGS; i++) {
        CHECK_OK(plog_note_set(m->logs[i], (struct bytes){&term, 1}, &ticket));
        CHECK_OK(plog_append_internal(m->logs[i], &entry, &at));
    }
    m->store->inline_jobs = true;
    commit_start(m->store);
    CHECK(plog_is_durable(m->logs[LOGS - 1], ticket));
}

static void check_term(const struct many *m, uint8_t term)
{
    for (int i = 0; i < LOGS; i++) {
        CHECK_OK(plog_state(m->logs[i]));
        CHECK(!plog_note_lost(m->logs[i]));
        CHECK(bytes_equal(plog_note(m->logs[i]), (struct bytes){&term, 1}));
        CHECK_EQ(plog_bound_last(m->logs[i]).index, term);
    }
}

/* Runs `terms` elections. The last is only in the journals, and the earlier ones are in checkpoints. */
static struct many after_elections(uint64_t seed, uint8_t terms)
{
    const struct sim_profile rough = work_rough();
    struct many m = {.sim = sim_new(seed, &rough)};

    m.node = sim_node_add(m.sim, "10.0.0.1");
    m.env = sim_node_env(m.node);
    for (uint8_t term = 1; term <= terms; term++) {
        CHECK_OK(start(&m));
        elect(&m, term);
        end_process(&m, true);
    }
    return m;
}

/* The second start has no journals. */
static void check_and_free(struct many *m, uint8_t term)
{
    for (int i = 0; i < 2; i++) {
        CHECK_OK(start(m));
        check_term(m, term);
        end_process(m, true);
    }
    sim_free(m->sim);
}

TEST(a_crash_at_any_moment_of_a_startup_with_many_logs_loses_no_vote)
{
    for (uint8_t terms = 1; terms <= 2; terms++) {
        bool crashed = true;
        uint64_t n = 0;

        while (crashed) {
            struct many m = after_elections(++n, terms);
            bool power_off = n % 3 != 0;

            (power_off ? sim_disk_crash_in : sim_disk_kill_in)(sim_node_disk(m.node), n);
            (void)start(&m);
            crashed = sim_node_crashed(m.node);
            if (!crashed) {
                sim_disk_crash_in(sim_node_disk(m.node), 0);
            }
            end_process(&m, power_off);
            check_and_free(&m, terms);
        }
        CHECK_SAYS(n > (uint64_t)5 * LOGS, "%d operations", (int)n);
    }
}

TEST(a_checkpoint_that_fails_at_startup_fails_only_its_log_and_loses_no_vote)
{
    static const enum sim_disk_op ops[] = {SIM_DISK_WRITE, SIM_DISK_SYNC, SIM_DISK_RENAME};

    for (size_t k = 0; k < COUNT_OF(ops); k++) {
        struct many m = after_elections(k + 1, 2);
        const struct sim_disk_fault fault = {
            .op = ops[k], .path_part = "-4/checkpoint", .nth = 1, .for_ever = true, .err = ERR_IO};

        sim_disk_fault_add(sim_node_disk(m.node), &fault);
        CHECK_OK(start(&m));
        for (int i = 0; i < LOGS; i++) {
            CHECK_EQ(plog_state(m.logs[i]), i == FAILING ? ERR_IO : OK);
        }
        sim_disk_faults_clear(sim_node_disk(m.node));
        end_process(&m, true);
        check_and_free(&m, 2);
    }
}

/* Another program can take the space that startup has planned with. */
TEST(a_checkpoint_that_finds_no_space_at_startup_defers_its_log)
{
    struct many m = after_elections(1, 2);
    const struct sim_disk_fault fault = {.op = SIM_DISK_WRITE,
                                         .path_part = "-4/checkpoint",
                                         .nth = 1,
                                         .for_ever = true,
                                         .err = ERR_NOSPACE};

    sim_disk_fault_add(sim_node_disk(m.node), &fault);
    CHECK_OK(start(&m));
    for (int i = 0; i < LOGS; i++) {
        CHECK(plog_is_deferred(m.logs[i]) == (i == FAILING));
    }
    sim_disk_faults_clear(sim_node_disk(m.node));
    m.store->inline_jobs = true;
    m.store->now_us = deferred_deadline_us(m.store);
    deferred_run(m.store);
    CHECK(plog_can_reopen(m.logs[FAILING]));
    end_process(&m, true);
    check_and_free(&m, 2);
}

static void fail_files(const struct many *m, enum sim_disk_op op, const char *path_part, enum err e)
{
    const struct sim_disk_fault fault = {
        .op = op, .path_part = path_part, .nth = 1, .for_ever = true, .err = e};

    sim_disk_fault_add(sim_node_disk(m->node), &fault);
}

static void fail_checkpoints(const struct many *m, enum sim_disk_op op)
{
    sim_disk_faults_clear(sim_node_disk(m->node));
    fail_files(m, op, "-4/checkpoint", ERR_NOSPACE);
}

/* Runs the store's retries a few times. */
static void retry(const struct many *m)
{
    m->store->inline_jobs = true;
    for (int i = 0; i < 3; i++) {
        m->store->now_us = MAX(m->store->now_us, env_now_us(m->env)) + 10 * (uint64_t)RETRY_US;
        store_commit(m->store, m->store->now_us);
    }
}

/* The rename happens after plog_open() has returned, so the log cannot be deferred any more. */
TEST(a_checkpoint_whose_rename_finds_no_space_at_startup_is_written_later)
{
    for (int gets_space = 0; gets_space <= 1; gets_space++) {
        struct many m = after_elections(1, 2);

        fail_checkpoints(&m, SIM_DISK_RENAME);
        CHECK_OK(start(&m));
        retry(&m);
        CHECK_EQ(plog_state(m.logs[FAILING]), ERR_NOSPACE);
        CHECK(m.store->deferred.keeps_journals);
        sim_disk_faults_clear(sim_node_disk(m.node));
        if (gets_space) {
            retry(&m);
            CHECK(!m.store->deferred.keeps_journals);
            CHECK_EQ(m.store->stats.failed_logs, 0);
        }
        end_process(&m, true);
        check_and_free(&m, 2);
    }
}

TEST(deleting_a_log_that_owes_a_checkpoint_releases_the_old_journals)
{
    struct many m = after_elections(1, 2);

    fail_checkpoints(&m, SIM_DISK_RENAME);
    CHECK_OK(start(&m));
    CHECK(m.store->deferred.keeps_journals);
    m.store->inline_jobs = true;
    plog_delete(m.logs[FAILING]);
    m.logs[FAILING] = NULL;
    retry(&m);
    CHECK(!m.store->deferred.keeps_journals);
    end_process(&m, true);
    sim_free(m.sim);
}

/* The log's votes are in the journals of two runs. Returns true if the crash in operation `n` has happened. */
static bool fail_while_checkpoint_is_owed(uint64_t n)
{
    struct many m = after_elections(n, 2);
    struct sim_disk *disk = sim_node_disk(m.node);

    fail_checkpoints(&m, SIM_DISK_RENAME);
    CHECK_OK(start(&m));
    elect(&m, 3);
    sim_disk_faults_clear(disk);
    fail_files(&m, SIM_DISK_WRITE, "-4/checkpoint", ERR_IO);
    (n % 3 != 0 ? sim_disk_crash_in : sim_disk_kill_in)(disk, n);
    retry(&m);
    retry(&m);
    const bool crashed = sim_node_crashed(m.node);

    if (!crashed) {
        sim_disk_crash_in(disk, 0);
        for (int i = 0; i < LOGS; i++) {
            CHECK_EQ(plog_state(m.logs[i]), i == FAILING ? ERR_IO : OK);
        }
    }
    sim_disk_faults_clear(disk);
    end_process(&m, true);
    check_and_free(&m, 3);
    return crashed;
}

TEST(a_log_that_fails_while_it_owes_a_checkpoint_leaves_the_others_writable)
{
    for (uint64_t n = 1; fail_while_checkpoint_is_owed(n); n++) {
    }
}

/* Both logs have their entries in one quarantine file. */
TEST(deleting_a_deferred_log_keeps_the_quarantined_entries_of_another)
{
    for (int deleted = FAILING; deleted <= FAILING + 1; deleted++) {
        const int kept = 2 * FAILING + 1 - deleted;
        struct many m = after_elections(1, 2);

        for (int i = 0; i < 2; i++) {
            end_process(&m, true);
            sim_disk_faults_clear(sim_node_disk(m.node));
            fail_files(&m, SIM_DISK_WRITE, "-4/checkpoint", i == 0 ? ERR_IO : ERR_NOSPACE);
            fail_files(&m, SIM_DISK_WRITE, "-5/checkpoint", i == 0 ? ERR_IO : ERR_NOSPACE);
            CHECK_OK(start(&m));
        }
        m.store->inline_jobs = true;
        plog_delete(m.logs[deleted]);
        m.logs[deleted] = NULL;
        retry(&m);
        sim_disk_faults_clear(sim_node_disk(m.node));
        retry(&m);
        CHECK(plog_can_reopen(m.logs[kept]));
        end_process(&m, true);
        CHECK_OK(start(&m));
        CHECK_OK(plog_state(m.logs[kept]));
        CHECK(bytes_equal(plog_note(m.logs[kept]), BYTES("\2")));
        CHECK_EQ(plog_bound_last(m.logs[kept]).index, 2);
        end_process(&m, true);
        sim_free(m.sim);
    }
}

TEST(a_deferred_log_whose_rename_finds_no_space_stays_deferred)
{
    struct many m = after_elections(1, 2);

    fail_checkpoints(&m, SIM_DISK_WRITE);
    CHECK_OK(start(&m));
    fail_checkpoints(&m, SIM_DISK_RENAME);
    retry(&m);
    CHECK(plog_is_deferred(m.logs[FAILING]) && !plog_can_reopen(m.logs[FAILING]));
    sim_disk_faults_clear(sim_node_disk(m.node));
    retry(&m);
    CHECK(plog_can_reopen(m.logs[FAILING]));
    end_process(&m, true);
    check_and_free(&m, 2);
}

TEST(an_fsync_of_a_checkpoint_that_finds_no_space_at_startup_fails_its_log)
{
    struct many m = after_elections(1, 2);

    fail_checkpoints(&m, SIM_DISK_SYNC);
    CHECK_OK(start(&m));
    sim_disk_faults_clear(sim_node_disk(m.node));
    retry(&m);
    CHECK_EQ(plog_state(m.logs[FAILING]), ERR_IO);
    end_process(&m, true);
    check_and_free(&m, 2);
}

TEST(a_log_whose_folder_is_lost_is_deferred_until_the_loss_can_be_saved)
{
    struct many m = after_elections(1, 1);
    char dir[ENV_PATH_BYTES];

    CHECK_OK(start(&m));
    plog_dir(m.logs[FAILING], dir);
    end_process(&m, false);
    CHECK_OK(remove_dir(m.env, dir, true));
    witness_make(m.env, dir);
    sim_disk_free_files_set(sim_node_disk(m.node), 2);
    CHECK_OK(start(&m));
    CHECK(plog_is_deferred(m.logs[FAILING]));
    sim_disk_free_files_set(sim_node_disk(m.node), UINT64_MAX);
    retry(&m);
    CHECK(plog_can_reopen(m.logs[FAILING]));
    end_process(&m, true);
    sim_free(m.sim);
}

/* Like retry(), but as a running core does it. Returns how many jobs that needed. */
static int retry_on_helpers(const struct many *m)
{
    struct env_event events[2];
    int jobs = 0;

    m->store->inline_jobs = false;
    m->store->now_us = MAX(m->store->now_us, env_now_us(m->env)) + 10 * (uint64_t)RETRY_US;
    for (int i = 0; i < 10; i++) {
        store_commit(m->store, m->store->now_us);
        sim_run_for(m->sim, US_PER_S);
        for (int n = env_poll(m->env, m->poller, events, COUNT_OF(events), 0); n > 0; n--) {
            jobs += store_job_done(m->store, events[n - 1].tag);
        }
    }
    return jobs;
}

/* The space that the opening has measured can be gone when the owner saves the loss. */
TEST(a_lost_end_that_finds_no_space_is_saved_later)
{
    struct many m = after_elections(1, 1);
    char dir[ENV_PATH_BYTES];
    uint64_t ticket;

    CHECK_OK(start(&m));
    plog_dir(m.logs[FAILING], dir);
    end_process(&m, false);
    CHECK_OK(remove_dir(m.env, dir, true));
    witness_make(m.env, dir);
    CHECK_OK(start(&m));
    fail_files(&m, SIM_DISK_WRITE, LOST_END_FILE, ERR_NOSPACE);
    plog_save_lost_end(m.logs[FAILING], 7);
    retry(&m);
    CHECK_EQ(plog_state(m.logs[FAILING]), ERR_NOSPACE);
    CHECK_ERR(plog_note_set(m.logs[FAILING], BYTES("vote"), &ticket), ERR_NOSPACE);
    CHECK(retry_on_helpers(&m) > 0);
    CHECK_EQ(plog_state(m.logs[FAILING]), ERR_NOSPACE);
    sim_disk_faults_clear(sim_node_disk(m.node));
    CHECK(retry_on_helpers(&m) > 0);
    CHECK_OK(plog_state(m.logs[FAILING]));
    end_process(&m, true);
    CHECK_OK(start(&m));
    CHECK_EQ(plog_lost_epoch(m.logs[FAILING]), 7);
    end_process(&m, true);
    sim_free(m.sim);
}

TEST(a_failed_allocation_at_any_moment_of_a_startup_loses_no_vote)
{
    uint64_t n = 0;

    for (bool has_failed = true; has_failed;) {
        struct many m = after_elections(1, 2);

        (void)mem_fail_nth(++n);
        const enum err e = start(&m);

        has_failed = mem_fail_nth(0) == 0;
        CHECK_SAYS(e == OK || (e == ERR_NOMEM && has_failed), "allocation %d", (int)n);
        end_process(&m, true);
        check_and_free(&m, 2);
    }
    CHECK(n > LOGS);
}

TEST(a_portion_is_synced_by_a_real_helper_thread)
{
    char path[] = "/tmp/weir-portion-XXXXXX";
    struct env *env;
    int file;

    CHECK_OK(env_linux_new(&env));
    CHECK_EQ(close(mkstemp(path)), 0);
    CHECK_OK(env_open(env, path, ENV_OPEN_WRITE, &file));
    CHECK_OK(env_unlink(env, path));
    struct portion *p = portion_new(env);

    CHECK(p != NULL);
    CHECK_OK(portion_add_checkpoint(p, file, NULL, "/nonexistent/topics/many/0"));
    portion_sync_begin(p);
    CHECK(p->lane != NULL);
    portion_wait(p);
    CHECK_EQ(p->checkpoints.len, 1);
    list_for_each (&p->checkpoints, link) {
        CHECK_EQ(CONTAINER_OF(link, struct portion_checkpoint, link)->err, ERR_NOT_FOUND);
    }
    CHECK_EQ(p->files.files[0].err, ERR_NOT_FOUND);
    portion_free(p);
    env_linux_free(env);
}

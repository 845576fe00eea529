/* tests/unit/disk_failure_test.c: disks that fail, fill up, or lose writes in the background.
 *
 * Whatever fails, acknowledged records survive the next restart and a power loss, and a fault in one log affects only that
 * log. A failed fsync is never retried without rewriting the data, whatever its error. After a full disk, writes resume when
 * there is space.
 */
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/unit/store_work.h"

#include <stdio.h>

static const enum err reasons[] = {ERR_IO, ERR_NOSPACE};

static enum err append_one(struct storage_host *h, int log)
{
    return storage_append(h, log,
                          &(struct storage_sent){.records = 1,
                                                 .value_bytes = 10,
                                                 .timestamp = 1000 + h->logs[log].model.end,
                                                 .epoch = MAX(plog_epoch(h->logs[log].log), 0),
                                                 .producer = -1});
}

/* Counts the logs that reject appends with this error. */
static int refusing(struct storage_host *h, enum err with)
{
    int count = 0;

    for (int i = 0; i < STORAGE_LOGS; i++) {
        enum err state = plog_state(h->logs[i].log), e = append_one(h, i);

        CHECK_SAYS(e == state || (e == ERR_LIMIT && state == OK), "log %d is %s and says %s", i,
                   err_name(state), err_name(e));
        count += state == with;
    }
    return count;
}

static void pass_seconds(struct storage_host *h, int seconds)
{
    for (int i = 0; i < seconds; i++) {
        sim_run_for(h->sim, 1000000);
        storage_settle(h);
    }
}

/* The nth operation of that kind on files of that name fails. */
static struct storage_host *host_with_fault(struct sim **sim, enum sim_disk_op op,
                                            const char *path_part, uint64_t nth, enum err with)
{
    struct sim_profile profile = work_forgetful();
    struct storage_host *h = work_host(sim, nth, &profile);

    h->logs_may_fail = true;
    CHECK_OK(storage_start(h, 1));
    sim_disk_fault_add(
        sim_node_disk(h->node),
        &(struct sim_disk_fault){.op = op, .path_part = path_part, .nth = nth, .err = with});
    work_script(h);
    return h;
}

static void restart_and_go_on(struct storage_host *h, int cores, bool power_off)
{
    sim_disk_faults_clear(sim_node_disk(h->node));
    h->logs_may_fail = false;
    CHECK_OK(storage_crash_and_restart(h, cores, power_off));
    storage_check(h);
    work_script(h);
    storage_check(h);
}

/* -- a journal fault affects its core -- */

static bool journal_fails(enum sim_disk_op op, const char *path_part, uint64_t nth, enum err with)
{
    struct sim *sim;
    struct storage_host *h = host_with_fault(&sim, op, path_part, nth, with);
    bool hit = sim_disk_fault_count(sim_node_disk(h->node)) > 0;

    pass_seconds(h, 3);
    CHECK_EQ(refusing(h, OK), STORAGE_LOGS);
    work_script(h);
    storage_check(h);
    restart_and_go_on(h, 2, nth % 2 == 0);
    work_end(h, sim);
    return hit;
}

TEST(appends_resume_after_any_single_failure_of_the_journal)
{
    static const struct {
        enum sim_disk_op op;
        const char *path_part;
    } kinds[] = {{SIM_DISK_WRITE, ".journal"},
                 {SIM_DISK_SYNC, ".journal"},
                 {SIM_DISK_SYNC_DIR, "journal"},
                 {SIM_DISK_OPEN, ".journal"},
                 {SIM_DISK_ALLOCATE, ".journal"}};

    for (size_t i = 0; i < COUNT_OF(kinds) * COUNT_OF(reasons); i++) {
        size_t kind = i / COUNT_OF(reasons);
        uint64_t nth = 1;

        while (journal_fails(kinds[kind].op, kinds[kind].path_part, nth, reasons[i % 2])) {
            nth += 1 + nth / 6;
        }
        CHECK_SAYS(nth > 1, "kind %zu is never hit", kind);
    }
}

/* -- a log file fault affects only that log -- */

static bool log_file_fails(enum sim_disk_op op, const char *path_part, uint64_t nth, enum err with)
{
    struct sim *sim;
    struct storage_host *h = host_with_fault(&sim, op, path_part, nth, with);
    bool final = with == ERR_IO || op == SIM_DISK_SYNC || op == SIM_DISK_SYNC_DIR;

    pass_seconds(h, 3);
    bool hit = sim_disk_fault_count(sim_node_disk(h->node)) > 0;
    sim_disk_faults_clear(sim_node_disk(h->node));
    CHECK_SAYS(refusing(h, ERR_IO) == (hit && final),
               "nth %" PRIu64 " of %d on %s says %s: %d refuse", nth, (int)op, path_part,
               err_name(with), refusing(h, ERR_IO));
    for (int i = 0; i < 4; i++) { /* cycles through the journal files several times */
        work_script(h);
    }
    pass_seconds(h, 2);
    CHECK_EQ(refusing(h, OK), STORAGE_LOGS - (hit && final));
    storage_check(h);
    restart_and_go_on(h, 2, nth % 3 > 0);
    work_end(h, sim);
    return hit;
}

struct log_fault {
    enum sim_disk_op op;
    const char *path_part;
};

static void each_log_file_fails(const struct log_fault *kinds, size_t count)
{
    for (size_t i = 0; i < count * COUNT_OF(reasons); i++) {
        const struct log_fault *kind = &kinds[i / COUNT_OF(reasons)];
        uint64_t nth = 1;

        while (log_file_fails(kind->op, kind->path_part, nth, reasons[i % COUNT_OF(reasons)])) {
            nth += 1 + nth / 2;
        }
        CHECK_SAYS(nth > 1, "operation %d on %s is never hit", (int)kind->op, kind->path_part);
    }
}

TEST(a_segment_file_that_fails_is_the_trouble_of_its_log_alone)
{
    static const struct log_fault kinds[] = {
        {SIM_DISK_WRITE, ".log"}, {SIM_DISK_SYNC, ".log"}, {SIM_DISK_OPEN, ".log"}};

    each_log_file_fails(kinds, COUNT_OF(kinds));
}

TEST(a_checkpoint_or_directory_that_fails_is_the_trouble_of_its_log_alone)
{
    static const struct log_fault kinds[] = {{SIM_DISK_WRITE, "checkpoint"},
                                             {SIM_DISK_SYNC, "checkpoint"},
                                             {SIM_DISK_RENAME, "checkpoint"},
                                             {SIM_DISK_MKDIR, "-"},
                                             {SIM_DISK_SYNC_DIR, "A-"}};

    each_log_file_fails(kinds, COUNT_OF(kinds));
}

/* -- writeback errors -- */

static void lose_write_backs(uint64_t seed)
{
    struct sim_profile profile = work_forgetful();
    struct sim *sim;
    struct storage_host *h = work_host(&sim, seed, &profile);

    h->logs_may_fail = true;
    CHECK_OK(storage_start(h, 1 + (int)(seed % 3)));
    for (int life = 0; life < 4; life++) {
        int how = work_below(h, 4), cores = 1 + work_below(h, 3);

        sim_disk_write_back_fail_set(sim_node_disk(h->node), 60000);
        work_script(h);
        if (how < 2) { /* a clean shutdown, during which writes also fail */
            sim_run_until_idle(h->sim);
            (void)storage_stop(h);
            if (how == 0) {
                sim_node_power_off(h->node);
                (void)sim_node_restart(h->node);
            }
            CHECK_OK(storage_start(h, cores));
        } else {
            CHECK_OK(storage_crash_and_restart(h, cores, how == 2));
        }
        storage_check(h);
    }
    sim_disk_write_back_fail_set(sim_node_disk(h->node), 0);
    restart_and_go_on(h, 2, true);
    work_end(h, sim);
}

TEST(write_backs_that_fail_cost_nothing_that_was_acknowledged)
{
    for (uint64_t seed = 1; seed <= 60; seed++) {
        lose_write_backs(seed);
    }
}

/* The page cache has data that never reached the disk. */
TEST(a_process_that_is_started_again_after_a_failed_sync_writes_everything_again)
{
    int hits = 0;

    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct sim_profile profile = work_forgetful();
        struct sim *sim;
        struct storage_host *h = work_host(&sim, seed, &profile);
        struct sim_disk *d = sim_node_disk(h->node);

        h->logs_may_fail = true;
        CHECK_OK(storage_start(h, 1));
        sim_disk_fault_add(
            d, &(struct sim_disk_fault){
                   .op = SIM_DISK_SYNC, .path_part = ".log", .nth = 1 + seed % 5, .err = ERR_IO});
        for (int i = 0; i < 6 && sim_disk_fault_count(d) == 0; i++) {
            work_script(h);
        }
        hits += sim_disk_fault_count(d) > 0;
        sim_disk_faults_clear(d);
        h->logs_may_fail = false;
        CHECK_OK(storage_crash_and_restart(h, 1, false));
        storage_check(h);
        storage_settle(h);
        CHECK(!work_has_file(h, "/journal/1-"));
        CHECK_OK(storage_crash_and_restart(h, 1, true));
        storage_check(h);
        work_end(h, sim);
    }
    CHECK_EQ(hits, 40);
}

/* After a kill, the journal's last group exists only in the page cache, but clients have already seen it. */
TEST(journals_that_cannot_be_removed_keep_what_a_start_has_found)
{
    for (uint64_t seed = 1; seed <= 200; seed++) {
        struct sim_profile profile = work_forgetful();
        struct sim *sim;
        struct storage_host *h = work_host(&sim, seed, &profile);
        struct sim_disk *d = sim_node_disk(h->node);

        CHECK_OK(storage_start(h, 1 + (int)(seed % 3)));
        sim_disk_kill_in(d, seed);
        while (sim_node_up(h->node) && !sim_node_crashed(h->node)) {
            work_script(h);
        }
        sim_disk_fault_add(d, &(struct sim_disk_fault){.op = SIM_DISK_UNLINK,
                                                       .path_part = ".journal",
                                                       .nth = 1,
                                                       .for_ever = true,
                                                       .err = ERR_IO});
        h->logs_may_fail = true;
        CHECK_OK(storage_crash_and_restart(h, 1, false)); /* whatever recovery finds must stay */
        h->logs_may_fail = false;
        sim_disk_faults_clear(d);
        CHECK_OK(storage_crash_and_restart(h, 1, true));
        storage_check(h);
        work_end(h, sim);
    }
}

/* A journal group that never reached the disk is evicted from the page cache between verification and replay. */
TEST(a_journal_that_changes_while_it_is_read_ends_before_what_was_never_durable)
{
    int hits = 0;

    for (uint64_t seed = 1; seed <= 200; seed++) {
        struct sim_profile profile = work_forgetful();
        struct sim *sim;
        profile.evict_ppm = 0;
        struct storage_host *h = work_host(&sim, seed, &profile);
        struct sim_disk *d = sim_node_disk(h->node);

        h->logs_may_fail = true;
        CHECK_OK(storage_start(h, 1));
        sim_disk_fault_add(d, &(struct sim_disk_fault){.op = SIM_DISK_SYNC,
                                                       .path_part = ".journal",
                                                       .nth = 1 + seed % 40,
                                                       .err = ERR_IO});
        work_script(h);
        hits += sim_disk_fault_count(d) > 0;
        sim_disk_faults_clear(d);
        h->logs_may_fail = false;
        profile.evict_ppm = 20000 + (uint32_t)(seed % 4) * 100000;
        sim_profile_set(sim, &profile);
        CHECK_OK(storage_crash_and_restart(h, 1, false));
        CHECK_EQ(refusing(h, OK), STORAGE_LOGS);
        storage_check(h);
        work_end(h, sim);
    }
    CHECK_SAYS(hits >= 100, "%d", hits);
}

/* A durable group that reads differently the second time is damage: it is reported, and its file is kept. */
TEST(a_durable_journal_entry_that_changes_while_it_is_read_is_damage)
{
    struct sim_profile profile = work_forgetful();
    struct sim *sim;
    struct storage_host *h = work_host(&sim, 1, &profile);
    struct store_recovery *r;
    char path[ENV_PATH_BYTES];
    struct buf payload;

    CHECK_OK(storage_start(h, 1));
    CHECK_OK(append_one(h, 0));
    storage_settle(h);
    CHECK_OK(append_one(h, 1));
    storage_settle(h);
    sim_node_kill(h->node);
    storage_forget(h);
    (void)sim_node_restart(h->node);
    CHECK_OK(store_recover(sim_node_env(h->node), "/data", &r));
    struct recovered_log *l = recovery_log(r, &h->logs[0].key);
    (void)snprintf(path, sizeof(path), "%.900s/%.100s", r->journal_dir,
                   r->files[l->entries[0].file].name);
    CHECK(sim_disk_flip(sim_node_disk(h->node), path, l->entries[0].at + 1, 1));
    buf_init(&payload, SIZE_MAX / 2);
    CHECK_EQ(recovery_payload(r, l, 0, &payload), ERR_CORRUPT);
    CHECK_EQ(payload.len, 0);
    CHECK(r->files[l->entries[0].file].damaged);
    buf_deinit(&payload);
    store_recover_free(r);
    work_end(h, sim);
}

/* -- at startup -- */

/* The kernel reports a writeback error to the next descriptor, which may belong to another process. */
TEST(what_failed_before_a_process_died_does_not_cost_the_next_one_its_logs)
{
    int hits = 0;

    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct sim_profile profile = work_forgetful();
        struct sim *sim;
        struct storage_host *h = work_host(&sim, seed, &profile);
        struct sim_disk *d = sim_node_disk(h->node);

        h->logs_may_fail = true;
        CHECK_OK(storage_start(h, 1 + (int)(seed % 2)));
        sim_disk_write_back_fail_set(d, 60000);
        work_script(h);
        sim_disk_write_back_fail_set(d, 0);
        hits += sim_disk_fault_count(d) > 0;
        h->logs_may_fail = false;
        if (seed % 2 == 0) { /* the next process's first fsync fails for an unrelated reason */
            sim_disk_fault_add(
                d, &(struct sim_disk_fault){
                       .op = SIM_DISK_SYNC, .path_part = ".log", .nth = 1, .err = ERR_IO});
        }
        CHECK_OK(storage_crash_and_restart(h, 1 + (int)(seed % 3), false));
        CHECK_EQ(refusing(h, OK), STORAGE_LOGS);
        storage_check(h);
        CHECK(!work_has_file(h, "/journal/1-"));
        restart_and_go_on(h, 2, true);
        work_end(h, sim);
    }
    CHECK_SAYS(hits >= 20, "%d", hits);
}

/* Returns false if startup ended before it reached the faulty operation. */
static bool start_with_fault(const struct sim_disk_fault *f, bool final)
{
    struct sim_profile profile = work_forgetful();
    struct sim *sim;
    struct storage_host *h = work_host(&sim, f->nth, &profile);
    struct sim_disk *d = sim_node_disk(h->node);

    CHECK_OK(storage_start(h, 2));
    work_script(h);
    h->logs_may_fail = final;
    sim_disk_fault_add(d, f);
    CHECK_OK(storage_crash_and_restart(h, 1 + (int)(f->nth % 2), false));
    bool hit = sim_disk_fault_count(d) > 0;
    sim_disk_faults_clear(d);
    CHECK_SAYS(refusing(h, ERR_IO) == (hit && final), "%d refuse after operation %" PRIu64 " on %s",
               refusing(h, ERR_IO), f->nth, f->path_part);
    for (int i = 0; i < 4; i++) {
        work_script(h);
    }
    CHECK(!work_has_file(h, "/journal/1-"));
    CHECK_EQ(refusing(h, OK), STORAGE_LOGS - (hit && final));
    restart_and_go_on(h, 3, true);
    work_end(h, sim);
    return hit;
}

/* The fault affects all files of one log: it persists, or the log's first fsync is of a directory. */
TEST(a_log_whose_sync_fails_twice_at_a_start_waits_for_the_next_one_and_the_others_go_on)
{
    static const char *const files[] = {"A-1/", "A-2/", "A-3/"};
    static const char *const dirs[] = {"A-1", "A-2", "A-3"};

    for (size_t i = 0; i < COUNT_OF(files); i++) {
        struct sim_disk_fault file = {.op = SIM_DISK_SYNC, .path_part = files[i], .for_ever = true};
        struct sim_disk_fault dir = {.op = SIM_DISK_SYNC_DIR, .path_part = dirs[i]};

        do {
            file.nth++;
            file.err = reasons[file.nth % 2];
        } while (start_with_fault(&file, true));
        do {
            dir.nth++;
            dir.err = reasons[dir.nth % 2];
        } while (start_with_fault(&dir, true));
        CHECK_SAYS(file.nth > 1 && dir.nth > 1, "%s is never hit", files[i]);
    }
}

TEST(a_log_whose_sync_fails_once_at_a_start_is_written_anew)
{
    struct sim_disk_fault f = {.op = SIM_DISK_SYNC, .path_part = ".log"};

    do {
        f.nth++;
        f.err = reasons[f.nth % 2];
    } while (start_with_fault(&f, false));
    CHECK(f.nth > STORAGE_LOGS);
}

TEST(a_log_that_cannot_be_opened_says_so_and_is_whole_after_the_next_start)
{
    int hits = 0;

    for (uint64_t seed = 1; seed <= 12; seed++) {
        struct sim_profile profile = work_forgetful();
        struct sim *sim;
        struct storage_host *h = work_host(&sim, seed, &profile);
        struct sim_disk *d = sim_node_disk(h->node);
        int64_t next;

        CHECK_OK(storage_start(h, 1));
        work_script(h);
        h->logs_may_fail = true;
        sim_disk_fault_add(
            d, &(struct sim_disk_fault){.op = seed % 2 == 0 ? SIM_DISK_READ : SIM_DISK_OPEN,
                                        .path_part = "/topic-1/",
                                        .nth = 1 + seed / 4,
                                        .err = ERR_IO});
        CHECK_OK(storage_crash_and_restart(h, 1, seed % 3 == 0));
        bool hit = sim_disk_fault_count(d) > 0;
        sim_disk_faults_clear(d);
        CHECK_EQ(refusing(h, ERR_IO), hit);
        int log = plog_state(h->logs[2].log) == ERR_IO ? 2 : 3;
        if (hit) {
            hits++;
            CHECK_ERR(storage_read(h, log, 0, 1000, &next), ERR_IO); /* not "no such offset" */
        }
        for (int i = 0; i < 4; i++) {
            work_script(h);
        }
        if (seed % 2 == 0) {
            (void)storage_stop(h);
            CHECK_OK(storage_start(h, 1));
        }
        restart_and_go_on(h, 2, true);
        work_end(h, sim);
    }
    CHECK_SAYS(hits >= 8, "%d", hits);
}

TEST(journals_of_earlier_starts_that_cannot_go_end_appends_to_all_logs)
{
    struct sim_profile profile = work_forgetful();
    struct sim *sim;
    struct storage_host *h = work_host(&sim, 1, &profile);

    CHECK_OK(storage_start(h, 2));
    work_script(h);
    h->logs_may_fail = true;
    sim_disk_fault_add(sim_node_disk(h->node), &(struct sim_disk_fault){.op = SIM_DISK_UNLINK,
                                                                        .path_part = ".journal",
                                                                        .nth = 1,
                                                                        .err = ERR_IO});
    CHECK_OK(storage_crash_and_restart(h, 2, false));
    storage_settle(h);
    CHECK_EQ(refusing(h, ERR_IO), STORAGE_LOGS);
    storage_check(h);
    CHECK(work_has_file(h, "/journal/1-0-"));
    restart_and_go_on(h, 3, true);
    CHECK(!work_has_file(h, "/journal/1-0-"));
    work_end(h, sim);
}

/* -- truncation -- */

static void append_many(struct storage_host *h, int log, int count)
{
    for (int i = 0; i < count; i++) {
        struct storage_sent sent = {
            .records = 2, .value_bytes = 500, .timestamp = 1000 + 2 * i, .producer = -1};
        enum err e = storage_append(h, log, &sent);

        CHECK(e == OK || e == ERR_LIMIT);
        if (i % 8 == 0) {
            storage_settle(h);
        }
    }
    storage_settle(h);
}

static void cut_and_fail(enum err with)
{
    struct sim_profile profile = work_forgetful();
    struct sim *sim;
    struct storage_host *h = work_host(&sim, 5, &profile);
    struct sim_disk *d = sim_node_disk(h->node);
    int64_t next;

    h->logs[1].settings.segment_bytes = 1 << 20;
    CHECK_OK(storage_start(h, 1));
    append_many(h, 1, 20);
    CHECK_OK(storage_stop(h)); /* flushes and syncs everything to the segment file */
    CHECK_OK(storage_start(h, 1));
    for (int64_t at = 0; at < 40; at = next) {
        CHECK_OK(storage_read(h, 1, at, 1 << 20, &next));
    }
    sim_disk_fault_add(d, &(struct sim_disk_fault){
                              .op = SIM_DISK_SYNC, .path_part = ".log", .nth = 1, .err = with});
    CHECK_OK(storage_truncate(h, 1, 20));
    pass_seconds(h, 8);
    CHECK_EQ(sim_disk_fault_count(d), 1);
    CHECK_ERR(plog_state(h->logs[1].log), ERR_IO);
    append_many(h, 2, 600); /* until the journal file with the truncation is reused */
    CHECK_OK(plog_state(h->logs[2].log));
    CHECK_OK(storage_crash_and_restart(h, 1, true));
    storage_check(h);
    CHECK_EQ(plog_end(h->logs[1].log), 20);
    work_end(h, sim);
}

TEST(a_cut_whose_sync_fails_stays_cut)
{
    cut_and_fail(ERR_IO);
    cut_and_fail(ERR_NOSPACE);
}

/* Writes a byte past the end, whose writeback fails after the process has exited. */
static void lose_a_byte(struct storage_host *h, const char *path)
{
    struct sim_disk *d = sim_node_disk(h->node);
    struct env *env = sim_node_env(h->node);
    uint8_t byte = 1;
    uint64_t size;
    int file;

    CHECK_OK(env_open(env, path, ENV_OPEN_WRITE, &file));
    CHECK_OK(env_size(env, file, &size));
    sim_disk_write_back_fail_set(d, 1000000);
    CHECK_OK(env_write(env, file, &(struct env_slice){&byte, 1}, 1, size));
    sim_disk_write_back_fail_set(d, 0);
    CHECK_OK(env_close(env, file));
}

TEST(a_cut_is_redone_although_an_earlier_write_to_the_file_was_lost)
{
    const char *path = "/data/topics/topic-0/782rkHhWRBKqAAAAAAAAAA-1/00000000000000000000.log";

    for (uint64_t seed = 1; seed <= 8; seed++) {
        struct sim_profile profile = work_forgetful();
        struct sim *sim;
        struct storage_host *h = work_host(&sim, seed, &profile);

        CHECK_OK(storage_start(h, 1));
        append_many(h, 1, 20);
        CHECK_OK(storage_truncate(h, 1, 20));
        storage_settle(h);
        sim_node_kill(h->node);
        storage_forget(h);
        (void)sim_node_restart(h->node);
        lose_a_byte(h, path);
        CHECK_OK(storage_start(h, 1));
        CHECK_EQ(plog_end(h->logs[1].log), 20);
        CHECK_EQ(refusing(h, OK), STORAGE_LOGS);
        restart_and_go_on(h, 2, true);
        work_end(h, sim);
    }
}

TEST(a_cut_over_a_segments_boundary_after_a_restart_ends)
{
    struct sim *sim;
    struct storage_host *h = work_host(&sim, 5, NULL);
    enum err e = ERR_AGAIN;
    int64_t next;

    CHECK_OK(storage_start(h, 1));
    append_many(h, 1, 20);
    CHECK_OK(storage_stop(h));
    CHECK_OK(storage_start(h, 1));
    for (int tries = 0; tries < 3 && e == ERR_AGAIN; tries++) {
        /* Read the range before retrying, as plog.h requires. */
        for (int64_t at = 2; at < 40; at = next) {
            CHECK_OK(storage_read(h, 1, at, 1 << 20, &next));
        }
        e = storage_truncate(h, 1, 2);
    }
    CHECK_OK(e);
    storage_settle(h);
    append_many(h, 1, 5);
    CHECK_OK(storage_crash_and_restart(h, 1, true));
    storage_check(h);
    CHECK_EQ(plog_end(h->logs[1].log), 12);
    work_end(h, sim);
}

/* -- random faults -- */

static void faults_and_crashes(uint64_t seed)
{
    static const enum sim_disk_op ops[] = {SIM_DISK_WRITE,    SIM_DISK_SYNC,     SIM_DISK_SYNC,
                                           SIM_DISK_SYNC,     SIM_DISK_SYNC_DIR, SIM_DISK_SYNC_ALL,
                                           SIM_DISK_TRUNCATE, SIM_DISK_ALLOCATE, SIM_DISK_RENAME,
                                           SIM_DISK_UNLINK,   SIM_DISK_MKDIR};
    struct sim_profile profile = work_rough();
    struct sim *sim;
    struct storage_host *h = work_host(&sim, seed, &profile);
    struct sim_disk *d = sim_node_disk(h->node);

    h->journal_file_bytes = seed % 3 == 0 ? 0 : 64 << 10;
    h->logs_may_fail = true;
    CHECK_OK(storage_start(h, 1 + (int)(seed % 3)));
    for (int life = 0; life < 5; life++) {
        for (int i = work_below(h, 4); i > 0; i--) {
            sim_disk_fault_add(
                d, &(struct sim_disk_fault){.op = ops[work_below(h, (int)COUNT_OF(ops))],
                                            .nth = 1 + (uint64_t)work_below(h, 40),
                                            .err = reasons[work_below(h, 2)]});
        }
        work_script(h);
        pass_seconds(h, work_below(h, 3));
        work_script(h);
        sim_disk_faults_clear(d);
        CHECK_OK(storage_crash_and_restart(h, 1 + work_below(h, 3), work_below(h, 2) == 0));
        storage_check(h);
    }
    work_end(h, sim);
}

TEST(any_faults_and_crashes_cost_nothing_that_was_acknowledged)
{
    for (uint64_t seed = 1; seed <= 80; seed++) {
        faults_and_crashes(seed);
    }
}

/* -- a full disk -- */

TEST(a_full_disk_refuses_appends_until_there_is_space)
{
    for (uint64_t seed = 1; seed <= 16; seed++) {
        struct sim *sim;
        struct storage_host *h = work_host(&sim, seed, NULL);
        bool refused = false;

        sim_disk_capacity_set(sim_node_disk(h->node), WORK_DISK_BYTES);
        CHECK_OK(storage_start(h, 1 + (int)(seed % 2)));
        if (seed % 4 > 0) {
            work_script(h);
        }
        work_leave_free(h, seed * 5000);
        for (int i = 0; i < 40 && !refused; i++) {
            work_script(h);
            for (int k = 0; k < STORAGE_LOGS; k++) {
                refused = refused || plog_state(h->logs[k].log) == ERR_NOSPACE;
            }
        }
        CHECK(refused);
        storage_check(h);
        work_leave_free(h, UINT64_MAX);
        for (int i = 0; i < 10; i++) {
            sim_run_for(h->sim, 1000000);
            storage_settle(h);
        }
        for (int k = 0; k < STORAGE_LOGS; k++) {
            CHECK_OK(plog_state(h->logs[k].log));
            h->logs[k].failed = false;
        }
        work_script(h);
        storage_check(h);
        CHECK_OK(storage_crash_and_restart(h, 2, seed % 2 == 0));
        storage_check(h);
        work_end(h, sim);
    }
}

/* tests/unit/retention_test.c: retention by age and by size, and when segment files are deleted. */
#include "base/crc32c.h"
#include "base/durable_file.h"
#include "protocol/wire.h"
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/unit/store_work.h"

enum { LOG = 1, VALUE_BYTES = 5000, DAY_MS = 24 * 3600 * 1000 };

static const char first[] = "/00000000000000000000.log";

static struct storage_host *host_of(struct sim **sim)
{
    struct storage_host *h = work_host(sim, 7, NULL);

    CHECK_OK(storage_start(h, 1));
    return h;
}

/* Appends batches of one record. Three batches fit in a segment. */
static void append(struct storage_host *h, int count, int64_t timestamp)
{
    for (int i = 0; i < count; i++) {
        struct storage_sent sent = {
            .records = 1, .value_bytes = VALUE_BYTES, .timestamp = timestamp + i, .producer = -1};

        CHECK_OK(storage_append(h, LOG, &sent));
    }
    storage_settle(h);
}

static void pass_days(struct storage_host *h, int days)
{
    for (int i = 0; i < days; i++) {
        sim_run_for(h->sim, (uint64_t)DAY_MS * 1000);
        storage_settle(h);
    }
}

static int64_t retain(struct storage_host *h, int64_t ms, int64_t bytes)
{
    CHECK_OK(storage_retain(h, LOG, &(struct plog_retention){.ms = ms, .bytes = bytes},
                            plog_durable_end(h->logs[LOG].log)));
    storage_settle(h);
    storage_check_log(h, LOG);
    return plog_start(h->logs[LOG].log);
}

TEST(old_segments_go_and_an_idle_log_loses_its_last_one_too)
{
    struct sim *sim;
    struct storage_host *h = host_of(&sim);

    append(h, 3, 1000);
    pass_days(h, 4);
    append(h, 3, 1000);
    CHECK_EQ(retain(h, 7LL * DAY_MS, -1), 0);
    pass_days(h, 4);
    CHECK_EQ(retain(h, 7LL * DAY_MS, -1), 3);
    CHECK(!work_has_file(h, first));
    pass_days(h, 4);
    CHECK_EQ(retain(h, 7LL * DAY_MS, -1), 6);
    CHECK_EQ(plog_end(h->logs[LOG].log), 6);
    CHECK(plog_bytes(h->logs[LOG].log) < 200);
    CHECK_EQ(retain(h, 0, 0), 6); /* nothing left to do */
    CHECK_OK(storage_crash_and_restart(h, 1, true));
    CHECK_EQ(plog_start(h->logs[LOG].log), 6);
    append(h, 4, 1000);
    CHECK_EQ(plog_end(h->logs[LOG].log), 10);
    storage_check(h);
    work_end(h, sim);
}

TEST(record_timestamps_count_only_on_request_and_never_beyond_the_append)
{
    struct sim *sim;
    struct storage_host *h = host_of(&sim);
    struct plog *l = h->logs[LOG].log;
    const struct plog_retention by_record = {.ms = 7LL * DAY_MS, .bytes = -1, .from_record = true};

    append(h, 3, env_wall_ms(h->env) - 8LL * DAY_MS);
    append(h, 3, env_wall_ms(h->env) - 5LL * DAY_MS);
    append(h, 3, INT64_MAX / 2);
    CHECK_EQ(retain(h, 7LL * DAY_MS, -1), 0);
    for (int64_t start = 3; start <= 9; start += 3) {
        CHECK_OK(plog_retain(l, &by_record, plog_end(l)));
        CHECK_EQ(plog_start(l), start);
        pass_days(h, 4);
    }
    work_end(h, sim);
}

TEST(a_clock_that_is_briefly_wrong_neither_deletes_records_nor_keeps_them)
{
    static const int64_t errors_ms[] = {3650LL * DAY_MS, -3650LL * DAY_MS, -19000LL * DAY_MS};

    for (size_t i = 0; i < 2 * COUNT_OF(errors_ms); i++) {
        struct sim *sim;
        struct storage_host *h = host_of(&sim);

        append(h, 3, 1000);
        storage_wall_error_set(h, errors_ms[i / 2]);
        append(h, 3, 1000);
        if (i % 2 == 1) {
            CHECK_OK(storage_crash_and_restart(h, 1, true));
        }
        CHECK_EQ(retain(h, 7LL * DAY_MS, -1), 0);
        storage_wall_error_set(h, 0);
        for (int day = 0; day < 7; day++) {
            CHECK_EQ(retain(h, 7LL * DAY_MS, -1), 0);
            pass_days(h, 1);
        }
        pass_days(h, 2);
        CHECK_EQ(retain(h, 7LL * DAY_MS, -1), 6);
        work_end(h, sim);
    }
}

TEST(entries_of_raft_do_not_count_as_appends)
{
    struct sim *sim;
    struct storage_host *h = host_of(&sim);
    struct plog *l = h->logs[LOG].log;
    struct plog_appended at;

    append(h, 2, 1000);
    int64_t append_ms = plog_stamp_at(l, 0).append_ms;
    pass_days(h, 1);
    CHECK_OK(plog_append_internal(
        l, &(struct plog_internal){.kind = INTERNAL_TERM_START, .term = 9}, &at));
    storage_settle(h);
    CHECK_EQ(plog_stamp_at(l, 0).append_ms, append_ms);
    CHECK_OK(storage_crash_and_restart(h, 1, true));
    CHECK_EQ(plog_stamp_at(h->logs[LOG].log, 0).append_ms, append_ms);
    work_end(h, sim);
}

TEST(a_log_keeps_at_least_its_bytes)
{
    struct sim *sim;
    struct storage_host *h = host_of(&sim);

    append(h, 12, 1000);
    uint64_t all = plog_bytes(h->logs[LOG].log);
    uint64_t each = all / 4;
    CHECK_EQ(retain(h, -1, (int64_t)all), 0);
    CHECK_EQ(retain(h, -1, (int64_t)(all - each) + 1), 0);
    CHECK_EQ(retain(h, -1, (int64_t)(all - each) - 200), 3);
    CHECK_EQ(retain(h, -1, 0), 12);
    work_end(h, sim);
}

/* The time comes from a checkpoint, from the journal, or from a checkpoint that was written after the journal was replayed. */
TEST(a_restart_does_not_make_a_log_young_again_and_time_switched_off_counts)
{
    for (int crashes = 0; crashes <= 2; crashes++) {
        struct sim *sim;
        struct storage_host *h = host_of(&sim);

        append(h, 5, 1000);
        if (crashes == 0) {
            CHECK_OK(storage_stop(h));
            sim_run_for(sim, 4ULL * DAY_MS * 1000);
            CHECK_OK(storage_start(h, 1));
        }
        for (int i = 0; i < crashes; i++) {
            /* the clock advances while the node is off */
            sim_node_wall_jump(h->node, 4LL * DAY_MS / crashes);
            CHECK_OK(storage_crash_and_restart(h, 1, true));
            CHECK_EQ(retain(h, 7LL * DAY_MS, -1), 0);
        }
        pass_days(h, 2);
        CHECK_EQ(retain(h, 7LL * DAY_MS, -1), 0);
        sim_node_wall_jump(h->node, 2LL * DAY_MS);
        CHECK_OK(storage_crash_and_restart(h, 1, true));
        CHECK_OK(plog_retain(h->logs[LOG].log,
                             &(struct plog_retention){.ms = 7LL * DAY_MS, .bytes = -1}, 5));
        CHECK_EQ(plog_start(h->logs[LOG].log), 5);
        work_end(h, sim);
    }
}

/* Rewrites the checkpoint as formats 2 and 3 had it: segment i was last appended to at the age ages_ms[i]. */
static void write_ages(struct storage_host *h, const char *dir, const int64_t *ages_ms)
{
    enum { CRC_AT = 4, CRC_FROM = 8, FLAGS_AT = 10 };
    uint8_t file[4096];
    struct checkpoint c;
    struct buf out;
    size_t len;

    CHECK_OK(small_file_read(h->env, dir, "checkpoint", file, sizeof(file), &len));
    CHECK_OK(checkpoint_read((struct bytes){file, len}, &c));
    for (uint32_t i = 0; i < c.segment_count; i++) {
        c.segments[i].created_ms = c.segments[i].append_ms = ages_ms[i];
    }
    buf_init(&out, sizeof(file));
    CHECK_OK(checkpoint_write(&c, &out));
    memset(out.at + FLAGS_AT, 0, 2);
    wire_store_u32(out.at + CRC_AT, crc32c(0, bytes_slice(buf_view(&out), CRC_FROM, SIZE_MAX)));
    CHECK_OK(small_file_write(h->env, dir, "checkpoint", buf_view(&out)));
    buf_deinit(&out);
    checkpoint_deinit(&c);
}

TEST(segments_of_earlier_formats_keep_the_time_that_they_had_left)
{
    struct sim *sim;
    struct storage_host *h = host_of(&sim);
    char dir[ENV_PATH_BYTES];

    append(h, 9, 1000);
    plog_dir(h->logs[LOG].log, dir);
    CHECK_OK(storage_stop(h));
    sim_run_for(sim, 100ULL * DAY_MS * 1000);
    h->env = sim_node_env(h->node);
    /* Two and five days left; the last is a date, as format 1 wrote it. */
    write_ages(h, dir, (const int64_t[]){5LL * DAY_MS, 8LL * DAY_MS, 1500000000000});
    h->upgrade = (struct expiry_upgrade){.age_ms = 10LL * DAY_MS, .wall_ms = env_wall_ms(h->env)};
    CHECK_OK(storage_start(h, 1));
    sim_run_for(sim, 1000 * 1000);
    for (int day = 0; day <= 7; day++) {
        CHECK_EQ(retain(h, 7LL * DAY_MS, -1), day < 2 ? 0 : day < 5 ? 3 : day < 7 ? 6 : 9);
        CHECK_OK(storage_crash_and_restart(h, 1, true));
        pass_days(h, 1);
    }
    work_end(h, sim);
}

TEST(files_go_after_the_delay_or_with_the_next_start)
{
    for (int way = 0; way < 2; way++) {
        struct sim *sim;
        struct storage_host *h = work_host(&sim, 7, NULL);

        h->logs[LOG].settings.delete_delay_ms = DAY_MS;
        CHECK_OK(storage_start(h, 1));
        append(h, 9, 1000);
        CHECK_EQ(retain(h, -1, 20000), 3);
        CHECK(work_has_file(h, first));
        if (way == 0) {
            pass_days(h, 2);
        } else {
            CHECK_OK(storage_crash_and_restart(h, 1, true));
        }
        CHECK(!work_has_file(h, first));
        CHECK_EQ(plog_start(h->logs[LOG].log), 3);
        storage_check(h);
        work_end(h, sim);
    }
}

TEST(a_large_file_loses_its_name_and_then_its_bytes_in_steps)
{
    struct sim *sim;
    struct storage_host *h = work_host(&sim, 7, NULL);
    const struct sim_disk *disk = sim_node_disk(h->node);
    int steps = 0;

    h->freed_bytes = 1000;
    CHECK_OK(storage_start(h, 1));
    append(h, 9, 1000);
    CHECK_OK(storage_retain(h, LOG, &(struct plog_retention){.ms = -1, .bytes = 20000},
                            plog_durable_end(h->logs[LOG].log)));
    for (int turns = 0; turns < 5000; turns++) {
        uint64_t used = sim_disk_used(disk);
        bool unlinked_file = !work_has_file(h, first);

        (void)storage_turn(h);
        sim_run_for(sim, 100);
        steps += unlinked_file && sim_disk_used(disk) < used;
    }
    CHECK_SAYS(steps > 2, "%d steps", steps); /* the disk counts in blocks */
    storage_check(h);
    work_end(h, sim);
}

TEST(a_log_that_grows_faster_than_steps_free_does_not_outrun_its_retention)
{
    struct sim *sim;
    struct storage_host *h = work_host(&sim, 7, NULL);
    struct sim_disk *disk = sim_node_disk(h->node);
    uint64_t used[4];

    h->freed_bytes = 100;
    CHECK_OK(storage_start(h, 1));
    for (size_t i = 0; i < COUNT_OF(used); i++) {
        for (int turn = 0; turn < 300; turn++) { /* at most one step per iteration */
            if (turn % 8 == 0) {
                CHECK_OK(storage_append(
                    h, LOG,
                    &(struct storage_sent){.records = 10, .value_bytes = 1000, .producer = -1}));
            }
            CHECK_OK(storage_retain(h, LOG, &(struct plog_retention){.ms = -1, .bytes = 20000},
                                    plog_durable_end(h->logs[LOG].log)));
            (void)storage_turn(h);
            sim_run_for(sim, 1000 * 1000);
        }
        used[i] = sim_disk_used(disk);
    }
    CHECK_SAYS(used[3] < used[1] + 200000, "%" PRIu64 " bytes, then %" PRIu64, used[1], used[3]);
    work_end(h, sim);
}

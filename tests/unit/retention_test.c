/* tests/unit/retention_test.c: what a log lets go by age and by size, and when its files go. */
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

/* One record each; three fit into a segment. */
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
    CHECK_OK(storage_retain(h, LOG, &(struct plog_retention){ms, bytes},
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

TEST(neither_a_time_in_a_record_nor_the_machines_clock_decides_what_is_old)
{
    struct sim *sim;
    struct storage_host *h = host_of(&sim);

    append(h, 3, INT64_MAX / 2);
    append(h, 3, 1);
    sim_node_wall_jump(h->node, 3650LL * DAY_MS);
    CHECK_EQ(retain(h, 7LL * DAY_MS, -1), 0);
    sim_node_wall_jump(h->node, -7300LL * DAY_MS);
    pass_days(h, 8);
    CHECK_EQ(retain(h, 7LL * DAY_MS, -1), 6);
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

/* Ages are counted on: over an orderly stop, and over a crash from the last checkpoint. */
TEST(a_restart_does_not_make_a_log_young_again)
{
    struct sim *sim;
    struct storage_host *h = host_of(&sim);

    append(h, 3, 1000);
    pass_days(h, 4);
    CHECK_OK(storage_stop(h));
    CHECK_OK(storage_start(h, 1));
    pass_days(h, 2);
    CHECK_EQ(retain(h, 7LL * DAY_MS, -1), 0);
    pass_days(h, 2);
    CHECK_EQ(retain(h, 7LL * DAY_MS, -1), 3);

    append(h, 2, 1000);
    pass_days(h, 1);
    CHECK_EQ(retain(h, 7LL * DAY_MS, -1), 3); /* its checkpoint is written */
    h->age_ms = store_age_ms(h->stores[0]);
    CHECK_OK(storage_crash_and_restart(h, 1, true));
    pass_days(h, 7);
    CHECK_EQ(retain(h, 7LL * DAY_MS, -1), 5);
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
    CHECK_OK(storage_retain(h, LOG, &(struct plog_retention){-1, 20000},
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
        for (int turn = 0; turn < 300; turn++) { /* one step in each, at most */
            if (turn % 8 == 0) {
                CHECK_OK(storage_append(
                    h, LOG,
                    &(struct storage_sent){.records = 10, .value_bytes = 1000, .producer = -1}));
            }
            CHECK_OK(storage_retain(h, LOG, &(struct plog_retention){-1, 20000},
                                    plog_durable_end(h->logs[LOG].log)));
            (void)storage_turn(h);
            sim_run_for(sim, 1000 * 1000);
        }
        used[i] = sim_disk_used(disk);
    }
    CHECK_SAYS(used[3] < used[1] + 200000, "%" PRIu64 " bytes, then %" PRIu64, used[1], used[3]);
    work_end(h, sim);
}

/* tests/unit/bypass_test.c: when a log begins to bypass the journal, and how it ends when its file fails. */
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/unit/store_work.h"

enum { HEAVY_BYTES = 6000, APPENDS_MAX = 1000 };

static const struct storage_sent heavy = {
    .records = 40, .value_bytes = 1000, .timestamp = 1000, .producer = -1};

/* Log 1 has one heavy append in the open group. Log 0 holds metadata, and never bypasses the journal. */
static struct storage_host *started(struct sim **sim)
{
    struct storage_host *h = work_host(sim, 1, NULL);

    h->bypass_bytes = HEAVY_BYTES;
    h->memory_bytes = 64 << 20;
    h->logs[2].settings.segment_bytes = 64 << 20;
    CHECK_EQ(storage_start(h, 1), OK);
    (void)storage_turn(h);
    CHECK_EQ(storage_append(h, 1, &heavy), OK);
    return h;
}

TEST(one_heavy_group_begins_no_bypass)
{
    struct sim *sim;
    struct storage_host *h = started(&sim);

    storage_settle(h);
    CHECK_EQ(h->logs[1].log->bypass.way, BYPASS_NOT);
    work_end(h, sim);
}

TEST(a_crowded_journal_is_left_to_logs_that_have_no_bypass_yet)
{
    struct sim *sim;
    struct storage_host *h = started(&sim);
    const struct plog *first = h->logs[1].log, *late = h->logs[3].log;
    enum err e = OK;

    for (int i = 0; i < APPENDS_MAX && e == OK; i++) {
        e = storage_append(h, 2, &heavy);
    }
    CHECK_EQ(e, ERR_LIMIT);
    (void)storage_turn(h);
    CHECK_EQ(first->bypass.way, BYPASS_BEGINS);

    h->stores[0]->journal.shared->files.bytes_max =
        64 << 20; /* so that journal space is not the trigger */
    CHECK(!plog_has_room(first, HEAVY_BYTES));
    CHECK(plog_has_room(late, HEAVY_BYTES));

    storage_settle(h);
    CHECK_EQ(storage_append(h, 1, &heavy), OK);
    storage_settle(h);
    CHECK_EQ(storage_crash_and_restart(h, 1, true), OK);
    storage_check(h);
    work_end(h, sim);
}

/* storage_turn() checks after every event that no log end has decreased without notice. */
TEST(a_bypass_whose_file_fails_loses_appends_only_when_its_owner_is_told)
{
    struct sim *sim;
    struct storage_host *h = started(&sim);
    const struct plog *l = h->logs[1].log;

    for (int i = 0; i < APPENDS_MAX && l->bypass.way != BYPASS_FLOWS; i++) {
        CHECK_EQ(storage_append(h, 1, &heavy), OK);
        storage_settle(h);
    }
    CHECK_EQ(l->bypass.way, BYPASS_FLOWS);

    int64_t durable = plog_durable_end(l);
    h->logs_may_fail = true;
    sim_disk_fault_add(sim_node_disk(h->node),
                       &(struct sim_disk_fault){
                           .op = SIM_DISK_SYNC, .path_part = ".log", .nth = 1, .err = ERR_IO});
    CHECK_EQ(storage_append(h, 1, &heavy), OK);
    storage_settle(h);
    CHECK(h->logs[1].failed);
    CHECK_EQ(plog_end(l), durable);
    CHECK_EQ(storage_append(h, 1, &heavy), ERR_IO);

    CHECK_EQ(storage_crash_and_restart(h, 1, true), OK);
    storage_check(h);
    work_end(h, sim);
}

/* Log 1 has so many unsynced segments that their writeback is started before they are synced. */
static struct storage_host *with_unsynced_segments(struct sim **sim)
{
    enum { SEGMENTS = 40 };
    struct storage_host *h = work_host(sim, 4, NULL);

    h->journal_file_bytes = 0;
    h->memory_bytes = 64 << 20;
    CHECK_EQ(storage_start(h, 1), OK);
    for (int i = 0; i < SEGMENTS; i++) {
        CHECK_EQ(storage_append(h, 1, &heavy), OK);
        storage_settle(h);
    }
    CHECK(h->stores[0]->unsynced_segments.len > SEGMENTS / 2);
    return h;
}

static void sync_with_fault(struct storage_host *h, struct sim_disk_fault fault)
{
    sim_disk_fault_add(sim_node_disk(h->node), &fault);
    sync_start(h->stores[0]);
    sim_run_for(h->sim, US_PER_S);
    storage_settle(h);
}

/* syncfs(2) also writes the data of other programs, which can take seconds. */
TEST(a_running_store_syncs_only_its_own_files)
{
    struct sim *sim;
    struct storage_host *h = with_unsynced_segments(&sim);

    sync_with_fault(h, (struct sim_disk_fault){.op = SIM_DISK_SYNC_ALL, .nth = 1, .err = ERR_IO});
    CHECK(list_empty(&h->stores[0]->unsynced_segments));
    CHECK_EQ(sim_disk_fault_count(sim_node_disk(h->node)), 0);
    work_end(h, sim);
}

/* The simulated disk counts a start of writeback as a sync, so each file has two. */
TEST(a_log_fails_and_loses_nothing_whether_the_start_of_writeback_fails_or_the_sync_after_it)
{
    for (int fails_late = 0; fails_late < 2; fails_late++) {
        struct sim *sim;
        struct storage_host *h = with_unsynced_segments(&sim);
        uint64_t nth = 1 + (fails_late ? h->stores[0]->unsynced_segments.len : 0);

        h->logs_may_fail = true;
        sync_with_fault(h,
                        (struct sim_disk_fault){
                            .op = SIM_DISK_SYNC, .path_part = ".log", .nth = nth, .err = ERR_IO});
        CHECK_EQ(h->logs[1].log->failure, ERR_IO);
        CHECK_EQ(storage_crash_and_restart(h, 1, true), OK);
        storage_check(h);
        work_end(h, sim);
    }
}

/* tests/unit/reserve_test.c: on a full disk, internal logs keep working, a restart succeeds, and other logs wait for space. */
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/unit/store_work.h"

enum { SEEDS = 12, TRIES_MAX = 2000, METADATA = 0, RECORDS = 2 };

static enum err append(struct storage_host *h, int log)
{
    return storage_append(h, log,
                          &(struct storage_sent){.records = 1,
                                                 .value_bytes = 5000,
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

static struct storage_host *host_new(struct sim **sim, uint64_t seed, int cores)
{
    struct storage_host *h = work_host(sim, seed, NULL);

    sim_disk_capacity_set(sim_node_disk(h->node), WORK_DISK_BYTES);
    CHECK_OK(storage_start(h, cores));
    work_script(h);
    pass_seconds(h, 1);
    return h;
}

static void fill(struct storage_host *h)
{
    enum err e = OK;

    work_leave_free(h, 100000);
    for (int i = 0; e != ERR_NOSPACE && i < TRIES_MAX; i++) {
        e = append(h, RECORDS);
        CHECK_SAYS(e == OK || e == ERR_LIMIT || e == ERR_NOSPACE, "%s", err_name(e));
        storage_settle(h);
    }
    CHECK_ERR(e, ERR_NOSPACE);
}

static void takes(struct storage_host *h, int log)
{
    CHECK_OK(append(h, log));
    storage_settle(h);
    CHECK_EQ(plog_durable_end(h->logs[log].log), h->logs[log].model.end);
}

TEST(a_full_disk_takes_metadata_and_a_restart_and_records_when_there_is_room)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct sim *sim;
        int cores = 1 + (int)(seed % 2);
        struct storage_host *h = host_new(&sim, seed, cores);

        fill(h);
        pass_seconds(h, 3);
        CHECK_ERR(append(h, RECORDS), ERR_NOSPACE); /* the error persists */
        takes(h, METADATA);
        storage_check(h);
        CHECK_OK(storage_crash_and_restart(h, cores, seed % 3 == 0));
        storage_check(h);
        pass_seconds(h, 3);
        takes(h, METADATA);
        work_leave_free(h, UINT64_MAX);
        pass_seconds(h, 3);
        takes(h, RECORDS);
        work_script(h);
        storage_check(h);
        work_end(h, sim);
    }
}

/* This happens when the log that ran out of space is deleted before its retry. The first round leaves nothing dirty. */
TEST(a_failed_flush_that_is_never_repeated_does_not_refuse_records_for_ever)
{
    struct sim *sim;
    struct storage_host *h = host_new(&sim, 1, 1);

    for (int round = 0; round < 2; round++) {
        store_flush_failed(h->logs[RECORDS].log->store, ERR_NOSPACE, "segment file");
        CHECK(append(h, RECORDS) != OK);
        pass_seconds(h, 4);
    }
    takes(h, RECORDS);
    work_end(h, sim);
}

TEST(metadata_is_not_refused_even_once)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct sim *sim;
        struct storage_host *h = host_new(&sim, seed, 1);

        work_leave_free(h, 0);
        for (int i = 0; i < 40; i++) { /* several journal files */
            takes(h, METADATA);
        }
        storage_check(h);
        CHECK_OK(storage_crash_and_restart(h, 1, seed % 2 == 0));
        storage_check(h);
        work_end(h, sim);
    }
}

TEST(the_last_of_the_reserve_is_for_metadata)
{
    struct sim *sim;
    struct storage_host *h = host_new(&sim, 1, 1);
    struct plog *offsets = h->logs[1].log;

    offsets->role = PLOG_OFFSETS;
    fill(h);
    pass_seconds(h, 2);
    takes(h, 1);
    work_leave_free(h, RESERVE_OWN_BYTES / 2);
    pass_seconds(h, 2);
    CHECK_ERR(append(h, 1), ERR_NOSPACE);
    takes(h, METADATA);
    work_leave_free(h, UINT64_MAX);
    pass_seconds(h, 2);
    takes(h, 1);
    takes(h, RECORDS);
    work_end(h, sim);
}

/* The log starts new segments, which the floor refuses. Only a second core has a reserve left that can get the disk above the floor. */
TEST(the_state_of_tiered_storage_is_written_below_the_floor)
{
    for (int cores = 1; cores <= 2; cores++) {
        struct sim *sim;
        struct storage_host *h = host_new(&sim, 1, cores);
        struct plog *state = h->logs[RECORDS].log;

        fill(h);
        pass_seconds(h, 5);
        work_leave_free(h, room_floor_bytes((uint32_t)cores, WORK_DISK_BYTES) - 150000);
        pass_seconds(h, 2);
        CHECK(cores == 1 || work_has_file(h, "reserve-"));
        state->role = PLOG_REMOTE_STATE;
        for (int i = 0; state->store->flush_err == OK && i < TRIES_MAX; i++) {
            takes(h, RECORDS);
        }
        CHECK_ERR(state->store->flush_err, ERR_NOSPACE);
        takes(h, RECORDS);
        store_flush_failed(state->store, ERR_NOSPACE, "segment file"); /* the retry fails too */
        pass_seconds(h, 1);
        CHECK(!work_has_file(h, "reserve-"));
        storage_check(h);
        work_leave_free(h, UINT64_MAX);
        work_end(h, sim);
    }
}

TEST(replicas_borrow_nothing_near_the_floor)
{
    struct sim *sim;
    struct storage_host *h = host_new(&sim, 1, 2);
    const uint64_t floor_bytes = room_floor_bytes(2, WORK_DISK_BYTES);

    fill(h);
    pass_seconds(h, 5);
    for (int is_near = 0; is_near < 2; is_near++) {
        work_leave_free(h, floor_bytes + RESERVE_OWN_BYTES / 2 + (is_near ? 0 : 100000));
        pass_seconds(h, 2);
        CHECK(plog_borrow_reserve(h->logs[RECORDS].log, 100) == !is_near);
    }
    work_end(h, sim);
}

TEST(nothing_is_kept_back_after_a_clean_stop)
{
    struct sim *sim;
    struct storage_host *h = host_new(&sim, 1, 2);

    CHECK(work_has_file(h, "/reserve-0"));
    CHECK(work_has_file(h, "/reserve-1"));
    CHECK_OK(storage_stop(h));
    CHECK(!work_has_file(h, "/reserve-"));
    work_end(h, sim);
}

TEST(a_shutdown_retries_a_flush_that_found_no_space)
{
    for (int cores = 1; cores <= 2; cores++) {
        struct sim *sim;
        struct storage_host *h = host_new(&sim, 1, cores);

        takes(h, RECORDS);
        store_flush_failed(h->logs[RECORDS].log->store, ERR_NOSPACE, "segment file");
        CHECK_OK(storage_stop(h));
        CHECK_OK(storage_start(h, cores));
        storage_check(h);
        work_end(h, sim);
    }
}

/* tests/unit/shared_journal_test.c: what cores that share a journal gain, and what they must not do to each other. */
#include "base/mem.h"
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/unit/store_work.h"

enum { CORES = 64, TURN_US = 50, SECOND_US = 1000 * 1000 };

/* Every log has a core of its own, and all are in the first journal. */
static struct storage_host *start(struct sim **sim, uint64_t journal_file_bytes)
{
    struct storage_host *h = work_host(sim, 1, NULL);

    h->core_step = 2;
    h->bypass_bytes = 0;
    h->journal_file_bytes = journal_file_bytes;
    CHECK_OK(storage_start(h, CORES));
    storage_settle(h);
    h->sleeps = true;
    return h;
}

static struct shared_journal *journal_of(const struct storage_host *h)
{
    return h->stores[0]->journal.shared;
}

static uint64_t core_of(const struct storage_host *h, int log)
{
    return UINT64_C(1) << h->logs[log].core;
}

static enum err append(struct storage_host *h, int log)
{
    return storage_append(
        h, log,
        &(struct storage_sent){.records = 1, .value_bytes = 100, .timestamp = 1, .producer = -1});
}

TEST(announced_appends_on_many_cores_take_one_sync)
{
    struct sim *sim;
    struct storage_host *h = start(&sim, 0);

    for (int i = 0; i < STORAGE_LOGS; i++) {
        h->stalled |= core_of(h, i);
    }
    store_announce_appends(h->stores[1], h->stalled);
    for (int i = 0; i < STORAGE_LOGS; i++) {
        CHECK_OK(append(h, i));
        h->stalled &= ~core_of(h, i);
        (void)storage_turn(h);
        CHECK_EQ(journal_of(h)->files.busy, i == STORAGE_LOGS - 1);
        sim_run_for(sim, TURN_US);
    }
    storage_settle(h);
    CHECK_EQ(journal_of(h)->files.sequence_durable, 1);
    CHECK_EQ(journal_of(h)->files.write.len, JOURNAL_BLOCK_BYTES);
    for (int i = 0; i < STORAGE_LOGS; i++) { /* single appends do not wait */
        CHECK_EQ(h->logs[i].model.acked, 1);
        CHECK_OK(append(h, i));
        (void)storage_turn(h);
        CHECK(journal_of(h)->files.busy);
        storage_settle(h);
    }
    work_end(h, sim);
}

TEST(an_announced_core_that_stalls_delays_the_others_once)
{
    struct sim *sim;
    struct storage_host *h = start(&sim, 0);

    h->stalled = core_of(h, 2);
    for (int i = 0; i < 2; i++) {
        store_announce_appends(h->logs[1].log->store, core_of(h, 1) | core_of(h, 2));
        CHECK_OK(append(h, 1));
        (void)storage_turn(h);
        CHECK_EQ(journal_of(h)->files.busy, i == 1);
        storage_settle(h);
        CHECK_EQ(h->logs[1].model.acked, i + 1);
    }
    work_end(h, sim);
}

/* Logs 1 and 2 are in a group that is in flight. The core of log 2 is its writer. */
static void begin_shared_group(struct storage_host *h)
{
    store_announce_appends(h->stores[1], core_of(h, 1) | core_of(h, 2));
    CHECK_OK(append(h, 1));
    CHECK_OK(append(h, 2));
    (void)storage_turn(h);
    CHECK(journal_of(h)->files.busy && journal_of(h)->files.write.part_count == 2);
}

TEST(after_a_failed_sync_nothing_is_written_before_all_its_cores_have_truncated)
{
    struct sim *sim;
    struct storage_host *h = start(&sim, 0);

    sim_disk_fault_add(sim_node_disk(h->node),
                       &(struct sim_disk_fault){
                           .op = SIM_DISK_SYNC, .path_part = ".journal", .nth = 2, .err = ERR_IO});
    begin_shared_group(h);
    h->stalled = core_of(h, 1);
    storage_settle(h);
    CHECK_OK(append(h, 3));
    storage_settle(h);
    CHECK_EQ(journal_of(h)->files.sequence_durable, 0);
    h->stalled = 0;
    storage_settle(h);
    CHECK(h->logs[1].failed && h->logs[2].failed && !h->logs[3].failed);
    CHECK_EQ(h->logs[3].model.acked, 1);
    CHECK_OK(storage_crash_and_restart(h, 3, false));
    CHECK_EQ(plog_end(h->logs[1].log) + plog_end(h->logs[2].log), 0);
    work_end(h, sim);
}

TEST(a_core_that_spends_its_reserve_on_the_failed_group_of_another_makes_it_again)
{
    struct sim *sim;
    struct storage_host *h = start(&sim, 0);
    struct store *writer = h->logs[2].log->store;

    sim_disk_fault_add(sim_node_disk(h->node), &(struct sim_disk_fault){.op = SIM_DISK_ALLOCATE,
                                                                        .path_part = ".journal",
                                                                        .nth = 1,
                                                                        .for_ever = true,
                                                                        .err = ERR_NOSPACE});
    store_announce_appends(h->stores[1], core_of(h, 1) | core_of(h, 2));
    CHECK_OK(append(h, 1));
    for (int i = 0; i < 2; i++) {
        h->touched |= core_of(h, 2);
        (void)storage_turn(h);
    }
    CHECK(journal_of(h)->files.busy && journal_of(h)->writer == writer->journal.bit);
    storage_settle(h);
    sim_disk_faults_clear(sim_node_disk(h->node));
    for (int i = 0; i < 3; i++) {
        sim_run_for(sim, SECOND_US);
        storage_settle(h);
    }
    CHECK_OK(env_unlink(h->env, writer->reserve.path)); /* it exists */
    work_end(h, sim);
}

TEST(a_core_that_cannot_flush_to_a_full_disk_stops_the_records_of_its_whole_journal)
{
    struct sim *sim;
    struct storage_host *h = start(&sim, 0);

    store_flush_failed(h->logs[1].log->store, ERR_NOSPACE, "a test");
    (void)storage_turn(h);
    CHECK(h->logs[2].log->store->reserve.lent && !h->stores[1]->reserve.lent);
    CHECK(append(h, 2) != OK);
    for (int i = 0; i < 3; i++) {
        storage_settle(h);
        sim_run_for(sim, SECOND_US);
    }
    CHECK_OK(append(h, 2));
    work_end(h, sim);
}

TEST(a_shutdown_completes_the_group_of_another_core_and_removes_the_journal)
{
    struct sim *sim;
    struct storage_host *h = start(&sim, 0);

    begin_shared_group(h);
    CHECK_OK(append(h, 1));
    CHECK_OK(append(h, 3));
    (void)storage_turn(h);
    CHECK_OK(storage_stop(h));
    CHECK(h->logs[1].model.acked == 2 && h->logs[2].model.acked == 1 &&
          h->logs[3].model.acked == 1);
    CHECK(!work_has_file(h, ".journal"));
    work_end(h, sim);
}

TEST(an_erasure_on_one_core_wakes_the_others_to_release_the_files)
{
    struct sim *sim;
    struct storage_host *h = start(&sim, 0);

    begin_shared_group(h);
    storage_settle(h);
    erasure_release_journal(h->logs[1].log->store);
    h->touched = core_of(h, 1);
    storage_settle(h);
    CHECK(!work_has_file(h, ".journal"));
    CHECK_OK(storage_crash_and_restart(h, 1, true));
    work_end(h, sim);
}

TEST(a_journal_that_cannot_go_on_refuses_the_appends_of_all_its_cores)
{
    for (int is_pinned = 0; is_pinned < 2; is_pinned++) {
        struct sim *sim;
        struct storage_host *h = start(&sim, 0);

        if (is_pinned) {
            store_flush_failed(h->logs[1].log->store, ERR_IO, "a test");
        } else {
            sim_disk_fault_add(sim_node_disk(h->node),
                               &(struct sim_disk_fault){.op = SIM_DISK_SYNC,
                                                        .path_part = ".journal",
                                                        .nth = 1,
                                                        .for_ever = true,
                                                        .err = ERR_IO});
            begin_shared_group(h);
        }
        for (int i = 0; i < JOURNAL_ERRORS_MAX; i++) {
            storage_settle(h);
            sim_run_for(sim, SECOND_US);
        }
        CHECK_ERR(append(h, 3), ERR_IO);
        CHECK_OK(store_refusal(h->stores[1]));
        work_end(h, sim);
    }
}

TEST(busy_cores_take_turns_within_the_memory_of_one_journal)
{
    enum { TURNS = 200, LARGE_BYTES = 900 << 10, MEMORY_BYTES_MAX = 24 << 20 };
    struct sim *sim;
    struct storage_host *h = start(&sim, 0);
    const struct shared_journal *j = journal_of(h);
    const struct journal_entry entry = {
        .kind = JOURNAL_APPEND,
        .partition = 99,
        .payload = {ARENA_ARRAY(arena, uint8_t, LARGE_BYTES), LARGE_BYTES}};

    h->sleeps = false;
    for (int turn = 0; turn < TURNS; turn++) {
        size_t bytes = 0;

        for (uint32_t i = 1; i < j->member_count; i++) { /* the same cores always come first */
            if (journal_wants(j->members[i], LARGE_BYTES)) {
                CHECK_OK(journal_add(j->members[i], &entry));
            }
            bytes += journal_memory_bytes(j->members[i]);
        }
        CHECK(bytes + j->merged.room <= MEMORY_BYTES_MAX && j->files.bytes <= j->files.bytes_max);
        CHECK(journal_wants(j->members[0], 100));
        (void)storage_turn(h);
        sim_run_for(sim, SECOND_US / 10);
    }
    for (uint32_t i = 1; i < j->member_count; i++) {
        CHECK(j->members[i]->parts_durable > 0);
    }
    for (int i = 0; i < 2; i++) {
        storage_settle(h);
        sim_run_for(sim, SECOND_US);
    }
    CHECK_EQ(j->buffer_bytes + j->merged.room, 0);
    work_end(h, sim);
}

static void no_state_expected(void *context, enum err e)
{
    (void)context;
    CHECK_OK(e);
}

TEST(a_lack_of_memory_is_no_disk_failure)
{
    bool has_failed = true;

    for (uint64_t nth = 1; has_failed; nth++) {
        struct sim *sim;
        struct storage_host *h = start(&sim, 0);
        struct store *s = h->logs[1].log->store;

        s->config.on_state = no_state_expected;
        CHECK_OK(append(h, 1));
        storage_settle(h);
        CHECK_OK(storage_start_set(h, 1, 1)); /* the flush then writes a checkpoint */
        store_announce_appends(s, core_of(h, 1) | core_of(h, 2));
        CHECK_OK(append(h, 1));
        CHECK_OK(append(h, 2));
        erasure_release_journal(s);
        h->sleeps = false;
        (void)mem_fail_nth(nth);
        storage_settle(h);
        has_failed = mem_fail_nth(0) == 0;
        sim_run_for(sim, SECOND_US);
        storage_settle(h);
        CHECK(h->logs[1].model.acked == 2 && s->stats.failed_logs == 0 &&
              !work_has_file(h, ".journal"));
        work_end(h, sim);
    }
}

/* -- waves of copies on a follower -- */

/* Hands in a part of each of 16 members, and returns how many groups they take. */
static int groups_of_wave(struct gather *g, uint64_t *now_us, bool first_overlaps,
                          bool others_overlap)
{
    int groups = 0;

    for (int i = 0; i < 16; i++) {
        *now_us += TURN_US;
        gather_add(
            g,
            (struct gather_part){UINT64_C(1) << i, true, i == 0 ? first_overlaps : others_overlap},
            *now_us);
        if (gather_due_us(g) <= *now_us) {
            gather_end(g);
            groups++;
        }
    }
    return groups;
}

TEST(a_follower_waits_for_waves_that_repeat_but_not_for_single_appends_or_a_stream)
{
    struct gather waves = {0}, singles = {0}, stream = {0};
    uint64_t now_us = SECOND_US;

    for (int i = 0; i < 10; i++) {
        CHECK_EQ(groups_of_wave(&waves, &now_us, false, true), i < 2 ? 16 : 1);
        CHECK_EQ(groups_of_wave(&singles, &now_us, false, false), 16);
        CHECK_EQ(groups_of_wave(&stream, &now_us, true, true), 16);
    }
    for (int i = 0; i < 10; i++) { /* the waves have ended */
        gather_add(&waves, (struct gather_part){UINT64_C(1) << i, true, false}, now_us);
        CHECK_EQ(gather_due_us(&waves), i < 3 ? now_us + 1000 : 0);
        gather_end(&waves);
    }
}

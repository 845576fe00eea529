/* tests/unit/plog_replica_test.c: a replica's log keeps what Raft may still need, and can be reset despite disk faults. */
#include "base/mem.h"
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/sim/sim_storage.h"

#include <stdio.h>

enum { LOG = 1, OTHER = 3 };

static struct storage_host *host_or_die(struct sim **sim)
{
    *sim = sim_new(1, NULL);
    struct storage_host *h = storage_host_new(*sim, sim_node_add(*sim, "10.0.0.1"));

    CHECK_OK(storage_start(h, 1));
    h->logs[LOG].damaged = true; /* disables the host's model, which has no Raft indexes */
    return h;
}

static void end(struct storage_host *h, struct sim *sim)
{
    storage_host_free(h);
    sim_free(sim);
}

static void append(struct storage_host *h, int records, int32_t term)
{
    CHECK_OK(storage_append(h, LOG,
                            &(struct storage_sent){.records = records,
                                                   .value_bytes = 50,
                                                   .timestamp = 1000,
                                                   .epoch = term,
                                                   .producer = -1}));
}

/* 3 records and the start of term 2 in the first file, 2 records in the second. */
static void fill(struct storage_host *h)
{
    const struct plog_internal entry = {.kind = INTERNAL_TERM_START, .term = 2};
    struct plog *l = h->logs[LOG].log;
    struct plog_appended at;

    append(h, 3, 1);
    CHECK_OK(plog_append_internal(l, &entry, &at));
    CHECK_OK(plog_roll(l));
    append(h, 2, 2);
    storage_settle(h);
}

/* Makes the host's model forget the log's end. */
static void unmodel(struct storage_host *h)
{
    h->logs[LOG].model.acked = h->logs[LOG].model.written = 0;
}

static void read_done(struct plog_read *r)
{
    (void)r;
}

static enum err flush_now(struct storage_host *h)
{
    flush_want(h->logs[LOG].log);
    storage_settle(h);
    return plog_state(h->logs[LOG].log);
}

/* Reads the entries after `index`, so that a truncation finds its position in memory. */
static void read_behind(struct storage_host *h, uint64_t index)
{
    struct plog_read r = {.log = h->logs[LOG].log,
                          .entries = true,
                          .after = index,
                          .first_whole = true,
                          .done = read_done};

    if (!plog_read_start(&r)) {
        storage_settle(h);
    }
    CHECK_OK(r.err);
    plog_read_release(&r);
}

static void name_members(struct plog *l, const char *members)
{
    const struct plog_internal entry = {
        .kind = INTERNAL_CONFIGURATION, .payload = bytes_of(members), .term = 2};
    struct plog_appended at;

    CHECK_OK(plog_append_internal(l, &entry, &at));
}

/* A full disk rejects a follower's large append, although other replicas may have committed all of it. */
TEST(members_are_known_after_a_cut_behind_many_changes_of_them)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    struct plog *l = h->logs[LOG].log;
    struct plog_entry_note known[2];
    uint64_t ticket;

    fill(h);
    name_members(l, "first");
    name_members(l, "second");
    storage_settle(h);
    uint64_t durable = plog_durable_index(l);
    for (int i = 0; i < 2 * CONFIGURATIONS_KEPT; i++) {
        name_members(l, "later");
    }
    CHECK_OK(plog_truncate_index(l, durable, &ticket));
    CHECK_EQ(plog_configurations(l, known), 2);
    CHECK_BYTES_EQ(known[0].payload, BYTES("second"));
    CHECK_BYTES_EQ(known[1].payload, BYTES("first"));
    end(h, sim);
}

/* The log start is past all records of the first file, but its last entry can still be truncated. */
TEST(a_file_stays_whose_last_entry_is_not_committed)
{
    for (int clean = 0; clean < 2; clean++) {
        struct sim *sim;
        struct storage_host *h = host_or_die(&sim);
        struct plog *l = h->logs[LOG].log;
        uint64_t ticket;

        fill(h);
        plog_committed_set(l, 3);
        CHECK_OK(plog_start_set(l, 3, &ticket));
        storage_settle(h);
        for (int i = 0; i < 2; i++) {
            if (clean == 1) {
                CHECK_OK(storage_stop(h));
                CHECK_OK(storage_start(h, 1));
            } else {
                CHECK_OK(storage_crash_and_restart(h, 1, true));
            }
            l = h->logs[LOG].log;
            CHECK_EQ(plog_start(l), 3);
            CHECK_EQ(plog_bound_first(l).index, 0);
            CHECK_OK(plog_note_set(l, BYTES("a vote"), &ticket));
            storage_settle(h);
        }
        CHECK_EQ(plog_bound_first(l).index, 0);
        read_behind(h, 3);
        CHECK_OK(plog_truncate_index(l, 3, &ticket));
        unmodel(h);
        CHECK_EQ(plog_bound_last(l).index, 3);
        CHECK_EQ(plog_bound_last(l).term, 1);
        storage_settle(h);
        CHECK_OK(storage_crash_and_restart(h, 1, true));
        CHECK_EQ(plog_bound_last(h->logs[LOG].log).index, 3);
        end(h, sim);
    }
}

/* A follower may receive the new log start before it learns that the start is committed. */
TEST(a_file_stays_until_the_replica_knows_that_it_is_committed)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    struct plog *l = h->logs[LOG].log;
    uint64_t ticket;

    fill(h);
    plog_committed_set(l, 2);
    CHECK_OK(plog_start_set(l, 4, &ticket));
    CHECK_OK(flush_now(h));
    CHECK_EQ(plog_bound_first(l).index, 0);
    plog_committed_set(l, 5);
    CHECK_OK(plog_start_set(l, 5, &ticket));
    CHECK_OK(flush_now(h));
    CHECK_EQ(plog_bound_first(l).index, 4);
    end(h, sim);
}

TEST(a_file_whose_last_entry_is_not_committed_is_not_compacted)
{
    static const struct plog_compaction eager = {.max_lag_ms = INT64_MAX, .map_bytes = 1 << 20};
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    struct plog *l = h->logs[LOG].log;

    fill(h);
    for (uint64_t committed = 3; committed < 5; committed++) {
        plog_committed_set(l, committed);
        for (int i = 0; i < 10; i++) {
            CHECK_OK(plog_compact(l, &eager, 3));
            sim_run_for(sim, 100000);
            storage_settle(h);
        }
        CHECK_EQ(l->clean_to, committed == 3 ? 0 : 3);
    }
    end(h, sim);
}

/* The disk stays full for more retries than the journal has files. */
TEST(a_new_beginning_waits_for_room_on_a_full_disk)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    struct plog_origin origin = {.offset = 500, .index = 510, .term = 7};
    uint64_t ticket;

    fill(h);
    CHECK_OK(plog_note_set(h->logs[LOG].log, BYTES("kept"), &ticket));
    storage_settle(h);
    unmodel(h);
    sim_disk_fault_add(sim_node_disk(h->node), &(struct sim_disk_fault){.op = SIM_DISK_ALLOCATE,
                                                                        .path_part = ".journal",
                                                                        .nth = 1,
                                                                        .for_ever = true,
                                                                        .err = ERR_NOSPACE});
    sim_disk_fault_add(sim_node_disk(h->node), &(struct sim_disk_fault){.op = SIM_DISK_WRITE,
                                                                        .path_part = ".journal",
                                                                        .nth = 1,
                                                                        .err = ERR_NOSPACE});
    CHECK_OK(plog_reset(h->logs[LOG].log, &origin, &ticket));
    for (int k = 0; k < 40; k++) {
        storage_settle(h);
        sim_run_for(sim, 1000000);
        CHECK_ERR(plog_state(h->logs[LOG].log), ERR_NOSPACE);
        CHECK_EQ(plog_durable_index(h->logs[LOG].log), 0);
    }
    sim_disk_faults_clear(sim_node_disk(h->node));
    for (int k = 0; k < 5; k++) {
        storage_settle(h);
        sim_run_for(sim, 1000000);
    }
    for (int k = 0; k < 2; k++) {
        CHECK_OK(plog_state(h->logs[LOG].log));
        CHECK_OK(plog_state(h->logs[OTHER].log));
        CHECK_EQ(plog_durable_index(h->logs[LOG].log), 510);
        CHECK_EQ(plog_bound_first(h->logs[LOG].log).index, 510);
        CHECK_EQ(plog_bound_first(h->logs[LOG].log).term, 7);
        CHECK_BYTES_EQ(plog_note(h->logs[LOG].log), BYTES("kept"));
        CHECK_OK(storage_crash_and_restart(h, 1, true));
    }
    end(h, sim);
}

TEST(a_new_beginning_that_the_journal_loses_leaves_the_old_log_to_the_next_start)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    struct plog_origin origin = {.offset = 500, .index = 510, .term = 7};
    uint64_t ticket;

    fill(h);
    CHECK_OK(plog_note_set(h->logs[LOG].log, BYTES("kept"), &ticket));
    storage_settle(h);
    unmodel(h);
    sim_disk_fault_add(sim_node_disk(h->node), &(struct sim_disk_fault){.op = SIM_DISK_WRITE,
                                                                        .path_part = ".journal",
                                                                        .nth = 1,
                                                                        .for_ever = true,
                                                                        .err = ERR_IO});
    CHECK_OK(plog_reset(h->logs[LOG].log, &origin, &ticket));
    for (int k = 0; k < 30; k++) {
        storage_settle(h);
        sim_run_for(sim, 1000000);
    }
    CHECK_ERR(plog_state(h->logs[LOG].log), ERR_IO);
    CHECK_ERR(plog_state(h->logs[OTHER].log), ERR_IO);
    CHECK_EQ(plog_durable_index(h->logs[LOG].log), 0);
    sim_disk_faults_clear(sim_node_disk(h->node));
    CHECK_OK(storage_crash_and_restart(h, 1, true));
    CHECK_EQ(plog_bound_first(h->logs[LOG].log).index, 0);
    CHECK_EQ(plog_bound_last(h->logs[LOG].log).index, 6);
    CHECK_BYTES_EQ(plog_note(h->logs[LOG].log), BYTES("kept"));
    end(h, sim);
}

static uint64_t size_of(const struct storage_host *h, const char *path)
{
    uint64_t size;

    CHECK(sim_disk_size(sim_node_disk(h->node), path, &size));
    return size;
}

/* Returns the size of the last file. */
static uint64_t hide_end(struct storage_host *h, char path[ENV_PATH_BYTES])
{
    uint64_t ticket;

    CHECK_OK(plog_note_set(h->logs[LOG].log, BYTES("a vote"), &ticket));
    storage_settle(h);
    unmodel(h);
    CHECK_OK(storage_hide_end(h, LOG, path));
    return size_of(h, path);
}

TEST(damage_is_no_torn_tail_for_a_journal_that_has_only_a_note)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    char path[ENV_PATH_BYTES];

    fill(h);
    uint64_t size = hide_end(h, path);
    CHECK_EQ(size_of(h, path), size);
    CHECK_EQ(h->stores[0]->stats.corrupt_ranges, 1);
    CHECK_ERR(plog_state(h->logs[LOG].log), ERR_CORRUPT);
    end(h, sim);
}

TEST(a_hidden_end_stays_with_the_note_until_it_is_given_up)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    const struct plog_internal entry = {.kind = INTERNAL_TERM_START, .term = 3};
    char path[ENV_PATH_BYTES];
    struct plog_appended at;
    uint64_t ticket;

    fill(h);
    append(h, 4, 2);
    storage_settle(h);
    CHECK(!plog_end_is_hidden(h->logs[LOG].log));
    uint64_t size = hide_end(h, path);
    for (int i = 0; i < 4;
         i++) { /* each startup deletes the journals with the note; one round shuts down cleanly */
        struct plog *l = h->logs[LOG].log;

        CHECK(plog_end_is_hidden(l));
        CHECK_BYTES_EQ(plog_note(l), BYTES("a vote"));
        CHECK(!plog_note_lost(l));
        CHECK_EQ(plog_bound_last(l).index, 6);
        CHECK_EQ(plog_durable_index(l), 6);
        CHECK_ERR(plog_append_internal(l, &entry, &at), ERR_IO);
        CHECK_EQ(size_of(h, path), size);
        CHECK_OK(i == 1 ? storage_stop(h) : OK);
        CHECK_OK(i == 1 ? storage_start(h, 1) : storage_crash_and_restart(h, 1, true));
    }
    unmodel(h);
    CHECK_OK(plog_truncate_index(h->logs[LOG].log, 6, &ticket));
    CHECK(!plog_end_is_hidden(h->logs[LOG].log));
    CHECK_OK(plog_append_internal(h->logs[LOG].log, &entry, &at));
    storage_settle(h);
    for (int i = 0; i < 2; i++) {
        CHECK_OK(plog_state(h->logs[LOG].log));
        CHECK_EQ(plog_bound_last(h->logs[LOG].log).index, 7);
        CHECK_EQ(plog_term_at(h->logs[LOG].log, 7), 3);
        CHECK_BYTES_EQ(plog_note(h->logs[LOG].log), BYTES("a vote"));
        CHECK_OK(storage_crash_and_restart(h, 1, true));
    }
    end(h, sim);
}

/* The batches of the log that restart_with_flip() writes. */
enum flipped { FIRST_RECORDS, MEMBERS, LAST_RECORDS, FLIPPED_COUNT };

/* Writes past the journal, flips the last bit of one batch, and restarts after a power loss. Returns the last index before that. */
static uint64_t restart_with_flip(struct storage_host *h, enum flipped flipped)
{
    enum { APPENDS_MAX = 10 };
    struct plog *l = h->logs[LOG].log;
    char dir[ENV_PATH_BYTES], path[ENV_PATH_BYTES];
    uint64_t ticket, ends[FLIPPED_COUNT];

    CHECK_OK(plog_note_set(l, BYTES("a vote"), &ticket));
    name_members(l, "old");
    for (int i = 0; i < APPENDS_MAX && l->bypass.way != BYPASS_FLOWS; i++) {
        append(h, 1, 2);
        storage_settle(h);
    }
    for (int i = 0; i < FLIPPED_COUNT; i++) {
        if (i == MEMBERS) {
            name_members(l, "new");
        } else {
            append(h, 1, 2);
        }
        storage_settle(h);
        ends[i] = plog_last_segment(l)->summary.bytes;
    }
    CHECK_EQ(l->bypass.way, BYPASS_FLOWS);
    const uint64_t last = plog_durable_index(l);

    plog_dir(l, dir);
    segment_path(dir, &plog_last_segment(l)->name, ".log", path);
    CHECK(sim_disk_flip(sim_node_disk(h->node), path, ends[flipped] - 1, 1));
    h->expect_damage = true;
    unmodel(h);
    CHECK_OK(storage_crash_and_restart(h, 1, true));
    CHECK_EQ(h->stores[0]->stats.corrupt_ranges, 1);
    return last;
}

/* The journal tells the offset at which the log continues, but not the Raft index. */
TEST(a_replica_never_skips_an_internal_entry_to_get_past_corruption)
{
    for (enum flipped flipped = 0; flipped < FLIPPED_COUNT; flipped++) {
        struct sim *sim = sim_new(1, NULL);
        struct storage_host *h = storage_host_new(sim, sim_node_add(sim, "10.0.0.1"));
        struct plog_entry_note known[2];

        h->bypass_bytes = 1;
        h->logs[LOG].settings.segment_bytes = 1 << 20;
        CHECK_OK(storage_start(h, 1));
        h->logs[LOG].damaged = true;
        const uint64_t last = restart_with_flip(h, flipped);
        const struct plog *l = h->logs[LOG].log;

        CHECK_EQ(plog_end_is_hidden(l), flipped == MEMBERS);
        CHECK_EQ(plog_durable_index(l), flipped == MEMBERS ? last - 2 : last);
        CHECK(plog_configurations(l, known) > 0);
        CHECK_BYTES_EQ(known[0].payload, flipped == MEMBERS ? BYTES("old") : BYTES("new"));
        end(h, sim);
    }
}

TEST(a_cut_that_fails_leaves_the_end_hidden)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    char path[ENV_PATH_BYTES];
    uint64_t ticket;

    fill(h);
    append(h, 4, 2);
    storage_settle(h);
    uint64_t size = hide_end(h, path);
    (void)mem_fail_nth(1);
    enum err e = plog_truncate_index(h->logs[LOG].log, 6, &ticket);
    (void)mem_fail_nth(0);
    CHECK_ERR(e, ERR_NOMEM);
    CHECK(plog_end_is_hidden(h->logs[LOG].log));
    storage_settle(h);
    CHECK_EQ(size_of(h, path), size);
    end(h, sim);
}

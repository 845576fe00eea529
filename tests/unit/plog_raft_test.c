/* tests/unit/plog_raft_test.c: a log's Raft indexes: internal entries, replicated copies, and truncation by index. */
#include "storage/plog_raft.h"

#include "base/mem.h"
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/sim/sim_storage.h"

enum { LOG = 1, OTHER = 3, BYTES_MAX = 1 << 20, MEMORY_BYTES = 64 << 20 };

static struct storage_host *host_or_die(struct sim **sim)
{
    *sim = sim_new(1, NULL);
    struct storage_host *h = storage_host_new(*sim, sim_node_add(*sim, "10.0.0.1"));

    h->memory_bytes = MEMORY_BYTES; /* tests fill many small segments without a turn */
    CHECK_OK(storage_start(h, 1));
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

static void internal(struct storage_host *h, int log, int kind, const char *payload, int32_t term)
{
    struct plog *l = h->logs[log].log;
    struct plog_appended out;
    uint64_t index = plog_bound_last(l).index;

    CHECK_OK(
        plog_append_internal(l, &(struct plog_internal){kind, bytes_of(payload), term, 5}, &out));
    CHECK_EQ(plog_bound_last(l).index, index + 1);
    CHECK_EQ(plog_bound_last(l).term, term);
    CHECK_EQ(out.base_offset, plog_end(l));
}

/* start 1 | 2 records | configuration "a" | start 2 | start 3 | 3 records | configuration "b" */
static void fill(struct storage_host *h)
{
    internal(h, LOG, INTERNAL_TERM_START, "", 1);
    append(h, 2, 1);
    internal(h, LOG, INTERNAL_CONFIGURATION, "a", 1);
    internal(h, LOG, INTERNAL_TERM_START, "", 2);
    internal(h, LOG, INTERNAL_TERM_START, "", 3);
    append(h, 3, 3);
    internal(h, LOG, INTERNAL_CONFIGURATION, "b", 3);
}

static void check_filled(const struct plog *l)
{
    static const int32_t terms[] = {0, 1, 1, 1, 1, 2, 3, 3, 3, 3, 3, 0};
    static const int64_t offsets[] = {0, 0, 1, 2, 2, 2, 2, 3, 4, 5, 5};
    static const uint64_t ends[] = {0, 4, 5, 10, 10};
    struct plog_entry_note c[2];

    CHECK_EQ(plog_bound_first(l).index, 0);
    CHECK_EQ(plog_bound_last(l).index, 10);
    CHECK_EQ(plog_end(l), 5);
    for (uint64_t i = 0; i < COUNT_OF(terms); i++) {
        CHECK_SAYS(plog_term_at(l, i) == terms[i], "term at %d", (int)i);
    }
    for (uint64_t i = 0; i < COUNT_OF(offsets); i++) {
        CHECK_SAYS(plog_offset_at(l, i) == offsets[i], "offset at %d", (int)i);
    }
    for (int32_t i = 0; i < (int32_t)COUNT_OF(ends); i++) {
        CHECK_SAYS(plog_run_end(l, i).index == ends[i], "end of term %d", i);
        CHECK_EQ(plog_run_end(l, i).term, MIN(i, 3));
    }
    CHECK_EQ(plog_configurations(l, c), 2);
    CHECK_EQ(c[0].index, 10);
    CHECK_BYTES_EQ(c[0].payload, BYTES("b"));
    CHECK_EQ(c[1].index, 4);
    CHECK_BYTES_EQ(c[1].payload, BYTES("a"));
}

TEST(internal_entries_have_an_index_and_no_offset)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);

    CHECK_EQ(plog_bound_last(h->logs[LOG].log).index, 0);
    CHECK_EQ(plog_bound_last(h->logs[LOG].log).term, 0);
    fill(h);
    check_filled(h->logs[LOG].log);
    CHECK_EQ(plog_durable_index(h->logs[LOG].log), 0);
    storage_settle(h);
    CHECK_EQ(plog_durable_index(h->logs[LOG].log), 10);
    storage_check_log(h, LOG);
    CHECK_OK(storage_crash_and_restart(h, 1, true));
    check_filled(h->logs[LOG].log);
    storage_check_log(h, LOG);
    CHECK_OK(storage_stop(h));
    CHECK_OK(storage_start(h, 1));
    check_filled(h->logs[LOG].log);
    end(h, sim);
}

TEST(a_log_without_replicas_counts_offsets_from_term_1)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);

    append(h, 4, 0);
    CHECK_EQ(plog_bound_last(h->logs[LOG].log).index, 4);
    CHECK_EQ(plog_bound_last(h->logs[LOG].log).term, 1);
    CHECK_EQ(plog_term_at(h->logs[LOG].log, 1), 1);
    CHECK(h->logs[LOG].log->raft == NULL);
    end(h, sim);
}

TEST(a_cut_by_index_takes_internal_entries_with_it)
{
    for (uint64_t index = 0; index <= 10; index++) {
        struct sim *sim;
        struct storage_host *h = host_or_die(&sim);
        bool inside = index == 2 || index == 7 || index == 8;
        struct plog *l = h->logs[LOG].log;
        uint64_t ticket;

        fill(h);
        storage_settle(h);
        CHECK_ERR(plog_truncate_index(l, 11, &ticket), ERR_USAGE);
        CHECK_ERR(plog_truncate_index(l, index, &ticket), inside ? ERR_USAGE : OK);
        if (!inside) {
            CHECK_EQ(plog_bound_last(l).index, index);
            CHECK_EQ(plog_run_end(l, 9).index, index);
            h->logs[LOG].model.acked = h->logs[LOG].model.written = 0;
            h->logs[LOG].damaged = true; /* disables the host's model, which has no Raft indexes */
            storage_settle(h);
            CHECK_OK(storage_crash_and_restart(h, 1, true));
            CHECK_EQ(plog_bound_last(h->logs[LOG].log).index, index);
        }
        end(h, sim);
    }
}

/* The entries as a leader's log holds them, without segment headers. */
static struct buf entries_of(const struct plog *l)
{
    struct buf out;

    buf_init(&out, BYTES_MAX);
    list_for_each (&l->chunks, link) {
        const struct chunk *c = CONTAINER_OF(link, struct chunk, in_log);
        struct bytes rest = {c->at, c->used};
        struct plog_entry entry;
        struct batch b;

        while (batch_next(&rest, &b) == OK) {
            if (plog_entry_of(l, &b.header, &entry)) {
                CHECK_OK(buf_add(&out, b.bytes));
            }
        }
    }
    return out;
}

TEST(a_copy_is_the_same_log)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    struct plog_appended out;

    fill(h);
    struct buf all = entries_of(h->logs[LOG].log);
    struct plog *l = h->logs[OTHER].log;
    CHECK_OK(plog_append_copy(l, buf_view(&all), 5, &out));
    CHECK_EQ(out.base_offset, 0);
    CHECK_EQ(out.last_offset, 4);
    check_filled(l);
    struct buf again = entries_of(l);
    CHECK_BYTES_EQ(buf_view(&again), buf_view(&all));
    CHECK_ERR(plog_append_copy(l, buf_view(&all), 5, &out), ERR_MALFORMED);
    check_filled(l);
    buf_deinit(&again);
    buf_deinit(&all);
    end(h, sim);
}

TEST(a_copy_with_any_wrong_byte_changes_nothing)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    struct plog_appended out;
    uint64_t ticket;

    fill(h);
    struct buf all = entries_of(h->logs[LOG].log);
    struct plog *l = h->logs[OTHER].log;
    for (size_t i = 0; i < all.len; i++) {
        all.at[i] ^= 0x81;
        enum err e = plog_append_copy(l, buf_view(&all), 5, &out);
        all.at[i] ^= 0x81;
        CHECK_SAYS(e == ERR_MALFORMED || e == OK, "byte %d: %s", (int)i, err_name(e));
        if (e == OK) { /* only a flip in a leader epoch goes undetected */
            CHECK_EQ(plog_bound_last(l).index, 10);
            CHECK_OK(plog_truncate_index(l, 0, &ticket));
        }
        CHECK_EQ(plog_bound_last(l).index, 0);
    }
    for (size_t len = 0; len < all.len; len++) {
        enum err e = plog_append_copy(l, bytes_slice(buf_view(&all), 0, len), 5, &out);
        if (e == OK) {
            CHECK_OK(plog_truncate_index(l, 0, &ticket));
        }
        CHECK_EQ(plog_bound_last(l).index, 0);
    }
    CHECK_OK(plog_append_copy(l, buf_view(&all), 5, &out));
    check_filled(l);
    buf_deinit(&all);
    end(h, sim);
}

TEST(entries_that_are_too_large_or_find_no_memory_are_refused)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    static const uint8_t large[PLOG_INTERNAL_BYTES_MAX + 1];
    struct plog *l = h->logs[LOG].log;
    struct plog_appended out;

    CHECK_ERR(plog_append_internal(
                  l,
                  &(struct plog_internal){
                      INTERNAL_CONFIGURATION, {large, PLOG_CONFIGURATION_BYTES_MAX + 1}, 1, 0},
                  &out),
              ERR_LIMIT);
    CHECK_ERR(
        plog_append_internal(
            l, &(struct plog_internal){INTERNAL_TERM_START, {large, sizeof(large)}, 1, 0}, &out),
        ERR_LIMIT);
    enum err e = ERR_NOMEM;
    for (uint64_t n = 1; e == ERR_NOMEM; n++) {
        (void)mem_fail_nth(n);
        e = plog_append_internal(
            l, &(struct plog_internal){INTERNAL_CONFIGURATION, BYTES("x"), 1, 0}, &out);
        (void)mem_fail_nth(0);
        CHECK_EQ(plog_bound_last(l).index, e == OK ? 1 : 0);
        CHECK(n < 100);
    }
    CHECK_OK(e);
    CHECK_ERR(plog_append_internal(l, &(struct plog_internal){INTERNAL_TERM_START, BYTES(""), 0, 0},
                                   &out),
              ERR_USAGE);
    end(h, sim);
}

/* -- reading -- */

static void read_ended(struct plog_read *r)
{
    *(bool *)r->context = true;
}

/* Waits for the read to finish. The caller releases it. */
static enum err read_after(struct storage_host *h, struct plog_read *r)
{
    bool done = false;

    r->done = read_ended;
    r->context = &done;
    done = plog_read_start(r);
    for (int i = 0; i < 1000 && !done; i++) {
        (void)storage_turn(h);
        sim_run_for(h->sim, 1000);
    }
    CHECK(done);
    return r->err;
}

static struct buf read_all(struct storage_host *h, int log, uint64_t after, size_t bytes_max)
{
    struct plog *l = h->logs[log].log;
    struct buf out;

    buf_init(&out, BYTES_MAX);
    while (after < plog_bound_last(l).index) {
        struct plog_read r = {
            .log = l, .entries = true, .after = after, .bytes_max = bytes_max, .first_whole = true};

        CHECK_OK(read_after(h, &r));
        CHECK(r.next_index > after && r.next_offset == plog_offset_at(l, r.next_index));
        for (int i = 0; i < r.range_count; i++) {
            CHECK_OK(buf_add(&out, r.ranges[i].at));
        }
        after = r.next_index;
        plog_read_release(&r);
    }
    return out;
}

/* Returns the part of read_all()'s result after the entry that ends at `index`. */
static struct bytes part_after(const struct plog *l, struct bytes all, uint64_t index)
{
    struct bytes rest = all;
    struct plog_entry entry = {0, 0};
    struct batch b;

    while (entry.end < index && batch_next(&rest, &b) == OK) {
        (void)plog_entry_of(l, &b.header, &entry);
    }
    CHECK_EQ(entry.end, index);
    return rest;
}

TEST(entries_are_read_from_memory_and_from_files)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    static const uint64_t ends[] = {0, 1, 3, 4, 5, 6, 9, 10};

    h->logs[LOG].settings.segment_bytes = 300;
    plog_settings_set(h->logs[LOG].log, &h->logs[LOG].settings);
    fill(h);
    struct buf all = entries_of(h->logs[LOG].log);
    for (int stage = 0; stage < 3; stage++) {
        for (size_t i = 0; i < COUNT_OF(ends); i++) {
            struct buf got = read_all(h, LOG, ends[i], i % 2 == 0 ? 1 : BYTES_MAX);

            CHECK_BYTES_EQ(buf_view(&got), part_after(h->logs[LOG].log, buf_view(&all), ends[i]));
            buf_deinit(&got);
            if (stage == 2) {
                CHECK_OK(storage_stop(h)); /* nothing is in memory */
                CHECK_OK(storage_start(h, 1));
            }
        }
        storage_settle(h);
        CHECK_OK(storage_stop(h));
        CHECK_OK(storage_start(h, 1));
        check_filled(h->logs[LOG].log);
    }
    buf_deinit(&all);
    end(h, sim);
}

static struct bytes emptied(uint8_t at[BATCH_HEADER_BYTES], int64_t base, int32_t offsets)
{
    struct batch_header h = {.base_offset = base,
                             .length = BATCH_HEADER_BYTES - BATCH_OVERHEAD_BYTES,
                             .leader_epoch = 3,
                             .magic = BATCH_MAGIC,
                             .last_offset_delta = offsets - 1,
                             .base_timestamp = BATCH_NO_TIMESTAMP,
                             .max_timestamp = BATCH_NO_TIMESTAMP,
                             .producer_id = BATCH_NO_PRODUCER_ID,
                             .producer_epoch = -1,
                             .base_sequence = BATCH_NO_SEQUENCE};

    batch_header_write(at, &h);
    h.crc = batch_crc((struct bytes){at, BATCH_HEADER_BYTES});
    batch_header_write(at, &h);
    return (struct bytes){at, BATCH_HEADER_BYTES};
}

TEST(a_reader_that_ends_within_an_emptied_batch_gets_the_rest_of_it)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    uint8_t hole[BATCH_HEADER_BYTES], want[BATCH_HEADER_BYTES];
    struct plog_appended out;

    fill(h);
    CHECK_OK(plog_append_copy(h->logs[LOG].log, emptied(hole, 5, 10), 5, &out));
    CHECK_EQ(plog_bound_last(h->logs[LOG].log).index, 20);
    for (uint64_t after = 10; after < 20; after++) {
        struct buf got = read_all(h, LOG, after, BYTES_MAX);

        CHECK_BYTES_EQ(buf_view(&got), emptied(want, (int64_t)after - 5, (int32_t)(20 - after)));
        buf_deinit(&got);
    }
    struct plog_read r = {.log = h->logs[LOG].log, .entries = true, .after = 15};
    (void)mem_fail_nth(1);
    CHECK(plog_read_start(&r));
    (void)mem_fail_nth(0);
    CHECK_EQ(r.range_count, 0);
    plog_read_release(&r);

    h->logs[LOG].damaged = true; /* the model does not know the copy */
    CHECK_OK(storage_stop(h));
    CHECK_OK(storage_start(h, 1));
    /* Allocating the rest of the batch evicts the chunk being read. */
    h->logs[LOG].log->store->chunks->bytes_max = 0;
    struct buf got = read_all(h, LOG, 15, BYTES_MAX);
    CHECK_BYTES_EQ(buf_view(&got), emptied(want, 10, 5));
    buf_deinit(&got);
    end(h, sim);
}

TEST(a_read_at_once_waits_for_nothing)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    uint64_t ticket;

    fill(h);
    storage_settle(h);
    struct plog_read r = {.log = h->logs[LOG].log,
                          .entries = true,
                          .after = 3,
                          .at_once = true,
                          .bytes_max = BYTES_MAX};
    CHECK(plog_read_start(&r));
    CHECK_OK(r.err);
    CHECK_EQ(r.next_index, 10);
    plog_read_release(&r);
    r.after = 11;
    CHECK(plog_read_start(&r));
    CHECK_ERR(r.err, ERR_NOT_FOUND);
    CHECK_OK(storage_stop(h));
    CHECK_OK(storage_start(h, 1));
    r.log = h->logs[LOG].log;
    r.after = 3;
    CHECK(plog_read_start(&r));
    CHECK_ERR(r.err, ERR_AGAIN);
    CHECK_ERR(plog_truncate_index(r.log, 3, &ticket), ERR_AGAIN);
    r.at_once = false;
    CHECK_OK(read_after(h, &r));
    plog_read_release(&r);
    CHECK_OK(plog_truncate_index(r.log, 3, &ticket));
    CHECK_EQ(plog_bound_last(r.log).index, 3);
    h->logs[LOG].model.acked = h->logs[LOG].model.written = 0;
    end(h, sim);
}

/* -- notes -- */

static void note(struct storage_host *h, int log, const char *text)
{
    uint64_t ticket;

    CHECK_OK(plog_note_set(h->logs[log].log, bytes_of(text), &ticket));
    CHECK(!plog_is_durable(h->logs[log].log, ticket));
    CHECK_BYTES_EQ(plog_note(h->logs[log].log), bytes_of(text));
}

static void check_note(struct storage_host *h, int log, const char *text)
{
    CHECK_BYTES_EQ(plog_note(h->logs[log].log), bytes_of(text));
    CHECK(!plog_note_lost(h->logs[log].log));
}

TEST(a_note_outlives_crashes_also_without_records)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);

    append(h, 1, 1);
    for (int i = 0; i < 8; i++) {
        note(h, LOG, i % 2 == 0 ? "term 5" : "term 6, for 7");
        note(h, OTHER, "other");
        storage_settle(h);
        if (i < 4) {
            CHECK_OK(storage_crash_and_restart(h, 1 + i, i % 3 != 0));
        } else {
            CHECK_OK(storage_stop(h));
            CHECK_OK(storage_start(h, 1));
        }
        check_note(h, LOG, i % 2 == 0 ? "term 5" : "term 6, for 7");
        check_note(h, OTHER, "other");
        CHECK_EQ(plog_note(h->logs[2].log).len, 0);
        CHECK_OK(storage_crash_and_restart(h, 1, true));
        check_note(h, OTHER, "other");
        storage_check(h);
    }
    end(h, sim);
}

TEST(a_note_leaves_the_journal_when_a_checkpoint_has_it)
{
    struct sim *sim = sim_new(1, NULL);
    struct storage_host *h = storage_host_new(sim, sim_node_add(sim, "10.0.0.1"));

    h->journal_file_bytes = 64 << 10;
    CHECK_OK(storage_start(h, 1));
    note(h, OTHER, "kept");
    for (int i = 0; i < 400; i++) {
        CHECK_OK(
            storage_append(h, LOG,
                           &(struct storage_sent){
                               .records = 1, .value_bytes = 5000, .timestamp = 1, .producer = -1}));
        storage_settle(h);
    }
    CHECK_OK(storage_crash_and_restart(h, 1, true));
    check_note(h, OTHER, "kept");
    end(h, sim);
}

TEST(a_damaged_checkpoint_is_a_lost_note)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    static const char path[] = "/data/topics/topic-1/8M2rkHhWRBKqAAAAAAAAAA-3/checkpoint";

    note(h, OTHER, "lost");
    CHECK_OK(storage_stop(h));
    CHECK(sim_disk_exists(sim_node_disk(h->node), path));
    CHECK(sim_disk_flip(sim_node_disk(h->node), path, 60, 1));
    CHECK_OK(storage_start(h, 1));
    CHECK(plog_note_lost(h->logs[OTHER].log));
    CHECK_EQ(plog_note(h->logs[OTHER].log).len, 0);
    end(h, sim);
}

TEST(a_note_that_is_too_long_or_finds_no_memory_is_refused)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    struct plog *l = h->logs[LOG].log;
    static const uint8_t large[PLOG_NOTE_BYTES_MAX + 1];
    enum err e = ERR_NOMEM;
    uint64_t ticket;

    CHECK_ERR(plog_note_set(l, (struct bytes){large, sizeof(large)}, &ticket), ERR_LIMIT);
    for (uint64_t n = 1; e == ERR_NOMEM; n++) {
        (void)mem_fail_nth(n);
        e = plog_note_set(l, BYTES("x"), &ticket);
        (void)mem_fail_nth(0);
        CHECK_EQ(plog_note(l).len, e == OK ? 1 : 0);
        CHECK(n < 100);
    }
    CHECK_OK(e);
    end(h, sim);
}

/* -- resets -- */

/* Fills the first log and deletes its start, so that it begins in the middle of term 2. */
static void fill_and_forget(struct storage_host *h)
{
    struct plog *l = h->logs[LOG].log;
    uint64_t ticket;

    h->logs[LOG].settings.segment_bytes = 400;
    plog_settings_set(l, &h->logs[LOG].settings);
    internal(h, LOG, INTERNAL_CONFIGURATION, "first", 1);
    for (int32_t term = 1; term <= 4; term++) {
        internal(h, LOG, INTERNAL_TERM_START, "", term);
        for (int i = 0; i < 10; i++) {
            append(h, 1 + i % 3, term);
        }
        internal(h, LOG, INTERNAL_CONFIGURATION, "later", term);
    }
    storage_settle(h);
    CHECK_OK(plog_start_set(l, 30, &ticket));
    h->logs[LOG].model.start = 30;
    h->logs[LOG].model.start_ticket = ticket;
    storage_settle(h);
    CHECK(plog_bound_first(l).index > 10);
    CHECK(plog_offset_at(l, plog_bound_first(l).index) <= 30);
}

static void check_same(const struct plog *a, const struct plog *b)
{
    struct plog_entry_note x[2], y[2];
    uint64_t last = plog_bound_last(a).index;

    CHECK_EQ(plog_bound_first(a).index, plog_bound_first(b).index);
    CHECK_EQ(plog_bound_last(b).index, last);
    for (uint64_t i = 0; i <= last + 1; i++) {
        CHECK_SAYS(plog_term_at(a, i) == plog_term_at(b, i), "terms at %d", (int)i);
        if (i >= plog_bound_first(a).index && i <= last) {
            CHECK_SAYS(plog_offset_at(a, i) == plog_offset_at(b, i), "offsets at %d", (int)i);
        }
    }
    for (int32_t term = 0; term < 6; term++) {
        CHECK_EQ(plog_run_end(a, term).index, plog_run_end(b, term).index);
        CHECK_EQ(plog_run_end(a, term).term, plog_run_end(b, term).term);
    }
    int count = plog_configurations(a, x);
    CHECK_EQ(plog_configurations(b, y), count);
    for (int i = 0; i < count; i++) {
        CHECK_EQ(x[i].index, y[i].index);
        CHECK_BYTES_EQ(x[i].payload, y[i].payload);
    }
}

static void copy_log(struct storage_host *h)
{
    struct plog *from = h->logs[LOG].log, *to = h->logs[OTHER].log;
    struct buf all = read_all(h, LOG, plog_bound_last(to).index, BYTES_MAX);
    struct plog_appended out;

    if (all.len > 0) {
        CHECK_OK(plog_append_copy(to, buf_view(&all), 5, &out));
    }
    check_same(from, to);
    buf_deinit(&all);
}

/* Disables the host's model for that log. */
static void unmodel(struct storage_host *h)
{
    struct model *m = &h->logs[OTHER].model;

    h->logs[OTHER].damaged = true;
    m->acked = m->written = 0;
}

TEST(a_log_begins_anew_where_another_one_begins)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    struct plog_origin origin;
    struct buf memory;
    uint64_t ticket;

    buf_init(&memory, BYTES_MAX);
    fill_and_forget(h);
    for (int i = 0; i < 5; i++) {
        CHECK_OK(
            storage_append(h, OTHER,
                           &(struct storage_sent){
                               .records = 20, .value_bytes = 100, .timestamp = 1, .producer = 1}));
    }
    note(h, OTHER, "kept");
    storage_settle(h);
    unmodel(h);
    CHECK_OK(plog_origin_get(h->logs[LOG].log, &memory, &origin));
    CHECK(origin.configuration_index > 0 && origin.configuration_index <= origin.index);
    CHECK_OK(plog_reset(h->logs[OTHER].log, &origin, &ticket));
    CHECK_EQ(plog_durable_index(h->logs[OTHER].log), 0);
    CHECK_EQ(plog_bound_last(h->logs[OTHER].log).index, origin.index);
    CHECK_EQ(plog_bound_last(h->logs[OTHER].log).term, origin.term);
    copy_log(h);
    storage_settle(h);
    CHECK_EQ(plog_durable_index(h->logs[OTHER].log), plog_bound_last(h->logs[OTHER].log).index);
    for (int i = 0; i < 4; i++) {
        if (i % 2 == 0) {
            CHECK_OK(storage_crash_and_restart(h, 1, true));
        } else {
            CHECK_OK(storage_stop(h));
            CHECK_OK(storage_start(h, 1));
        }
        check_same(h->logs[LOG].log, h->logs[OTHER].log);
        check_note(h, OTHER, "kept");
        struct buf a = read_all(h, LOG, origin.index, BYTES_MAX);
        struct buf b = read_all(h, OTHER, origin.index, BYTES_MAX);
        CHECK_BYTES_EQ(buf_view(&a), buf_view(&b));
        buf_deinit(&a);
        buf_deinit(&b);
    }
    buf_deinit(&memory);
    end(h, sim);
}

/* Checks the configuration that would be sent to a follower that resets to this log's start. */
static void check_configuration(struct plog *l, int newest)
{
    struct plog_origin origin;
    struct buf memory;

    buf_init(&memory, BYTES_MAX);
    CHECK_OK(plog_origin_get(l, &memory, &origin));
    CHECK_SAYS(origin.configuration.len > 0, "with %d configurations, at index %d", newest,
               (int)origin.index);
    CHECK(origin.configuration_index <= origin.index);
    buf_deinit(&memory);
}

TEST(a_log_knows_its_first_members_after_many_changes_and_starts)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);

    fill_and_forget(h);
    for (int i = 0; i < 12; i++) {
        internal(h, LOG, INTERNAL_CONFIGURATION, "changed", 4);
        check_configuration(h->logs[LOG].log, i);
        storage_settle(h);
        CHECK_OK(storage_stop(h));
        CHECK_OK(storage_start(h, 1));
        check_configuration(h->logs[LOG].log, i);
    }
    end(h, sim);
}

static bool runs(const struct storage_host *h)
{
    return sim_node_up(h->node) && !sim_node_crashed(h->node);
}

/* Resets the log and cuts power at the nth disk operation after that. Returns false if there were fewer operations. */
static bool reset_and_crash(uint64_t n, bool empty)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    struct plog_origin origin;
    struct buf memory;
    uint64_t ticket;

    buf_init(&memory, BYTES_MAX);
    fill_and_forget(h);
    for (int i = 0; i < 5; i++) {
        CHECK_OK(storage_append(
            h, OTHER,
            &(struct storage_sent){
                .records = 20, .value_bytes = 100, .timestamp = 1, .epoch = 9, .producer = 1}));
        storage_settle(h);
    }
    note(h, OTHER, "kept");
    storage_settle(h);
    unmodel(h);
    CHECK_OK(plog_origin_get(h->logs[LOG].log, &memory, &origin));
    sim_disk_crash_in(sim_node_disk(h->node), n);
    CHECK_OK(plog_reset(h->logs[OTHER].log, &origin, &ticket));
    storage_settle(h);
    if (runs(h) && !empty) {
        copy_log(h);
        storage_settle(h);
    }
    bool crashed = !runs(h);
    bool durable = !crashed || plog_is_durable(h->logs[OTHER].log, ticket);
    if (!crashed) {
        sim_disk_crash_in(sim_node_disk(h->node), 0);
        CHECK_OK(storage_stop(h));
        CHECK_OK(storage_start(h, 1));
    } else {
        CHECK_OK(storage_crash_and_restart(h, 1, true));
    }

    const struct plog *l = h->logs[OTHER].log;
    check_note(h, OTHER, "kept");
    if (plog_bound_first(l).index == 0) { /* the old log */
        CHECK(!durable);
        CHECK_EQ(plog_bound_last(l).index, 100);
        CHECK_EQ(plog_bound_last(l).term, 9);
    } else {
        CHECK_EQ(plog_bound_first(l).index, origin.index);
        CHECK_EQ(plog_bound_first(l).term, origin.term);
        CHECK(plog_bound_last(l).index >= origin.index);
        CHECK_EQ(plog_term_at(l, plog_bound_last(l).index), plog_bound_last(l).term);
        copy_log(h);
        storage_settle(h);
        CHECK_OK(storage_crash_and_restart(h, 1, true));
        check_same(h->logs[LOG].log, h->logs[OTHER].log);
    }
    buf_deinit(&memory);
    end(h, sim);
    return crashed;
}

TEST(power_lost_at_any_moment_leaves_the_old_log_or_the_new_one)
{
    for (int empty = 0; empty < 2; empty++) {
        uint64_t n = 1;

        while (reset_and_crash(n, empty == 1)) {
            n++;
        }
        CHECK_SAYS(n > 10, "%d operations", (int)n);
    }
}

TEST(an_origin_that_cannot_be_is_refused)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    static const struct plog_origin wrong[] = {
        {.offset = 5, .index = 4},
        {.offset = -1, .index = 4},
        {.offset = 1, .index = 4, .term = -1},
        {.index = 4, .configuration_index = 5},
        {.index = UINT64_MAX},
        {.index = 4, .producers = {(const uint8_t *)"x", 1}}};
    uint64_t ticket;

    fill(h);
    for (size_t i = 0; i < COUNT_OF(wrong); i++) {
        CHECK_ERR(plog_reset(h->logs[LOG].log, &wrong[i], &ticket), ERR_MALFORMED);
        check_filled(h->logs[LOG].log);
    }
    enum err e = ERR_NOMEM;
    for (uint64_t n = 1; e == ERR_NOMEM; n++) {
        check_filled(h->logs[LOG].log);
        (void)mem_fail_nth(n);
        e = plog_reset(h->logs[LOG].log, &(struct plog_origin){.index = 4, .term = 1}, &ticket);
        (void)mem_fail_nth(0);
        CHECK(n < 100);
    }
    CHECK_OK(e);
    h->logs[LOG].model.acked = h->logs[LOG].model.written = 0;
    end(h, sim);
}

/* tests/unit/read_ahead_test.c: direct reads, read-ahead, and when the page cache is used instead. */
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/sim/sim_storage.h"
#include "tests/unit/backlog_stage.h"

static void fail_disk(struct backlog *b, enum sim_disk_op op, enum err e, bool for_ever)
{
    sim_disk_fault_add(
        sim_node_disk(b->host->node),
        &(struct sim_disk_fault){.op = op, .nth = 1, .for_ever = for_ever, .err = e});
}

static void disk_delay_set(struct backlog *b, uint64_t us)
{
    sim_disk_faults_clear(sim_node_disk(b->host->node));
    sim_disk_fault_add(
        sim_node_disk(b->host->node),
        &(struct sim_disk_fault){.op = SIM_DISK_READ, .nth = 1, .for_ever = true, .slow_us = us});
}

/* Reads from the start until a read-ahead is in flight. Returns the offset reached. */
static int64_t start_read_ahead(struct backlog *b)
{
    int64_t offset = 0;
    enum err e;

    while (store_of(b)->loads.job_count == 0) {
        offset = read_to(b, offset, offset + 1, MIB, &e);
        CHECK(e == OK && offset < b->host->logs[FIRST].model.end);
    }
    return offset;
}

/* Reads 1 MiB and lets the disk catch up. Returns true if the read did not wait. */
static bool read_slowly(struct backlog *b, int log, bool entries, int64_t *offset)
{
    int done = 0;
    struct plog_read r = read_of(b, log, *offset, &done);

    r.entries = entries;
    r.after = plog_index_of(r.log, *offset);
    bool is_at_once = plog_read_start(&r);
    while (store_of(b)->jobs.len > 0) {
        storage_settle(b->host);
    }
    CHECK((is_at_once || done == 1) && r.err == OK && r.next_offset > *offset);
    *offset = r.next_offset;
    plog_read_release(&r);
    return is_at_once;
}

TEST(a_sequential_consumer_or_follower_waits_only_twice_and_reuses_its_buffers)
{
    struct backlog b = cold_backlog_of(12);

    for (int log = FIRST; log <= SECOND; log++) {
        int waits = 0;

        forget_chunks(&b);
        for (int64_t offset = 0; offset < b.host->logs[log].model.end;) {
            waits += read_slowly(&b, log, log == SECOND, &offset) ? 0 : 1;
        }
        CHECK_EQ(waits, 2);
        CHECK(store_of(&b)->chunks->buffer_bytes <= 6 * (size_t)MIB);
    }
    backlog_end(&b);
}

TEST(a_single_read_or_scattered_reads_start_no_read_ahead)
{
    struct backlog b = cold_backlog_of(8);

    for (int64_t offset = 7000; offset > 0; offset -= 1500) {
        int64_t at = offset;

        CHECK(!read_slowly(&b, FIRST, false, &at));
    }
    CHECK_EQ(store_of(&b)->chunks->buffer_bytes, 0);
    backlog_end(&b);
}

TEST(two_readers_close_together_read_the_disk_once)
{
    struct backlog b = cold_backlog_of(16);
    int64_t end = b.host->logs[FIRST].model.end, first = 0, second = 0;
    int waits = 0;

    while (first < end / 8) {
        (void)read_slowly(&b, FIRST, false, &first);
    }
    while (first < end) {
        (void)read_slowly(&b, FIRST, false, &first);
        waits += read_slowly(&b, FIRST, false, &second) || second < end / 3 ? 0 : 1;
    }
    CHECK_EQ(waits, 0);
    backlog_end(&b);
}

TEST(reads_of_the_same_offset_share_one_job)
{
    struct backlog b = cold_backlog_of(6);
    int64_t offset = start_read_ahead(&b);
    int done = 0;
    struct plog_read reads[3];

    for (size_t i = 0; i < COUNT_OF(reads); i++) {
        reads[i] = read_of(&b, FIRST, offset, &done);
        CHECK(!plog_read_start(&reads[i]));
    }
    CHECK_EQ(store_of(&b)->loads.job_count, 1);
    plog_read_release(&reads[1]);
    storage_settle(b.host);
    CHECK(done == 2 && reads[0].bytes > 0 && reads[0].ranges[0].at.at == reads[2].ranges[0].at.at);
    plog_read_release(&reads[0]);
    plog_read_release(&reads[2]);
    backlog_end(&b);
}

TEST(a_buffer_that_was_not_read_survives_appends_and_is_freed_after_some_seconds)
{
    struct backlog b = cold_backlog_of(6);
    struct store *s = store_of(&b);
    int64_t offset = start_read_ahead(&b);

    for (int i = 0; i < 20; i++) {
        append(&b, SECOND, 1000, 0);
    }
    storage_settle(b.host);
    CHECK(s->chunks->bytes <= b.host->memory_bytes);
    CHECK(read_slowly(&b, FIRST, false, &offset));
    CHECK(s->chunks->buffer_bytes > 0 && loads_deadline_us(s) < s->now_us + 6000000);
    sim_run_for(b.sim, 6000000);
    storage_settle(b.host);
    CHECK(s->chunks->buffer_bytes == 0 && loads_deadline_us(s) == UINT64_MAX);
    backlog_end(&b);
}

TEST(with_more_readers_than_buffers_no_unread_buffer_is_reused)
{
    enum { READERS = 6 };
    struct backlog b = cold_backlog_of(READERS * 5);
    int64_t part = b.host->logs[FIRST].model.end / READERS, offsets[READERS];
    int served = 0;

    for (int i = 0; i < READERS; i++) {
        offsets[i] = i * part;
        (void)read_slowly(&b, FIRST, false, &offsets[i]);
        (void)read_slowly(&b, FIRST, false, &offsets[i]);
    }
    CHECK_EQ(store_of(&b)->chunks->buffer_bytes, 8 * (size_t)MIB);
    for (int i = 0; i < READERS; i++) {
        served += read_slowly(&b, FIRST, false, &offsets[i]) ? 1 : 0;
    }
    CHECK_EQ(served, 4);
    backlog_end(&b);
}

TEST(a_direct_read_that_fails_or_gets_no_descriptor_is_repeated_through_the_page_cache)
{
    struct backlog b = backlog_of(4);
    int64_t end = b.host->logs[FIRST].model.end;
    enum err e;
    int64_t offset = read_to(&b, 0, 1, MIB, &e); /* opens the file */

    cache_miss_set(&b, 1000000);
    fail_disk(&b, SIM_DISK_READ, ERR_IO, false);
    offset = read_to(&b, offset, offset + 1, MIB, &e);
    CHECK(e == OK && sim_disk_fault_count(sim_node_disk(b.host->node)) == 1);
    fail_disk(&b, SIM_DISK_OPEN, ERR_LIMIT, true);
    CHECK_EQ(read_to(&b, offset, end, MIB, &e), end);
    CHECK(sim_disk_fault_count(sim_node_disk(b.host->node)) > 1);
    backlog_end(&b);
}

TEST(a_read_ahead_that_fails_is_reported_only_by_the_read_that_needs_it)
{
    struct backlog b = cold_backlog_of(6);
    const struct plog *l = b.host->logs[FIRST].log;
    int64_t offset = start_read_ahead(&b);
    enum err e;

    storage_settle(b.host);
    fail_disk(&b, SIM_DISK_READ, ERR_IO, true);
    CHECK(read_slowly(&b, FIRST, false, &offset));
    CHECK(sim_disk_fault_count(sim_node_disk(b.host->node)) > 0);
    CHECK(store_of(&b)->chunks->buffer_bytes == 2 * (size_t)MIB && !l->met.busy && !l->met.known);
    CHECK(read_to(&b, offset, plog_end(l), MIB, &e) > offset);
    CHECK_EQ(e, ERR_IO);
    backlog_end(&b);
}

TEST(a_file_that_ends_within_a_block_is_served_up_to_its_last_whole_batch)
{
    struct backlog b = cold_backlog_of(4);
    const struct model *m = &b.host->logs[FIRST].model;
    const struct model_batch *cut = &m->batches[m->count - 20];
    enum err e;

    CHECK_OK(segment_file_cut(b.host->env, b.path, position_of(&b, cut) + 5001));
    CHECK(read_to(&b, 0, m->end, MIB, &e) <= cut->base_offset);
    CHECK_EQ(e, ERR_CORRUPT);
    backlog_end(&b);
}

TEST(a_read_ahead_without_memory_is_left_out)
{
    struct backlog b = cold_backlog_of(5);
    int64_t offset = start_read_ahead(&b);
    int done = 0;

    storage_settle(b.host);
    /* Fail each allocation: the chunk, its memory, the load. */
    for (uint64_t nth = 1; nth <= 3; nth++) {
        struct plog_read r = read_of(&b, FIRST, offset, &done);

        (void)mem_fail_nth(nth);
        CHECK(plog_read_start(&r) && r.err == OK);
        CHECK_EQ(mem_fail_nth(0), 0);
        CHECK_EQ(store_of(&b)->loads.job_count, 0);
        plog_read_release(&r);
    }
    CHECK_EQ(store_of(&b)->chunks->buffer_bytes, 2 * (size_t)MIB);
    backlog_end(&b);
}

TEST(a_log_can_be_deleted_and_a_store_freed_during_a_read_ahead)
{
    for (int deletes = 0; deletes < 2; deletes++) {
        struct backlog b = cold_backlog_of(5);
        int done = 0;
        struct plog_read r = read_of(&b, FIRST, start_read_ahead(&b), &done);

        CHECK(!plog_read_start(&r));
        if (deletes) {
            plog_delete(b.host->logs[FIRST].log);
            b.host->logs[FIRST].log = NULL;
            storage_settle(b.host);
            CHECK(done == 1 && r.err == ERR_NOT_FOUND);
            CHECK_EQ(store_of(&b)->chunks->buffer_bytes, 0);
        }
        backlog_end(&b);
        CHECK(done == deletes && r.work == NULL);
    }
}

/* An env whose jobs stay on their helpers for so many polls, each of which takes a second. */
struct stall {
    struct env_vtable calls;
    const struct env_vtable *real;
    int *polls_left;
};

enum { STALLED_POLLS = 100000 };

static uint64_t now_stalled(struct env *e)
{
    const struct stall *stall = CONTAINER_OF(e->v, const struct stall, calls);

    return stall->real->now_us(e) + (uint64_t)(STALLED_POLLS - *stall->polls_left) * US_PER_S;
}

static int poll_stalled(struct env *e, struct env_poller *p, struct env_event *events, int max,
                        int64_t timeout_us)
{
    const struct stall *stall = CONTAINER_OF(e->v, const struct stall, calls);

    if (*stall->polls_left > 0) {
        --*stall->polls_left;
        return 0;
    }
    return stall->real->poll(e, p, events, max, timeout_us);
}

TEST(closing_a_store_waits_for_a_load_however_long_the_disk_stalls)
{
    struct backlog b = cold_backlog_of(5);
    struct env *env = b.host->env;
    int polls_left = STALLED_POLLS;
    struct stall stall = {.calls = *env->v, .real = env->v, .polls_left = &polls_left};

    (void)start_read_ahead(&b);
    stall.calls.poll = poll_stalled;
    stall.calls.now_us = now_stalled;
    env->v = &stall.calls;
    CHECK_OK(store_close(store_of(&b)));
    b.host->stores[0] = NULL;
    env->v = stall.real;
    CHECK_EQ(polls_left, 0);
    backlog_end(&b);
}

/* Reads the whole first log, from an empty cache. Returns true if the log was read ahead, which implies direct I/O. */
static bool reads_directly(struct backlog *b)
{
    int64_t end = b->host->logs[FIRST].model.end;
    enum err e;

    forget_chunks(b);
    CHECK_EQ(read_to(b, 0, end, MIB, &e), end);
    return store_of(b)->chunks->buffer_bytes > 0;
}

TEST(a_slow_disk_is_read_through_the_page_cache_except_by_a_single_reader_beside_producers)
{
    struct backlog b = cold_backlog_of(9);

    for (int i = 0; i < 8; i++) {
        disk_delay_set(&b, i < 4 ? 1 : 20000);
        CHECK_EQ(store_of(&b)->loads.slow_until_us, 0);
        CHECK(reads_directly(&b));
        forget_repeats(&b);
    }
    CHECK(!reads_directly(&b));
    store_disk_busy_set(store_of(&b), true);
    CHECK(reads_directly(&b));
    forget_repeats(&b);
    store_disk_busy_set(store_of(&b), false);
    disk_delay_set(&b, 1);
    sim_run_for(b.sim, 31 * UINT64_C(1000000));
    CHECK(reads_directly(&b));
    backlog_end(&b);
}

TEST(a_segment_that_is_read_repeatedly_goes_through_the_page_cache_for_five_minutes)
{
    struct backlog b = cold_backlog_of(9);

    CHECK(reads_directly(&b));
    (void)reads_directly(&b);
    CHECK(!reads_directly(&b));
    for (int64_t offset = 0; offset < b.host->logs[SECOND].model.end;) {
        (void)read_slowly(&b, SECOND, false, &offset);
    }
    CHECK(store_of(&b)->chunks->buffer_bytes > 0); /* other segments are still read directly */
    store_disk_busy_set(store_of(&b), true);
    CHECK(reads_directly(&b));
    store_disk_busy_set(store_of(&b), false);
    for (int i = 0; i < 3; i++) {
        sim_run_for(b.sim, 301 * UINT64_C(1000000));
        CHECK(reads_directly(&b));
    }
    backlog_end(&b);
}

TEST(a_reader_that_starts_again_and_meets_its_old_buffers_is_not_a_second_reader)
{
    struct backlog b = cold_backlog_of(22);
    const struct storage_log *g = &b.host->logs[FIRST];
    int64_t offset = 0;
    enum err e;

    while (offset < g->model.end / 3) {
        (void)read_slowly(&b, FIRST, false, &offset);
    }
    cache_miss_set(&b, 0);
    CHECK_EQ(read_to(&b, offset, g->model.end, MIB, &e), g->model.end);
    CHECK_EQ(read_to(&b, 0, g->model.end, MIB, &e), g->model.end);
    CHECK(store_of(&b)->chunks->buffer_bytes > 0);
    CHECK_EQ(g->log->loads.keep_count, 0);
    backlog_end(&b);
}

TEST(readers_of_different_parts_of_a_segment_do_not_count_as_repeated_reads)
{
    struct backlog b = cold_backlog_of(16);
    int64_t end = b.host->logs[FIRST].model.end;
    enum err e;

    for (int quarter = 3; quarter >= 0; quarter--) {
        CHECK(read_to(&b, end / 4 * quarter, end / 4 * quarter + 2100, MIB, &e) > 0 && e == OK);
    }
    storage_settle(b.host);
    CHECK(reads_directly(&b));
    backlog_end(&b);
}

TEST(a_reader_near_the_tail_grows_the_cache_and_on_a_slow_disk_has_writes_use_the_page_cache)
{
    struct backlog b = backlog_of(4);
    const struct storage_log *g = &b.host->logs[FIRST];
    enum err e;

    store_memory_set(b.host->stores[0], 2 * (size_t)MIB - 1, SIZE_MAX); /* no read-ahead */
    cache_miss_set(&b, 1000000);
    int64_t offset = read_to(&b, 0, 1, MIB, &e);
    CHECK(g->log->files_read_us == 0 && !b.host->stores[0]->chunks->has_missed);
    CHECK_EQ(read_to(&b, offset, g->model.end, MIB, &e), g->model.end);
    CHECK(g->log->files_read_us == 0 && b.host->stores[0]->chunks->has_missed);
    store_of(&b)->loads.slow_until_us = UINT64_MAX;
    b.host->memory_bytes = 2 * (size_t)MIB - 1;
    forget_chunks(&b);
    offset = read_to(&b, 0, 1, MIB, &e);
    CHECK_EQ(g->log->files_read_us, 0);
    CHECK_EQ(read_to(&b, offset, g->model.end, MIB, &e), g->model.end);
    CHECK(g->log->files_read_us > 0);
    backlog_end(&b);
}

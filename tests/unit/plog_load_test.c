/* tests/unit/plog_load_test.c: reading a backlog that is larger than a piece, a chunk and the cache. */
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/sim/sim_storage.h"
#include "tests/unit/backlog_stage.h"

TEST(a_sequential_reader_of_a_backlog_uses_one_chunk_and_no_helper)
{
    struct backlog b = backlog_of(5);
    int64_t end = b.host->logs[FIRST].model.end;
    enum err e;
    int64_t offset = read_to(&b, 0, 1, MIB, &e); /* a job opens the file */
    uint64_t jobs = stats_of(&b).cold_reads;

    CHECK_EQ(read_to(&b, offset, end, MIB, &e), end);
    CHECK_EQ(stats_of(&b).cold_reads, jobs);
    CHECK_EQ(stats_of(&b).chunk_bytes / PIECE_BYTES, MIB / PIECE_BYTES);
    backlog_end(&b);
}

TEST(a_second_reader_close_behind_shares_the_chunks_of_the_first)
{
    struct backlog b = backlog_of(6);
    int64_t end = b.host->logs[FIRST].model.end;
    enum err e;
    int64_t ahead = read_to(&b, 0, end / 4, MIB, &e);

    CHECK_EQ(read_to(&b, 0, ahead, MIB, &e), ahead);
    CHECK_EQ(read_to(&b, ahead, end, MIB, &e), end);
    cache_miss_set(&b, 1000000);
    uint64_t jobs = stats_of(&b).cold_reads;
    CHECK_EQ(read_to(&b, ahead, end, MIB, &e), end);
    CHECK_EQ(stats_of(&b).cold_reads, jobs);
    backlog_end(&b);
}

TEST(a_chunk_that_is_still_being_sent_is_not_loaded_into)
{
    struct backlog b = backlog_of(3);
    int64_t end = b.host->logs[FIRST].model.end;
    int done = 0;
    enum err e;

    (void)read_to(&b, 0, 1, MIB, &e);
    struct plog_read held = read_of(&b, FIRST, 0, &done);
    CHECK(plog_read_start(&held));
    CHECK_EQ(read_to(&b, held.next_offset, end, MIB, &e), end);
    CHECK_EQ(held.range_count, 1);
    CHECK(bytes_equal(held.ranges[0].at,
                      bytes_slice(buf_view(&b.host->logs[FIRST].model.bytes), 0, held.bytes)));
    plog_read_release(&held);
    backlog_end(&b);
}

TEST(a_turn_copies_a_bounded_amount_and_the_next_turn_is_due_at_once)
{
    struct backlog b = backlog_of(8);
    struct store *s = b.host->stores[0];
    struct plog_read reads[6];
    int done = 0;
    enum err e;

    (void)read_to(&b, 0, 1, MIB, &e);
    for (size_t i = 0; i < COUNT_OF(reads); i++) {
        reads[i] = read_of(&b, FIRST, (int64_t)(i + 1) * 1200, &done);
        done += plog_read_start(&reads[i]) ? 1 : 0;
    }
    CHECK(done >= 1 && done <= 2);
    plog_read_release(&reads[2]); /* release a read that is waiting */
    int before = done;
    CHECK(store_deadline_us(s) <= s->now_us);
    store_commit(s, s->now_us);
    CHECK(done > before && done <= before + 2);
    CHECK(store_deadline_us(s) <= s->now_us);
    for (size_t i = 0; i < COUNT_OF(reads); i++) {
        CHECK_EQ(reads[i].err, OK);
        plog_read_release(&reads[i]);
    }
    backlog_end(&b); /* shut down with a read in the queue */
}

TEST(only_loads_that_miss_the_page_cache_are_jobs)
{
    struct backlog b = backlog_of(3);
    int64_t end = b.host->logs[FIRST].model.end;
    enum err e;
    int64_t offset = read_to(&b, 0, 1, PIECE_BYTES, &e);
    uint64_t jobs = stats_of(&b).cold_reads;

    cache_miss_set(&b, 1000000);
    offset = read_to(&b, offset, offset + 1, PIECE_BYTES, &e);
    CHECK_EQ(stats_of(&b).cold_reads, jobs + 1);
    cache_miss_set(&b, 0);
    CHECK_EQ(read_to(&b, offset, end, PIECE_BYTES, &e), end);
    CHECK_EQ(stats_of(&b).cold_reads, jobs + 1);
    backlog_end(&b);
}

/* Milliseconds until one load of each log has come from a disk that takes 10 ms per piece. */
static int time_two_loads(struct backlog *b, bool is_busy, bool entries)
{
    int done = 0, turns = 0;
    struct plog_read reads[2] = {read_of(b, FIRST, 0, &done), read_of(b, SECOND, 0, &done)};

    forget_chunks(b);
    forget_repeats(b);
    store_disk_busy_set(b->host->stores[0], is_busy);
    reads[1].entries = entries;
    CHECK(!plog_read_start(&reads[0]) && !plog_read_start(&reads[1]));
    for (; done < 2 && turns < TURNS_MAX; turns++) {
        (void)storage_turn(b->host);
        sim_run_for(b->sim, 1000);
    }
    CHECK(done == 2 && reads[0].err == OK && reads[1].err == OK);
    plog_read_release(&reads[0]);
    plog_read_release(&reads[1]);
    return turns;
}

TEST(consumers_take_turns_on_a_busy_disk_and_replicas_do_not_wait_for_them)
{
    struct backlog b = backlog_of(2);

    cache_miss_set(&b, 1000000);
    (void)time_two_loads(&b, false, false); /* loads the indexes */
    sim_disk_fault_add(sim_node_disk(b.host->node),
                       &(struct sim_disk_fault){
                           .op = SIM_DISK_READ, .nth = 1, .for_ever = true, .slow_us = 10000});
    CHECK(time_two_loads(&b, true, false) >= 80);
    CHECK(time_two_loads(&b, false, false) < 60);
    CHECK(time_two_loads(&b, true, true) < 70);
    backlog_end(&b);
}

TEST(a_bad_sector_in_a_later_piece_does_not_fail_the_batches_before_it)
{
    struct backlog b = backlog_of(2);
    const struct model *m = &b.host->logs[FIRST].model;
    enum err e;

    CHECK(sim_disk_bad_sector(sim_node_disk(b.host->node), b.path, 2 * PIECE_BYTES + 4096, 512));
    CHECK_EQ(read_to(&b, 0, m->end, MIB, &e),
             m->batches[2 * PIECE_BYTES / m->batches[0].len].base_offset);
    CHECK_EQ(e, ERR_IO);
    backlog_end(&b);
}

/* Batches from 1 KB to 1.3 MB in three epochs. */
static struct backlog backlog_of_mixed_sizes(uint64_t seed)
{
    static const int records_max[] = {1, 1, 4, 20, 20, 20, 300, 1300};
    struct backlog b = backlog_begin(seed);
    const struct model *m = &b.host->logs[FIRST].model;

    while (m->bytes.len < 3 * (size_t)MIB) {
        int most = records_max[test_random_below(COUNT_OF(records_max))];

        append(&b, FIRST, 1 + (int)test_random_below((uint64_t)most),
               (int32_t)(m->bytes.len / MIB));
    }
    backlog_close(&b);
    return b;
}

/* The checksum covers neither the first 17 bytes of a batch nor itself, so half of the flips are in the header. */
static void check_one_flip(struct backlog *b)
{
    const struct model *m = &b->host->logs[FIRST].model;
    const struct model_batch *bad = &m->batches[test_random_below(m->count)];
    uint64_t position =
        position_of(b, bad) + test_random_below(test_random_below(2) == 0 ? 21 : bad->len);
    uint8_t mask = (uint8_t)(1 << test_random_below(8));
    size_t bytes_max = 1 + test_random_below(2 * (uint64_t)MIB);
    int64_t from = (int64_t)test_random_below((uint64_t)bad->base_offset + 1);
    enum err e;

    cache_miss_set(b, (uint32_t)test_random_below(3) * 500000);
    CHECK(sim_disk_flip(sim_node_disk(b->host->node), b->path, position, mask));
    forget_chunks(b);
    b->host->logs[FIRST].log->loads = (struct log_loads){0}; /* this is its only reader */
    store_disk_busy_set(b->host->stores[0], test_random_below(2) == 0);
    CHECK_EQ(read_to(b, from, m->end, bytes_max, &e), bad->base_offset);
    CHECK_EQ(e, ERR_CORRUPT);
    CHECK(sim_disk_flip(sim_node_disk(b->host->node), b->path, position, mask));
    CHECK_EQ(read_to(b, from, m->end, bytes_max, &e), m->end);
}

TEST(a_backlog_is_served_up_to_a_flipped_bit_whatever_the_sizes_and_the_page_cache)
{
    for (uint64_t seed = 1; seed <= 6; seed++) {
        struct backlog b = backlog_of_mixed_sizes(seed);

        for (int i = 0; i < 30; i++) {
            check_one_flip(&b);
        }
        backlog_end(&b);
    }
}

/* Reads one batch as a reader of scattered records does. *loaded: the bytes of the chunk that has it. */
static enum err jump_to(struct backlog *b, const struct model_batch *batch, size_t *loaded)
{
    const struct model *m = &b->host->logs[FIRST].model;
    int done = 0;
    struct plog_read r = read_of(b, FIRST, batch->base_offset, &done);

    r.bytes_max = 1;
    r.may_jump = true;
    done = plog_read_start(&r);
    for (int turns = 0; turns < TURNS_MAX && done == 0; turns++) {
        (void)storage_turn(b->host);
        sim_run_for(b->sim, 1000);
    }
    CHECK(done != 0);
    if (r.err == OK) {
        CHECK(bytes_equal(r.ranges[0].at, (struct bytes){m->bytes.at + batch->at, batch->len}));
        *loaded = r.ranges[0].hold->used;
    }
    plog_read_release(&r);
    return r.err;
}

TEST(plog_loads_one_batch_for_a_jump_unless_reads_are_sequential_or_the_log_fits_the_cache)
{
    struct backlog b = backlog_of(4);
    const struct model_batch *batches = b.host->logs[FIRST].model.batches;
    size_t loaded = 0;

    CHECK_OK(jump_to(&b, &batches[0], &loaded));
    CHECK(loaded > PIECE_BYTES / 2);
    store_memory_set(b.host->stores[0], 2 * (size_t)MIB, SIZE_MAX);
    CHECK_OK(jump_to(&b, &batches[100], &loaded));
    CHECK_EQ(loaded, batches[100].len);
    CHECK_OK(jump_to(&b, &batches[103], &loaded));
    CHECK_EQ(loaded, batches[103].len);
    CHECK_OK(jump_to(&b, &batches[104], &loaded));
    CHECK(loaded > PIECE_BYTES / 2);

    uint64_t jobs = stats_of(&b).cold_reads;

    cache_miss_set(&b, 1000000);
    CHECK_OK(jump_to(&b, &batches[200], &loaded));
    cache_miss_set(&b, 0);
    CHECK_OK(jump_to(&b, &batches[50], &loaded));
    CHECK_EQ(stats_of(&b).cold_reads, jobs + 1); /* the miss does not make later loads jobs */
    backlog_end(&b);
}

/* A flip in an earlier batch may fail the jump too: its header leads to the wanted one. */
static void check_jumps_after_flip(struct backlog *b)
{
    const struct model *m = &b->host->logs[FIRST].model;
    const struct model_batch *bad = &m->batches[test_random_below(m->count)];
    const struct model_batch *other = &m->batches[test_random_below(m->count)];
    uint64_t position =
        position_of(b, bad) + test_random_below(test_random_below(2) == 0 ? 21 : bad->len);
    uint8_t mask = (uint8_t)(1 << test_random_below(8));
    size_t loaded = 0;

    cache_miss_set(b, (uint32_t)test_random_below(2) * 100000);
    CHECK(sim_disk_flip(sim_node_disk(b->host->node), b->path, position, mask));
    forget_chunks(b);
    CHECK_EQ(jump_to(b, bad, &loaded), ERR_CORRUPT);
    enum err e = jump_to(b, other, &loaded);
    CHECK(e == OK || (e == ERR_CORRUPT && other >= bad));
    CHECK(sim_disk_flip(sim_node_disk(b->host->node), b->path, position, mask));
    forget_chunks(b);
    CHECK_OK(jump_to(b, bad, &loaded));
}

TEST(plog_verifies_the_batch_of_a_jump_however_far_it_is_from_a_sample)
{
    for (uint64_t seed = 1; seed <= 4; seed++) {
        struct backlog b = backlog_of_mixed_sizes(seed);

        b.host->memory_bytes = MIB;
        for (int i = 0; i < 40; i++) {
            check_jumps_after_flip(&b);
            if (i == 10) {
                index_cut(&plog_segment_of(b.host->logs[FIRST].log, 0)->index, 0);
            }
        }
        backlog_end(&b);
    }
}

static void check_cache_and_release(struct plog_read *r)
{
    CHECK(r->bytes > 0 && r->log->store->chunks->bytes <= 12 * (size_t)MIB);
    note_done(r);
    plog_read_release(r);
}

TEST(concurrent_loads_of_large_batches_stay_near_the_cache_size)
{
    struct backlog b = backlog_begin(1);
    struct plog_read r[LOADS_MAX];
    int done = 0;

    for (int i = 0; i < LOADS_MAX; i++) {
        append(&b, FIRST, 2000, 0);
    }
    b.host->memory_bytes = 8 * (size_t)MIB;
    backlog_close(&b);
    cache_miss_set(&b, 1000000);
    for (int i = 0; i < LOADS_MAX; i++) {
        r[i] = read_of(&b, FIRST, (int64_t)i * 2000, &done);
        r[i].done = check_cache_and_release;
        CHECK(!plog_read_start(&r[i]));
    }
    storage_settle(b.host);
    CHECK_EQ(done, LOADS_MAX);
    backlog_end(&b);
}

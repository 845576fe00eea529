/* tests/unit/plog_load_test.c: reading a backlog that is larger than a piece, a chunk and the cache. */
#include "base/mem.h"
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/sim/sim_storage.h"

enum { KIB = 1 << 10, MIB = 1 << 20, PIECE_BYTES = 256 * KIB, TURNS_MAX = 10000 };
enum { FIRST = 1, SECOND = 2 }; /* logs */

struct backlog {
    struct sim *sim;
    struct storage_host *host;
    struct env_lane *lane;
    char path[ENV_PATH_BYTES]; /* of the first log's only segment */
};

static void cache_miss_set(struct backlog *b, uint32_t ppm)
{
    struct sim_profile profile = sim_profile_calm();

    profile.cache_miss_ppm = ppm;
    sim_profile_set(b->sim, &profile);
}

static struct backlog backlog_begin(uint64_t seed)
{
    struct backlog b = {.sim = sim_new(seed, NULL)};

    b.host = storage_host_new(b.sim, sim_node_add(b.sim, "10.0.0.1"));
    b.host->memory_bytes = 16 * (size_t)MIB;
    b.host->logs[FIRST].settings.segment_bytes = INT32_MAX;
    b.host->logs[SECOND].settings.segment_bytes = INT32_MAX;
    CHECK_OK(storage_start(b.host, 1));
    cache_miss_set(&b, 0);
    return b;
}

static void append(struct backlog *b, int log, int records, int32_t epoch)
{
    const struct storage_sent sent = {.records = records,
                                      .value_bytes = 1000,
                                      .timestamp = 1000 + b->host->logs[log].model.end,
                                      .epoch = epoch,
                                      .producer = -1};

    if (!plog_has_room(b->host->logs[log].log, (size_t)records * 1100)) {
        storage_settle(b->host);
    }
    CHECK_OK(storage_append(b->host, log, &sent));
}

static void forget_chunks(struct backlog *b)
{
    store_memory_set(b->host->stores[0], 0, SIZE_MAX);
    store_memory_set(b->host->stores[0], b->host->memory_bytes, SIZE_MAX);
}

/* Everything is in the files and nothing in memory. */
static void backlog_close(struct backlog *b)
{
    char dir[ENV_PATH_BYTES];

    storage_settle(b->host);
    CHECK_OK(storage_stop(b->host));
    CHECK_OK(storage_start(b->host, 1));
    CHECK_OK(env_lane_new(b->host->env, "backlog", 1, &b->lane));
    b->host->stores[0]->config.backlog_lane = b->lane;
    forget_chunks(b);
    plog_dir(b->host->logs[FIRST].log, dir);
    segment_path(dir, &(struct segment_name){0}, ".log", b->path);
}

/* Fills both logs with `mib` MiB, in batches of 16 records. */
static struct backlog backlog_of(int mib)
{
    struct backlog b = backlog_begin(1);

    for (int i = 0; i < mib * 65; i++) {
        append(&b, FIRST, 16, 0);
        append(&b, SECOND, 16, 0);
    }
    backlog_close(&b);
    return b;
}

static void backlog_end(struct backlog *b)
{
    env_lane_free(b->host->env, b->lane);
    storage_host_free(b->host);
    sim_free(b->sim);
}

static struct store_stats stats_of(const struct backlog *b)
{
    struct store_stats stats;

    store_stats(b->host->stores[0], &stats);
    return stats;
}

/* Reads until `end`, or until the first error; compares with the model. Returns the offset reached. */
static int64_t read_to(struct backlog *b, int64_t offset, int64_t end, size_t bytes_max,
                       enum err *e)
{
    for (*e = OK; offset < end && *e == OK;) {
        int64_t before = offset;

        *e = storage_read(b->host, FIRST, offset, bytes_max, &offset);
        CHECK(*e != OK || offset > before);
    }
    return offset;
}

/* Where a batch of the first log is in its file. */
static uint64_t position_of(const struct backlog *b, const struct model_batch *batch)
{
    const struct storage_log *g = &b->host->logs[FIRST];

    return plog_bytes(g->log) - g->model.bytes.len + batch->at;
}

static void note_done(struct plog_read *r)
{
    ++*(int *)r->context;
}

static struct plog_read read_of(const struct backlog *b, int log, int64_t offset, int *done)
{
    return (struct plog_read){.log = b->host->logs[log].log,
                              .offset = offset,
                              .offset_end = INT64_MAX,
                              .bytes_max = MIB,
                              .first_whole = true,
                              .done = note_done,
                              .context = done};
}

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
    plog_read_release(&reads[2]); /* while it waits */
    int before = done;
    CHECK(store_deadline_us(s) <= s->now_us);
    store_commit(s, s->now_us);
    CHECK(done > before && done <= before + 2);
    CHECK(store_deadline_us(s) <= s->now_us);
    for (size_t i = 0; i < COUNT_OF(reads); i++) {
        CHECK_EQ(reads[i].err, OK);
        plog_read_release(&reads[i]);
    }
    backlog_end(&b); /* with a read in the queue */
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

/* -- direct reads and read-ahead -- */

/* With a budget of 16 MiB, there are four buffers of 2 MiB. */
static struct backlog cold_backlog_of(int mib)
{
    struct backlog b = backlog_of(mib);

    cache_miss_set(&b, 1000000);
    return b;
}

static struct store *store_of(const struct backlog *b)
{
    return b->host->stores[0];
}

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

/* Reads 1 MiB and lets the disk catch up. True: the read did not wait. */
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
    for (uint64_t nth = 1; nth <= 3; nth++) { /* the chunk, its memory, the load */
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

/* Reads the whole first log, from an empty cache. True: it was read ahead, hence directly. */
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

    CHECK(reads_directly(&b) && reads_directly(&b) && reads_directly(&b));
    disk_delay_set(&b, 20000);
    for (int i = 0; i < 4; i++) {
        (void)reads_directly(&b);
    }
    CHECK(!reads_directly(&b));
    store_disk_busy_set(store_of(&b), true);
    CHECK(reads_directly(&b));
    store_disk_busy_set(store_of(&b), false);
    disk_delay_set(&b, 1);
    sim_run_for(b.sim, 31 * UINT64_C(1000000));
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

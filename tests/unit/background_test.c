/* tests/unit/background_test.c: several stores share a simulated disk for backlog reads, compaction, scrubbing and startup. */
#include "base/memory_budget.h"
#include "tests/sim/sim_keyed.h"
#include "tests/sim/sim_mem.h"
#include "tests/unit/backlog_stage.h"

enum { CORES = 4, READERS = 16, READER_BATCHES = 100, BATCH_RECORDS = 16, TICK_US = 200 };

static void tick(const struct backlog *b, uint64_t us)
{
    (void)storage_turn(b->host);
    sim_run_for(b->sim, us);
}

static void restart(const struct backlog *b, int cores)
{
    storage_settle(b->host);
    CHECK_OK(storage_stop(b->host));
    CHECK_OK(storage_start(b->host, cores));
}

static void slow_reads(const struct backlog *b, uint32_t us)
{
    sim_disk_fault_add(
        sim_node_disk(b->host->node),
        &(struct sim_disk_fault){.op = SIM_DISK_READ, .nth = 1, .for_ever = true, .slow_us = us});
}

/* ---- reads ---- */

struct reader {
    struct plog_read read;
    int done;
};

static struct backlog backlog_on_all_cores(void)
{
    struct backlog b = backlog_begin(1);

    for (int log = 1; log <= CORES; log++) {
        b.host->logs[log].settings.segment_bytes = INT32_MAX;
    }
    restart(&b, CORES);
    for (int i = 0; i < READERS * READER_BATCHES; i++) {
        append(&b, 1 + i % CORES, BATCH_RECORDS, 0);
    }
    restart(&b, CORES);
    cache_miss_set(&b, 1000000);
    return b;
}

/* Each reader loads the same MiB again and again, as if it were new. */
static void start_reader(const struct backlog *b, struct reader *r, int i)
{
    r->read =
        read_of(b, 1 + i % CORES, (int64_t)(i / CORES) * READER_BATCHES * BATCH_RECORDS, &r->done);
    plog_last_segment(r->read.log)->direct_reads = (struct direct_reads){0};
    store_memory_set(r->read.log->store, 0, SIZE_MAX);
    store_memory_set(r->read.log->store, b->host->memory_bytes, SIZE_MAX);
    r->done = 0;
    CHECK(!plog_read_start(&r->read));
}

static int reads_within(uint64_t us, uint32_t read_us, bool writes)
{
    struct backlog b = backlog_on_all_cores();
    struct reader readers[READERS];
    int count = 0;

    slow_reads(&b, read_us);
    for (int i = 0; writes && i < 20; i++) {
        append(&b, 0, 1, 0);
        storage_settle(b.host);
        tick(&b, 50000);
    }
    for (int i = 0; i < READERS; i++) {
        start_reader(&b, &readers[i], i);
    }
    for (uint64_t at = 0; at < us; at += TICK_US) {
        if (writes && at % 50000 == 0) {
            append(&b, 0, 1, 0);
        }
        tick(&b, TICK_US);
        for (int i = 0; i < READERS; i++) {
            if (readers[i].done > 0) {
                CHECK_OK(readers[i].read.err);
                plog_read_release(&readers[i].read);
                start_reader(&b, &readers[i], i);
                count++;
            }
        }
    }
    for (int i = 0; i < READERS; i++) {
        plog_read_release(&readers[i].read);
    }
    backlog_end(&b);
    return count;
}

TEST(a_trickle_of_writes_does_not_slow_down_sixteen_readers)
{
    for (uint32_t read_us = 2000; read_us <= 10000; read_us *= 5) {
        const uint64_t us = UINT64_C(50) * read_us;
        const int alone = reads_within(us, read_us, false),
                  beside = reads_within(us, read_us, true);

        CHECK_SAYS(alone > 200 && beside * 10 >= alone * 8, "%u us: %d reads, alone %d", read_us,
                   beside, alone);
    }
}

TEST(stores_can_close_or_crash_while_their_reads_wait_for_each_other)
{
    for (int closes = 0; closes < 2; closes++) {
        struct backlog b = backlog_on_all_cores();
        struct reader r;

        storage_busy_set(b.host, READ_PIECE_BYTES_MIN);
        for (int i = 0; i < READERS; i++) {
            start_reader(&b, &r, i);
            plog_read_release(&r.read);
        }
        CHECK_EQ(store_of(&b)->disk->background.queue.len, READERS - 1);
        CHECK_OK(closes ? storage_stop(b.host) : OK);
        backlog_end(&b);
    }
}

/* ---- scrubbing ---- */

static uint64_t scrubbed_mib(int scrubbing_cores)
{
    struct backlog b = backlog_on_all_cores();
    uint64_t bytes = 0;

    for (int i = 0; i < scrubbing_cores; i++) {
        b.host->stores[i]->config.scrub_bytes_per_second = MIB;
        b.host->stores[i]->config.scrub_interval_us = 1;
        b.host->stores[i]->scrub.due_us = 0;
    }
    for (int i = 0; i < 4000; i++) {
        tick(&b, 10000);
    }
    for (int i = 0; i < CORES; i++) {
        bytes += b.host->stores[i]->scrub.bytes;
    }
    backlog_end(&b);
    return bytes / MIB;
}

TEST(the_cores_that_scrub_share_the_rate)
{
    for (int cores = 1; cores <= CORES; cores *= CORES) {
        const uint64_t mib = scrubbed_mib(cores);

        CHECK_SAYS(mib >= 37 && mib <= 40 + CORES, "%d cores: %" PRIu64 " MiB in 40 s", cores, mib);
    }
}

/* ---- compaction ---- */

struct tables {
    struct backlog b;
    struct keyed_log logs[CORES];
    struct memory_budget budget;
    struct memory_account accounts[CORES][MEMORY_KIND_COUNT];
    uint32_t passes, depth_max;
    uint64_t took_us;
};

static void tables_fill(struct tables *t, size_t budget_bytes)
{
    *t = (struct tables){.b = backlog_begin(2)};
    t->b.host->logs[FIRST].settings = t->b.host->logs[SECOND].settings =
        t->b.host->logs[0].settings;
    restart(&t->b, CORES);
    for (int i = 0; i < CORES; i++) {
        keyed_log_init(&t->logs[i], t->b.host, 1 + i, 6000);
        for (int k = 0; k < 50; k++) {
            CHECK_OK(keyed_log_append(&t->logs[i], 300, 5));
            storage_settle(t->b.host);
        }
        t->logs[i].acked = t->logs[i].count;
    }
    restart(&t->b, CORES);
    memory_budget_init(&t->budget, budget_bytes, 0, CORES);
    for (int i = 0; i < CORES; i++) {
        memory_account_open(&t->accounts[i][MEMORY_COMPACTION], &t->budget, MEMORY_COMPACTION);
        t->b.host->stores[i]->config.memory = t->accounts[i];
    }
}

static void tables_end(struct tables *t)
{
    for (int i = 0; i < CORES; i++) {
        CHECK_EQ(t->accounts[i][MEMORY_COMPACTION].bytes, 0);
        (void)keyed_log_check(&t->logs[i]);
        keyed_log_deinit(&t->logs[i]);
    }
    backlog_end(&t->b);
}

static void compact_all(struct tables *t, size_t budget_bytes, double io_bytes_per_second)
{
    const struct plog_compaction how = {.max_lag_ms = INT64_MAX,
                                        .io_bytes_per_second = io_bytes_per_second};

    tables_fill(t, budget_bytes);
    slow_reads(&t->b, 5000);
    for (bool is_done = false; !is_done; t->took_us += 1000) {
        CHECK(t->took_us < 60 * US_PER_S);
        is_done = true;
        for (int log = 1; log <= CORES; log++) {
            struct plog *l = t->b.host->logs[log].log;
            const bool was_compacting = l->compacting;
            const enum err e = plog_compact(l, &how, INT64_MAX);

            CHECK(e == OK || e == ERR_AGAIN);
            t->passes += l->compacting && !was_compacting;
            is_done = is_done && !l->compacting && plog_uncompacted_bytes(l) == 0;
        }
        tick(&t->b, 1000);
        t->depth_max = MAX(t->depth_max, store_of(&t->b)->disk->background.window.depth);
        CHECK(memory_budget_used(&t->budget, MEMORY_COMPACTION) <= budget_bytes / 2);
    }
    tables_end(t);
}

TEST(cores_compact_in_parallel_or_wait_for_memory_but_never_need_more_passes)
{
    struct tables *t = sim_alloc(sizeof(*t));

    compact_all(t, (size_t)100 * MIB, 0);
    CHECK_EQ(t->passes, CORES);
    CHECK_EQ(t->depth_max, CORES);
    compact_all(t, (size_t)5 * MIB, 0);
    CHECK_EQ(t->passes, CORES);
    CHECK_EQ(t->depth_max, 1);
    sim_release(t);
}

TEST(the_io_limit_of_compaction_is_the_same_for_one_pass_and_for_four)
{
    struct tables *t = sim_alloc(sizeof(*t));

    compact_all(t, (size_t)100 * MIB, 200000);
    const uint64_t together_us = t->took_us;

    compact_all(t, (size_t)5 * MIB, 200000);
    CHECK_SAYS(together_us * 4 > t->took_us * 3 && together_us * 3 < t->took_us * 4,
               "%" PRIu64 " and %" PRIu64 " us", together_us, t->took_us);
    sim_release(t);
}

TEST(a_large_pass_is_overtaken_only_by_an_erasure_or_when_it_stops_asking)
{
    struct tables *t = sim_alloc(sizeof(*t));

    tables_fill(t, (size_t)100 * MIB);
    struct store **s = t->b.host->stores;

    CHECK(compaction_admit(s[0], MIB, false));
    CHECK(!compaction_admit(s[1], (size_t)50 * MIB, false));
    CHECK(!compaction_admit(s[2], MIB, false));
    CHECK(compaction_admit(s[3], MIB, true));
    sim_run_for(t->b.sim, 2 * US_PER_S);
    CHECK(compaction_admit(s[2], MIB, false));
    for (int i = 0; i < CORES; i++) {
        compaction_grant_return(s[i]);
    }
    tables_end(t);
    sim_release(t);
}

/* ---- startup ---- */

TEST(searches_find_every_segment_after_a_parallel_recovery)
{
    struct backlog b = backlog_begin(3);

    b.host->logs[FIRST].settings.segment_bytes = 1;
    restart(&b, CORES);
    for (int i = 0; i < 300; i++) {
        append(&b, FIRST, 2, 0);
        storage_settle(b.host);
    }
    CHECK_OK(storage_start_set(b.host, FIRST, 100));
    storage_settle(b.host);
    CHECK_OK(storage_crash_and_restart(b.host, 3, true));
    const struct plog *l = b.host->logs[FIRST].log;

    CHECK(l->segments.len == 250 && plog_segment_of(l, 99) == NULL &&
          plog_segment_of(l, -1) == NULL);
    list_for_each (&l->segments, link) {
        const struct segment *g = CONTAINER_OF(link, struct segment, link);

        CHECK(plog_segment_of(l, g->name.base) == g && plog_segment_of(l, g->name.base + 1) == g);
        CHECK(plog_segment_at(l, g->at) == g && plog_segment_at(l, segment_end(g) - 1) == g);
        CHECK(plog_segment_of_index(l, segment_index(g)) == g);
    }
    storage_check(b.host);
    backlog_end(&b);
}

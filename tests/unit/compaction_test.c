/* tests/unit/compaction_test.c: each key keeps its last value, whatever happens meanwhile. */
#include "base/durable_file.h"
#include "base/mem.h"
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/sim/sim_keyed.h"
#include "tests/unit/store_work.h"

#include <stdio.h>

enum { LOG = 1, HOUR_MS = 3600 * 1000, BYTES_MAX = 1 << 20 };

static const struct plog_compaction eager = {
    .max_lag_ms = INT64_MAX, .delete_retention_ms = HOUR_MS, .map_bytes = 1 << 20};

static struct storage_host *host_of(struct sim **sim, uint64_t seed,
                                    const struct sim_profile *profile)
{
    struct storage_host *h = work_host(sim, seed, profile);

    h->logs[LOG].settings.segment_bytes = 16 << 10;
    return h;
}

static void append(struct keyed_log *k, int batches)
{
    for (int i = 0; i < batches; i++) {
        enum err e = keyed_log_append(k, 1 + i % 9, 40);

        CHECK_OK(e);
        storage_settle(k->host);
    }
    k->acked = k->count;
}

/* Compacts until nothing is left to do. */
static void compact(struct keyed_log *k, const struct plog_compaction *how)
{
    struct plog *l = k->host->logs[k->log].log;

    for (int i = 0; i < 20; i++) {
        CHECK_OK(plog_compact(l, how, plog_durable_end(l)));
        keyed_log_settle(k);
    }
}

TEST(a_compacted_log_has_the_last_value_of_each_key)
{
    struct sim *sim;
    struct storage_host *h = host_of(&sim, 3, NULL);
    struct keyed_log k;

    CHECK_OK(storage_start(h, 1));
    keyed_log_init(&k, h, LOG, 50);
    append(&k, 400);
    struct plog *l = h->logs[LOG].log;
    uint64_t before = plog_bytes(l);
    CHECK_EQ(keyed_log_check(&k), k.count);
    compact(&k, &eager);
    CHECK(l->clean_to > k.count / 2);
    int64_t left = keyed_log_check(&k);
    CHECK_SAYS(left < k.count / 2, "%" PRId64 " of %" PRId64, left, k.count);
    CHECK(plog_bytes(l) < before / 2);

    CHECK_OK(storage_crash_and_restart(h, 1, true));
    keyed_log_reopened(&k);
    CHECK_EQ(keyed_log_check(&k), left);
    append(&k, 150);
    compact(&k, &eager);
    (void)keyed_log_check(&k);
    CHECK(h->logs[LOG].log->segments.len <= 4); /* small segments were merged */
    CHECK_OK(storage_stop(h));
    CHECK_OK(storage_start(h, 2));
    keyed_log_reopened(&k);
    (void)keyed_log_check(&k);
    CHECK_EQ(h->stores[h->logs[LOG].core]->stats.corrupt_ranges, 0);
    keyed_log_deinit(&k);
    work_end(h, sim);
}

/* Starts the host, fills its log and restarts it, so that the log has a checkpoint and nothing cached. */
static struct plog *fill_and_restart(struct storage_host *h, struct keyed_log *k, int keys)
{
    CHECK_OK(storage_start(h, 1));
    keyed_log_init(k, h, LOG, keys);
    append(k, 400);
    CHECK_OK(storage_stop(h));
    CHECK_OK(storage_start(h, 1));
    keyed_log_reopened(k);
    return h->logs[LOG].log;
}

/* Flips a bit in this byte of the log's fourth batch. */
static void corrupt_batch(struct storage_host *h, uint64_t byte)
{
    const struct plog *l = h->logs[LOG].log;
    char dir[ENV_PATH_BYTES], path[ENV_PATH_BYTES];
    struct segment_scan scan;
    struct batch b;

    plog_dir(l, dir);
    segment_path(dir, &plog_segment_of(l, 0)->name, ".log", path);
    CHECK_OK(segment_scan_open(&scan, l->store->env, path, 0, 0));
    for (int i = 0; i < 3; i++) {
        CHECK_OK(segment_scan_next(&scan, &b));
    }
    CHECK(sim_disk_flip(sim_node_disk(h->node), path, scan.position + byte, 0x10));
    segment_scan_close(&scan);
}

/* Expects that compaction leaves a segment to be repaired if this byte of a batch is corrupt. */
static void check_is_not_compacted(uint64_t byte)
{
    struct sim *sim;
    struct storage_host *h = host_of(&sim, 3, NULL);
    struct keyed_log k;
    struct plog *l = fill_and_restart(h, &k, 50);

    corrupt_batch(h, byte);
    compact(&k, &eager);
    CHECK_EQ(plog_segment_of(l, 0)->name.generation, 0);
    CHECK(plog_has_corruption(l));
    keyed_log_deinit(&k);
    work_end(h, sim);
}

/* The checksum does not cover a batch's offset. With a higher one, its records would replace all later values of their keys. */
TEST(a_batch_with_a_corrupt_offset_is_not_compacted)
{
    check_is_not_compacted(3);
}

TEST(a_batch_with_a_corrupt_leader_epoch_is_not_compacted)
{
    check_is_not_compacted(BATCH_OVERHEAD_BYTES + 3);
}

/* The checkpoint predates the compaction, as after a crash. Retention and searches by time rely on the largest timestamp. */
TEST(a_corrupt_compacted_segment_keeps_its_largest_timestamp)
{
    struct sim *sim;
    struct storage_host *h = host_of(&sim, 3, NULL);
    char dir[ENV_PATH_BYTES], path[2 * ENV_PATH_BYTES];
    struct keyed_log k;
    uint8_t checkpoint[8192];
    size_t len;
    struct plog *l = fill_and_restart(h, &k, 100000);

    plog_dir(l, dir);
    (void)snprintf(path, sizeof(path), "%s/checkpoint", dir);
    CHECK_OK(
        small_file_read(l->store->env, dir, "checkpoint", checkpoint, sizeof(checkpoint), &len));
    l->settings.segment_bytes *= 3; /* compaction merges segments up to this size */
    compact(&k, &eager);
    const struct segment_summary compacted = plog_segment_of(l, 0)->summary;

    CHECK_EQ(plog_segment_of(l, 0)->name.generation, 1);
    corrupt_batch(h, BATCH_HEADER_BYTES - 1);
    CHECK_OK(storage_stop(h));
    sim_disk_put(sim_node_disk(h->node), path, (struct bytes){checkpoint, len});
    CHECK_OK(storage_start(h, 1));
    l = h->logs[LOG].log;
    CHECK_EQ(plog_segment_of(l, 0)->summary.max_timestamp, compacted.max_timestamp);
    keyed_log_deinit(&k);
    work_end(h, sim);
}

/* Returns the duration in milliseconds. */
static int64_t compact_once(struct keyed_log *k, const struct plog_compaction *how, bool hurry)
{
    struct storage_host *h = k->host;
    struct store *s = h->stores[0];
    struct plog *l = h->logs[k->log].log;

    for (int i = 0; i < 10; i++) { /* the first calls only trigger a flush and a checkpoint */
        CHECK_OK(plog_compact(l, how, plog_durable_end(l)));
        if (store_is_compacting(s)) {
            break;
        }
        keyed_log_settle(k);
    }
    CHECK(store_is_compacting(s) && s->compaction_claim.bytes > 0);
    uint64_t begin_us = env_now_us(s->env);
    for (int i = 0; i < 10000 && store_is_compacting(s); i++) {
        storage_busy_set(h, hurry ? 0 : BYTES_MAX);
        sim_run_for(h->sim, 10 * 1000);
        storage_settle(h);
    }
    CHECK_EQ(s->compaction_claim.bytes, 0);
    return (int64_t)(env_now_us(s->env) - begin_us) / 1000;
}

TEST(it_reads_and_writes_no_more_in_a_second_than_it_may)
{
    struct sim *sim;
    struct storage_host *h = host_of(&sim, 3, NULL);
    struct plog_compaction slow = eager;
    struct keyed_log k;

    CHECK_OK(storage_start(h, 1));
    keyed_log_init(&k, h, LOG, 50);
    append(&k, 200);
    slow.io_bytes_per_second = 10000;
    int64_t bytes = (int64_t)plog_bytes(h->logs[LOG].log);
    int64_t ms = compact_once(&k, &slow, false);
    CHECK_SAYS(ms >= bytes / 20, "%" PRId64 " bytes in %" PRId64 " ms", bytes, ms);
    (void)keyed_log_check(&k);
    keyed_log_deinit(&k);
    work_end(h, sim);
}

/* The first pass sets the horizons. A second one, made when `ms` have passed, tells whether they have expired. */
static bool tombstones_go(int64_t first_pass_error_ms, int64_t second_pass_error_ms, int64_t ms)
{
    struct sim *sim;
    struct storage_host *h = host_of(&sim, 5, NULL);
    struct keyed_log k;

    sim_node_wall_jump(h->node, first_pass_error_ms);
    CHECK_OK(storage_start(h, 1));
    keyed_log_init(&k, h, LOG, 200);
    append(&k, 200);
    compact(&k, &eager);
    int64_t clean_to = h->logs[LOG].log->clean_to;
    sim_node_wall_jump(h->node, ms - first_pass_error_ms);
    CHECK_OK(storage_crash_and_restart(h, 1, true));
    keyed_log_reopened(&k);
    storage_wall_error_set(h, second_pass_error_ms);
    append(&k, 150);
    compact(&k, &eager);
    CHECK(h->logs[LOG].log->clean_to > clean_to);
    (void)keyed_log_check(&k);
    bool gone = k.first_tombstone >= clean_to;
    keyed_log_deinit(&k);
    work_end(h, sim);
    return gone;
}

TEST(a_delete_horizon_is_a_time_of_the_guarded_wall_clock)
{
    CHECK(tombstones_go(0, 0, 2LL * HOUR_MS));
    CHECK(!tombstones_go(0, 0, HOUR_MS / 2));
    CHECK(!tombstones_go(0, 100LL * HOUR_MS, HOUR_MS / 2));
    /* A clock near 1970 writes horizons like the age counter of earlier formats. */
    CHECK(!tombstones_go(-1749000000000, 0, HOUR_MS / 2));
}

TEST(tombstones_go_after_their_time_and_nothing_comes_back)
{
    struct sim *sim;
    struct storage_host *h = host_of(&sim, 5, NULL);
    struct keyed_log k;

    CHECK_OK(storage_start(h, 1));
    keyed_log_init(&k, h, LOG, 200);
    append(&k, 200);
    compact(&k, &eager);
    (void)keyed_log_check(&k);
    CHECK(k.tombstones > 20); /* there are about 200 keys */
    sim_run_for(sim, 2LL * HOUR_MS * 1000);
    storage_settle(h);
    append(&k, 150); /* gives compaction something to do */
    struct plog *l = h->logs[LOG].log;
    int64_t clean_to = l->clean_to;
    struct plog_compaction careful = eager;
    careful.keeps_ends = true; /* a replica has not seen the tombstones yet */
    compact(&k, &careful);
    CHECK(l->clean_to > clean_to);
    (void)keyed_log_check(&k);
    CHECK(k.first_tombstone < clean_to);
    append(&k, 150);
    compact(&k, &eager);
    (void)keyed_log_check(&k);
    CHECK(k.first_tombstone >= clean_to);
    CHECK_OK(storage_crash_and_restart(h, 1, true));
    keyed_log_reopened(&k);
    (void)keyed_log_check(&k);
    keyed_log_deinit(&k);
    work_end(h, sim);
}

/* Counts the passes needed for more keys than the smallest key map holds. */
static int passes_with(struct plog_compaction how)
{
    struct sim *sim;
    struct storage_host *h = host_of(&sim, 9, NULL);
    struct keyed_log k;
    int passes = 0;

    how.map_bytes = 1;
    CHECK_OK(storage_start(h, 1));
    keyed_log_init(&k, h, LOG, 6000);
    for (int i = 0; i < 60; i++) {
        CHECK_OK(keyed_log_append(&k, 300, 5));
        storage_settle(h);
    }
    k.acked = k.count;
    struct plog *l = h->logs[LOG].log;
    for (int i = 0; i < 20; i++) {
        CHECK_OK(plog_compact(l, &how, plog_durable_end(l)));
        passes += l->compacting;
        keyed_log_settle(&k);
    }
    CHECK(keyed_log_check(&k) < k.count / 2);
    keyed_log_deinit(&k);
    work_end(h, sim);
    return passes;
}

TEST(more_keys_than_memory_take_more_passes)
{
    CHECK(passes_with(eager) > 5);
}

TEST(a_log_is_left_alone_until_enough_is_dirty_or_old)
{
    struct sim *sim;
    struct storage_host *h = host_of(&sim, 4, NULL);
    struct plog_compaction how = eager;
    struct keyed_log k;

    CHECK_OK(storage_start(h, 1));
    keyed_log_init(&k, h, LOG, 50);
    append(&k, 150);
    struct plog *l = h->logs[LOG].log;
    how.min_lag_ms = HOUR_MS;
    compact(&k, &how);
    CHECK_EQ(l->clean_to, 0);
    how.min_lag_ms = 0;
    compact(&k, &how);
    int64_t clean_to = l->clean_to;
    CHECK(clean_to > 0);
    append(&k, 60);
    how.dirty_ratio = 0.99;
    compact(&k, &how);
    CHECK_EQ(l->clean_to, clean_to);
    how.max_lag_ms = HOUR_MS;
    sim_run_for(sim, 2LL * HOUR_MS * 1000);
    compact(&k, &how);
    CHECK_EQ(l->clean_to, k.count); /* the last segment was compacted too */
    (void)keyed_log_check(&k);
    keyed_log_deinit(&k);
    work_end(h, sim);
}

static void remove_file(const struct plog *l, const char *name)
{
    char dir[ENV_PATH_BYTES], path[ENV_PATH_BYTES];

    plog_dir(l, dir);
    (void)snprintf(path, sizeof(path), "%.1000s/%s", dir, name);
    CHECK_OK(env_unlink(l->store->env, path));
    CHECK_OK(env_sync_dir(l->store->env, dir)); /* or a power failure may bring it back */
}

/* A power loss during direct writes can leave this state. */
TEST(a_log_may_end_with_a_file_that_compaction_made)
{
    struct plog_compaction how = eager;
    struct sim *sim;
    struct storage_host *h = host_of(&sim, 4, NULL);
    struct keyed_log k;
    char name[64];

    CHECK_OK(storage_start(h, 1));
    keyed_log_init(&k, h, LOG, 50);
    append(&k, 150);
    how.max_lag_ms = HOUR_MS;
    sim_run_for(sim, 2LL * HOUR_MS * 1000);
    compact(&k, &how);
    CHECK_OK(storage_stop(h));
    CHECK_OK(storage_start(h, 1));
    keyed_log_reopened(&k);
    struct plog *l = h->logs[LOG].log;
    CHECK_EQ(l->clean_to, k.count);
    (void)snprintf(name, sizeof(name), "%020" PRId64 ".log", k.count);
    remove_file(l, name);
    remove_file(l, "checkpoint");
    for (int i = 0; i < 3; i++) {
        CHECK_OK(storage_crash_and_restart(h, 1, true));
        keyed_log_reopened(&k);
        CHECK_EQ(h->stores[0]->stats.corrupt_ranges, 0);
        (void)keyed_log_check(&k);
        append(&k, 50);
    }
    keyed_log_deinit(&k);
    work_end(h, sim);
}

static void read_done(struct plog_read *r)
{
    *(bool *)r->context = true;
}

TEST(a_reader_looks_again_when_its_file_has_gone)
{
    struct sim *sim;
    struct storage_host *h = host_of(&sim, 4, NULL);
    struct keyed_log k;
    char name[64];
    struct plog_origin origin;
    struct buf memory;
    uint64_t ticket;
    bool done = false;

    CHECK_OK(storage_start(h, 1));
    keyed_log_init(&k, h, LOG, 50);
    append(&k, 400);
    CHECK_OK(storage_stop(h));
    CHECK_OK(storage_start(h, 1));
    struct plog *l = h->logs[LOG].log;
    const struct segment *g = plog_segment_of(l, k.count / 2);
    CHECK(g != NULL && g->sealed && g->summary.base_offset > 0);
    int64_t base = g->summary.base_offset;
    struct plog_read r = {.log = l,
                          .offset = base,
                          .offset_end = INT64_MAX,
                          .bytes_max = 1000,
                          .done = read_done,
                          .context = &done};

    CHECK(!g->index_loaded && !plog_read_start(&r));
    (void)snprintf(name, sizeof(name), "%020" PRId64 ".idx", base);
    remove_file(l, name);
    (void)snprintf(name, sizeof(name), "%020" PRId64 ".log", base);
    remove_file(l, name);
    buf_init(&memory, BYTES_MAX);
    CHECK_OK(plog_origin_get(l, &memory, &origin));
    origin.offset = origin.log_start = base;
    origin.index = (uint64_t)base;
    origin.term = 1;
    h->logs[LOG].damaged = true; /* disables the model, which cannot follow this */
    h->logs[LOG].model.acked = h->logs[LOG].model.written = 0;
    CHECK_OK(plog_reset(l, &origin, &ticket)); /* the log begins and ends there now */
    buf_deinit(&memory);
    storage_settle(h);
    CHECK(done);
    CHECK_OK(r.err);
    CHECK_EQ(r.bytes, 0);
    plog_read_release(&r);
    keyed_log_deinit(&k);
    work_end(h, sim);
}

/* Runs appends and compaction, with a power loss at each disk operation in turn. */
TEST(a_power_loss_at_any_moment_of_a_compaction_loses_nothing)
{
    struct sim_profile profile = work_rough();
    bool crashed = true;

    for (uint64_t at = 1; crashed; at += 1 + at / 40) {
        struct sim *sim;
        struct storage_host *h = host_of(&sim, at, &profile);
        struct keyed_log k;

        CHECK_OK(storage_start(h, 1));
        keyed_log_init(&k, h, LOG, 30);
        append(&k, 80);
        sim_disk_crash_in(sim_node_disk(h->node), at);
        for (int i = 0; i < 40 && !sim_node_crashed(h->node); i++) {
            struct plog *l = h->logs[LOG].log;

            (void)plog_compact(l, &eager, plog_durable_end(l));
            (void)keyed_log_append(&k, 3, 400);
            keyed_log_settle(&k);
        }
        crashed = sim_node_crashed(h->node);
        sim_disk_crash_in(sim_node_disk(h->node), 0);
        for (int i = 0; i < 2; i++) {
            CHECK_OK(storage_crash_and_restart(h, 1 + (int)(at % 2), true));
            keyed_log_reopened(&k);
            (void)keyed_log_check(&k);
            compact(&k, &eager);
            (void)keyed_log_check(&k);
        }
        CHECK(!work_has_file(h, ".new"));
        keyed_log_deinit(&k);
        work_end(h, sim);
        CHECK(at < 5000);
    }
}

TEST(a_file_of_many_pieces_is_compacted_sooner_in_a_hurry)
{
    int64_t took_ms[2];

    for (int idle = 0; idle < 2; idle++) {
        struct sim *sim;
        struct storage_host *h = host_of(&sim, 3, NULL);
        struct keyed_log k;

        h->bypass_bytes = 6000; /* these files bypass the page cache */
        h->logs[LOG].settings.segment_bytes = 3 << 20;
        CHECK_OK(storage_start(h, 1));
        keyed_log_init(&k, h, LOG, 5000);
        for (int i = 0; i < 5000 && h->logs[LOG].log->segments.len < 2; i++) {
            CHECK_OK(keyed_log_append(&k, 9, 2000));
            storage_settle(h);
        }
        k.acked = k.count;
        took_ms[idle] = compact_once(&k, &eager, idle == 1);
        CHECK(keyed_log_check(&k) < k.count);
        keyed_log_deinit(&k);
        work_end(h, sim);
    }
    CHECK_SAYS(2 * took_ms[1] < took_ms[0], "%" PRId64 " and %" PRId64 " ms", took_ms[1],
               took_ms[0]);
}

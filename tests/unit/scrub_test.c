/* tests/unit/scrub_test.c: the scrubber finds any corrupt byte that a read would find, and keeps to its rate. */
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/unit/store_work.h"

enum { SECOND_US = 1000 * 1000, TICK_US = 20 * 1000, LOG = 1, INTERVAL_S = 100 };

static void ignore_damage(void *context, enum err e)
{
    (void)context;
    (void)e;
}

static void run_for(struct storage_host *h, uint64_t us)
{
    for (uint64_t end_us = env_now_us(h->env) + us; env_now_us(h->env) < end_us;) {
        (void)storage_turn(h);
        sim_run_for(h->sim, TICK_US);
    }
}

/* A log whose records are in files alone; the first pass starts now. */
static struct storage_host *scrubbing(struct sim **sim, int batches, int64_t segment_bytes,
                                      uint64_t bytes_per_second)
{
    struct sim_profile profile = work_forgetful();
    struct storage_host *h = work_host(sim, 4, &profile);

    h->logs[LOG].settings.segment_bytes = segment_bytes;
    h->expect_damage = true;
    CHECK_OK(storage_start(h, 1));
    for (int i = 0; i < batches; i++) {
        CHECK_OK(
            storage_append(h, LOG,
                           &(struct storage_sent){
                               .records = 5, .value_bytes = 4000, .epoch = i / 2, .producer = -1}));
        storage_settle(h);
    }
    CHECK_OK(storage_stop(h));
    CHECK_OK(storage_start(h, 1));
    struct store *s = h->stores[0];
    s->config.scrub_bytes_per_second = bytes_per_second;
    s->config.scrub_interval_us = (uint64_t)INTERVAL_S * SECOND_US;
    s->scrub.due_us = 0;
    h->logs[LOG].log->on_damage = ignore_damage;
    return h;
}

static struct scrub_stats stats_of(const struct storage_host *h)
{
    struct scrub_stats stats;

    store_scrub_stats(h->stores[0], &stats);
    return stats;
}

TEST(a_pass_reads_every_byte_once_and_keeps_to_its_rate)
{
    struct sim *sim;
    struct storage_host *h = scrubbing(&sim, 200, 3 << 20, 256 << 10); /* 4 MB: 16 seconds */

    run_for(h, 6 * SECOND_US);
    CHECK(stats_of(h).passes == 0 && stats_of(h).bytes < 5 << 19);
    run_for(h, 20 * SECOND_US);
    CHECK(stats_of(h).passes == 1 && stats_of(h).corrupt_logs == 0);
    CHECK_EQ(stats_of(h).bytes, plog_bytes(h->logs[LOG].log));
    CHECK(store_deadline_us(h->stores[0]) > env_now_us(h->env) + INTERVAL_S / 2 * SECOND_US);
    run_for(h, INTERVAL_S * SECOND_US);
    CHECK_EQ(stats_of(h).passes, 2);
    work_end(h, sim);
}

TEST(a_corrupt_field_or_an_unreadable_sector_is_found_at_its_batch)
{
    /* Base offset, length, leader epoch, magic, checksum, a record; -1: a bad sector. */
    static const int places[] = {7, 9, 11, 15, 16, 18, 10000, -1};

    for (size_t i = 0; i < COUNT_OF(places); i++) {
        struct sim *sim;
        struct storage_host *h = scrubbing(&sim, 6, 50000, 1 << 20);
        struct plog *l = h->logs[LOG].log;
        const struct model_batch *b = &h->logs[LOG].model.batches[3]; /* the last of its segment */
        const struct segment *g = plog_segment_of(l, b->base_offset);
        char dir[ENV_PATH_BYTES], path[ENV_PATH_BYTES];
        uint64_t position = g->summary.bytes - b->len, index;

        plog_dir(l, dir);
        segment_path(dir, &g->name, ".log", path);
        CHECK(places[i] < 0
                  ? sim_disk_bad_sector(sim_node_disk(h->node), path, position + 8192, 512)
                  : sim_disk_flip(sim_node_disk(h->node), path, position + (uint64_t)places[i], 4));
        CHECK(!plog_has_corruption(l));
        run_for(h, SECOND_US);
        CHECK_SAYS(stats_of(h).corrupt_logs == 1 && stats_of(h).passes == 1, "byte %d", places[i]);
        CHECK(plog_damage(l, &index));
        CHECK_EQ(index, b->base_offset);

        CHECK_OK(storage_start_set(h, LOG, plog_end(l) - 1)); /* its segment is deleted */
        run_for(h, SECOND_US);
        CHECK(!plog_has_corruption(l) && !plog_damage(l, &index));
        work_end(h, sim);
    }
}

/* ---- restarts ---- */

static void restart(struct storage_host *h, bool crashes)
{
    if (crashes) {
        CHECK_OK(storage_crash_and_restart(h, 1, true));
    } else {
        CHECK_OK(storage_stop(h));
        CHECK_OK(storage_start(h, 1));
    }
}

/* Corrupts the segment that holds this batch. A second call restores the segment. */
static void flip_segment_of(struct storage_host *h, int batch)
{
    const struct plog *l = h->logs[LOG].log;
    char dir[ENV_PATH_BYTES], path[ENV_PATH_BYTES];

    plog_dir(l, dir);
    segment_path(dir, &plog_segment_of(l, h->logs[LOG].model.batches[batch].base_offset)->name,
                 ".log", path);
    CHECK(sim_disk_flip(sim_node_disk(h->node), path, 10000, 4));
}

TEST(corruption_is_remembered_until_every_segment_is_restored)
{
    struct sim *sim;
    struct storage_host *h = scrubbing(&sim, 6, 50000, 1 << 20);

    flip_segment_of(h, 0);
    flip_segment_of(h, 2);
    run_for(h, SECOND_US);
    for (int batch = 0; batch <= 2; batch += 2) {
        restart(h, batch == 0); /* this also turns scrubbing off */
        CHECK_EQ(stats_of(h).corrupt_logs, 1);
        run_for(h, 6 * SECOND_US);
        CHECK_EQ(plog_corrupt_offset(h->logs[LOG].log),
                 h->logs[LOG].model.batches[batch].base_offset);
        flip_segment_of(h, batch);
    }
    restart(h, false);
    run_for(h, 6 * SECOND_US);
    CHECK(stats_of(h).corrupt_logs == 0 && !work_has_file(h, ".corrupt"));
    CHECK_EQ(store_deadline_us(h->stores[0]), UINT64_MAX);
    work_end(h, sim);
}

TEST(every_suspected_segment_is_verified)
{
    struct sim *sim;
    struct storage_host *h = scrubbing(&sim, 6, 50000, 1 << 20);
    struct segment *suspects[3];

    h->stores[0]->scrub.due_us = UINT64_MAX;
    for (int i = 0; i < 3; i++) {
        suspects[i] =
            plog_segment_of(h->logs[LOG].log, h->logs[LOG].model.batches[2 * i].base_offset);
        flip_segment_of(h, 2 * i);
        scrub_suspect(suspects[i]);
    }
    for (int i = 0; i < 20; i++) { /* a reader that keeps retrying must not postpone the checks */
        run_for(h, SECOND_US / 2);
        if (!suspects[0]->reported) {
            scrub_suspect(suspects[0]);
        }
    }
    CHECK(suspects[0]->reported && suspects[1]->reported && suspects[2]->reported);
    work_end(h, sim);
}

TEST(a_failed_marker_is_written_later_and_does_not_outlive_its_segment)
{
    for (int stops = 0; stops < 2; stops++) {
        struct sim *sim;
        struct storage_host *h = scrubbing(&sim, 6, 50000, 1 << 20);

        flip_segment_of(h, 0);
        sim_disk_fault_add(sim_node_disk(h->node), &(struct sim_disk_fault){.op = SIM_DISK_OPEN,
                                                                            .path_part = ".corrupt",
                                                                            .nth = 1,
                                                                            .err = ERR_IO});
        run_for(h, SECOND_US);
        CHECK(!work_has_file(h, ".corrupt"));
        run_for(h, stops ? 0 : 61 * SECOND_US);
        restart(h, !stops);
        CHECK_EQ(stats_of(h).corrupt_logs, 1);
        CHECK_OK(storage_start_set(h, LOG, plog_end(h->logs[LOG].log) - 1));
        run_for(h, SECOND_US);
        restart(h, false);
        CHECK(stats_of(h).corrupt_logs == 0 && !work_has_file(h, ".corrupt"));
        work_end(h, sim);
    }
}

static void fail_next(struct storage_host *h, enum sim_disk_op op, const char *path_part)
{
    sim_disk_fault_add(
        sim_node_disk(h->node),
        &(struct sim_disk_fault){.op = op, .path_part = path_part, .nth = 1, .err = ERR_IO});
}

TEST(markers_survive_a_failed_sync_listing_and_removal)
{
    struct sim *sim;
    struct storage_host *h = scrubbing(&sim, 6, 50000, 1 << 20);
    char dir[ENV_PATH_BYTES];

    plog_dir(h->logs[LOG].log, dir);
    flip_segment_of(h, 0);
    fail_next(h, SIM_DISK_SYNC_DIR, dir);
    run_for(h, SECOND_US);
    CHECK(!plog_segment_of(h->logs[LOG].log, 0)->marked);
    run_for(h, 61 * SECOND_US);
    restart(h, true);
    fail_next(h, SIM_DISK_LIST, dir);
    corrupt_marks_load(h->logs[LOG].log);
    CHECK(stats_of(h).corrupt_logs == 1 && work_has_file(h, ".corrupt"));
    flip_segment_of(h, 0);
    fail_next(h, SIM_DISK_UNLINK, ".corrupt");
    run_for(h, 6 * SECOND_US);
    CHECK(stats_of(h).corrupt_logs == 0 && work_has_file(h, ".corrupt"));
    run_for(h, 61 * SECOND_US);
    CHECK(!work_has_file(h, ".corrupt"));
    work_end(h, sim);
}

TEST(a_pass_continues_after_a_restart_and_distrusts_its_position)
{
    enum { STOPPED, CRASHED, INSIDE_A_BATCH, PAST_THE_END, FILE_CORRUPT, CASES, RATE = 64 << 10 };

    for (int how = 0; how < CASES; how++) {
        struct sim *sim;
        struct storage_host *h = scrubbing(&sim, 300, 8 << 20, RATE); /* a step every 16 seconds */

        run_for(h, 40 * SECOND_US);
        restart(h, how == CRASHED);
        struct store *s = h->stores[0];

        CHECK(how != FILE_CORRUPT || sim_disk_flip(sim_node_disk(h->node), "/data/scrub-0", 47, 4));
        s->config.scrub_bytes_per_second = RATE;
        s->config.scrub_interval_us = (uint64_t)10 * INTERVAL_S * SECOND_US;
        scrub_init(s);
        s->scrub.due_us = 0;
        s->scrub.pass.position += how == INSIDE_A_BATCH ? 1 : how == PAST_THE_END ? 8 << 20 : 0;
        run_for(h, 5 * SECOND_US);
        CHECK_EQ(s->scrub.pass.position > 3 << 20, how <= CRASHED);
        run_for(h, 2 * INTERVAL_S * SECOND_US);
        CHECK(stats_of(h).passes == 1 && stats_of(h).corrupt_logs == 0);
        CHECK(stats_of(h).bytes >= (uint64_t)plog_bytes(h->logs[LOG].log));
        work_end(h, sim);
    }
}

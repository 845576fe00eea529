/* tests/unit/wrong_epoch_test.c: batches that disagree with the leader epochs and Raft indexes that their log has in memory. */
#include "storage/recovery/segment_scan.h"
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/sim/sim_storage.h"

#include <stdio.h>

enum {
    LOG = 1,
    RECORDS = 3,
    /* The entries of the first segment are two batches, an internal entry and two more batches. The second segment has two batches. */
    INTERNAL_ENTRY = 2,
    FIRST_ENTRIES = 5,
    ENTRIES = 7,
    LENGTH_BYTE = BATCH_OVERHEAD_BYTES - 1,
    EPOCH_BYTE = BATCH_OVERHEAD_BYTES + 3,
    TICK_US = 20 * 1000,
    VERIFY_US = 3 * US_PER_S,
    COPY_BYTES_MAX = 1 << 20,
};

struct stage {
    struct sim *sim;
    struct storage_host *host;
    char dir[ENV_PATH_BYTES], path[ENV_PATH_BYTES]; /* the path of the first segment */
    uint64_t positions[FIRST_ENTRIES];
    struct buf copy; /* the entries of the first segment, as another replica has them */
    enum err repair_result;
};

static struct plog *log_of(const struct stage *s)
{
    return s->host->logs[LOG].log;
}

static void note_result(void *context, enum err e)
{
    ((struct stage *)context)->repair_result = e;
}

static void copy_first_segment(struct stage *s)
{
    struct segment_scan scan;
    struct batch b;

    buf_init(&s->copy, COPY_BYTES_MAX);
    CHECK_OK(segment_scan_open(&scan, s->host->env, s->path, 0, 0));
    CHECK_OK(segment_scan_next(&scan, &b));
    for (int i = 0; i < FIRST_ENTRIES; i++) {
        s->positions[i] = scan.position;
        CHECK_OK(segment_scan_next(&scan, &b));
        CHECK_OK(buf_add(&s->copy, b.bytes));
    }
    segment_scan_close(&scan);
}

/* The log begins in epoch 1. The internal entry and all later batches have `epoch`. */
static void stage_init(struct stage *s, int32_t epoch)
{
    const struct plog_internal entry = {.kind = INTERNAL_TERM_START, .term = epoch};
    struct plog_appended at;

    *s = (struct stage){.sim = sim_new(1, NULL)};
    s->host = storage_host_new(s->sim, sim_node_add(s->sim, "10.0.0.1"));
    s->host->logs[LOG].damaged = s->host->expect_damage = true;
    CHECK_OK(storage_start(s->host, 1));
    for (int i = 0; i < ENTRIES; i++) {
        const struct storage_sent sent = {.records = RECORDS,
                                          .value_bytes = 50,
                                          .epoch = i < INTERNAL_ENTRY ? 1 : epoch,
                                          .producer = -1};

        CHECK_OK(i == FIRST_ENTRIES ? plog_roll(log_of(s)) : OK);
        CHECK_OK(i == INTERNAL_ENTRY ? plog_append_internal(log_of(s), &entry, &at)
                                     : storage_append(s->host, LOG, &sent));
        storage_settle(s->host);
    }
    s->host->logs[LOG].model.acked = s->host->logs[LOG].model.written = 0;
    CHECK_OK(storage_stop(s->host));
    CHECK_OK(storage_start(s->host, 1));
    plog_dir(log_of(s), s->dir);
    segment_path(s->dir, &(struct segment_name){0}, ".log", s->path);
    copy_first_segment(s);
}

static void stage_deinit(struct stage *s)
{
    buf_deinit(&s->copy);
    storage_host_free(s->host);
    sim_free(s->sim);
}

static void flip(const struct stage *s, int entry, int byte)
{
    CHECK(sim_disk_flip(sim_node_disk(s->host->node), s->path, s->positions[entry] + (uint64_t)byte,
                        4));
}

static void start_without_checkpoint(const struct stage *s)
{
    char path[ENV_PATH_BYTES];

    (void)snprintf(path, sizeof(path), "%.1000s/checkpoint", s->dir);
    CHECK_OK(env_unlink(s->host->env, path));
    CHECK_OK(env_sync_dir(s->host->env, s->dir));
    CHECK_OK(storage_crash_and_restart(s->host, 1, true));
}

static void run(const struct stage *s)
{
    for (int waited_us = 0; waited_us < VERIFY_US; waited_us += TICK_US) {
        (void)storage_turn(s->host);
        sim_run_for(s->sim, TICK_US);
    }
}

static void watch_damage(struct stage *s)
{
    log_of(s)->on_damage = note_result;
    log_of(s)->context = s;
    log_of(s)->on_durable = NULL;
}

/* Checks that the known corruption is at this entry, and repairs it. Returns the last result that on_damage() got afterwards. */
static enum err repair(struct stage *s, int entry)
{
    const size_t skipped = (size_t)(s->positions[entry] - s->positions[0]);
    uint64_t index;

    CHECK(plog_damage(log_of(s), &index));
    CHECK_EQ(log_of(s)->met.place.position, s->positions[entry]);
    CHECK_OK(plog_repair(log_of(s), (struct bytes){s->copy.at + skipped, s->copy.len - skipped}));
    run(s);
    return s->repair_result;
}

static void read_done(struct plog_read *r)
{
    (void)r;
}

static enum err try_read(const struct stage *s, struct plog_read r)
{
    r.log = log_of(s);
    r.first_whole = true;
    r.done = read_done;
    if (!plog_read_start(&r)) {
        storage_settle(s->host);
    }
    const enum err e = r.err;

    plog_read_release(&r);
    return e;
}

/* Raft takes an entry's term from its batch. A follower refuses a wrong one, and would never catch up. */
TEST(an_internal_entry_with_a_corrupt_epoch_is_found_and_repaired)
{
    const struct plog_read of_follower = {.entries = true, .after = INTERNAL_ENTRY * RECORDS};

    for (int by_scrubber = 0; by_scrubber < 2; by_scrubber++) {
        struct stage s;

        stage_init(&s, 2);
        watch_damage(&s);
        flip(&s, INTERNAL_ENTRY, EPOCH_BYTE);
        if (by_scrubber) {
            scrub_suspect(plog_segment_of(log_of(&s), 0));
            run(&s);
        } else {
            CHECK_ERR(try_read(&s, of_follower), ERR_CORRUPT);
        }
        CHECK_OK(repair(&s, INTERNAL_ENTRY));
        CHECK(!plog_has_corruption(log_of(&s)));
        CHECK_OK(try_read(&s, of_follower));
        stage_deinit(&s);
    }
}

/* A copy has thousands of entries. With one read for each, a slow disk would take minutes. */
TEST(a_repair_compares_its_entries_with_one_read)
{
    struct stage s;

    stage_init(&s, 2);
    watch_damage(&s);
    flip(&s, 1, BATCH_HEADER_BYTES);
    scrub_suspect(plog_segment_of(log_of(&s), 0));
    run(&s);
    sim_disk_fault_add(sim_node_disk(s.host->node),
                       &(struct sim_disk_fault){.op = SIM_DISK_READ,
                                                .path_part = ".log",
                                                .nth = 2,
                                                .slow_us = 2 * (uint64_t)VERIFY_US});
    CHECK_OK(repair(&s, 1));
    run(&s);
    run(&s);
    stage_deinit(&s);
}

/* Startup skips the corrupt range, and so misplaces the internal entry in it. Only a rebuild corrects the log's state. */
TEST(a_repair_fails_if_the_state_in_memory_is_what_is_wrong)
{
    for (int32_t epoch = 1; epoch <= 2; epoch++) {
        struct stage s;

        stage_init(&s, epoch);
        flip(&s, 0, LENGTH_BYTE);
        start_without_checkpoint(&s);
        watch_damage(&s);
        run(&s);
        CHECK_ERR(repair(&s, 0), ERR_CORRUPT);
        CHECK_ERR(repair(&s, INTERNAL_ENTRY), ERR_NOT_FOUND);
        CHECK(plog_has_corruption(log_of(&s)));
        CHECK_EQ(s.host->stores[0]->stats.mended_ranges, 1);
        stage_deinit(&s);
    }
}

/* If startup believed the epoch, all later batches would be out of order. */
TEST(startup_does_not_believe_an_epoch_that_the_next_batch_contradicts)
{
    for (int entry = INTERNAL_ENTRY + 1; entry < FIRST_ENTRIES; entry++) {
        struct stage s;

        stage_init(&s, 2);
        flip(&s, entry, EPOCH_BYTE);
        start_without_checkpoint(&s);
        CHECK_OK(plog_state(log_of(&s)));
        CHECK_EQ(plog_epoch(log_of(&s)), 2);
        CHECK_EQ(plog_end(log_of(&s)), (ENTRIES - 1) * RECORDS);
        CHECK_OK(try_read(&s, (struct plog_read){.offset = (FIRST_ENTRIES - 1) * RECORDS,
                                                 .offset_end = plog_end(log_of(&s))}));
        watch_damage(&s);
        run(&s);
        CHECK_OK(repair(&s, entry));
        CHECK(!plog_has_corruption(log_of(&s)));
        stage_deinit(&s);
    }
}

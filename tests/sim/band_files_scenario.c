/* tests/sim/band_files_scenario.c: the files of a queue's index on a failing disk, without a broker.
 *
 * CHECKED  Whatever was reported as durable is loaded after a power failure.
 */
#include "broker/queues/bands/band_files.h"
#include "tests/sim/scenario.h"

#define DIR "/data/topics/jobs/0"

enum { BLOCKS = 6, FILE_BLOCKS = 2, END = BLOCKS * BAND_BLOCK_RECORDS, FAULT_POINTS = 40 };

struct machine {
    struct sim_node *node;
    struct sim_disk *disk;
    struct env *env;
    struct band_place next;
};

static struct machine machine_of(struct scenario_run *run)
{
    const struct sim_profile calm = sim_profile_calm();

    sim_profile_set(run->sim, &calm);
    struct sim_node *n = sim_node_add(run->sim, "10.0.0.1");

    sim_disk_put_dir(sim_node_disk(n), DIR);
    return (struct machine){.node = n, .disk = sim_node_disk(n), .env = sim_node_env(n)};
}

static void restart(struct machine *m, bool loses_power)
{
    sim_disk_faults_clear(m->disk);
    (loses_power ? sim_node_power_off : sim_node_kill)(m->node);
    sim_disk_crash_in(m->disk, 0);
    m->env = sim_node_restart(m->node);
}

static void wipe(struct machine *m)
{
    sim_node_power_off(m->node);
    sim_disk_wipe(m->disk);
    sim_disk_put_dir(m->disk, DIR);
    m->env = sim_node_restart(m->node);
}

static void fail_once(const struct machine *m, enum sim_disk_op op, uint64_t nth, enum err e)
{
    sim_disk_fault_add(m->disk, &(struct sim_disk_fault){.op = op, .nth = nth, .err = e});
}

static enum err write_block(struct machine *m, int64_t number, bool syncs)
{
    const int64_t first = number * BAND_BLOCK_RECORDS;
    struct band_summary s = {.after = first, .first = first, .end = first};
    struct band_detail *d = band_detail_new(first);
    struct buf bytes;

    for (int i = 0; i < BAND_BLOCK_RECORDS; i++) {
        ASSERT(band_block_add(&s, d, 1, 0) == OK);
    }
    buf_init(&bytes, BAND_BLOCK_BYTES_MAX);
    ASSERT(band_block_encode(&s, d, &bytes) == OK);
    m->next = number % FILE_BLOCKS == 0 ? (struct band_place){.file = first} : m->next;
    const enum err e = band_files_write(m->env, DIR, m->next, buf_view(&bytes), syncs);

    m->next.position += e == OK ? (uint32_t)bytes.len : 0;
    buf_deinit(&bytes);
    band_detail_free(d);
    return e;
}

/* Returns the first step of the sync that follows a load. */
static struct band_sync load(const struct machine *m, int64_t first_open)
{
    struct band_files f = {.log_end = END, .first_open = first_open};

    buf_init(&f.blocks, BLOCKS * sizeof(struct band_block));
    SCENARIO_CHECK(band_files_load(m->env, DIR, &f) == OK, "the load has failed");
    const int64_t end = (int64_t)(f.blocks.len / sizeof(struct band_block)) * BAND_BLOCK_RECORDS;

    SCENARIO_CHECK(f.synced.end <= end, "the synced end covers missing blocks");
    SCENARIO_CHECK(!sim_disk_exists(m->disk, DIR "/copy.lanes.new"), "an unfinished copy is left");
    buf_deinit(&f.blocks);
    band_ids_deinit(&f.ids);
    return (struct band_sync){.synced = f.synced, .written_end = end};
}

/* Stops at the first error, and returns the synced end. */
static int64_t sync_files(const struct machine *m, struct band_sync s)
{
    int64_t end = s.synced.end;

    while (end < s.written_end && band_files_sync(m->env, DIR, &s) == OK) {
        end = s.synced.end;
    }
    return end;
}

static void check_durable(struct machine *m, int64_t end)
{
    restart(m, true);
    const int64_t loaded = load(m, INT64_MAX).written_end;

    SCENARIO_CHECK(loaded >= end, "%" PRId64 " records were durable, but %" PRId64 " are left", end,
                   loaded);
}

/* The first block is durable, and the writeback of one other block fails. */
static void write_with_unseen_error(struct machine *m, struct sim_random *r)
{
    const int64_t lost = (int64_t)sim_random_range(r, 1, BLOCKS - 1);

    for (int64_t i = 0; i < BLOCKS; i++) {
        sim_disk_write_back_fail_set(m->disk, i == lost ? SIM_PPM : 0);
        ASSERT(write_block(m, i, i == 0) == OK);
    }
    sim_disk_write_back_fail_set(m->disk, 0);
    band_files_note_synced(m->env, DIR, BAND_BLOCK_RECORDS);
}

SCENARIO(band_files_survive_a_fault_at_each_step_of_a_sync, SIM_FEW_SEEDS)
{
    struct machine m = machine_of(run);

    for (uint64_t at = 1; at <= FAULT_POINTS; at++) {
        write_with_unseen_error(&m, sim_random(run->sim));
        if (run->seed % 4 == 0) {
            sim_disk_crash_in(m.disk, at);
        } else if (run->seed % 4 == 1) {
            sim_disk_kill_in(m.disk, at);
        } else {
            fail_once(&m, SIM_DISK_ANY, at, run->seed % 4 == 2 ? ERR_IO : ERR_NOSPACE);
        }
        const int64_t end = sync_files(
            &m, (struct band_sync){.synced.end = BAND_BLOCK_RECORDS, .written_end = END});

        restart(&m, run->seed % 4 == 0);
        const struct band_sync rest = load(&m, INT64_MAX);

        SCENARIO_CHECK(sync_files(&m, rest) == rest.written_end, "the second sync has failed");
        check_durable(&m, MAX(end, rest.written_end));
        wipe(&m);
    }
}

SCENARIO(band_files_notice_a_missing_file, SIM_FEW_SEEDS)
{
    struct machine m = machine_of(run);
    const int64_t missing = (int64_t)(run->seed % (BLOCKS / FILE_BLOCKS)) * FILE_BLOCKS;
    const int64_t end = missing * BAND_BLOCK_RECORDS;

    for (int64_t i = 0; i < BLOCKS; i++) {
        ASSERT(i - i % FILE_BLOCKS == missing || write_block(&m, i, false) == OK);
    }
    SCENARIO_CHECK(sync_files(&m, (struct band_sync){.written_end = END}) == end,
                   "the sync did not stop at the gap");
    band_files_note_synced(m.env, DIR, END);
    if (run->seed % 2 == 0) {
        fail_once(&m, SIM_DISK_READ, 1, ERR_IO);
    }
    (void)load(&m, INT64_MAX);
    ASSERT(write_block(&m, missing, false) == OK);
    SCENARIO_CHECK(load(&m, INT64_MAX).synced.end <= end, "a rebuilt block counts as synced");
}

SCENARIO(band_files_retry_a_block_after_a_failed_truncation, SIM_FEW_SEEDS)
{
    struct machine m = machine_of(run);

    ASSERT(write_block(&m, 0, true) == OK);
    fail_once(&m, SIM_DISK_SYNC, 1, ERR_IO);
    fail_once(&m, SIM_DISK_TRUNCATE, 1 + run->seed % 2, ERR_IO);
    while (write_block(&m, 1, true) != OK) {
    }
    check_durable(&m, 2LL * BAND_BLOCK_RECORDS);
}

/* A damaged used end would drop the block for any open transaction, and a missing one for none. */
SCENARIO(band_files_store_the_used_end_after_an_error, SIM_FEW_SEEDS)
{
    enum { USED_END = 10, OPERATIONS = 5 };
    struct machine m = machine_of(run);

    for (uint64_t at = 1; at <= OPERATIONS; at++) {
        fail_once(&m, SIM_DISK_ANY, at, run->seed % 2 == 0 ? ERR_IO : ERR_NOSPACE);
        SCENARIO_CHECK(band_files_write_used_end(m.env, DIR, USED_END) != OK,
                       "the error is ignored");
        ASSERT(band_files_write_used_end(m.env, DIR, USED_END) == OK);
        ASSERT(write_block(&m, 0, true) == OK);
        restart(&m, true);
        SCENARIO_CHECK(load(&m, USED_END).written_end > 0, "the used end is damaged");
        const bool is_unreadable = run->seed % 4 < 2;

        if (is_unreadable) {
            fail_once(&m, SIM_DISK_READ, 1, ERR_IO);
        }
        SCENARIO_CHECK(load(&m, is_unreadable ? USED_END : USED_END - 1).written_end == 0,
                       "a block may rely on an open transaction");
        wipe(&m);
    }
}

/* Without the used end, the load would drop the block that has both deleted records and an open transaction. */
SCENARIO(band_files_keep_ids_while_the_used_end_is_unreadable, SIM_FEW_SEEDS)
{
    struct machine m = machine_of(run);
    struct band_files f = {.log_start = 1, .log_end = END, .first_open = 2, .rules.window_ms = 1};

    ASSERT(band_files_write_used_end(m.env, DIR, 1) == OK && write_block(&m, 0, true) == OK);
    fail_once(&m, SIM_DISK_READ, 1, ERR_IO);
    SCENARIO_CHECK(band_files_load(m.env, DIR, &f) == ERR_IO, "the read error is ignored");
    check_durable(&m, BAND_BLOCK_RECORDS);
}

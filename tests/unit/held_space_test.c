/* tests/unit/held_space_test.c: space that is held but unused is limited, and is freed before any append is refused. */
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/unit/store_work.h"

enum {
    RECORDS = 16,
    VALUE_BYTES = 8000,
    BATCH_BYTES = RECORDS * VALUE_BYTES,
    BYPASS_BYTES = 100 << 10, /* so a bypass preallocates 1.6 MB at most */
    STEP_US = 1000,
    STEPS_MAX = 5000,
};

static struct storage_host *host_new(struct sim **sim, uint64_t seed, int cores,
                                     int64_t segment_bytes, uint64_t disk_bytes)
{
    struct storage_host *h = work_host(sim, seed, NULL);

    h->journal_file_bytes = 256 << 10;
    h->bypass_bytes = BYPASS_BYTES;
    h->memory_bytes = 1 << 20; /* so the reserve is small beside what is preallocated */
    for (int i = 0; i < STORAGE_LOGS; i++) {
        h->logs[i].settings.segment_bytes = segment_bytes;
        h->logs[i].settings.delete_delay_ms = 3600 * INT64_C(1000);
    }
    sim_disk_capacity_set(sim_node_disk(h->node), disk_bytes);
    CHECK_OK(storage_start(h, cores));
    storage_settle(h);
    return h;
}

/* Appends one batch and waits until it is durable. It may have to wait for space, but is never refused. */
static void produce(struct storage_host *h, int log)
{
    struct storage_log *g = &h->logs[log];
    const struct storage_sent sent = {
        .records = RECORDS, .value_bytes = VALUE_BYTES, .timestamp = 1000, .producer = -1};
    enum err e = ERR_LIMIT;

    for (int i = 0; i < STEPS_MAX && (e == ERR_LIMIT || g->model.acked < g->model.end); i++) {
        e = e == ERR_LIMIT ? storage_append(h, log, &sent) : e;
        CHECK_SAYS((e == OK || e == ERR_LIMIT) && !g->failed,
                   "log %d is refused at offset %" PRId64, log, g->model.end);
        (void)storage_turn(h);
        sim_run_for(h->sim, STEP_US);
    }
    CHECK_OK(e);
    CHECK_EQ(g->model.acked, g->model.end);
}

static uint64_t last_file_bytes(const struct storage_host *h, int log)
{
    char dir[ENV_PATH_BYTES], path[ENV_PATH_BYTES];
    uint64_t bytes = 0;

    plog_dir(h->logs[log].log, dir);
    segment_path(dir, &plog_last_segment(h->logs[log].log)->name, ".log", path);
    (void)sim_disk_size(sim_node_disk(h->node), path, &bytes);
    return bytes;
}

static uint64_t preallocated(const struct storage_host *h, int log)
{
    uint64_t used = plog_last_segment(h->logs[log].log)->summary.bytes;

    return MAX(last_file_bytes(h, log), used) - used;
}

/* Leaves `free_bytes` free, as if another program had taken the rest. */
static void squeeze(struct storage_host *h, uint64_t free_bytes)
{
    struct sim_disk *d = sim_node_disk(h->node);

    sim_disk_capacity_set(d, sim_disk_used(d) + free_bytes);
}

static void finish(struct storage_host *h, struct sim *sim)
{
    CHECK_OK(storage_crash_and_restart(h, 1, true));
    storage_check(h);
    work_end(h, sim);
}

TEST(preallocation_ends_at_the_segment_size)
{
    enum { SEGMENT_BYTES = 1 << 20 };
    struct sim *sim;
    struct storage_host *h = host_new(&sim, 1, 1, SEGMENT_BYTES, 1 << 30);
    uint64_t most = 0;

    for (int i = 0; i < 20; i++) {
        produce(h, 1);
        CHECK(last_file_bytes(h, 1) <= SEGMENT_BYTES);
        most = MAX(most, preallocated(h, 1));
    }
    CHECK(most > BATCH_BYTES);
    finish(h, sim);
}

TEST(all_cores_together_preallocate_a_small_part_of_the_free_space)
{
    enum { DISK_BYTES = 16 << 20 };

    for (int cores = 1; cores <= STORAGE_CORES_MAX; cores += 3) {
        struct sim *sim;
        struct storage_host *h = host_new(&sim, 1, cores, INT32_MAX, DISK_BYTES);

        for (int round = 0; round < 16; round++) {
            uint64_t sum = 0;

            for (int log = 1; log < STORAGE_LOGS; log++) {
                produce(h, log);
                sum += preallocated(h, log);
            }
            CHECK_SAYS(sum <= DISK_BYTES / 8, "%" PRIu64 " bytes", sum);
        }
        finish(h, sim);
    }
}

TEST(a_full_disk_takes_preallocated_space_back_from_all_cores_before_it_refuses)
{
    for (int cores = 1; cores <= STORAGE_CORES_MAX; cores++) {
        struct sim *sim;
        struct storage_host *h = host_new(&sim, (uint64_t)cores, cores, INT32_MAX, 1 << 30);
        uint64_t held = 0;

        for (int i = 0; i < 6 * 3; i++) {
            produce(h, 2 + i % 3);
        }
        for (int log = 2; log < STORAGE_LOGS; log++) {
            held += preallocated(h, log);
        }
        CHECK(held > 3 << 20);
        squeeze(h, 0);
        for (uint64_t bytes = 0; bytes < held / 2; bytes += BATCH_BYTES) {
            produce(h, 1);
        }
        finish(h, sim);
    }
}

TEST(a_full_disk_ends_the_deletion_delay_on_all_cores_before_it_refuses)
{
    enum { BATCHES = 48 };

    for (int cores = 1; cores <= 2; cores++) {
        struct sim *sim;
        struct storage_host *h = host_new(&sim, 1, cores, 1 << 20, 1 << 30);

        for (int i = 0; i < BATCHES; i++) {
            produce(h, 2);
        }
        CHECK_OK(storage_start_set(h, 2, h->logs[2].model.end));
        for (int i = 0; i < 3; i++) {
            sim_run_for(sim, 1000000);
            storage_settle(h);
        }
        squeeze(h, 0);
        for (int i = 0; i < BATCHES / 2; i++) {
            produce(h, 1);
        }
        finish(h, sim);
    }
}

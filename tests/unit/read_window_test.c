/* tests/unit/read_window_test.c: the read window against a model of a disk whose reads and writes share one queue. */
#include "base/sort.h"
#include "storage/read_window.h"
#include "tests/harness/test.h"
#include "tests/sim/sim_random.h"

#include <stdlib.h>

enum { READERS = 16, JOB_BYTES = 1 << 20, WRITES = 600, WRITE_GAP_US = 50 * 1000, TICK_US = 50 };

struct disk_model {
    uint64_t read_us, write_us; /* latency, after the time in the queue */
    uint64_t bytes_per_us;
    uint32_t stall_percent; /* percentage of writes that take ten times as long */
};

struct reader {
    size_t piece_bytes, left_bytes;
    uint64_t due_us;
    struct read_times times;
};

struct world {
    struct disk_model disk;
    struct sim_random random;
    struct read_window window;
    struct reader readers[READERS];
    uint64_t now_us, queue_ends_us, read_bytes;
    uint32_t
        cpu_wait_percent; /* percentage of reads and writes whose thread then waits for a CPU */
};

struct outcome {
    uint64_t bytes_per_us, write_p99_us;
};

/* Returns the duration of an operation that starts now. Latencies vary by a quarter. */
static uint64_t operate(struct world *w, size_t bytes, uint64_t latency_us)
{
    enum { CPU_WAIT_US_MAX = 4000 };

    if (w->cpu_wait_percent > 0 && sim_random_below(&w->random, 100) < w->cpu_wait_percent) {
        latency_us += sim_random_below(&w->random, CPU_WAIT_US_MAX);
    }
    w->queue_ends_us = MAX(w->queue_ends_us, w->now_us) + bytes / w->disk.bytes_per_us;
    return w->queue_ends_us - w->now_us +
           sim_random_range(&w->random, latency_us, latency_us * 5 / 4);
}

static void read_on(struct world *w, struct reader *r)
{
    if (r->piece_bytes > 0 && r->left_bytes == 0) {
        read_window_return(&w->window, r->piece_bytes, r->times, w->now_us);
        r->piece_bytes = 0;
    }
    if (r->piece_bytes == 0) {
        *r =
            (struct reader){read_window_take(&w->window, w->now_us), JOB_BYTES, 0, {UINT64_MAX, 0}};
    }
    if (r->piece_bytes > 0) {
        size_t bytes = MIN(r->piece_bytes, r->left_bytes);
        uint64_t us = operate(w, bytes, w->disk.read_us);

        r->times = (struct read_times){MIN(r->times.shortest_us, us), MAX(r->times.longest_us, us)};
        r->due_us = w->now_us + us;
        r->left_bytes -= bytes;
        w->read_bytes += bytes;
    }
}

static void pass_time(struct world *w, int readers, uint64_t us)
{
    for (uint64_t end_us = w->now_us + us; w->now_us < end_us; w->now_us += TICK_US) {
        for (int i = 0; i < readers; i++) {
            if (w->readers[i].due_us <= w->now_us) {
                read_on(w, &w->readers[i]);
            }
        }
    }
}

static struct outcome run(struct world *w, int readers)
{
    uint64_t took_us[WRITES], began_us = w->now_us;

    w->read_bytes = 0;
    for (int i = 0; i < WRITES; i++) {
        bool stalls = sim_random_below(&w->random, 100) < w->disk.stall_percent;

        took_us[i] = operate(w, 4096, w->disk.write_us * (stalls ? 10 : 1));
        pass_time(w, readers, took_us[i]);
        read_window_note_write(&w->window, took_us[i], w->now_us);
        pass_time(w, readers, WRITE_GAP_US);
    }
    qsort(took_us, WRITES, sizeof(took_us[0]), sort_compare_u64);
    return (struct outcome){w->read_bytes / (w->now_us - began_us), took_us[WRITES * 99 / 100]};
}

static struct world world_of(struct disk_model disk)
{
    struct world w = {.disk = disk, .random = sim_random_of(1, 1), .now_us = 1};

    read_window_init(&w.window);
    return w;
}

static uint64_t rate_alone(struct disk_model disk)
{
    struct world w = world_of(disk);

    pass_time(&w, READERS, 5 * US_PER_S);
    return w.read_bytes / w.now_us;
}

TEST(readers_keep_their_rate_and_writes_their_latency)
{
    static const struct disk_model disks[] = {{2000, 1000, 50000, 0},  {10000, 1000, 50000, 0},
                                              {10000, 1000, 50000, 5}, {2000, 1000, 50000, 5},
                                              {2000, 2000, 125, 0},    {10000, 10000, 125, 0},
                                              {2000, 2000, 125, 5},    {1000, 1000, 1000, 0},
                                              {100, 300, 3000, 0},     {10000, 3000, 250, 0}};

    for (size_t i = 0; i < COUNT_OF(disks); i++) {
        struct world w = world_of(disks[i]);
        const struct outcome quiet = run(&w, 0), both = run(&w, READERS);
        const uint64_t alone = rate_alone(disks[i]);

        /* One piece takes the last disk almost half as long as a write, so two pieces in a row double its latency. */
        const uint64_t percent_max = i + 1 < COUNT_OF(disks) ? 200 : 230;

        CHECK_SAYS(both.bytes_per_us * 10 >= alone * 8 &&
                       both.write_p99_us * 100 <= percent_max * quiet.write_p99_us,
                   "disk %zu: %" PRIu64 " of %" PRIu64 " MB/s; p99 %" PRIu64 " us, alone %" PRIu64,
                   i, both.bytes_per_us, alone, both.write_p99_us, quiet.write_p99_us);
    }
}

TEST(stalls_that_reads_do_not_cause_leave_the_window_open)
{
    struct world w = world_of((struct disk_model){10000, 1000, 50000, 0});

    (void)run(&w, 0);
    w.disk.stall_percent = 20;
    const uint64_t rate = run(&w, READERS).bytes_per_us, alone = rate_alone(w.disk);

    CHECK_SAYS(rate * 10 >= alone * 8, "%" PRIu64 " of %" PRIu64 " MB/s", rate, alone);
}

TEST(waits_for_a_cpu_leave_the_window_open)
{
    for (uint64_t read_us = 2000; read_us <= 10000; read_us += 8000) {
        struct world w = world_of((struct disk_model){read_us, 400, 50000, 0}), alone = w;

        (void)run(&w, 0);
        w.cpu_wait_percent = alone.cpu_wait_percent = 60;
        pass_time(&alone, READERS, US_PER_S);
        const uint64_t rate = run(&w, READERS).bytes_per_us;

        CHECK_SAYS(rate * 10 >= alone.read_bytes / US_PER_S * 9, "%" PRIu64 " of %" PRIu64 " MB/s",
                   rate, alone.read_bytes / US_PER_S);
    }
}

TEST(writes_that_became_slow_by_themselves_do_not_starve_the_readers)
{
    struct world w = world_of((struct disk_model){2000, 1000, 1000, 0});

    (void)run(&w, 0);
    w.disk.write_us *= 10;
    CHECK(run(&w, READERS).bytes_per_us >= 800);
}

TEST(a_producer_that_starts_after_the_readers_is_protected_too)
{
    struct world w = world_of((struct disk_model){2000, 2000, 125, 0});

    pass_time(&w, READERS, US_PER_S);
    (void)run(&w, READERS);
    const struct outcome both = run(&w, READERS);

    CHECK_SAYS(both.bytes_per_us >= 100 && both.write_p99_us <= 5000,
               "%" PRIu64 " MB/s; p99 %" PRIu64 " us", both.bytes_per_us, both.write_p99_us);
}

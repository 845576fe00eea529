/* tests/unit/store_work_test.c: the random workload of store_work.h, and a test that it detects data loss. */
#include "tests/unit/store_work.h"

#include "tests/harness/test.h"

#include <stdarg.h>
#include <stdio.h>

enum { JOURNAL_BYTES = 64 << 10, SEGMENT_BYTES = 16 << 10, STEPS = 90 };

static uint64_t seed_now; /* the running test's seed */

_Noreturn void storage_wrong(const char *file, int line, const char *format, ...)
{
    char text[512];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    test_fail(file, line, "seed %" PRIu64 ": %s", seed_now, text);
}

struct storage_host *work_host(struct sim **sim, uint64_t seed, const struct sim_profile *profile)
{
    *sim = sim_new(seed, profile);
    struct storage_host *h = storage_host_new(*sim, sim_node_add(*sim, "10.0.0.1"));

    seed_now = seed;
    h->journal_file_bytes = JOURNAL_BYTES;
    h->bypass_bytes = storage_bypass_bytes[seed % COUNT_OF(storage_bypass_bytes)];
    for (int i = 0; i < STORAGE_LOGS; i++) {
        h->logs[i].settings.segment_bytes = SEGMENT_BYTES;
    }
    return h;
}

void work_end(struct storage_host *h, struct sim *sim)
{
    storage_host_free(h);
    sim_free(sim);
}

int work_below(struct storage_host *h, int n)
{
    return (int)sim_random_below(sim_random(h->sim), (uint64_t)n);
}

static bool is_excused(const struct storage_host *h, enum err e)
{
    return e == OK || e == ERR_LIMIT || e == ERR_IO || e == ERR_NOSPACE ||
           (e == ERR_NOMEM && h->memory_may_fail);
}

void work_append(struct storage_host *h)
{
    int log = work_below(h, STORAGE_LOGS);
    struct storage_sent sent = {.records = 1 + work_below(h, 5),
                                .value_bytes = work_below(h, 4) == 0 ? work_below(h, 8000)
                                                                     : work_below(h, 200),
                                .timestamp = 1000 + h->logs[log].model.end + work_below(h, 50),
                                .epoch = (int32_t)(h->logs[log].model.end / 500),
                                .producer = work_below(h, STORAGE_PRODUCERS + 1) - 1,
                                .wants_written = work_below(h, 3) == 0};
    enum err e = storage_append(h, log, &sent);

    CHECK_SAYS(is_excused(h, e), "append: %s", err_name(e));
}

void work_move_start(struct storage_host *h)
{
    int log = work_below(h, STORAGE_LOGS);
    struct storage_log *g = &h->logs[log];
    int64_t end = plog_durable_end(g->log);

    if (end > g->model.start) {
        enum err e = storage_start_set(
            h, log, g->model.start + work_below(h, (int)(end - g->model.start) + 1));

        CHECK_SAYS(is_excused(h, e), "start: %s", err_name(e));
    }
}

static bool alive(const struct storage_host *h)
{
    return sim_node_up(h->node) && !sim_node_crashed(h->node);
}

void work_script(struct storage_host *h)
{
    for (int i = 0; i < STEPS && alive(h); i++) {
        work_append(h);
        work_append(h);
        if (i % 3 == 0) {
            (void)storage_turn(h);
            sim_run_for(h->sim, 700);
        }
        if (i % 8 == 7) {
            storage_settle(h);
        }
        if (i % 16 == 15 && alive(h)) {
            work_move_start(h);
        }
    }
    if (alive(h)) {
        storage_settle(h);
    }
}

struct sim_profile work_rough(void)
{
    struct sim_profile p = sim_profile_calm();

    p.survive_percent = 30;
    p.tear_percent = 40;
    return p;
}

struct sim_profile work_forgetful(void)
{
    struct sim_profile p = sim_profile_calm();

    p.survive_percent = p.tear_percent = 0;
    return p;
}

bool work_has_file(const struct storage_host *h, const char *part)
{
    struct buf names;
    bool any = false;

    buf_init(&names, 1 << 20);
    CHECK_OK(sim_disk_files(sim_node_disk(h->node), &names));
    for (size_t at = 0; at < names.len; at += strlen((const char *)names.at + at) + 1) {
        any = any || strstr((const char *)names.at + at, part) != NULL;
    }
    buf_deinit(&names);
    return any;
}

void work_leave_free(struct storage_host *h, uint64_t bytes)
{
    struct sim_disk *d = sim_node_disk(h->node);
    struct env_disk_space space;
    struct buf ballast;

    sim_disk_put(d, "/ballast", BYTES_NULL);
    CHECK_OK(env_space(h->env, "/", &space));
    buf_init(&ballast, (size_t)space.total_bytes);
    size_t len = (size_t)(space.free_bytes - MIN(space.free_bytes, bytes));
    if (len > 0) {
        CHECK_OK(buf_reserve(&ballast, len));
        memset(ballast.at, 'b', len);
        ballast.len = len;
    }
    sim_disk_put(d, "/ballast", buf_view(&ballast));
    buf_deinit(&ballast);
}

/* Tests that use this workload are only meaningful if it detects lost data. */
TEST(a_disk_that_only_says_it_synced_is_found_out)
{
    struct sim_profile profile = work_rough();
    int losses = 0;

    profile.survive_percent = profile.tear_percent = 0;
    for (uint64_t seed = 1; seed <= 5; seed++) {
        struct sim *sim;
        struct storage_host *h = work_host(&sim, seed, &profile);

        CHECK_OK(storage_start(h, 1));
        work_script(h);
        sim_disk_lie(sim_node_disk(h->node), true);
        for (int i = 0; i < 20; i++) {
            work_append(h);
        }
        storage_settle(h);
        h->expect_loss = h->expect_damage = true;
        CHECK_OK(storage_crash_and_restart(h, 1, true));
        losses += h->losses;
        work_end(h, sim);
    }
    CHECK(losses >= 5);
}

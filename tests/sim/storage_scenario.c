/* tests/sim/storage_scenario.c: a node's storage under kills, power losses and slow disks, against the model.
 *
 * HOW      Random work by seed; at drawn moments the machine loses power in the middle of a disk operation, or the
 *          process is killed; then it comes up with another number of cores, perhaps crashing again on the
 *          way. After each start every log holds what was acknowledged, reads as the model says, and goes on.
 */
#include "storage/storage_internal.h"
#include "tests/sim/scenario.h"
#include "tests/sim/sim_agreed.h"
#include "tests/sim/sim_keyed.h"
#include "tests/sim/sim_storage.h"

#include <stdarg.h>
#include <stdio.h>

enum {
    LIVES = 6,
    STEPS_MAX = 160,
    STARTS_MAX = 60,
    CRASH_OPS_MAX = 150,
    START_OPS_MAX = 25,
    FREED_BYTES = 1000,
    BACKGROUND_US_MAX = 50 * 1000,
    SCRUB_BYTES_PER_SECOND = 512 << 10,
};

_Noreturn void storage_wrong(const char *file, int line, const char *format, ...)
{
    char text[512];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    scenario_fail(file, line, "%s", text);
}

static int below(struct storage_host *h, int n)
{
    return (int)sim_random_below(sim_random(h->sim), (uint64_t)n);
}

static bool alive(const struct storage_host *h)
{
    return sim_node_up(h->node) && !sim_node_crashed(h->node);
}

static bool is_excused(enum err e)
{
    return e == OK || e == ERR_LIMIT || e == ERR_IO || e == ERR_NOSPACE || e == ERR_CORRUPT;
}

static void append_some(struct storage_host *h)
{
    int log = below(h, STORAGE_LOGS);
    struct storage_sent sent = {.records = 1 + below(h, 8),
                                .value_bytes = below(h, 5) == 0 ? below(h, 8000) : below(h, 300),
                                .timestamp = 1000 + h->logs[log].model.end + below(h, 50),
                                .epoch = (int32_t)(h->logs[log].model.end / 300),
                                .producer = below(h, STORAGE_PRODUCERS + 1) - 1,
                                .wants_written = below(h, 3) == 0};

    if (sent.epoch >= plog_epoch(h->logs[log].log)) {
        enum err e = storage_append(h, log, &sent);

        SCENARIO_CHECK(is_excused(e), "append: %s", err_name(e));
    }
}

static void end_some(struct storage_host *h)
{
    int log = below(h, STORAGE_LOGS);
    const struct model *m = &h->logs[log].model;
    struct storage_marker marker = {
        .producer = STORAGE_PLAIN_PRODUCERS + below(h, STORAGE_PRODUCERS - STORAGE_PLAIN_PRODUCERS),
        .commit = below(h, 2) == 0,
        .epoch = (int32_t)(m->end / 300),
        .timestamp = 1000 + m->end + below(h, 50)};

    if (marker.epoch >= plog_epoch(h->logs[log].log)) {
        enum err e = storage_end_transaction(h, log, &marker);

        SCENARIO_CHECK(is_excused(e), "marker: %s", err_name(e));
    }
}

static void read_some(struct storage_host *h)
{
    int log = below(h, STORAGE_LOGS);
    const struct model *m = &h->logs[log].model;
    int64_t next;

    if (m->end > m->start) {
        enum err e = storage_read(h, log, m->start + below(h, (int)(m->end - m->start)),
                                  (size_t)below(h, 200000), &next);

        SCENARIO_CHECK(e == OK || !alive(h), "read: %s: %s", err_name(e), err_crumb());
    }
}

/* The wall clock is sometimes wrong by hours or years, until it is corrected. */
static void retain_some(struct storage_host *h)
{
    int log = below(h, STORAGE_LOGS);
    struct plog_retention r = {.ms = below(h, 3) == 0 ? -1 : below(h, 300),
                               .bytes = below(h, 2) == 0 ? -1 : below(h, 100000)};

    if (below(h, 4) == 0) {
        int64_t error_ms = 2LL * EXPIRY_STEP_MS + (int64_t)below(h, 1000000000) * 1000;

        storage_wall_error_set(h, h->wall_error_ms != 0 ? 0
                                  : below(h, 2) == 0    ? error_ms
                                                        : -error_ms);
    }
    enum err e = storage_retain(h, log, &r, plog_durable_end(h->logs[log].log));

    SCENARIO_CHECK(is_excused(e), "retention: %s", err_name(e));
}

static void step(struct storage_host *h)
{
    int what = below(h, 24);

    if (what < 12) {
        append_some(h);
    } else if (what > 20) {
        end_some(h);
    } else if (what < 16) {
        (void)storage_turn(h);
        sim_run_for(h->sim, (uint64_t)below(h, 5000));
    } else if (what < 18) {
        read_some(h);
    } else if (what == 18) {
        storage_settle(h);
    } else if (what == 20) {
        retain_some(h);
    } else {
        int log = below(h, STORAGE_LOGS);
        struct storage_log *g = &h->logs[log];
        int64_t room = plog_durable_end(g->log) - g->model.start;

        if (room > 0) {
            enum err e = storage_start_set(h, log, g->model.start + below(h, (int)room + 1));

            SCENARIO_CHECK(is_excused(e), "start: %s", err_name(e));
        }
    }
}

/* Both run so often that crashes, cuts and compactions meet them at every step. */
static void erase_and_scrub(struct storage_host *h)
{
    for (int i = 0; i < h->cores; i++) {
        struct store *s = h->stores[i];

        s->config.erase_delay_us = below(h, 3) == 0 ? 0 : 1 + (uint64_t)below(h, BACKGROUND_US_MAX);
        s->config.scrub_bytes_per_second =
            below(h, 3) == 0 ? 0 : SCRUB_BYTES_PER_SECOND / (uint64_t)h->cores;
        s->config.scrub_interval_us = 1 + (uint64_t)below(h, BACKGROUND_US_MAX);
        scrub_init(s);
    }
}

static void come_up(struct storage_host *h)
{
    struct sim_disk *d = sim_node_disk(h->node);
    bool power_off = below(h, 3) > 0;
    enum err e = ERR_IO;

    for (int tries = 0; tries < STARTS_MAX && e != OK; tries++) {
        bool again = tries < 5 && below(h, 3) == 0;

        sim_disk_crash_in(d, again ? 1 + (uint64_t)below(h, START_OPS_MAX) : 0);
        e = storage_crash_and_restart(h, 1 + below(h, STORAGE_CORES_MAX), power_off);
        SCENARIO_CHECK(e == OK || sim_node_crashed(h->node), "start: %s: %s", err_name(e),
                       err_crumb());
        power_off = true;
    }
    SCENARIO_CHECK(e == OK, "it never comes up");
    erase_and_scrub(h);
}

SCENARIO(storage_keeps_what_it_acknowledged, 0)
{
    struct storage_host *h = storage_host_new(run->sim, sim_node_add(run->sim, "10.0.0.1"));

    h->journal_file_bytes = below(h, 2) == 0 ? 64 << 10 : 0;
    h->bypass_bytes = storage_bypass_bytes[below(h, COUNT_OF(storage_bypass_bytes))];
    h->freed_bytes = h->bypass_bytes == 0 ? 0 : FREED_BYTES;
    h->memory_bytes = below(h, 2) == 0 ? 512 << 10 : 8 << 20;
    for (int i = 0; i < STORAGE_LOGS; i++) {
        h->logs[i].settings.segment_bytes = 8000 << below(h, 6);
        h->logs[i].settings.segment_ms = below(h, 4) == 0 ? 50 : INT64_MAX;
        h->logs[i].settings.delete_delay_ms = below(h, 2) == 0 ? 0 : below(h, 100);
    }
    come_up(h);
    for (int life = 0; life < LIVES; life++) {
        if (below(h, 2) == 0 && alive(h)) {
            sim_disk_crash_in(sim_node_disk(h->node), 1 + (uint64_t)below(h, CRASH_OPS_MAX));
        }
        for (int i = below(h, STEPS_MAX); i > 0 && alive(h); i--) {
            step(h);
        }
        come_up(h);
        sim_disk_crash_in(sim_node_disk(h->node), 0);
        storage_check(h);
    }
    storage_host_free(h);
}

/* -- compaction -- */

enum { KEYED_LOG = 1, KEYED_STEPS_MAX = 120, TRIM_MAX = 50 };

static void keyed_step(struct storage_host *h, struct keyed_log *k)
{
    struct plog *l = h->logs[KEYED_LOG].log;
    int what = below(h, 20);
    struct plog_compaction how = {.min_lag_ms = below(h, 3) == 0 ? below(h, 200) : 0,
                                  .max_lag_ms = below(h, 3) == 0 ? below(h, 1000) : INT64_MAX,
                                  .delete_retention_ms = below(h, 500),
                                  .dirty_ratio = below(h, 10) / 10.0,
                                  .map_bytes = 1};
    enum err e = OK;

    if (what < 12 && k->transactions && below(h, 4) == 0) {
        e = keyed_log_end(k);
    } else if (what < 12) {
        e = keyed_log_append(k, 1 + below(h, below(h, 10) == 0 ? 2000 : 20), below(h, 200));
    } else if (what < 16) {
        e = plog_compact(l, &how, keyed_log_limit(k));
    } else if (what == 16 && below(h, 4) == 0) {
        e = storage_retain(h, KEYED_LOG,
                           &(struct plog_retention){.ms = -1, .bytes = below(h, 200000)},
                           keyed_log_limit(k));
    } else if (what == 16) {
        int64_t room = keyed_log_limit(k) - plog_start(l);

        h->stores[h->logs[KEYED_LOG].core]->config.erases_trimmed = true;
        e = room <= 1 ? OK
                      : storage_start_set(h, KEYED_LOG,
                                          plog_start(l) + below(h, (int)MIN(room, TRIM_MAX)));
    } else if (what == 17) {
        storage_settle(h);
        if (alive(h)) {
            k->acked = plog_durable_end(l);
        }
    } else {
        (void)storage_turn(h);
        sim_run_for(h->sim, (uint64_t)below(h, 5000));
    }
    SCENARIO_CHECK(is_excused(e), "step %d: %s: %s", what, err_name(e), err_crumb());
}

SCENARIO(a_compacted_log_keeps_the_last_value_of_each_key, 0)
{
    struct storage_host *h = storage_host_new(run->sim, sim_node_add(run->sim, "10.0.0.1"));
    struct keyed_log k;

    h->journal_file_bytes = below(h, 2) == 0 ? 64 << 10 : 0;
    h->memory_bytes = below(h, 2) == 0 ? 512 << 10 : 8 << 20;
    h->bypass_bytes = storage_bypass_bytes[below(h, COUNT_OF(storage_bypass_bytes))];
    h->freed_bytes = h->bypass_bytes == 0 ? 0 : FREED_BYTES;
    h->logs[KEYED_LOG].settings.segment_bytes = 4000 << below(h, 5);
    keyed_log_init(&k, h, KEYED_LOG, 5 << below(h, 10));
    k.transactions = below(h, 2) == 0;
    come_up(h);
    for (int life = 0; life < LIVES; life++) {
        if (below(h, 2) == 0 && alive(h)) {
            sim_disk_crash_in(sim_node_disk(h->node), 1 + (uint64_t)below(h, CRASH_OPS_MAX));
        }
        for (int i = below(h, KEYED_STEPS_MAX); i > 0 && alive(h); i--) {
            keyed_step(h, &k);
        }
        come_up(h);
        sim_disk_crash_in(sim_node_disk(h->node), 0);
        keyed_log_reopened(&k);
        (void)keyed_log_check(&k);
    }
    keyed_log_deinit(&k);
    storage_host_free(h);
}

/* -- replicas -- */

enum { AGREED_STEPS_MAX = 120 };

SCENARIO(logs_that_replicas_agree_on_hold_the_same, 0)
{
    static const int logs[2] = {1, 4};
    struct storage_host *h = storage_host_new(run->sim, sim_node_add(run->sim, "10.0.0.1"));
    struct agreed_pair p;

    h->journal_file_bytes = below(h, 2) == 0 ? 64 << 10 : 0;
    h->bypass_bytes = storage_bypass_bytes[below(h, COUNT_OF(storage_bypass_bytes))];
    h->freed_bytes = h->bypass_bytes == 0 ? 0 : FREED_BYTES;
    h->memory_bytes = below(h, 2) == 0 ? 512 << 10 : 8 << 20;
    for (size_t i = 0; i < COUNT_OF(logs); i++) {
        h->logs[logs[i]].settings.segment_bytes = 1000 << below(h, 7);
        h->logs[logs[i]].settings.delete_delay_ms = below(h, 2) == 0 ? 0 : below(h, 100);
    }
    agreed_init(&p, h, logs);
    come_up(h);
    agreed_reopened(&p);
    for (int life = 0; life < LIVES; life++) {
        if (below(h, 2) == 0 && alive(h)) {
            sim_disk_crash_in(sim_node_disk(h->node), 1 + (uint64_t)below(h, CRASH_OPS_MAX));
        }
        for (int i = below(h, AGREED_STEPS_MAX); i > 0 && alive(h); i--) {
            agreed_step(&p);
        }
        come_up(h);
        sim_disk_crash_in(sim_node_disk(h->node), 0);
        agreed_reopened(&p);
        (void)agreed_catch_up(&p);
    }
    agreed_deinit(&p);
    storage_host_free(h);
}

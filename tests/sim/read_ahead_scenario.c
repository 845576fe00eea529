/* tests/sim/read_ahead_scenario.c: sequential readers of logs that the page cache lacks, while everything happens to those logs.
 *
 * HOW      The readers advance one read at a time, so most other steps meet a read-ahead in flight: appends, truncation, retention,
 *          compaction, read errors, less memory, shutdown and crashes. Every read is compared with the model.
 */
#include "storage/storage_internal.h"
#include "tests/sim/scenario.h"
#include "tests/sim/sim_keyed.h"
#include "tests/sim/sim_storage.h"

enum {
    KIB = 1 << 10,
    MIB = 1 << 20,
    LOG = 1,
    KEYED_LOG = 2,
    READERS = 2,
    LIVES = 3,
    STEPS = 60,
    BACKLOG_BYTES = 1536 * KIB,
    MEMORY_BYTES = 2 * MIB, /* four buffers of 256 KiB */
};

struct world {
    struct storage_host *host;
    int64_t offsets[READERS];
    bool has_read_errors;
};

static int below(const struct storage_host *h, int n)
{
    return (int)sim_random_below(sim_random(h->sim), (uint64_t)n);
}

static void forget_chunks(struct storage_host *h)
{
    store_memory_set(h->stores[0], 0, SIZE_MAX);
    store_memory_set(h->stores[0], h->memory_bytes, SIZE_MAX);
}

static void pass_time(struct storage_host *h)
{
    (void)storage_turn(h);
    sim_run_for(h->sim, (uint64_t)below(h, 5000));
}

/* The leader epoch never changes, so it cannot tell truncated batches from the ones that replace them. */
static void append_bytes(struct storage_host *h, size_t bytes)
{
    const struct model *m = &h->logs[LOG].model;

    for (size_t end = m->bytes.len + bytes; m->bytes.len < end;) {
        const struct storage_sent sent = {.records = 1 + below(h, below(h, 30) == 0 ? 300 : 30),
                                          .value_bytes = 900 + below(h, 100),
                                          .timestamp = 1000 + m->end,
                                          .producer = -1};

        if (!plog_has_room(h->logs[LOG].log, (size_t)sent.records * 1100)) {
            storage_settle(h);
        }
        enum err e = storage_append(h, LOG, &sent);
        if (e == ERR_LIMIT) {
            return; /* the small budget has no room for a large batch beside unflushed ones */
        }
        SCENARIO_CHECK(e == OK, "append: %s: %s", err_name(e), err_crumb());
    }
}

/* A reader at the end begins again. */
static void read_next(struct world *w, int reader)
{
    struct storage_host *h = w->host;
    const struct model *m = &h->logs[LOG].model;
    int64_t *offset = &w->offsets[reader];

    *offset = *offset < m->start || *offset >= m->end ? m->start : *offset;
    if (*offset < m->end) {
        enum err e = storage_read(h, LOG, *offset, (size_t)below(h, 300 * KIB), offset);

        SCENARIO_CHECK(e == OK || (e == ERR_IO && w->has_read_errors), "read: %s: %s", err_name(e),
                       err_crumb());
    }
}

/* Truncates the log shortly after the first reader's position, inside its read-ahead, and appends new batches. */
static void truncate_and_append(struct world *w)
{
    struct storage_host *h = w->host;
    const struct model *m = &h->logs[LOG].model;
    int64_t wanted = MAX(w->offsets[0], m->start) + below(h, 300);

    for (size_t i = 0; i < m->count; i++) {
        if (m->batches[i].base_offset >= wanted) {
            enum err e = storage_truncate(h, LOG, m->batches[i].base_offset);

            SCENARIO_CHECK(e == OK || e == ERR_AGAIN, "truncate: %s", err_name(e));
            append_bytes(h, e == OK ? (size_t)below(h, BACKLOG_BYTES) : 0);
            storage_settle(h); /* the model expects a truncation to survive a crash */
            return;
        }
    }
}

static void delete_records(struct world *w)
{
    struct storage_host *h = w->host;
    int64_t start = w->offsets[0] + below(h, 1000);

    start = MIN(start, plog_durable_end(h->logs[LOG].log));
    if (start > h->logs[LOG].model.start) {
        enum err e = storage_start_set(h, LOG, start);

        SCENARIO_CHECK(e == OK, "delete records: %s", err_name(e));
        storage_settle(h);
        append_bytes(h, BACKLOG_BYTES / 2);
    }
}

static void add_read_fault(struct world *w)
{
    struct storage_host *h = w->host;
    struct sim_disk *d = sim_node_disk(h->node);
    bool fails = below(h, 2) == 0;

    sim_disk_faults_clear(d);
    sim_disk_fault_add(d, &(struct sim_disk_fault){.op = SIM_DISK_READ,
                                                   .path_part = ".log",
                                                   .nth = 1 + (uint64_t)below(h, 3),
                                                   .for_ever = !fails,
                                                   .err = fails ? ERR_IO : OK,
                                                   .slow_us = (uint64_t)below(h, 20000)});
    w->has_read_errors = w->has_read_errors || fails;
}

static void step(struct world *w)
{
    struct storage_host *h = w->host;
    int what = below(h, 40);

    if (what < 26) {
        read_next(w, what < 20 ? 0 : 1);
    } else if (what < 30) {
        pass_time(h);
    } else if (what < 33) {
        truncate_and_append(w);
    } else if (what == 33) {
        delete_records(w);
    } else if (what == 34) {
        append_bytes(h, (size_t)below(h, 200 * KIB));
    } else if (what < 37) {
        add_read_fault(w);
    } else if (what == 37) {
        forget_chunks(h);
    } else {
        store_disk_busy_set(h->stores[0], below(h, 2) == 0);
    }
}

static void restart(struct storage_host *h)
{
    enum err e;

    sim_disk_faults_clear(sim_node_disk(h->node));
    if (below(h, 2) == 0) {
        e = storage_stop(h);
        e = e == OK ? storage_start(h, 1) : e;
    } else {
        e = storage_crash_and_restart(h, 1, below(h, 2) == 0);
    }
    SCENARIO_CHECK(e == OK, "restart: %s: %s", err_name(e), err_crumb());
}

static struct storage_host *cold_host(struct scenario_run *run)
{
    struct storage_host *h = storage_host_new(run->sim, sim_node_add(run->sim, "10.0.0.1"));
    struct sim_profile profile = *sim_profile_of(run->sim);

    profile.cache_miss_ppm = below(h, 3) == 0 ? 800000 : 1000000;
    profile.read_fail_run_max = 0;
    sim_profile_set(run->sim, &profile);
    h->memory_bytes = MEMORY_BYTES;
    h->bypass_bytes = storage_bypass_bytes[below(h, COUNT_OF(storage_bypass_bytes))];
    h->logs[LOG].settings.segment_bytes = MIB << below(h, 3);
    h->logs[KEYED_LOG].settings.segment_bytes = MIB;
    SCENARIO_CHECK(storage_start(h, 1) == OK, "startup: %s", err_crumb());
    return h;
}

SCENARIO(storage_reads_ahead_only_what_the_log_still_holds, 0)
{
    struct world w = {.host = cold_host(run)};

    append_bytes(w.host, BACKLOG_BYTES);
    for (int life = 0; life < LIVES; life++) {
        storage_settle(w.host);
        forget_chunks(w.host);
        for (int i = below(w.host, STEPS); i < STEPS * 3 / 2; i++) {
            step(&w);
        }
        restart(w.host);
    }
    storage_check(w.host);
    storage_host_free(w.host);
}

/* -- compaction -- */

static void ignore_done(struct plog_read *r)
{
    *(bool *)r->context = true;
}

/* keyed_log_check() compares the contents later, from the chunks that these reads leave in the cache. */
static int64_t read_keyed(struct storage_host *h, int64_t offset)
{
    bool is_done = false;
    struct plog_read r = {.log = h->logs[KEYED_LOG].log,
                          .offset = offset,
                          .offset_end = INT64_MAX,
                          .bytes_max = 128 * (size_t)KIB,
                          .first_whole = true,
                          .done = ignore_done,
                          .context = &is_done};

    is_done = plog_read_start(&r);
    for (int turns = 0; turns < 100000 && !is_done; turns++) {
        pass_time(h);
    }
    SCENARIO_CHECK(is_done && r.err == OK, "read: %s: %s", err_name(r.err), err_crumb());
    plog_read_release(&r);
    return r.next_offset < plog_end(r.log) ? r.next_offset : 0;
}

SCENARIO(storage_reads_ahead_while_compaction_replaces_the_file, 0)
{
    const struct plog_compaction how = {.max_lag_ms = INT64_MAX, .map_bytes = MIB};
    struct storage_host *h = cold_host(run);
    struct plog *l = h->logs[KEYED_LOG].log;
    struct keyed_log k;
    int64_t offset = 0;

    keyed_log_init(&k, h, KEYED_LOG, 2000);
    while (l->segments.len < 2) {
        SCENARIO_CHECK(keyed_log_append(&k, 100, 1000) == OK, "append: %s", err_crumb());
        storage_settle(h);
    }
    SCENARIO_CHECK(plog_compact(l, &how, keyed_log_limit(&k)) == OK, "compact: %s", err_crumb());
    for (int i = 0; i < STEPS * 10 && l->compacting; i++) {
        offset = read_keyed(h, offset);
        if (offset == 0) {
            forget_chunks(h);
        }
        pass_time(h);
    }
    (void)keyed_log_check(&k);
    keyed_log_deinit(&k);
    storage_host_free(h);
}

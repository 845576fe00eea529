/* tests/unit/backlog_stage.h: a simulated store with two logs whose records are only in their files. */
#pragma once

#include "base/mem.h"
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/sim/sim_storage.h"

enum { KIB = 1 << 10, MIB = 1 << 20, PIECE_BYTES = 256 * KIB, TURNS_MAX = 10000 };
enum { FIRST = 1, SECOND = 2 }; /* indexes of the two logs */

struct backlog {
    struct sim *sim;
    struct storage_host *host;
    struct env_lane *lane;
    char path[ENV_PATH_BYTES]; /* of the first log's only segment */
};

static inline void cache_miss_set(struct backlog *b, uint32_t ppm)
{
    struct sim_profile profile = sim_profile_calm();

    profile.cache_miss_ppm = ppm;
    sim_profile_set(b->sim, &profile);
}

static inline struct backlog backlog_begin(uint64_t seed)
{
    struct backlog b = {.sim = sim_new(seed, NULL)};

    b.host = storage_host_new(b.sim, sim_node_add(b.sim, "10.0.0.1"));
    b.host->memory_bytes = 16 * (size_t)MIB;
    b.host->logs[FIRST].settings.segment_bytes = INT32_MAX;
    b.host->logs[SECOND].settings.segment_bytes = INT32_MAX;
    CHECK_OK(storage_start(b.host, 1));
    cache_miss_set(&b, 0);
    return b;
}

static inline void append(struct backlog *b, int log, int records, int32_t epoch)
{
    const struct storage_sent sent = {.records = records,
                                      .value_bytes = 1000,
                                      .timestamp = 1000 + b->host->logs[log].model.end,
                                      .epoch = epoch,
                                      .producer = -1};

    if (!plog_has_room(b->host->logs[log].log, (size_t)records * 1100)) {
        storage_settle(b->host);
    }
    CHECK_OK(storage_append(b->host, log, &sent));
}

static inline void forget_chunks(struct backlog *b)
{
    store_memory_set(b->host->stores[0], 0, SIZE_MAX);
    store_memory_set(b->host->stores[0], b->host->memory_bytes, SIZE_MAX);
}

/* The next read of either log counts as its first. */
static inline void forget_repeats(struct backlog *b)
{
    for (int log = FIRST; log <= SECOND; log++) {
        list_for_each (&b->host->logs[log].log->segments, link) {
            CONTAINER_OF(link, struct segment, link)->direct_reads = (struct direct_reads){0};
        }
    }
}

/* Everything is in the files and nothing in memory. */
static inline void backlog_close(struct backlog *b)
{
    char dir[ENV_PATH_BYTES];

    storage_settle(b->host);
    CHECK_OK(storage_stop(b->host));
    CHECK_OK(storage_start(b->host, 1));
    CHECK_OK(env_lane_new(b->host->env, "backlog", 1, &b->lane));
    b->host->stores[0]->config.backlog_lane = b->lane;
    forget_chunks(b);
    plog_dir(b->host->logs[FIRST].log, dir);
    segment_path(dir, &(struct segment_name){0}, ".log", b->path);
}

/* Fills both logs with `mib` MiB, in batches of 16 records. */
static inline struct backlog backlog_of(int mib)
{
    struct backlog b = backlog_begin(1);

    for (int i = 0; i < mib * 65; i++) {
        append(&b, FIRST, 16, 0);
        append(&b, SECOND, 16, 0);
    }
    backlog_close(&b);
    return b;
}

static inline void backlog_end(struct backlog *b)
{
    env_lane_free(b->host->env, b->lane);
    storage_host_free(b->host);
    sim_free(b->sim);
}

static inline struct store_stats stats_of(const struct backlog *b)
{
    struct store_stats stats;

    store_stats(b->host->stores[0], &stats);
    return stats;
}

/* Reads until `end`, or until the first error; compares with the model. Returns the offset reached. */
static inline int64_t read_to(struct backlog *b, int64_t offset, int64_t end, size_t bytes_max,
                              enum err *e)
{
    for (*e = OK; offset < end && *e == OK;) {
        int64_t before = offset;

        *e = storage_read(b->host, FIRST, offset, bytes_max, &offset);
        CHECK(*e != OK || offset > before);
    }
    return offset;
}

/* Where a batch of the first log is in its file. */
static inline uint64_t position_of(const struct backlog *b, const struct model_batch *batch)
{
    const struct storage_log *g = &b->host->logs[FIRST];

    return plog_bytes(g->log) - g->model.bytes.len + batch->at;
}

static inline void note_done(struct plog_read *r)
{
    ++*(int *)r->context;
}

static inline struct plog_read read_of(const struct backlog *b, int log, int64_t offset, int *done)
{
    return (struct plog_read){.log = b->host->logs[log].log,
                              .offset = offset,
                              .offset_end = INT64_MAX,
                              .bytes_max = MIB,
                              .first_whole = true,
                              .done = note_done,
                              .context = done};
}

/* With a budget of 16 MiB, there are four buffers of 2 MiB. */
static inline struct backlog cold_backlog_of(int mib)
{
    struct backlog b = backlog_of(mib);

    cache_miss_set(&b, 1000000);
    return b;
}

static inline struct store *store_of(const struct backlog *b)
{
    return b->host->stores[0];
}

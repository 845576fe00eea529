/* tests/sim/skipped_batch_scenario.c: a corrupt batch that startup skips still counts for its producer and its transaction.
 *
 * A repair restores only the bytes. So the state in memory must already be right, or the log would store a retry twice, refuse the
 * producer's next batch, or show aborted records.
 */
#include "storage/storage_internal.h"
#include "tests/sim/scenario.h"
#include "tests/sim/sim_storage.h"

#include <stdio.h>

enum { LOG = 1, RECORDS = 3, PLAIN = 0, TRANSACTIONAL = STORAGE_PLAIN_PRODUCERS, TIME_MS = 5000 };

/* The positions in a batch that are tested. The others determine where the next batch begins. */
enum {
    AT_CRC = 17,
    AT_LAST_OFFSET_DELTA = 23,
    AT_TIMESTAMPS = 27,
    AT_END = BATCH_HEADER_BYTES + 17
};

struct damage {
    int producer;
    bool is_marker; /* the batch aborts a transaction that the first batch has begun */
    bool ends_segment;
    size_t at;
    uint8_t mask;
};

static void append(struct storage_host *h, int producer, int64_t timestamp)
{
    ASSERT(storage_append(h, LOG,
                          &(struct storage_sent){.records = RECORDS,
                                                 .value_bytes = 50,
                                                 .timestamp = timestamp,
                                                 .epoch = 1,
                                                 .producer = producer}) == OK);
    storage_settle(h);
}

/* Writes three batches, corrupts the second, and restarts with a scan of the whole log. Returns that batch's original header. */
static struct batch_header restart_with_damage(struct storage_host *h, const struct damage *d)
{
    struct storage_log *g = &h->logs[LOG];
    char dir[ENV_PATH_BYTES], path[ENV_PATH_BYTES];
    struct batch_header header;

    g->settings.segment_bytes = 1 << 20;
    g->damaged = h->expect_damage = true;
    ASSERT(storage_start(h, 1) == OK);
    plog_dir(g->log, dir);
    append(h, d->is_marker ? TRANSACTIONAL : PLAIN, 0);
    const uint64_t position = plog_bytes(g->log);

    if (d->is_marker) {
        ASSERT(storage_end_transaction(h, LOG,
                                       &(struct storage_marker){.producer = TRANSACTIONAL,
                                                                .epoch = 1,
                                                                .timestamp = TIME_MS}) == OK);
    } else {
        append(h, d->producer, TIME_MS);
    }
    ASSERT(
        batch_header_read(bytes_slice(buf_view(&g->model.bytes), g->model.batches[1].at, SIZE_MAX),
                          &header) == OK);
    ASSERT(!d->ends_segment || plog_roll(g->log) == OK);
    append(h, -1, 0);
    g->model.acked = g->model.written = 0;
    ASSERT(storage_stop(h) == OK && storage_start(h, 1) == OK);
    segment_path(dir, &(struct segment_name){0}, ".log", path);
    ASSERT(sim_disk_flip(sim_node_disk(h->node), path, position + d->at, d->mask));
    (void)snprintf(path, sizeof(path), "%.1000s/checkpoint", dir);
    ASSERT(env_unlink(h->env, path) == OK && env_sync_dir(h->env, dir) == OK);
    ASSERT(storage_crash_and_restart(h, 1, true) == OK);
    ASSERT(h->stores[0]->stats.corrupt_ranges == 1);
    return header;
}

static void check(uint64_t seed, const struct damage *d)
{
    struct sim *sim = sim_new(seed, NULL);
    struct storage_host *h = storage_host_new(sim, sim_node_add(sim, "10.0.0.1"));
    struct batch_header header = restart_with_damage(h, d);
    struct plog *l = h->logs[LOG].log;
    const struct producers *p = plog_producers(l);
    struct producer_duplicate old;

    if (!d->is_marker) {
        SCENARIO_CHECK(producers_check(p, &header, &old) == PRODUCER_DUPLICATE &&
                           old.base_offset == RECORDS,
                       "with damage at byte %zu, a retry of the batch is not recognized", d->at);
        header.base_sequence += RECORDS;
        SCENARIO_CHECK(producers_check(p, &header, &old) == PRODUCER_APPEND,
                       "with damage at byte %zu, the producer's next batch is refused", d->at);
    }
    SCENARIO_CHECK(transactions_begun_at(producers_transactions(p), header.producer_id) ==
                       (d->producer == TRANSACTIONAL ? RECORDS : -1),
                   "with damage at byte %zu, the open transactions are wrong", d->at);
    SCENARIO_CHECK(plog_segment_of(l, 0)->summary.max_timestamp == header.max_timestamp,
                   "with damage at byte %zu, the segment's largest timestamp is wrong", d->at);
    storage_host_free(h);
    sim_free(sim);
}

SCENARIO(a_corrupt_batch_that_startup_skips_keeps_its_producer_state, SIM_FEW_SEEDS)
{
    for (size_t at = AT_CRC; at < AT_END;
         at = at + 1 == AT_LAST_OFFSET_DELTA ? AT_TIMESTAMPS : at + 1) {
        for (int variant = 0; variant < 6; variant++) {
            const uint8_t bit = (uint8_t)(1U << (run->seed + at) % 8);
            const bool is_marker = variant % 3 == 2;

            check(run->seed,
                  &(struct damage){.producer = variant % 3 == 1 ? TRANSACTIONAL : PLAIN,
                                   .is_marker = is_marker,
                                   .ends_segment = variant >= 3,
                                   .at = at,
                                   .mask = at < BATCH_HEADER_BYTES || is_marker ? bit : UINT8_MAX});
        }
    }
}

/* tests/sim/skipped_batch_scenario.c: a corrupt batch that startup skips still counts for its producer and its transaction.
 *
 * Otherwise the log would store a retry twice, refuse the producer's next batch, or show aborted records. Startup corrects a single byte
 * in memory. After other damage, the state must be right once the bytes are restored.
 */
#include "storage/plog_aborted.h"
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

/* Positions for damage that startup cannot correct. */
enum {
    AT_LENGTH = 8,
    AT_MAGIC = 16,
    AT_ATTRIBUTES = 22,
    AT_MAX_TIMESTAMP = 35,
    AT_PRODUCER_ID = 43,
    AT_PRODUCER_EPOCH = 51
};
enum { REPAIR_SECONDS = 3 };

struct damage {
    int producer;
    bool is_marker; /* the batch aborts a transaction that the first batch has begun */
    bool ends_segment;
    size_t at;
    uint8_t mask;
    size_t second_at; /* unless 0, this byte is damaged too */
    /* Set by restart_with_damage(). */
    char path[ENV_PATH_BYTES];
    uint64_t position;
};

/* Damages the batch, or restores it. */
static void flip(struct storage_host *h, const struct damage *d)
{
    struct sim_disk *disk = sim_node_disk(h->node);

    ASSERT(sim_disk_flip(disk, d->path, d->position + d->at, d->mask));
    ASSERT(d->second_at == 0 || sim_disk_flip(disk, d->path, d->position + d->second_at, d->mask));
}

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
static struct batch_header restart_with_damage(struct storage_host *h, struct damage *d)
{
    struct storage_log *g = &h->logs[LOG];
    char dir[ENV_PATH_BYTES], path[ENV_PATH_BYTES];
    struct batch_header header;

    g->settings.segment_bytes = 1 << 20;
    g->damaged = h->expect_damage = true;
    ASSERT(storage_start(h, 1) == OK);
    plog_dir(g->log, dir);
    append(h, d->is_marker ? TRANSACTIONAL : PLAIN, 0);
    d->position = plog_bytes(g->log);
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
    segment_path(dir, &(struct segment_name){0}, ".log", d->path);
    flip(h, d);
    (void)snprintf(path, sizeof(path), "%.1000s/checkpoint", dir);
    ASSERT(env_unlink(h->env, path) == OK && env_sync_dir(h->env, dir) == OK);
    ASSERT(storage_crash_and_restart(h, 1, true) == OK);
    ASSERT(h->stores[0]->stats.corrupt_ranges == 1);
    return header;
}

static void check_state(struct storage_host *h, const struct damage *d, struct batch_header header)
{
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
}

static void check(uint64_t seed, struct damage *d)
{
    struct sim *sim = sim_new(seed, NULL);
    struct storage_host *h = storage_host_new(sim, sim_node_add(sim, "10.0.0.1"));

    check_state(h, d, restart_with_damage(h, d));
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

/* ---- damage that startup cannot correct ---- */

/* The damaged header must not begin a transaction, fence a producer or change the largest timestamp. */
static void check_unrepaired(struct storage_host *h, const struct damage *d, int64_t producer_id,
                             int16_t epoch)
{
    struct plog *l = h->logs[LOG].log;
    const struct producers *p = plog_producers(l);
    const int64_t oldest = transactions_oldest(producers_transactions(p));

    SCENARIO_CHECK(oldest < 0 || (oldest == producer_id && d->is_marker),
                   "damage at byte %zu begins a transaction", d->at);
    SCENARIO_CHECK(producers_count(p) == 1 && producers_epoch(p, producer_id) <= epoch,
                   "damage at byte %zu makes up a producer or an epoch", d->at);
    SCENARIO_CHECK(plog_segment_of(l, 0)->summary.max_timestamp <= TIME_MS,
                   "damage at byte %zu makes up a timestamp", d->at);
    SCENARIO_CHECK(plog_load_producer(l, producer_id) == OK, "the only replica refuses producers");
    append(h, -1, 0);
}

/* If the damage may hide a marker, its transaction's records must not be read as committed. Later ones may. */
static void check_doubt(struct storage_host *h, const struct damage *d)
{
    struct plog *l = h->logs[LOG].log;
    struct buf aborted;

    buf_init(&aborted, sizeof(struct aborted_transaction));
    SCENARIO_CHECK(plog_aborted_poll(l, 0, RECORDS, &aborted) == (d->is_marker ? ERR_CORRUPT : OK),
                   "with damage at byte %zu, the first batch gets a wrong outcome", d->at);
    /* An index may still lead to intact batches in such a range, but their transactions are unknown. */
    SCENARIO_CHECK(d->at > AT_MAGIC ||
                       plog_aborted_poll(l, RECORDS, RECORDS + 1, &aborted) == ERR_CORRUPT,
                   "with damage at byte %zu, the skipped range has an outcome", d->at);
    SCENARIO_CHECK(plog_aborted_poll(l, 2 * RECORDS, plog_end(l), &aborted) == OK,
                   "with damage at byte %zu, later records are refused", d->at);
    buf_deinit(&aborted);
}

static void check_restored(uint64_t seed, struct damage *d, bool restarts)
{
    struct sim *sim = sim_new(seed, NULL);
    struct storage_host *h = storage_host_new(sim, sim_node_add(sim, "10.0.0.1"));
    const struct batch_header header = restart_with_damage(h, d);
    struct buf aborted;

    if (restarts) { /* with a checkpoint that lacks the batch */
        check_unrepaired(h, d, header.producer_id, header.producer_epoch);
        check_doubt(h, d);
        ASSERT(storage_stop(h) == OK && storage_start(h, 1) == OK);
        check_doubt(h, d);
        ASSERT(storage_stop(h) == OK);
    }
    flip(h, d);
    ASSERT(!restarts || storage_start(h, 1) == OK);
    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < REPAIR_SECONDS; i++) {
            sim_run_for(sim, US_PER_S);
            storage_settle(h);
        }
        struct plog *l = h->logs[LOG].log;

        check_state(h, d, header);
        buf_init(&aborted, sizeof(struct aborted_transaction));
        SCENARIO_CHECK(plog_aborted_poll(l, 0, plog_end(l), &aborted) == OK &&
                           (aborted.len > 0) == d->is_marker,
                       "with damage at byte %zu, the aborted transactions are wrong", d->at);
        buf_deinit(&aborted);
        SCENARIO_CHECK(plog_corrupt_offset(l) < 0, "the log still counts as corrupt");
        ASSERT(storage_crash_and_restart(h, 1, true) == OK);
    }
    storage_host_free(h);
    sim_free(sim);
}

SCENARIO(a_range_that_startup_skips_gets_its_producer_state_back, SIM_FEW_SEEDS)
{
    static const size_t places[] = {AT_ATTRIBUTES,     AT_MAX_TIMESTAMP, AT_PRODUCER_ID,
                                    AT_PRODUCER_EPOCH, AT_END - 2,       0,
                                    AT_LENGTH,         AT_MAGIC};

    for (size_t i = 0; i < COUNT_OF(places); i++) {
        for (int variant = 0; variant < 6; variant++) {
            struct damage d = {.producer = variant % 3 == 1 ? TRANSACTIONAL : PLAIN,
                               .is_marker = variant % 3 == 2,
                               .ends_segment = true,
                               .at = places[i],
                               .mask = BATCH_TRANSACTIONAL,
                               .second_at = AT_END - 1};

            check_restored(run->seed, &d, variant >= 3);
        }
    }
}

/* ---- a long log that changes during the rescan ---- */

enum { LONG_LOG_STEPS = 600, LONG_VALUE_BYTES = 4000, ROLL_EVERY = 100, MARKER_EVERY = 4 };

static void append_any(struct storage_host *h, struct sim_random *random)
{
    const int producer = (int)sim_random_below(random, STORAGE_PRODUCERS);

    if (producer >= TRANSACTIONAL && sim_random_below(random, MARKER_EVERY) == 0) {
        const struct storage_marker marker = {
            .producer = producer, .commit = sim_random_below(random, 2) == 0, .epoch = 1};

        ASSERT(storage_end_transaction(h, LOG, &marker) == OK);
    } else {
        const struct storage_sent sent = {
            .records = RECORDS, .value_bytes = LONG_VALUE_BYTES, .epoch = 1, .producer = producer};

        ASSERT(storage_append(h, LOG, &sent) == OK);
    }
}

SCENARIO(a_rescan_follows_appends_and_truncations, SIM_FEW_SEEDS)
{
    struct sim *sim = sim_new(run->seed, NULL);
    struct storage_host *h = storage_host_new(sim, sim_node_add(sim, "10.0.0.1"));
    struct storage_log *g = &h->logs[LOG];
    struct damage d = {.producer = TRANSACTIONAL,
                       .is_marker = true,
                       .ends_segment = true,
                       .at = AT_MAGIC,
                       .mask = 1};
    struct sim_random random = {run->seed};

    (void)restart_with_damage(h, &d);
    for (int i = 1; i <= LONG_LOG_STEPS; i++) {
        append_any(h, &random);
        ASSERT(i % ROLL_EVERY != 0 || plog_roll(g->log) == OK);
        storage_settle(h);
    }
    ASSERT(storage_stop(h) == OK);
    flip(h, &d);
    ASSERT(storage_start(h, 1) == OK);
    for (int i = 0; plog_corrupt_offset(g->log) >= 0; i++) {
        SCENARIO_CHECK(i < LONG_LOG_STEPS * ROLL_EVERY, "the rescan does not finish");
        if (g->log->rescan.work != NULL && plog_has_room(g->log, 2 * RECORDS * LONG_VALUE_BYTES)) {
            const int64_t end = plog_end(g->log);

            append_any(h, &random);
            ASSERT(sim_random_below(&random, ROLL_EVERY) > 0 ||
                   storage_truncate(h, LOG, end) == OK);
        }
        (void)storage_turn(h);
        sim_run_for(sim, 1000);
    }
    storage_settle(h);
    storage_check_transactions(g->log, buf_view(&g->model.bytes), plog_end(g->log));
    g->damaged = false;
    storage_check_log(h, LOG);
    storage_host_free(h);
    sim_free(sim);
}

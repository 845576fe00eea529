/* storage/recovery/rescan.c: reads a repaired log from its first segment to its end, with ordinary reads.
 *
 * PRODUCERS     The batches of the skipped range are merged into the log's producers. A checkpoint does not say where the range is, so
 *               after a restart all batches are merged. That changes nothing for those that are known.
 * TRANSACTIONS  A missing marker joins two transactions, which cannot be undone. So all transactions are collected again, and replace
 *               the log's when the rescan reaches the end.
 * CHANGES       Appends continue. The rescan begins again after a truncation, or if retention overtakes it.
 */
#include "storage/recovery/rescan.h"

#include "base/backoff.h"
#include "base/log.h"
#include "base/mem.h"
#include "storage/epochs.h"
#include "storage/plog_mirror.h"
#include "storage/producers/late_batches.h"
#include "storage/producers/spill.h"
#include "storage/storage_internal.h"

enum {
    READ_BYTES = 1 << 20,
    LOAD_US = 1000,             /* the pause while a spilled producer is being loaded */
    BLOCKED_US = 10 * US_PER_S, /* a repair also ends this pause */
};

#define PAUSE_US_MAX ((uint64_t)3600 * US_PER_S) /* between failed reads, as of a missing file */

struct rescan {
    struct plog_read read;
    bool is_pending; /* the read is in flight */
    uint64_t index;  /* the entries up to here are done */
    uint32_t cut_count;
    struct transactions *transactions;
};

void rescan_add_range(struct plog *l, int64_t from, int64_t end)
{
    struct log_rescan *r = &l->rescan;

    if (l->role != PLOG_METADATA) {
        r->from = r->end == 0 ? from : MIN(r->from, from);
        r->end = MAX(r->end, end);
        corrupt_marks_changed(l->store);
    }
}

void rescan_doubt_transactions(struct plog *l, int64_t end)
{
    const struct transactions *t = producers_transactions(l->producers);
    const int64_t oldest = transactions_oldest(t);
    struct log_rescan *r = &l->rescan;

    if (!rescan_is_needed(l)) {
        return;
    }
    const int64_t from = oldest < 0 ? l->end.offset : transactions_begun_at(t, oldest);

    r->doubt_from = r->doubt_end == 0 ? from : MIN(r->doubt_from, from);
    r->doubt_end = MAX(r->doubt_end, end);
    log_warn(
        "a corrupt range may hide a transaction marker; these offsets cannot be read with "
        "read_committed until it is repaired",
        "topic=%s partition=%" PRId32 " from=%" PRId64 " end=%" PRId64, l->topic, l->key.partition,
        r->doubt_from, r->doubt_end);
}

bool rescan_is_needed(const struct plog *l)
{
    return l->rescan.end > 0;
}

bool plog_awaits_repair(const struct plog *l)
{
    return rescan_is_needed(l) && !l->rescan.is_reading;
}

bool plog_stop_awaiting_repair(struct plog *l)
{
    const bool was_waiting = plog_awaits_repair(l) && rescan_is_awaited(l);

    l->rescan.has_given_up |= was_waiting;
    return was_waiting;
}

bool rescan_is_awaited(const struct plog *l)
{
    return rescan_is_needed(l) && !l->rescan.has_given_up && !plog_is_unreplicated(l);
}

bool rescan_holds_compaction(const struct plog *l)
{
    return rescan_is_awaited(l) || l->rescan.work != NULL || l->rescan.doubt_end > l->start;
}

static void stop(struct plog *l)
{
    struct rescan *x = l->rescan.work;

    if (x != NULL) {
        plog_read_release(&x->read);
        transactions_free(x->transactions);
        mem_free(x);
        l->rescan.work = NULL;
    }
}

void rescan_forget(struct plog *l)
{
    stop(l);
    l->rescan = (struct log_rescan){0};
}

/* ---- entries ---- */

static void raise_timestamps(struct plog *l, struct segment *g, const struct batch_header *h)
{
    for (uint32_t i = g->index_loaded ? g->index.count : 0; i > 0; i--) {
        struct index_sample *s = &g->index.at[i - 1];

        if (s->offset <= h->base_offset) {
            break;
        }
        s->max_timestamp_before = MAX(s->max_timestamp_before, h->max_timestamp);
    }
    if (h->max_timestamp > g->summary.max_timestamp) {
        g->summary.max_timestamp = h->max_timestamp;
        g->summary.max_timestamp_offset = h->base_offset;
    }
    if (g == plog_last_segment(l)) {
        l->end.max_timestamp = g->summary.max_timestamp;
        l->end.max_timestamp_offset = g->summary.max_timestamp_offset;
    }
}

/* Returns ERR_AGAIN while the batch's producer is being loaded. */
static enum err take_skipped(struct plog *l, const struct batch *b, uint64_t index)
{
    const struct batch_header *h = &b->header;
    struct segment *g = plog_segment_of(l, h->base_offset);

    raise_timestamps(l, g, h);
    if (mirror_forgets_producers_after(l, index)) {
        return OK;
    }
    TRY(batch_has_producer(h) ? spill_load_producer(l, h->producer_id) : OK);
    return late_batches_add(l->producers, b, g->summary.append_ms);
}

static enum err take_entry(struct plog *l, struct rescan *x, const struct batch *b, uint64_t index)
{
    const struct batch_header *h = &b->header;
    struct internal_batch in;

    if (batch_is_internal(h)) {
        const struct epochs epochs = epochs_of(l);

        /* If startup has skipped this entry, its index may be wrong, and reads miss batches. Such a replica is rebuilt. */
        TRY(epochs_match(&epochs, h) ? OK : fail(ERR_CORRUPT, "an internal entry is misplaced"));
        TRY(internal_batch_parse(b->bytes, &in));
        return in.kind == INTERNAL_MIRROR
                   ? mirror_reopen_transaction(x->transactions, in.payload, h->base_offset)
                   : OK;
    }
    if (batch_next_offset(h) > l->rescan.from && h->base_offset < l->rescan.end) {
        TRY(take_skipped(l, b, index));
    }
    TRY(late_batches_add_transaction(x->transactions, b));
    if (batch_is_control(h) && plog_mirror_count(l) == 0) {
        transactions_forget_superseded(x->transactions);
    }
    return OK;
}

static enum err take_read(struct plog *l, struct rescan *x)
{
    struct plog_entry entry;
    struct batch b;

    TRY(x->read.err);
    for (int i = 0; i < x->read.range_count; i++) {
        for (struct bytes rest = x->read.ranges[i].at; batch_next(&rest, &b) == OK;) {
            if (!plog_entry_of(l, &b.header, &entry)) {
                continue;
            }
            TRY(take_entry(l, x, &b, entry.end));
            x->index = entry.end;
        }
    }
    return x->index > x->read.after ? OK : fail(ERR_LIMIT, "the read returned no entry");
}

/* ---- steps ---- */

static bool is_outdated(const struct plog *l, const struct rescan *x)
{
    return x->cut_count != l->cut_count || x->index < raft_first_index(l);
}

static enum err begin(struct plog *l)
{
    struct rescan *x = mem_zalloc(1, sizeof(*x));

    if (x == NULL) {
        return fail(ERR_NOMEM, "out of memory for the rescan of a log");
    }
    *x = (struct rescan){.index = raft_first_index(l), .cut_count = l->cut_count};
    l->rescan.work = x;
    const enum err e = transactions_new(env_random(l->store->env), &x->transactions);

    if (e != OK) {
        stop(l);
    }
    return e;
}

static void finish(struct plog *l, struct rescan *x)
{
    late_batches_swap_transactions(l->producers, &x->transactions);
    rescan_forget(l);
    plog_count_state(l);
    l->must_checkpoint = true;
    l->taken_covers = false;
    flush_want(l);
    log_info("restored the producers and transactions of a repaired range",
             "topic=%s partition=%" PRId32, l->topic, l->key.partition);
    plog_tell(l, OK); /* the last stable offset may have moved */
}

/* A log that may never be repaired must still be compacted, which makes the work so far useless. */
static void block(struct plog *l)
{
    l->rescan.is_reading = false;
    if (!rescan_is_awaited(l)) {
        stop(l);
    }
}

/* Applies the finished read, and returns the pause before the next step. Returns UINT64_MAX if the rescan is finished. */
static uint64_t end_read(struct plog *l, struct rescan *x)
{
    const enum err e = is_outdated(l, x) ? ERR_AGAIN : take_read(l, x);
    const int64_t committed =
        plog_is_unreplicated(l) ? INT64_MAX : plog_offset_at(l, l->raft->committed);

    plog_read_release(&x->read);
    transactions_forget_ended(x->transactions, MIN(committed, l->stable.offset));
    plog_count_state(l);
    if (e != OK && e != ERR_AGAIN) {
        l->rescan.retry_us =
            l->store->now_us + backoff(RETRY_US, PAUSE_US_MAX, l->rescan.failures++);
        block(l);
        return RETRY_US;
    }
    l->rescan.is_reading = true;
    if (e == OK && x->index == mark_index(&l->end)) {
        finish(l, x);
        return UINT64_MAX;
    }
    return e == OK ? 0 : LOAD_US;
}

static uint64_t step(struct plog *l);

static void read_done(struct plog_read *read)
{
    struct rescan *x = CONTAINER_OF(read, struct rescan, read);
    struct plog *l = read->log;

    x->is_pending = false;
    if (l->store->inline_jobs || l->move.hold >= HOLD_JOBS) {
        plog_read_release(read);
        return;
    }
    uint64_t pause_us = end_read(l, x);

    pause_us = pause_us == 0 ? step(l) : pause_us;
    if (pause_us < RETRY_US) {
        corrupt_marks_review_in(l->store, pause_us);
    }
}

/* Does one read at most, so that a cached log does not hold up the core. */
static uint64_t step(struct plog *l)
{
    if (l->rescan.work != NULL && is_outdated(l, l->rescan.work)) {
        stop(l);
    }
    if (l->rescan.work == NULL && begin(l) != OK) {
        return RETRY_US;
    }
    struct rescan *x = l->rescan.work;

    if (x->index == mark_index(&l->end)) {
        finish(l, x);
        return UINT64_MAX;
    }
    x->read = (struct plog_read){.log = l,
                                 .entries = true,
                                 .after = x->index,
                                 .bytes_max = READ_BYTES,
                                 .first_whole = true,
                                 .done = read_done};
    x->is_pending = !plog_read_start(&x->read);
    return x->is_pending ? RETRY_US : end_read(l, x);
}

uint64_t rescan_run(struct plog *l)
{
    if (!rescan_is_needed(l) || l->store->inline_jobs) {
        return UINT64_MAX;
    }
    if (l->rescan.work != NULL && l->rescan.work->is_pending) {
        return RETRY_US;
    }
    if (l->failure != OK || plog_has_corruption(l)) {
        block(l);
        return BLOCKED_US;
    }
    if (l->store->now_us < l->rescan.retry_us) {
        return l->rescan.retry_us - l->store->now_us;
    }
    return l->compacting ? RETRY_US : step(l);
}

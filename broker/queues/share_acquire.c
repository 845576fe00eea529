/* broker/queues/share_acquire.c: walks over the next offsets of a share group, batch by batch, for one fetch or one sweep.
 *
 * The offsets come from one of three sources: an available span, the schedule or the bands. share_walk.c consumes them.
 * The walk has a work budget, so that a filter that matches nothing does not block the core.
 */
#include "broker/queues/share_acquire.h"

#include "broker/core/request.h"
#include "broker/partition/traffic.h"
#include "broker/queues/limits/depth_limit.h"
#include "broker/queues/limits/oldest_jobs.h"
#include "broker/queues/share_decision.h"
#include "broker/queues/share_fair.h"
#include "broker/queues/share_hidden.h"
#include "broker/queues/share_import.h"
#include "broker/queues/share_key_scan.h"
#include "broker/queues/share_keys.h"
#include "broker/queues/share_schedule.h"
#include "broker/queues/share_walk.h"

enum { SAVE_WAIT_US = 20 * US_PER_MS };

/* ---- choosing the source of the next offsets ---- */

/* Gives an empty response the limits of its fetch, which also undoes isolate(). */
static void reset_limits(struct walk *w)
{
    w->isolated_count = 0;
    w->is_strict = w->part->call->record_limit || share_decision_uses_keys(w->sp);
    w->room = MIN(w->part->attempt.records_max, share_free_locks(w->sp));
}

/* A record that has failed several times may be crashing its consumers. As in Kafka, such records are delivered separately from
 * others. The number per response halves with each attempt, and in the last attempt each record is delivered alone. Returns false if
 * the span must wait for another response. A receive gets as many records as it asks for. */
static bool isolate(struct walk *w, const struct share_span *span)
{
    int limit = w->sp->settings.delivery_limit, threshold = MAX(2, (limit + 1) / 2);
    int count = span == NULL ? 0 : span->delivery_count;

    if (w->part == NULL || w->hiding.is_receipt || (count < threshold && w->isolated_count == 0) ||
        (span != NULL && span_is_exhausted(w->state, span))) {
        return true;
    }
    if (w->part->attempt.record_count > 0) {
        return count == w->isolated_count;
    }
    ASSERT(span != NULL && count >= threshold);

    int64_t size = span->first_size > 0 ? span->first_size : span_size(span);
    int64_t portion = count >= limit - 1 ? 1 : size >> MIN(count - threshold + 1, 32);

    w->isolated_count = (int16_t)count;
    w->room = MIN(w->room, MAX(portion, 1));
    w->is_strict = true;
    return true;
}

static void take(struct walk *w, int64_t count)
{
    if (w->is_released) {
        share_schedule_take(w->sp, count);
    } else if (count > 0) {
        bands_take(w->sp->bands, &w->run, count);
    }
    w->sp->taken += count;
}

/* How many records of w->run's priority the response can take in addition to the spans. `next` is the first of those spans. */
static int64_t room_for_new(const struct walk *w, const struct share_span *next)
{
    int64_t available =
        w->state->records[SHARE_RECORD_AVAILABLE] - (w->takes_turns ? w->state->failing : 0);

    if (w->last_offset >= 0 || (next != NULL && w->run.priority < next->priority)) {
        return 0;
    }
    if (next == NULL || w->run.priority > next->priority) {
        return w->room;
    }
    /* Spans go in offset order. If responses are cut short, new spans would keep overtaking that of a quiet tenant. */
    return w->sp->turns.unsent_priority == 1 + next->priority ? 0 : w->room - available;
}

/* Returns true if it has turned new records into spans, or tried to. A failed read is returned in *e. */
static bool choose_fairly(struct walk *w, const struct share_span *next, enum err *e)
{
    const int64_t count = room_for_new(w, next);
    const bool may_overtake = w->last_offset < 0 && next != NULL && next->delivery_count > 0 &&
                              next->priority == w->run.priority && w->sp->turns.favoured_end == 0;

    if (count <= 0 && !may_overtake) {
        return false;
    }
    /* While there is a span, the reader may hold its batch from the disk, and must not be moved. */
    if (w->state->records[SHARE_RECORD_AVAILABLE] == 0 ||
        w->sp->reader.read_state == SHARE_READ_NONE) {
        *e = share_fair_prepare(w->sp, &w->run, w->room);
    }
    if (w->part == NULL || w->sp->tenant_scan == NULL) {
        return false;
    }
    return count > 0 ? share_fair_choose(w->sp, w->run.priority, count)
                     : share_fair_overtake(w->sp, w->run.priority, w->room);
}

/* Turns delayed records that became due into spans, which are delivered in offset order. This is needed because, outside a pass
 * (bands.h), the bands yield such records in any offset order. */
static bool collect_due(struct walk *w, const struct share_span *next)
{
    int64_t count = MIN(w->run.count, room_for_new(w, next));

    if (count <= 0 || share_spans_add(w->state, w->run.offset, w->run.offset + count - 1,
                                      w->run.priority) == NULL) {
        return false;
    }
    take(w, count);
    w->sp->reader.work += PIECE_WORK;
    return true;
}

/* Returns the failing span that goes before the next other record, or NULL. `priority` is that record's, or -1 if there is none. */
static struct share_span *failing_in_turn(const struct walk *w, int priority)
{
    if (!w->takes_turns || (priority >= 0 && w->sp->turns.owed > 0)) {
        return NULL;
    }
    struct share_span *span = share_turns_failing(&w->sp->turns, w->state, MAX(priority, 0));

    return span != NULL && span_first(span) > w->last_offset ? span : NULL;
}

/* Chooses the next source and consumes one batch of it. Returns ERR_NOT_FOUND if nothing more can be added to the response. */
static enum err step(struct walk *w)
{
    struct share_span *span =
        w->takes_turns ? share_turns_healthy(w->state) : share_turns_oldest(w->state);
    enum err e = share_peek(w->sp, &w->run, &w->is_released);

    span = w->is_fair ? share_turns_favoured(&w->sp->turns, w->state, span) : span;
    if (e == OK && w->is_fair && choose_fairly(w, span, &e)) {
        return OK;
    }
    bool is_unordered = e == OK && w->run.became_due && !w->run.ascends;

    if (is_unordered && collect_due(w, span)) {
        return OK;
    }
    bool is_new = e == OK && (span == NULL || w->run.priority > span->priority);
    int span_priority = span == NULL ? -1 : span->priority;
    struct share_span *failing = failing_in_turn(w, is_new ? w->run.priority : span_priority);

    if (failing != NULL) {
        span = failing;
        is_new = false;
    }
    if (!is_new && span == NULL) {
        return e;
    }
    w->span = is_new ? NULL : span;
    w->is_released = w->is_released && is_new;
    w->offset = is_new ? w->run.offset : span_first(span);
    w->end = is_new ? w->run.offset + w->run.count : span->last + 1;

    int priority = is_new ? w->run.priority : span->priority;

    if (w->offset <= w->last_offset || (w->last_offset >= 0 && priority != w->priority) ||
        (is_new && is_unordered) || !isolate(w, w->span)) {
        return ERR_NOT_FOUND;
    }
    e = share_walk_batch(w);
    if (is_new) {
        take(w, w->offset - w->run.offset);
    }
    if (w->isolated_count > 0 && w->part->attempt.record_count == 0) {
        reset_limits(w); /* the isolated records have expired or are gone */
    }
    return e;
}

static enum err note_result(struct walk *w, enum err e)
{
    if (e == ERR_AGAIN) {
        w->is_waiting = true;
    } else if (e != OK && e != ERR_NOT_FOUND && w->failure.err == OK) {
        w->failure = (struct share_read_failure){e, w->sp->reader.offset};
    }
    return e;
}

/* Runs the walk. Returns OK if it stopped at a limit or used up its work budget, and ERR_AGAIN if it is waiting for the disk. */
static enum err walk(struct walk *w)
{
    struct share_partition *sp = w->sp;
    enum err e = OK;

    sp->reader.work = 0;
    w->state = &sp->state;
    w->now_ms = bands_now_ms(sp->partition);
    w->last_offset = -1;

    enum err scanned = note_result(w, share_key_scan(sp, WORK_MAX / 2));

    /* A fetch first takes what the schedule has already released. */
    w->rebuilt = w->part != NULL && share_schedule_peek(sp, &w->run) == OK
                     ? OK
                     : note_result(w, share_schedule_rebuild(sp, WORK_MAX * 3 / 4));
    while (e == OK && !w->is_over && w->room > 0 && sp->reader.work < WORK_MAX &&
           share_may_work(sp)) {
        e = note_result(w, step(w));
    }
    if (w->failure.err != OK || !w->is_waiting) {
        sp->read_failure = w->failure;
    }
    if (w->failure.err != OK) {
        share_partition_plan_sweep(sp); /* the sweep detects when the log is repaired */
    }
    share_reply_flush(&w->reply);
    share_reader_release(&sp->reader);
    if (e == ERR_NOT_FOUND && sp->state.keys.starved.root != NULL) {
        return scanned;
    }
    return (e == ERR_NOT_FOUND || e == ERR_AGAIN) && w->rebuilt != OK ? w->rebuilt : e;
}

/* An SQS client takes an empty response to mean an empty queue, so a receive waits for the index. A
 * receive also waits for pending dead letters: the client may look for them at once, and each may
 * block the next record of a key. */
static bool must_wait(struct share_partition *sp, const struct share_part *part)
{
    if (part->attempt.record_count == 0 && dead_letters_are_moving(sp)) {
        sp->awaits_dead_letters = true;
        return true;
    }
    return share_awaits_index(sp);
}

static void close_runs(struct walk *w)
{
    const struct buf *ranges = &w->part->attempt.acquired_ranges;
    const struct share_acquired *at = (const void *)ranges->at;

    for (size_t i = 0; w->state->keys.all.len > 0 && i < ranges->len / sizeof(*at); i++) {
        for (const struct share_span *span = share_spans_from(w->state, at[i].first_offset);
             span != NULL && span->last <= at[i].last_offset;
             span = share_spans_from(w->state, span->last + 1)) {
            if (span->key != NULL) {
                share_key_close(w->state, span->key);
            }
        }
    }
}

static void plan_receive(struct walk *w, const struct share_receive *receive)
{
    w->hiding.is_receipt = w->stores_locks = w->is_strict = true;
    w->hiding.holder = receive->attempt_id;
    w->hiding.hide_ms = receive->hide_ms;
    w->room = MIN(w->part->attempt.records_max, share_free_receipts(w->sp));
    w->part->result.has_most_receipts = w->room <= 0;
    if (receive->attempt_id.len > 0) {
        w->room = MIN(w->room, SHARE_ATTEMPT_RECORDS_MAX);
    }
}

/* A group that uses none of Weir's queue features keeps Kafka's order. Kafka's small delivery limit bounds the delay there. */
static bool takes_turns(const struct share_partition *sp, const struct share_call *call)
{
    return !call->retries_first && (sp->settings.has_own_attempts || sp->settings.backoff_ms > 0 ||
                                    share_decision_is_needed(sp));
}

void share_acquire(struct share_partition *sp, struct share_part *part)
{
    const struct share_call *call = part->call;
    const struct core *c = sp->partition->core;
    int64_t now_ms = (int64_t)(c->now_us / US_PER_MS);
    struct share_range ranges[SHARE_REPLY_RANGES_MAX];
    struct walk w = {
        .sp = sp,
        .part = part,
        .reply = {.part = part, .reader = &sp->reader, .ranges = ranges},
        .holder = {.member = call->member, .client_id = call->client_id, .now_ms = now_ms},
        .hiding = {.holder = call->member,
                   .client_id = call->client_id,
                   .now_ms = now_ms,
                   .hide_ms = sp->settings.lock_ms,
                   .wall_ms = c->wall_ms},
        .stores_locks = sp->settings.stores_locks,
        .needs_decisions = share_decision_is_needed(sp),
        .takes_turns = takes_turns(sp, call),
        .is_fair = sp->settings.fairness != SHARE_FAIR_NONE && !call->retries_first &&
                   (!call->receive.is_wanted || call->receive.is_fair)};

    reset_limits(&w);
    sp->fetched_us = c->now_us;
    if (call->receive.is_wanted) {
        plan_receive(&w, &call->receive);
    }
    if (w.room <= 0 || !share_may_work(sp)) {
        /* An SQS client takes an empty response to mean an empty queue, so a receive waits until
         * the state is saved or a new leader takes over. */
        part->attempt.is_busy = w.hiding.is_receipt && w.room > 0;
        return;
    }
    enum err e = walk(&w);
    const struct share_span *unsent =
        sp->tenant_scan == NULL ? NULL : share_turns_healthy(&sp->state);

    sp->turns.unsent_priority = unsent == NULL ? 0 : 1 + unsent->priority;
    if (w.hiding.is_receipt) {
        close_runs(&w);
        e = e == ERR_NOT_FOUND && must_wait(sp, part) ? ERR_AGAIN : e;
    } else if (e == ERR_NOT_FOUND && sp->settings.is_sequential && share_awaits_index(sp)) {
        e = ERR_AGAIN; /* an empty fetch tells a forwarder that it has caught up */
    }
    if (part->attempt.record_count > 0 || sp->has_skipped) {
        share_partition_plan_sweep(sp);
    }
    part->attempt.record_count = sp->state.failed ? 0 : part->attempt.record_count;
    if (part->attempt.record_count > 0) {
        share_turns_count(&sp->turns, w.failing_count,
                          part->attempt.record_count - w.failing_count);
        share_origin_note_use(sp);
        traffic_fetched(sp->partition, part->attempt.record_bytes.len, part->attempt.record_count);
        return;
    }
    if (e == OK || e == ERR_AGAIN) {
        part->attempt.is_busy = e == ERR_AGAIN || !w.is_over;
    } else if (e != ERR_NOT_FOUND) {
        /* With replicas the corruption can be repaired, so the client gets a retriable error. */
        bool is_final = e == ERR_CORRUPT && !replica_is_replicated(&sp->partition->replica);

        part->result.error = is_final ? KAFKA_CORRUPT_MESSAGE : KAFKA_STORAGE_ERROR;
    }
}

/* Updates oldest_ready_ms from the lowest offset of the backlog. With priorities, the next record need not be the oldest. */
static enum err find_oldest(struct share_partition *sp)
{
    int64_t end = share_partition_end(sp), offset = bands_backlog(sp->bands, end).lowest_offset;
    int64_t next = 0, now_ms = bands_now_ms(sp->partition);
    struct share_record record;

    if (offset >= end) {
        return OK;
    }
    TRY(share_reader_batch(&sp->reader, offset, &next));
    TRY(share_reader_seek(&sp->reader, offset));
    TRY(share_reader_next(&sp->reader, &record));

    struct share_decision v = share_decision_of(sp, &record, NULL, now_ms);

    if ((v.action == SHARE_DELIVER || v.action == SHARE_EXPIRE) && v.ready_ms > 0 &&
        (sp->oldest_ready_ms == 0 || v.ready_ms < sp->oldest_ready_ms)) {
        sp->oldest_ready_ms = v.ready_ms;
    }
    return OK;
}

void share_sweep(struct share_partition *sp)
{
    struct walk w = {.sp = sp, .needs_decisions = true, .is_fair = true, .room = 1};

    if (!share_may_work(sp)) {
        if (sp->depth_scan != NULL) { /* it may have jobs to drop after the pending save */
            share_partition_sweep_within(sp, SAVE_WAIT_US);
        } else if (sp->bands != NULL) {
            share_partition_plan_sweep(sp);
        }
        return;
    }
    if (depth_limit_sweep(sp)) {
        sp->sweep_is_interrupted = true;
        return;
    }
    sp->oldest_ready_ms = 0;

    enum err e = walk(&w);

    if ((e == OK && !w.is_over) || (w.rebuilt == OK && share_schedule_can_rebuild(sp))) {
        sp->sweep_us = sp->partition->core->now_us + US_PER_MS;
    } else if (e != ERR_AGAIN && w.failure.err == OK) {
        e = find_oldest(sp);
        share_reader_release(&sp->reader);
        e = e != ERR_AGAIN && oldest_jobs_review_blocked(sp) ? ERR_AGAIN : e;
    }
    share_fair_sweep(sp);
    sp->sweep_is_interrupted =
        w.failure.err == OK && (e == ERR_AGAIN || share_schedule_state(sp) == BANDS_INDEX_BEHIND);
    sp->state.wants_save = sp->state.wants_save || sp->has_skipped;
}

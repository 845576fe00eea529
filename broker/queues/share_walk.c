/* broker/queues/share_walk.c: applies the decisions on the records of one batch.
 *
 * Consecutive offsets with the same share_decision form a piece. Each piece is then locked, finished or made to wait. A batch whose
 * records need no decision is not decoded at all.
 */
#include "broker/queues/share_walk.h"

#include "broker/queues/limits/oldest_jobs.h"
#include "broker/queues/share_decision.h"
#include "broker/queues/share_keys.h"
#include "broker/queues/share_schedule.h"

enum { POLLING_MS = 10 * 1000 }; /* a group that has fetched within this time is being polled */

/* ---- pieces: consecutive offsets with the same decision ---- */

static void reply_add(struct walk *w, struct share_range range, const struct share_span *span)
{
    share_reply_add(&w->reply, range, span);
    w->room -= range.last - range.first + 1;
    w->last_offset = range.last;
}

/* Removes the offsets up to `last` from the source, and returns them as a span. Returns NULL if out of memory. */
static struct share_span *take_span(struct walk *w, int64_t last, uint64_t key_hash)
{
    struct share_span *span = w->span;

    if (span == NULL) {
        span = share_spans_add(w->state, w->offset, last, w->run.priority);
        if (span != NULL && key_hash != 0) {
            share_key_block(w->state, span, key_hash);
        }
        return span;
    }
    bool has_rest = last < span->last;

    if (!share_spans_cut(w->state, span, last)) {
        return NULL;
    }
    w->span = has_rest ? share_spans_from(w->state, last + 1) : NULL;
    return span;
}

/* Lets an SQS receive that has just taken a record of this key take the key's next record too. */
static void continue_run(struct walk *w, struct share_key *key)
{
    share_key_open(key);
    if (w->room > 0) {
        share_key_offer_next(w->state, key);
    }
}

/* May a receive deliver this new record, although its key has unfinished records? */
static bool joins_run(const struct walk *w, const struct share_decision *v)
{
    return w->hiding.is_receipt && v->action == SHARE_DEFER && v->due_ms <= w->now_ms &&
           v->expires_ms > w->now_ms &&
           share_key_may_continue(share_key_find(w->state, v->key_hash));
}

static void deliver(struct walk *w, int64_t last, uint64_t key_hash)
{
    struct share_range range = {w->offset, last};
    bool is_plain = w->span == NULL && key_hash == 0;

    ASSERT(range.first > w->last_offset && last < partition_high_watermark(w->sp->partition));
    if (is_plain && w->fresh != NULL && share_reply_continues(&w->reply, range.first, w->fresh)) {
        share_spans_extend(w->state, w->fresh, last);
        reply_add(w, range, w->fresh);
        return;
    }
    if (w->span != NULL && span_is_failing(w->span)) {
        w->failing_count += last - range.first + 1;
        w->sp->turns.next_offset = last + 1;
    }
    struct share_span *span = take_span(w, last, key_hash);

    if (span != NULL && w->stores_locks) {
        share_hidden_lock(w->state, span, &w->hiding);
    } else if (span != NULL) {
        share_spans_lock(w->state, span, &w->holder);
    }
    if (!w->state->failed && span != NULL) {
        span->session = w->part->call->session;
        w->fresh = is_plain ? span : NULL;
        w->priority = span->priority;
        reply_add(w, range, span);
        if (w->hiding.is_receipt && span->key != NULL) {
            continue_run(w, span->key);
        }
    }
}

static void give_up_exhausted(struct walk *w, int64_t last)
{
    struct share_span *span = take_span(w, last, 0);

    if (span != NULL) {
        share_spans_give_up(w->state, span, SHARE_CAUSE_EXHAUSTED);
    }
}

static void put_aside(struct walk *w, int64_t last, const struct share_decision *v)
{
    bool is_dropped = v->action == SHARE_SKIP || v->action == SHARE_FILTER;

    if (v->action == SHARE_FILTER) {
        w->state->outcomes[SHARE_FILTERED] += (uint64_t)(last - w->offset + 1);
        w->state->dropped_in = w->state->generation;
    }
    w->sp->passed += is_dropped ? last - w->offset + 1 : 0;
    if (is_dropped && w->span == NULL) {
        w->sp->has_skipped = true;
        return;
    }
    ASSERT((v->action != SHARE_POSTPONE && v->action != SHARE_DEFER) ||
           (w->span == NULL && last == w->offset));
    if (v->action == SHARE_POSTPONE) {
        share_schedule_add(w->sp, last, v);
        w->sp->has_skipped = true;
        return;
    }
    if (v->action == SHARE_DEFER) {
        share_key_defer(w->state, share_key_find(w->state, v->key_hash), last);
        return;
    }
    /* An expired record blocks its key only while it waits for its dead letter. */
    bool blocks = v->action == SHARE_DELAY || share_keeps_expired(&w->sp->settings);
    struct share_span *span = take_span(w, last, blocks ? v->key_hash : 0);

    if (span != NULL && is_dropped && span_first(span) < w->state->log_start) {
        share_spans_drop(w->state, span);
    } else if (span != NULL && is_dropped) {
        share_spans_finish(w->state, span);
    } else if (span != NULL && v->action == SHARE_DELAY) {
        share_spans_delay(w->state, span, v->ready_ms);
    } else if (span != NULL) {
        if (blocks && span->key != NULL) {
            oldest_jobs_review_soon(w->sp);
        }
        share_spans_give_up(w->state, span, SHARE_CAUSE_EXPIRED);
    }
}

/* Applies the decision to the source's offsets up to `last`. If a limit stops it earlier, the walk ends. */
static void apply(struct walk *w, int64_t last, const struct share_decision *v)
{
    if (last < w->offset || w->is_over) {
        return;
    }
    w->sp->reader.work += PIECE_WORK;
    if (v->action != SHARE_DELIVER) {
        put_aside(w, last, v);
    } else if (w->part == NULL) {
        w->sp->oldest_ready_ms = MAX(v->ready_ms, 0);
        w->sp->head_expires_ms = v->expires_ms;
        w->is_over = true;
        return;
    } else if (w->span != NULL && span_is_exhausted(w->state, w->span)) {
        give_up_exhausted(w, last);
    } else if ((w->room <= 0 && w->is_strict) || !share_reply_reserve(&w->reply)) {
        w->is_over = true;
        return;
    } else {
        last = w->is_strict ? MIN(last, w->offset + w->room - 1) : last;
        deliver(w, last, v->key_hash);
        w->is_over = w->is_strict && w->room <= 0;
    }
    if (w->is_released && v->action != SHARE_DEFER) {
        int64_t removed = offset_set_remove(&w->state->postponed, w->offset, last + 1);

        ASSERT(removed == last + 1 - w->offset);
    }
    w->offset = last + 1;
    w->is_over = w->is_over || w->state->failed;
}

static void skip_to(struct walk *w, int64_t end)
{
    apply(w, end - 1, &(struct share_decision){.action = SHARE_SKIP});
}

/* ---- walking over one batch ---- */

/* Consecutive deliverable records without key ordering ("plain") form one piece. Every other record is its own piece. */
static enum err walk_records(struct walk *w, int64_t end)
{
    const struct share_decision plain = {.action = SHARE_DELIVER};
    struct share_record record;
    int64_t next = w->offset; /* the records from w->offset up to here are plain */
    enum err e = share_reader_seek(&w->sp->reader, w->offset);

    while (e == OK && !w->is_over && (e = share_reader_next(&w->sp->reader, &record)) == OK &&
           record.offset < end) {
        struct share_decision v = share_decision_of(w->sp, &record, w->span, w->now_ms);

        if (w->span == NULL && !w->is_released && share_schedule_wants(w->sp, &v, w->now_ms)) {
            v.action = SHARE_POSTPONE;
        } else if (joins_run(w, &v)) {
            v.action = SHARE_DELIVER;
        }
        ASSERT(v.action != SHARE_DELIVER || v.due_ms <= w->now_ms);

        bool is_plain = v.action == SHARE_DELIVER && v.key_hash == 0 && w->part != NULL;

        if (record.offset > next || !is_plain) {
            apply(w, next - 1, &plain);
            skip_to(w, record.offset);
        }
        next = record.offset + 1;
        if (!is_plain || (w->is_strict && next - w->offset >= w->room)) {
            apply(w, record.offset, &v);
        }
        /* Stop inside the batch, so that a large batch cannot take the group far past its limits. */
        if (!is_plain && w->span == NULL && next < end && !share_may_take_new(w->sp)) {
            w->is_over = true;
        }
        w->sp->reader.work += share_decision_work(w->sp, &record);
        end = w->sp->reader.work > 2 * WORK_MAX ? next : end;
    }
    apply(w, next - 1, &plain);
    TRY(e == ERR_NOT_FOUND ? OK : e);
    skip_to(w, end);
    return OK;
}

/* Returns true if the group delivers transaction markers. Kafka lets members acquire markers and acknowledge them as gaps, and
 * applications see those offsets in their commit callbacks. A group that uses none of Weir's queue features behaves the same way, but
 * delivers each marker only once. When no member is polling, the sweep skips the markers, so that they do not count as lag. */
static bool hands_out_markers(const struct share_partition *sp)
{
    return !share_decision_is_needed(sp) && sp->fetched_us != 0 &&
           sp->partition->core->now_us - sp->fetched_us < (uint64_t)POLLING_MS * US_PER_MS;
}

enum err share_walk_batch(struct walk *w)
{
    struct share_reader *reader = &w->sp->reader;
    const struct batch_header *h = &reader->batch.header;
    bool is_deliverable = false;
    int64_t next = 0;

    if (w->reply.range_count > 0 && w->offset >= batch_next_offset(h)) {
        share_reply_flush(&w->reply);
    }
    enum err e = w->reply.range_count > 0 ? OK : share_reader_batch(reader, w->offset, &next);

    if (e == ERR_NOT_FOUND) {
        skip_to(w, MIN(next, w->end));
        return OK;
    }
    TRY(e);
    TRY(share_reader_is_deliverable(reader, w->sp->settings.read_committed, &is_deliverable));

    int64_t end = MIN(w->end, batch_next_offset(h));

    if (batch_is_control(h) && w->span == NULL && !w->hiding.is_receipt &&
        hands_out_markers(w->sp)) {
        apply(w, end - 1,
              &(struct share_decision){.action = SHARE_DELIVER,
                                       .expires_ms = w->now_ms + POLLING_MS});
    } else if (!is_deliverable) {
        skip_to(w, end);
    } else if (w->needs_decisions || h->record_count != (int64_t)h->last_offset_delta + 1) {
        return walk_records(w, end);
    } else {
        apply(w, end - 1, &(struct share_decision){.action = SHARE_DELIVER});
    }
    return OK;
}

/* broker/queues/limits/oldest_jobs.c: takes one record at a time from the spans, the deferred records, the schedule or the bands.
 *
 * Each record is read first, because it may turn out not to be a job of the group, or not to be due.
 */
#include "broker/queues/limits/oldest_jobs.h"

#include "broker/queues/share_bounds.h"
#include "broker/queues/share_keys.h"
#include "broker/queues/share_schedule.h"

enum { WORK_MAX = 16384, RECORD_WORK = 4, CONTINUE_US = US_PER_MS, NO_OFFSET = -1 };
/* A review may visit all keys, so reviews are one millisecond apart for each so many keys. */
enum { KEYS_PER_MS = 1000 };

/* A search for the oldest record, and the record that it has found. */
struct oldest {
    struct share_partition *sp;
    int64_t now_ms;
    int64_t deferred_from; /* no deferred record is below this offset */
    struct bands_run run;  /* the next new records; count 0: they must be looked up */
    bool is_released;

    enum { IN_SPAN, IN_POSTPONED, IN_RUN } place;
    int64_t offset, bytes;
    struct share_span *span;
    struct share_key *key; /* set if the postponed record is deferred */
    struct share_decision decision;
};

static struct oldest search_of(struct share_partition *sp)
{
    const struct share_spans *s = &sp->state;
    struct oldest o = {.sp = sp, .now_ms = bands_now_ms(sp->partition)};

    sp->reader.work = 0;
    if (s->keys.deferred == 0 || s->postponed.count <= s->keys.deferred) {
        return o;
    }
    o.deferred_from = INT64_MAX; /* scheduled records have bits too */
    map_for_each(&s->keys.all, link)
    {
        const struct share_key *key = CONTAINER_OF(link, const struct share_key, link);

        o.deferred_from =
            MIN(o.deferred_from, key->deferred > 0 ? share_key_first(key) : INT64_MAX);
    }
    return o;
}

static void consider_span(struct oldest *o, struct share_span *span)
{
    if (span != NULL && span_first(span) < o->offset) {
        o->place = IN_SPAN;
        o->offset = span_first(span);
        o->span = span;
    }
}

static void find_blocked(struct oldest *o)
{
    const struct share_spans *s = &o->sp->state;

    o->place = IN_POSTPONED;
    o->offset =
        s->keys.deferred == 0 ? INT64_MAX : offset_set_next(&s->postponed, o->deferred_from);
    o->span = NULL;
    consider_span(o, share_spans_next(s, SHARE_RECORD_QUEUED));
}

static enum err find_waiting(struct oldest *o)
{
    struct share_partition *sp = o->sp;
    struct share_span *retry = share_spans_next(&sp->state, SHARE_RECORD_WAITING);
    enum err e = OK;

    find_blocked(o);
    consider_span(o, share_turns_oldest(&sp->state));
    consider_span(o, retry != NULL && retry->delivery_count > 0 ? retry : NULL);
    if (o->run.count == 0 || !share_may_take_new(sp) || !share_schedule_has_room(sp)) {
        e = share_peek(sp, &o->run, &o->is_released);
        if (e == OK && !o->is_released) {
            e = bands_peek_oldest(sp->bands, share_partition_end(sp), &o->run);
        }
        o->run.count = e == OK ? o->run.count : 0;
    }
    if (e == OK && o->run.offset < o->offset) {
        o->place = IN_RUN;
        o->offset = o->run.offset;
        o->span = NULL;
    }
    return e == ERR_NOT_FOUND ? OK : e;
}

/* Reads the record that was found, and decides on it. Returns ERR_NOT_FOUND if none was found. */
static enum err read_found(struct oldest *o)
{
    struct share_partition *sp = o->sp;
    struct share_record record = {.offset = NO_OFFSET};
    bool is_deliverable = false;
    int64_t next = 0;

    if (o->offset == INT64_MAX) {
        return ERR_NOT_FOUND;
    }
    sp->reader.work += RECORD_WORK;
    o->key = NULL;
    o->decision = (struct share_decision){.action = SHARE_SKIP};
    o->deferred_from = o->place == IN_POSTPONED ? o->offset + 1 : o->deferred_from;
    TRY(share_reader_batch(&sp->reader, o->offset, &next));
    TRY(share_reader_is_deliverable(&sp->reader, sp->settings.read_committed, &is_deliverable));
    if (is_deliverable) {
        TRY(share_reader_seek(&sp->reader, o->offset));
        TRY(share_reader_next(&sp->reader, &record));
    }
    if (record.offset != o->offset) {
        return OK;
    }
    const uint64_t hash = record.record.key.at == NULL ? 0 : share_key_hash(record.record.key);

    sp->reader.work += share_decision_work(sp, &record);
    o->bytes = share_reader_stored_bytes(&sp->reader, &record.record);
    o->decision = share_decision_of(sp, &record, o->span, o->now_ms);
    if (o->place == IN_POSTPONED && share_key_has_deferred(&sp->state, hash, o->offset)) {
        o->key = share_key_find(&sp->state, hash);
    }
    return OK;
}

static void take_from_run(struct oldest *o)
{
    if (o->is_released) {
        (void)offset_set_remove(&o->sp->state.postponed, o->offset, o->offset + 1);
        share_schedule_take(o->sp, 1);
    } else {
        bands_take(o->sp->bands, &o->run, 1);
    }
    o->sp->taken++;
    o->run.offset++;
    o->run.count = o->is_released || o->run.became_due ? 0 : o->run.count - 1;
}

/* Gives the record a span of its own, which the caller must end. Returns NULL if out of memory. */
static struct share_span *take_found(struct oldest *o)
{
    struct share_spans *s = &o->sp->state;

    s->wants_save = true;
    if (o->place == IN_SPAN) {
        return share_spans_cut(s, o->span, o->offset) ? o->span : NULL;
    }
    if (o->place == IN_RUN) {
        take_from_run(o);
    } else {
        share_key_remove_first(s, o->key, o->offset);
    }
    return share_spans_add(s, o->offset, o->offset, 0);
}

static bool is_job(const struct oldest *o)
{
    return o->decision.action != SHARE_SKIP && o->decision.action != SHARE_FILTER;
}

static void end_found(struct oldest *o)
{
    struct share_spans *s = &o->sp->state;
    struct share_span *span = take_found(o);

    if (span == NULL) {
        return;
    }
    s->dropped_in = s->generation;
    if (!is_job(o)) {
        s->outcomes[SHARE_FILTERED] += o->decision.action == SHARE_FILTER;
        o->sp->passed++;
        share_spans_finish(s, span);
    } else if (o->decision.expires_ms <= o->now_ms) {
        share_spans_give_up(s, span, SHARE_CAUSE_EXPIRED);
    } else if (span_is_exhausted(s, span)) {
        share_spans_give_up(s, span, SHARE_CAUSE_EXHAUSTED);
    } else if (o->sp->partition->settings.queue.overflow == OVERFLOW_DEAD_LETTER) {
        share_spans_give_up(s, span, SHARE_CAUSE_OVERFLOW);
    } else {
        s->outcomes[SHARE_OVERFLOWED]++;
        share_spans_finish(s, span);
    }
}

static bool may_continue(const struct share_partition *sp)
{
    return sp->reader.work < WORK_MAX && share_may_work(sp);
}

/* `e` is OK if work is left. */
static bool end_search(struct share_partition *sp, enum err e)
{
    share_reader_release(&sp->reader);
    if (e == OK) {
        share_partition_sweep_within(sp, CONTINUE_US);
    } else if (e != ERR_NOT_FOUND) {
        share_partition_plan_sweep(sp);
    }
    return e == ERR_AGAIN;
}

static bool is_left(const struct job_excess *x)
{
    return (x->jobs > 0 || x->bytes > 0) && x->jobs_max > 0;
}

static void subtract_found(const struct oldest *o, struct job_excess *x)
{
    if (is_job(o) && o->decision.due_ms <= o->now_ms) {
        *x = (struct job_excess){x->jobs - 1, x->bytes - o->bytes, x->jobs_max - 1};
    }
}

static enum err drop_one(struct oldest *o, struct job_excess *excess)
{
    TRY(find_waiting(o));
    TRY(read_found(o));
    if (o->place == IN_POSTPONED && o->key == NULL) {
        return OK;
    }
    subtract_found(o, excess); /* a job behind a delayed one no longer counts either */
    if (o->place == IN_RUN && !o->is_released &&
        share_schedule_wants(o->sp, &o->decision, o->now_ms)) {
        share_schedule_add(o->sp, o->offset, &o->decision);
        o->sp->has_skipped = true;
        take_from_run(o);
        return OK;
    }
    if (o->decision.due_ms > o->now_ms) { /* the rest of the sweep delays it */
        return ERR_NOT_FOUND;
    }
    end_found(o);
    return OK;
}

/* The excess is a lower bound, so the next sweep may find more. */
bool oldest_jobs_drop(struct share_partition *sp, struct job_excess excess)
{
    if (!is_left(&excess)) {
        return false;
    }
    struct oldest o = search_of(sp);
    enum err e = OK;

    while (e == OK && is_left(&excess) && may_continue(sp)) {
        e = drop_one(&o, &excess);
    }
    return end_search(sp, e);
}

static int64_t review_pause_ms(const struct share_partition *sp)
{
    return 1 + (int64_t)sp->state.keys.all.len / KEYS_PER_MS;
}

void oldest_jobs_review_soon(struct share_partition *sp)
{
    share_partition_sweep_within(sp, (uint64_t)review_pause_ms(sp) * US_PER_MS);
}

/* True if every earlier job of the key is finished or dead, so that the letter of its next deferred job is in order. */
static bool may_expire_next(const struct share_key *key)
{
    for (const struct share_span *span = key->spans; span != NULL; span = span->key_next) {
        if (span->state != SHARE_RECORD_DEAD) {
            return false;
        }
    }
    return key->is_marked && key->deferred > 0;
}

/* Gives many jobs of a key their dead letters in one commit. One per commit can be slower than the producers, and the key's next job
 * would then always have expired. */
static enum err expire_in_order(struct oldest *o)
{
    struct share_partition *sp = o->sp;
    int64_t from = INT64_MAX, last = NO_OFFSET, keys_left = 0;

    map_for_each(&sp->state.keys.all, link)
    {
        struct share_key *key = CONTAINER_OF(link, struct share_key, link);

        key->may_expire = may_expire_next(key);
        if (key->may_expire) {
            keys_left++;
            from = MIN(from, share_key_first(key));
            last = MAX(last, key->last);
        }
    }
    o->place = IN_POSTPONED;
    o->span = NULL;
    while (keys_left > 0 && from <= last && may_continue(sp) && share_may_take_new(sp)) {
        o->offset = offset_set_next(&sp->state.postponed, from);
        TRY(read_found(o));
        from = o->offset + 1;
        if (o->key == NULL || !o->key->may_expire) {
            continue;
        }
        if (is_job(o) && o->decision.expires_ms > o->now_ms) {
            sp->head_expires_ms = MIN(sp->head_expires_ms,
                                      MAX(o->decision.expires_ms, o->now_ms + review_pause_ms(sp)));
            o->key->may_expire = false;
            keys_left--;
        } else {
            end_found(o);
        }
    }
    return may_continue(sp) ? ERR_NOT_FOUND : OK;
}

static enum err review_one(struct oldest *o)
{
    struct share_partition *sp = o->sp;
    const struct share_decision *v = &o->decision;
    const bool may_expire = !share_keeps_expired(&sp->settings);

    find_blocked(o);
    TRY(read_found(o));
    if (o->place == IN_POSTPONED && o->key == NULL) {
        return OK;
    }
    if (!is_job(o) || (may_expire && v->expires_ms <= o->now_ms)) {
        end_found(o);
        return OK;
    }
    if (v->ready_ms > 0 && (sp->oldest_ready_ms == 0 || v->ready_ms < sp->oldest_ready_ms)) {
        sp->oldest_ready_ms = v->ready_ms;
    }
    if (v->expires_ms <= o->now_ms) {
        return expire_in_order(o);
    }
    sp->head_expires_ms = MIN(sp->head_expires_ms, v->expires_ms);
    /* A job with its own expiry can expire before older ones. */
    return !may_expire && sp->state.outcomes[SHARE_EXPIRED] > 0 && dead_letters_are_moving(sp)
               ? expire_in_order(o)
               : ERR_NOT_FOUND;
}

bool oldest_jobs_review_blocked(struct share_partition *sp)
{
    const int64_t before = sp->state.keys.deferred + sp->state.records[SHARE_RECORD_QUEUED];

    if (before == 0) {
        return false;
    }
    struct oldest o = search_of(sp);
    enum err e = OK;

    while (e == OK && may_continue(sp)) {
        e = review_one(&o);
    }
    /* Another search would read the same scheduled records again. */
    const bool is_stuck =
        e == OK && before == sp->state.keys.deferred + sp->state.records[SHARE_RECORD_QUEUED];

    return end_search(sp, is_stuck ? ERR_NOT_FOUND : e);
}

/* broker/queues/share_spans.c: spans and their transitions.
 *
 * Each span is in two ordered sets: by offset, and in the set of its state. So every step takes logarithmic time in the number of
 * spans, whatever the number of records. A span's first offset never changes, because that is the key of its stored entry.
 */
#include "broker/queues/share_spans.h"

#include "base/backoff.h"
#include "base/mem.h"
#include "broker/queues/share_format.h"
#include "broker/queues/share_holders.h"
#include "broker/queues/share_keys.h"

#include <stdio.h>

enum {
    JITTER_PERCENT = 20,
    UNLIMITED_PAUSE_MS = 10,
    RECEIPT_HISTORY_BYTES_MAX = 512, /* thousands of receipts can end within one save */
    REMOVED_BYTES_MAX = 256 << 20,
    TRIM_STEP_OFFSETS = 64 * OFFSET_PAGE_OFFSETS
};

/* Why an attempt ended without success. */
enum failure { FAILURE_RELEASED, FAILURE_TIMED_OUT, FAILURE_CLOSED };

static struct share_span *span_by_offset(struct ordered_node *node)
{
    return node == NULL ? NULL : CONTAINER_OF(node, struct share_span, by_offset);
}

static struct share_span *span_by_state(struct ordered_node *node)
{
    return node == NULL ? NULL : CONTAINER_OF(node, struct share_span, by_state);
}

static void *allocate(struct share_spans *s, size_t bytes)
{
    void *at = mem_counted_alloc(s->memory, bytes);

    s->failed = s->failed || at == NULL;
    return at;
}

/* ---- spans ---- */

static void count(struct share_spans *s, const struct share_span *span, int64_t records)
{
    s->records[span->state] += records;
    s->failing += span_is_failing(span) ? records : 0;
    if (span->state == SHARE_RECORD_WAITING && span->delivery_count == 0) {
        s->delayed += records;
    }
}

static void enter_state(struct share_spans *s, struct share_span *span)
{
    /* A span without attempts left needs no worker, so it does not wait for a turn. During a load, the delivery limit is unknown. */
    if (span->state == SHARE_RECORD_AVAILABLE && span->delivery_count >= SHARE_FAILING_ATTEMPTS &&
        (s->settings->delivery_limit == 0 || !span_is_exhausted(s, span))) {
        span->by_state.major = SHARE_FAILING_ORDER - span->priority;
    }
    span->by_state.minor = span_first(span);
    ordered_add(&s->by_state[span->state], &span->by_state);
    count(s, span, span_size(span));
}

static void leave_state(struct share_spans *s, struct share_span *span)
{
    ordered_remove(&s->by_state[span->state], &span->by_state);
    count(s, span, -span_size(span));
    if (span->member != NULL) {
        share_holder_give_back(s, span);
    }
}

static void mark_unsaved(struct share_spans *s, struct share_span *span)
{
    if (!list_linked(&span->unsaved)) {
        list_add_last(&s->unsaved, &span->unsaved);
    }
}

static void span_free(struct share_spans *s, struct share_span *span)
{
    leave_state(s, span);
    ordered_remove(&s->spans, &span->by_offset);
    if (list_linked(&span->unsaved)) {
        list_remove(&s->unsaved, &span->unsaved);
    }
    mem_counted_free(span->history);
    mem_counted_free(span);
}

void share_spans_init(struct share_spans *s, const struct share_settings *settings, size_t *memory,
                      uint64_t seed)
{
    *s = (struct share_spans){.settings = settings, .seed = seed, .generation = 1};
    s->memory = s->postponed.memory = s->ahead.memory = memory;
    buf_init(&s->removed, REMOVED_BYTES_MAX);
}

void share_spans_deinit(struct share_spans *s)
{
    while (s->spans.root != NULL) {
        span_free(s, span_by_offset(s->spans.root));
    }
    share_keys_deinit(s);
    offset_set_deinit(&s->postponed);
    offset_set_deinit(&s->ahead);
    map_deinit(&s->members);
    buf_deinit(&s->removed);
}

struct share_span *share_spans_from(const struct share_spans *s, int64_t offset)
{
    struct share_span *span = span_by_offset(ordered_floor(&s->spans, offset));

    return span != NULL && span->last >= offset ? span
                                                : span_by_offset(ordered_above(&s->spans, offset));
}

struct share_span *share_spans_next(const struct share_spans *s, enum share_record_state state)
{
    return span_by_state(ordered_first(&s->by_state[state]));
}

struct share_span *share_spans_after(const struct share_spans *s, const struct share_span *span)
{
    return span_by_state(ordered_next(&s->by_state[span->state], &span->by_state));
}

int64_t share_spans_lowest(const struct share_spans *s)
{
    const struct ordered_node *first = ordered_first(&s->spans);
    int64_t without_span = MIN(share_keys_lowest(s), offset_set_next(&s->postponed, 0));

    return MIN(first == NULL ? INT64_MAX : first->major, without_span);
}

struct share_span *share_spans_add(struct share_spans *s, int64_t first, int64_t last, int priority)
{
    struct share_span *span = allocate(s, sizeof(*span));

    if (span == NULL) {
        return NULL;
    }
    ASSERT(first >= 0 && first <= last);
    ASSERT_SLOW(share_spans_from(s, first) == NULL ||
                span_first(share_spans_from(s, first)) > last);
    span->by_offset.major = first;
    span->last = last;
    span->priority = (uint8_t)priority;
    span->by_state.major = -priority;
    ordered_add(&s->spans, &span->by_offset);
    enter_state(s, span);
    mark_unsaved(s, span);
    return span;
}

bool share_spans_cut(struct share_spans *s, struct share_span *span, int64_t last)
{
    if (span->last <= last) {
        return true;
    }
    size_t history_bytes = span->history == NULL ? 0 : strlen(span->history) + 1;
    char *history = history_bytes == 0 ? NULL : allocate(s, history_bytes);
    struct share_span *rest = s->failed ? NULL : allocate(s, sizeof(*rest));

    ASSERT(last >= span_first(span) && span->key == NULL);
    if (rest == NULL) {
        mem_counted_free(history);
        return false;
    }
    *rest = *span;
    rest->by_offset.major = last + 1;
    rest->unsaved = rest->held = (struct list_link){0};
    rest->has_entry = false;
    rest->history = history == NULL ? NULL : memcpy(history, span->history, history_bytes);
    if (rest->member != NULL) {
        list_add_last(&rest->member->spans, &rest->held);
    }
    count(s, span, -span_size(rest));
    span->last = last;
    ordered_add(&s->spans, &rest->by_offset);
    enter_state(s, rest);
    mark_unsaved(s, span);
    mark_unsaved(s, rest);
    return true;
}

void share_spans_move(struct share_spans *s, struct share_span *span, enum share_record_state state,
                      int64_t order)
{
    leave_state(s, span);
    span->state = (uint8_t)state;
    span->by_state.major = order;
    enter_state(s, span);
}

void share_spans_count_delivery(struct share_spans *s, struct share_span *span)
{
    span->delivery_count = (int16_t)MIN(span->delivery_count + 1, INT16_MAX);
    if (span->first_size == 0) {
        span->first_size = (int32_t)MIN(span_size(span), INT32_MAX);
    }
    s->outcomes[SHARE_DELIVERED] += (uint64_t)span_size(span);
}

void share_spans_lock(struct share_spans *s, struct share_span *span,
                      const struct share_holder *holder)
{
    ASSERT(span->state == SHARE_RECORD_AVAILABLE);
    share_spans_move(s, span, SHARE_RECORD_LOCKED, holder->now_ms + s->settings->lock_ms);
    if (share_holder_take(s, span, (struct share_holder_name){holder->member, false},
                          holder->client_id)) {
        share_spans_count_delivery(s, span);
    } else {
        share_spans_move(s, span, SHARE_RECORD_AVAILABLE, -span->priority);
    }
}

void share_spans_extend(struct share_spans *s, struct share_span *span, int64_t last)
{
    ASSERT(span_is_held(span) && !span->has_entry && span->key == NULL);
    count(s, span, last - span->last);
    s->outcomes[SHARE_DELIVERED] += (uint64_t)(last - span->last);
    span->last = last;
    span->first_size = (int32_t)MIN(span_size(span), INT32_MAX);
}

void share_spans_save_soon(struct share_spans *s, struct share_span *span)
{
    mark_unsaved(s, span);
    s->wants_save = true;
}

void share_spans_change(struct share_spans *s, struct share_span *span,
                        enum share_record_state state, int64_t order)
{
    share_spans_move(s, span, state, order);
    share_spans_save_soon(s, span);
    if (span->key != NULL) {
        share_key_arrange(s, span->key);
    }
}

static void set_deadline(struct share_spans *s, struct share_span *span, int64_t deadline_ms)
{
    ordered_remove(&s->by_state[span->state], &span->by_state);
    span->by_state.major = deadline_ms;
    ordered_add(&s->by_state[span->state], &span->by_state);
}

void share_spans_hide(struct share_spans *s, struct share_span *span, int64_t until_ms)
{
    if (span->state == SHARE_RECORD_HIDDEN) {
        set_deadline(s, span, until_ms);
        share_spans_save_soon(s, span);
    } else {
        share_spans_change(s, span, SHARE_RECORD_HIDDEN, until_ms);
    }
}

void share_spans_delay(struct share_spans *s, struct share_span *span, int64_t due_ms)
{
    share_spans_change(s, span, SHARE_RECORD_WAITING, due_ms);
}

void share_spans_finish(struct share_spans *s, struct share_span *span)
{
    if (span->has_entry) {
        share_format_remove(s, (uint64_t)span_first(span));
    }
    if (span->key != NULL) {
        share_key_free(s, span);
    }
    span_free(s, span);
    s->wants_save = true;
}

void share_spans_give_up(struct share_spans *s, struct share_span *span, enum share_cause cause)
{
    static const enum share_outcome outcomes[] = {[SHARE_CAUSE_REJECTED] = SHARE_REJECTED,
                                                  [SHARE_CAUSE_EXHAUSTED] = SHARE_EXHAUSTED,
                                                  [SHARE_CAUSE_EXPIRED] = SHARE_EXPIRED,
                                                  [SHARE_CAUSE_OVERFLOW] = SHARE_OVERFLOWED};

    s->outcomes[outcomes[cause]] += (uint64_t)span_size(span);
    if (span->key == NULL) {
        s->dropped_in = s->generation;
    }
    if (cause == SHARE_CAUSE_EXPIRED ? !share_keeps_expired(s->settings)
                                     : s->settings->dead_letter_topic.len == 0) {
        s->outcomes[SHARE_DISCARDED] += (uint64_t)span_size(span);
        share_spans_finish(s, span);
        return;
    }
    span->cause = (uint8_t)cause;
    share_spans_change(s, span, SHARE_RECORD_DEAD, s->generation);
}

void share_spans_drop(struct share_spans *s, struct share_span *span)
{
    s->outcomes[SHARE_REMOVED] += (uint64_t)span_size(span);
    if (span->delivery_count > 0 && share_keeps_expired(s->settings)) {
        span->cause = SHARE_CAUSE_EXPIRED;
        share_spans_change(s, span, SHARE_RECORD_DEAD, s->generation);
    } else {
        share_spans_finish(s, span);
    }
}

/* ---- failed attempts ---- */

/* Adds a failed attempt to the span's history. The history appears only in dead letters that contain a copy of the record. */
static void add_history(struct share_spans *s, struct share_span *span, int64_t wall_ms,
                        const char *outcome)
{
    if (s->settings->dead_letter_topic.len == 0 || !s->settings->dead_letter_copy) {
        return;
    }
    char text[SHARE_HISTORY_BYTES_MAX + 1];
    int len =
        snprintf(text, sizeof(text), "%s%s%" PRId64 " %s %s",
                 span->history == NULL ? "" : span->history, span->history == NULL ? "" : ", ",
                 wall_ms, span->member == NULL ? "-" : span->member->client_id, outcome);
    int max = span->first_received_ms != 0 ? RECEIPT_HISTORY_BYTES_MAX : SHARE_HISTORY_BYTES_MAX;
    char *history = len > max ? NULL : allocate(s, (size_t)len + 1);

    if (history != NULL) {
        mem_counted_free(span->history);
        span->history = memcpy(history, text, (size_t)len + 1);
    }
}

static int64_t backoff_ms(struct share_spans *s, int attempt)
{
    int64_t max = MAX(s->settings->backoff_max_ms, s->settings->backoff_ms);
    int64_t ms = (int64_t)backoff((uint64_t)s->settings->backoff_ms, (uint64_t)max, attempt - 1);

    return ms + (int64_t)(map_hash_u64(s->random++, s->seed) %
                          (uint64_t)(ms * JITTER_PERCENT / 100 + 1));
}

static void retry(struct share_spans *s, struct share_span *span, enum failure why, int64_t wall_ms)
{
    static const char *const words[] = {[FAILURE_RELEASED] = "released",
                                        [FAILURE_TIMED_OUT] = "timed-out",
                                        [FAILURE_CLOSED] = "closed"};

    add_history(s, span, wall_ms, words[why]);
    s->outcomes[why == FAILURE_TIMED_OUT ? SHARE_TIMED_OUT : SHARE_RELEASED] +=
        (uint64_t)span_size(span);
    bool is_at_limit = span->delivery_count >= s->settings->delivery_limit;
    bool had_receipt = span->first_received_ms != 0 && !span_has_member(span);

    if (is_at_limit && !s->settings->is_unlimited && !had_receipt) {
        share_spans_give_up(s, span, SHARE_CAUSE_EXHAUSTED);
    } else if (why != FAILURE_CLOSED && s->settings->backoff_ms > 0) {
        /* The clock is rounded down, so one more millisecond keeps the retry from being early. */
        share_spans_change(s, span, SHARE_RECORD_WAITING,
                           wall_ms + backoff_ms(s, span->delivery_count) + 1);
    } else if (is_at_limit && span_has_member(span) && !s->settings->is_subscription) {
        /* Without a pause, a record that always fails would keep its worker and this core busy.
         * Receipts and SNS subscriptions get no pause, because they set their own delay. A
         * subscription's later records would also overtake this record during a pause. */
        share_spans_change(s, span, SHARE_RECORD_WAITING, wall_ms + UNLIMITED_PAUSE_MS);
    } else {
        share_spans_change(s, span, SHARE_RECORD_AVAILABLE, -span->priority);
    }
}

void share_spans_release(struct share_spans *s, struct share_span *span, int64_t wall_ms)
{
    retry(s, span, FAILURE_RELEASED, wall_ms);
}

/* ---- timeouts, retention and truncation ---- */

/* Very many stored locks can end at once. They may fill only half of a save, to leave room for receives. */
struct share_span *share_spans_next_to_show(const struct share_spans *s)
{
    struct share_span *span = share_spans_next(s, SHARE_RECORD_HIDDEN);

    return span != NULL && share_format_pending(s) < SHARE_PENDING_MAX / 2 ? span : NULL;
}

void share_spans_advance(struct share_spans *s, struct share_time now, int max)
{
    struct share_span *span;

    while (max > 0 && (span = share_spans_next(s, SHARE_RECORD_WAITING)) != NULL &&
           span->by_state.major <= now.wall_ms) {
        share_spans_move(s, span, SHARE_RECORD_AVAILABLE, -span->priority);
        if (span->key != NULL) {
            share_key_arrange(s, span->key);
        }
        max--;
    }
    while (max > 0 && (span = share_spans_next_to_show(s)) != NULL &&
           span->by_state.major <= now.monotonic_ms) {
        retry(s, span, FAILURE_TIMED_OUT, now.wall_ms);
        max--;
    }
    while (max > 0 && (span = share_spans_next(s, SHARE_RECORD_LOCKED)) != NULL &&
           span->by_state.major < now.monotonic_ms) {
        retry(s, span, FAILURE_TIMED_OUT, now.wall_ms);
        max--;
    }
}

static void trim_postponed(struct share_spans *s, int64_t log_start)
{
    for (int64_t first; (first = offset_set_next(&s->postponed, 0)) < log_start;) {
        if (share_format_pending(s) >= SHARE_PENDING_MAX) {
            s->needs_trim = true;
            return;
        }
        s->outcomes[SHARE_REMOVED] += (uint64_t)offset_set_remove(
            &s->postponed, first, MIN(first + TRIM_STEP_OFFSETS, log_start));
        s->schedule_is_outdated = s->wants_save = true;
    }
}

void share_spans_trim(struct share_spans *s, int64_t log_start)
{
    struct share_span *span = share_spans_from(s, 0);

    s->needs_trim = false;
    s->log_start = log_start;
    trim_postponed(s, log_start);
    while (span != NULL && span_first(span) < log_start) {
        bool goes = !span_is_held(span) && span->state != SHARE_RECORD_DEAD;

        if (goes && share_format_pending(s) >= SHARE_PENDING_MAX) {
            s->needs_trim = true;
            return;
        }
        if (goes && !share_spans_cut(s, span, log_start - 1)) {
            return;
        }
        int64_t next = span->last + 1;

        if (goes) {
            share_spans_drop(s, span);
        }
        span = share_spans_from(s, next);
    }
}

void share_spans_truncate(struct share_spans *s, int64_t end)
{
    struct share_span *span = share_spans_from(s, end);

    if (span != NULL && span_first(span) < end && !share_spans_cut(s, span, end - 1)) {
        return;
    }
    while ((span = share_spans_from(s, end)) != NULL) {
        share_spans_finish(s, span);
    }
    share_keys_truncate(s, end);
    (void)offset_set_remove(&s->postponed, end, INT64_MAX);
    (void)offset_set_remove(&s->ahead, end, INT64_MAX);
    s->schedule_is_outdated = s->wants_save = true;
}

void share_spans_committed(struct share_spans *s, int64_t generation)
{
    s->committed = generation;
    share_keys_committed(s);
}

/* ---- acknowledgements ---- */

static const char *check_ack(const struct share_spans *s, const struct share_member *member,
                             const struct share_ack *ack, int64_t start_offset)
{
    if (!s->settings->may_renew &&
        memchr(ack->types, SHARE_ACK_RENEW, (size_t)ack->type_count) != NULL) {
        return "The group does not allow renewing locks (share.renew.acknowledge.enable)";
    }
    for (int64_t offset = MAX(ack->first_offset, start_offset); offset <= ack->last_offset;) {
        const struct share_span *span = share_spans_from(s, offset);

        if (span == NULL || span_first(span) > offset || !span_is_held(span)) {
            return "The record is not acquired; its lock may have expired";
        }
        if (member == NULL || span->member != member) {
            return "The record is acquired by another member";
        }
        offset = span->last + 1;
    }
    return NULL;
}

static void settle(struct share_spans *s, struct share_span *span, enum share_ack_type type,
                   struct share_time now)
{
    switch (type) {
    case SHARE_ACK_ACCEPT:
        s->outcomes[SHARE_ACCEPTED] += (uint64_t)span_size(span);
        share_spans_finish(s, span);
        break;
    case SHARE_ACK_GAP:
        share_spans_finish(s, span);
        break;
    case SHARE_ACK_RELEASE:
        retry(s, span, FAILURE_RELEASED, now.wall_ms);
        break;
    case SHARE_ACK_REJECT:
        add_history(s, span, now.wall_ms, "rejected");
        share_spans_give_up(s, span, SHARE_CAUSE_REJECTED);
        break;
    case SHARE_ACK_RENEW:
        if (span->state == SHARE_RECORD_HIDDEN) {
            share_spans_hide(s, span, share_hidden_until(now.monotonic_ms, s->settings->lock_ms));
        } else {
            set_deadline(s, span, now.monotonic_ms + s->settings->lock_ms);
        }
        break;
    }
}

/* The last offset up to `limit` that has the same type as `offset`. */
static int64_t same_type_until(const struct share_ack *ack, int64_t offset, int64_t limit)
{
    if (ack->type_count == 1) {
        return limit;
    }
    const int8_t *type = &ack->types[offset - ack->first_offset];

    for (; offset < limit && type[1] == type[0]; type++) {
        offset++;
    }
    return offset;
}

static void apply_ack(struct share_spans *s, struct bytes member, const struct share_ack *ack,
                      struct share_time now)
{
    struct share_span *span;

    for (int64_t offset = ack->first_offset; !s->failed && offset <= ack->last_offset &&
                                             (span = share_spans_from(s, offset)) != NULL &&
                                             span_first(span) <= ack->last_offset;) {
        if (span->member == NULL ||
            !share_holder_is(span->member, (struct share_holder_name){member, false})) {
            offset =
                span->last +
                1; /* the member does not hold this span, so it must be below the start offset */
        } else if (span_first(span) < offset) {
            (void)share_spans_cut(s, span, offset - 1);
        } else {
            int64_t first = span_first(span);
            int64_t last = same_type_until(ack, first, MIN(span->last, ack->last_offset));
            int8_t type = ack->types[ack->type_count == 1 ? 0 : first - ack->first_offset];

            if (share_spans_cut(s, span, last)) {
                settle(s, span, (enum share_ack_type)type, now);
            }
            offset = last + 1;
        }
    }
}

enum kafka_error share_spans_acknowledge(struct share_spans *s, const struct share_acks *acks,
                                         struct share_time now, const char **message)
{
    const struct share_member *member =
        share_holder_find(s, (struct share_holder_name){acks->member, false});

    for (int32_t i = 0; i < acks->count; i++) {
        *message = check_ack(s, member, &acks->at[i], acks->start_offset);
        if (*message != NULL) {
            return KAFKA_INVALID_RECORD_STATE;
        }
    }
    for (int32_t i = 0; i < acks->count; i++) {
        apply_ack(s, acks->member, &acks->at[i], now);
    }
    return KAFKA_NONE;
}

void share_spans_release_all(struct share_spans *s, struct bytes member, uint32_t session,
                             bool is_superseded, struct share_time now)
{
    const struct share_member *m = share_holder_find(s, (struct share_holder_name){member, false});
    struct list_link *link = m == NULL ? NULL : list_first(&m->spans);

    /* Count down, because the member is freed with its last lock. */
    for (size_t left = m == NULL ? 0 : m->spans.len; left > 0; left--) {
        struct share_span *span = share_holder_span(link);
        bool is_later = span->session == 0 ? is_superseded : (int32_t)(span->session - session) > 0;

        link = list_next(&m->spans, link);
        if (!is_later) {
            retry(s, span, FAILURE_CLOSED, now.wall_ms);
        }
    }
}

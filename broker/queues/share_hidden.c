/* broker/queues/share_hidden.c: hides spans, and decides what a receipt may do to its record.
 *
 * check() has the rules, and changes nothing. A receipt that passes it first ends the attempt id of its receive, so the spans of an
 * attempt are never split and always have the same deadline.
 */
#include "broker/queues/share_hidden.h"

/* Lets a client request the maximum visibility timeout right after its receive, although some time has passed. */
enum { HIDE_TOLERANCE_MS = 1000 };

static struct share_member *attempt_find(const struct share_spans *s, struct bytes id)
{
    return share_holder_find(s, (struct share_holder_name){id, true});
}

void share_hidden_lock(struct share_spans *s, struct share_span *span,
                       const struct share_hiding *hiding)
{
    struct share_holder_name name = {hiding->holder, hiding->is_receipt};

    ASSERT(span->state == SHARE_RECORD_AVAILABLE);
    share_spans_hide(s, span, share_hidden_until(hiding->now_ms, hiding->hide_ms));
    share_spans_count_delivery(s, span);
    if (hiding->is_receipt) {
        span->received_ms = hiding->now_ms;
        span->first_received_ms =
            span->first_received_ms == 0 ? MAX(hiding->wall_ms, 1) : span->first_received_ms;
    }
    if (!hiding->is_receipt || hiding->holder.len > 0) {
        (void)share_holder_take(s, span, name, hiding->client_id);
    }
}

void share_hidden_undo(struct share_spans *s, struct share_span *span)
{
    ASSERT(span_is_held(span) && span->delivery_count > 0);
    span->delivery_count--;
    if (span->delivery_count == 0) {
        span->first_received_ms = span->received_ms = 0;
    }
    share_spans_change(s, span, SHARE_RECORD_AVAILABLE, -span->priority);
}

/* ---- repeated receives ---- */

static void forget(struct share_spans *s, struct share_member *attempt)
{
    /* Count down, because the attempt is freed with its last span. */
    for (size_t left = attempt == NULL ? 0 : attempt->spans.len; left > 0; left--) {
        struct share_span *span = share_holder_span(list_first(&attempt->spans));

        share_holder_give_back(s, span);
        share_spans_save_soon(s, span);
    }
}

void share_hidden_forget(struct share_spans *s, struct bytes attempt_id)
{
    forget(s, attempt_find(s, attempt_id));
}

static void insert_sorted(int64_t *offsets, int count, int64_t offset)
{
    for (; count > 0 && offsets[count - 1] > offset; count--) {
        offsets[count] = offsets[count - 1];
    }
    offsets[count] = offset;
}

int share_hidden_attempt(struct share_spans *s, struct bytes attempt_id, int64_t now_ms,
                         int64_t offsets[SHARE_ATTEMPT_RECORDS_MAX])
{
    struct share_member *attempt = attempt_find(s, attempt_id);
    int count = 0;

    if (attempt == NULL) {
        return 0;
    }
    list_for_each (&attempt->spans, link) {
        const struct share_span *span = share_holder_span(link);

        if (now_ms - span->received_ms > SHARE_ATTEMPT_MS || span->by_state.major <= now_ms ||
            span_size(span) > SHARE_ATTEMPT_RECORDS_MAX - count) {
            forget(s, attempt);
            return 0;
        }
        for (int64_t offset = span_first(span); offset <= span->last; offset++) {
            insert_sorted(offsets, count++, offset);
        }
    }
    return count;
}

void share_hidden_repeat(struct share_spans *s, struct bytes attempt_id, int64_t now_ms,
                         int64_t hide_ms)
{
    struct share_member *attempt = attempt_find(s, attempt_id);

    ASSERT(attempt != NULL);
    attempt->was_repeated = true;
    list_for_each (&attempt->spans, link) {
        share_spans_hide(s, share_holder_span(link), share_hidden_until(now_ms, hide_ms));
    }
}

/* ---- using a receipt ---- */

/* Decides whether the receipt may act on the span that has its record. */
static enum share_receipt_result check(const struct share_spans *s, const struct share_span *span,
                                       const struct share_receipt *r, int64_t now_ms)
{
    bool is_ordered = s->settings->key_order || span->key != NULL;
    bool is_newest = r->delivery_count == span->delivery_count && !span_has_member(span);
    bool is_current =
        is_newest && span->state == SHARE_RECORD_HIDDEN && span->by_state.major > now_ms;
    bool hides = r->action == SHARE_RECEIPT_HIDE;

    if (span->first_received_ms == 0 || r->delivery_count > span->delivery_count) {
        return SHARE_RECEIPT_INVALID;
    }
    if (span->state == SHARE_RECORD_DEAD) {
        return is_ordered ? SHARE_RECEIPT_EXPIRED : SHARE_RECEIPT_GONE;
    }
    /* Ending an attempt that has ended already changes nothing, so a repeated request succeeds. */
    if (hides && r->hide_ms == 0 && is_newest) {
        return SHARE_RECEIPT_DONE;
    }
    if (!is_current &&
        (is_ordered || r->action == SHARE_RECEIPT_UNDO || (hides && span_has_member(span)))) {
        return SHARE_RECEIPT_EXPIRED;
    }
    if (hides && r->hide_ms > 0 &&
        now_ms + r->hide_ms > span->received_ms + SHARE_HIDE_MS_MAX + HIDE_TOLERANCE_MS) {
        return SHARE_RECEIPT_TOO_LONG;
    }
    return SHARE_RECEIPT_DONE;
}

/* Does a permitted receipt change the span? */
static bool has_effect(const struct share_span *span, const struct share_receipt *r, int64_t now_ms)
{
    if (r->action != SHARE_RECEIPT_HIDE) {
        return true;
    }
    if (span->state != SHARE_RECORD_HIDDEN) {
        return r->hide_ms > 0;
    }
    return r->delivery_count == span->delivery_count ||
           share_hidden_until(now_ms, r->hide_ms) > MAX(span->by_state.major, now_ms);
}

/* Returns the record as a span of its own, or NULL if out of memory. */
static struct share_span *separate(struct share_spans *s, struct share_span *span, int64_t offset)
{
    if (span_first(span) < offset) {
        span = share_spans_cut(s, span, offset - 1) ? share_spans_from(s, offset) : NULL;
    }
    return span != NULL && share_spans_cut(s, span, offset) ? span : NULL;
}

enum share_receipt_result
share_hidden_use(struct share_spans *s, const struct share_receipt *receipt, struct share_time now)
{
    if (receipt->offset < 0 || receipt->delivery_count < 1 || receipt->hide_ms < 0) {
        return SHARE_RECEIPT_INVALID;
    }
    struct share_span *span = share_spans_from(s, receipt->offset);

    if (span == NULL || span_first(span) > receipt->offset) {
        return SHARE_RECEIPT_GONE;
    }
    enum share_receipt_result result = check(s, span, receipt, now.monotonic_ms);

    if (result != SHARE_RECEIPT_DONE || !has_effect(span, receipt, now.monotonic_ms)) {
        return result;
    }
    forget(s, span_has_member(span) ? NULL : span->member);
    span = separate(s, span, receipt->offset);
    if (span == NULL) {
        return result;
    }
    if (receipt->action == SHARE_RECEIPT_DELETE) {
        s->outcomes[SHARE_ACCEPTED]++;
        share_spans_finish(s, span);
    } else if (receipt->action == SHARE_RECEIPT_UNDO) {
        share_hidden_undo(s, span);
    } else if (receipt->hide_ms == 0) {
        share_spans_release(s, span, now.wall_ms);
    } else {
        share_spans_hide(s, span, share_hidden_until(now.monotonic_ms, receipt->hide_ms));
    }
    return result;
}

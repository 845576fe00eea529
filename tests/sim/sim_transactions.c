/* tests/sim/sim_transactions.c: derives a log's expected transaction state from its batches.
 *
 * HOW      Each check scans all batches, without using any index.
 * START    A transaction may have begun before the first batch. It may then start at the log start or at its first remaining
 *          batch, because a reopened log has not seen the deleted ones.
 */
#include "tests/sim/sim_storage.h"

#include "protocol/batch_builder.h"
#include "tests/sim/sim_mem.h"

enum { MARKER_BYTES_MAX = 256, ABORTED_BYTES_MAX = 16 << 20 };

enum err storage_end_transaction(struct storage_host *h, int log,
                                 const struct storage_marker *marker)
{
    struct storage_log *g = &h->logs[log];
    struct model_batch b = {.base_offset = g->model.end,
                            .next_offset = g->model.end + 1,
                            .max_timestamp = marker->timestamp,
                            .epoch = marker->epoch,
                            .producer = -1,
                            .appended_us = sim_now(h->sim)};
    struct batch_end_transaction end = {.commit = marker->commit,
                                        .producer_id = 1000 + marker->producer,
                                        .timestamp_ms = marker->timestamp};
    struct buf batch;

    ASSERT(marker->producer >= STORAGE_PLAIN_PRODUCERS);
    buf_init(&batch, MARKER_BYTES_MAX);
    enum err e = batch_end_transaction_build(&batch, &end);
    if (e == OK) {
        e = storage_append_built(h, log, &b, &batch);
    }
    buf_deinit(&batch);
    return e;
}

/* ---- a log as a list ---- */

struct seen {
    int64_t offset, next_offset, producer_id;
    bool records, marker, commit; /* `records`: a transactional data batch */
};

struct seen_log {
    struct seen *at;
    size_t count;
    int64_t start; /* the first offset present */
};

static void see(struct seen_log *s, struct bytes batches)
{
    struct batch_end_transaction end;
    struct batch b;
    size_t cap = 0;

    while (batch_next(&batches, &b) == OK) {
        if (s->count == cap) {
            cap = MAX(cap * 2, (size_t)64);
            s->at = sim_resize(s->at, cap * sizeof(*s->at));
        }
        bool marker = batch_end_transaction_parse(&b, &end) == OK;
        s->at[s->count++] = (struct seen){.offset = b.header.base_offset,
                                          .next_offset = batch_next_offset(&b.header),
                                          .producer_id = b.header.producer_id,
                                          .records = batch_is_transactional(&b.header) &&
                                                     !batch_is_control(&b.header),
                                          .marker = marker,
                                          .commit = marker && end.commit};
    }
}

/* Returns the marker that ends this batch's transaction before `end`, or NULL. */
static const struct seen *marker_of(const struct seen_log *s, size_t at, int64_t end)
{
    for (size_t i = at + 1; i < s->count && s->at[i].offset < end; i++) {
        if (s->at[i].marker && s->at[i].producer_id == s->at[at].producer_id) {
            return &s->at[i];
        }
    }
    return NULL;
}

/* Computes the last stable offset from the transactions that have batches at or after `from`. */
static int64_t stable_end(const struct seen_log *s, int64_t from, int64_t committed)
{
    for (size_t i = 0; i < s->count && s->at[i].offset < committed; i++) {
        if (s->at[i].offset >= from && s->at[i].records && marker_of(s, i, committed) == NULL) {
            return s->at[i].offset;
        }
    }
    return committed;
}

static bool passes_over(const struct buf *list, const struct seen *b)
{
    for (size_t i = 0; i < list->len; i += sizeof(struct aborted_transaction)) {
        struct aborted_transaction a;

        memcpy(&a, list->at + i, sizeof(a));
        if (a.producer_id == b->producer_id && a.first_offset <= b->offset &&
            b->offset < a.last_offset) {
            return true;
        }
    }
    return false;
}

static void check_aborted(const struct transactions *t, const struct seen_log *s, int64_t end)
{
    struct buf list;

    buf_init(&list, ABORTED_BYTES_MAX);
    STORAGE_CHECK(transactions_aborted(t, s->start, end, &list) == OK, "aborted transactions");
    for (size_t i = 0; i < s->count && s->at[i].next_offset <= end; i++) {
        const struct seen *b = &s->at[i];
        const struct seen *marker = b->records ? marker_of(s, i, end) : NULL;

        STORAGE_CHECK(b->offset < s->start || marker == NULL ||
                          passes_over(&list, b) == !marker->commit,
                      "offset %" PRId64 " of producer %" PRId64 " is %s", b->offset, b->producer_id,
                      marker->commit ? "passed over" : "delivered");
    }
    buf_deinit(&list);
}

void storage_check_transactions(struct plog *l, struct bytes batches, int64_t committed)
{
    struct transactions *t = producers_transactions(plog_producers(l));
    struct seen_log s = {.start = plog_start(l)};

    see(&s, batches);
    bool whole = s.count == 0 || s.at[0].offset == 0;
    int64_t low = whole ? MAX(stable_end(&s, 0, committed), s.start) : s.start;
    int64_t high = MAX(stable_end(&s, s.start, committed), s.start);
    int64_t stable = MAX(transactions_stable_end(t, committed), s.start);

    STORAGE_CHECK(stable >= low && stable <= high,
                  "stable up to %" PRId64 ", not between %" PRId64 " and %" PRId64, stable, low,
                  high);
    check_aborted(t, &s, committed);
    sim_release(s.at);
}

/* tests/unit/transactions_test.c: a log's transaction index, against a model that scans the whole log each time. */
#include "storage/producers/transactions.h"

#include "base/mem.h"
#include "storage/producers/producers.h"
#include "storage/producers/producers_internal.h"
#include "tests/harness/test.h"

enum { LOG_MAX = 400, PRODUCERS = 6 };

enum entry_kind { RECORDS, COMMIT, ABORT };

/* One record each: an entry's index is its offset. */
struct entry {
    enum entry_kind kind;
    int64_t producer_id;
};

struct model {
    struct entry log[LOG_MAX];
    int end, committed;
    int kept; /* truncation never goes below this */
};

static struct transactions *transactions_or_die(void)
{
    struct transactions *t = NULL;

    CHECK_OK(transactions_new(5, &t));
    return t;
}

static struct batch_header header_at(int64_t offset, int64_t producer_id)
{
    return (struct batch_header){.base_offset = offset,
                                 .magic = BATCH_MAGIC,
                                 .attributes = BATCH_TRANSACTIONAL,
                                 .record_count = 1,
                                 .producer_id = producer_id};
}

static void take(struct transactions *t, const struct entry *e, int64_t offset)
{
    struct batch_header h = header_at(offset, e->producer_id);

    if (e->kind == RECORDS) {
        CHECK_OK(transactions_add(t, &h));
    } else {
        CHECK_OK(transactions_end(t, &h, e->kind == COMMIT));
    }
}

/* ---- the model ---- */

/* Returns the offset of the marker that ends this entry's transaction, or -1 if there is none before `end`. */
static int marker_of(const struct model *m, int at, int end)
{
    for (int i = at + 1; i < end; i++) {
        if (m->log[i].producer_id == m->log[at].producer_id && m->log[i].kind != RECORDS) {
            return i;
        }
    }
    return -1;
}

static int64_t stable_from(const struct model *m, int start)
{
    for (int i = start; i < m->committed; i++) {
        if (m->log[i].kind == RECORDS && marker_of(m, i, m->committed) < 0) {
            return i;
        }
    }
    return m->committed;
}

static int64_t stable_of(const struct model *m)
{
    return stable_from(m, 0);
}

static bool is_aborted(const struct model *m, int at)
{
    int marker = m->log[at].kind == RECORDS ? marker_of(m, at, m->end) : -1;

    return marker >= 0 && m->log[marker].kind == ABORT;
}

/* Uses the aborted list as a client does, and checks which records are skipped. */
static void check_aborted(const struct transactions *t, const struct model *m, int from, int end)
{
    struct buf out;

    buf_init(&out, 1 << 20);
    CHECK_OK(transactions_aborted(t, from, end, &out));
    const struct aborted_transaction *list = (const void *)out.at;
    size_t count = out.len / sizeof(*list);
    for (int i = from; i < end; i++) {
        bool passed = false;

        for (size_t k = 0; k < count; k++) {
            passed = passed ||
                     (m->log[i].kind == RECORDS && list[k].producer_id == m->log[i].producer_id &&
                      list[k].first_offset <= i && i < list[k].last_offset);
            CHECK(list[k].first_offset < end && list[k].last_offset >= from);
        }
        CHECK_EQ(passed, is_aborted(m, i));
    }
    buf_deinit(&out);
}

static void check_all(struct transactions *t, const struct model *m)
{
    int from = (int)test_random_below((uint64_t)m->end + 1);

    CHECK_EQ(transactions_stable_end(t, m->committed), stable_of(m));
    check_aborted(t, m, from, from + (int)test_random_below((uint64_t)(m->end - from) + 1));
}

/* Serializes and reloads the state, as a restart does. */
static struct transactions *again(struct transactions *t)
{
    struct transactions *next = transactions_or_die();
    struct buf first, second;

    buf_init(&first, 1 << 20);
    buf_init(&second, 1 << 20);
    CHECK_OK(transactions_write(t, &first));
    CHECK_OK(transactions_read(next, buf_view(&first)));
    CHECK_OK(transactions_write(next, &second));
    CHECK_BYTES_EQ(buf_view(&first), buf_view(&second));
    buf_deinit(&first);
    buf_deinit(&second);
    transactions_free(t);
    return next;
}

static void append_one(struct transactions *t, struct model *m)
{
    static const enum entry_kind kinds[] = {RECORDS, RECORDS, RECORDS, COMMIT, ABORT};
    struct entry *e = &m->log[m->end];

    *e = (struct entry){kinds[test_random_below(COUNT_OF(kinds))],
                        (int64_t)test_random_below(PRODUCERS)};
    take(t, e, m->end++);
}

TEST(the_last_stable_offset_and_the_aborted_records_are_what_the_log_says)
{
    for (int round = 0; round < 300; round++) {
        struct transactions *t = transactions_or_die();
        struct model m = {.end = 0};

        while (m.end < LOG_MAX) {
            uint64_t what = test_random_below(100);

            if (what < 70) {
                append_one(t, &m);
            } else if (what < 85) {
                m.committed += (int)test_random_below((uint64_t)(m.end - m.committed) + 1);
                m.kept += (int)test_random_below((uint64_t)(m.committed - m.kept) + 1);
                transactions_forget_ended(t, m.kept);
            } else if (what <
                       92) { /* truncate, possibly below what other replicas have committed */
                m.end -= (int)test_random_below((uint64_t)(m.end - m.kept) + 1);
                m.committed = MIN(m.committed, m.end);
                transactions_truncate(t, m.end);
            } else if (what < 95) {
                t = again(t);
            } else if (m.end > 0) { /* replay an entry that was already applied */
                int64_t at = (int64_t)test_random_below((uint64_t)m.end);
                take(t, &m.log[at], at);
            }
            check_all(t, &m);
        }
        transactions_free(t);
    }
}

/* Simulates a follower that resets to the leader's log start: it gets the state at that offset, and all later entries.
 * It need not know of a transaction that began earlier and has since ended, until one of its records arrives. */
static void follow_from(struct transactions *t, const struct model *m, int start)
{
    struct transactions *follower = transactions_or_die();
    struct model seen = *m;
    struct buf bytes;

    buf_init(&bytes, 1 << 20);
    CHECK_OK(transactions_write(t, &bytes));
    CHECK_OK(transactions_read(follower, buf_view(&bytes)));
    buf_deinit(&bytes);
    transactions_truncate(follower, start);
    seen.committed = start;
    for (seen.end = start; seen.end < m->end;) {
        take(follower, &m->log[seen.end], seen.end);
        seen.end++;
        seen.committed += (int)test_random_below((uint64_t)(seen.end - seen.committed) + 1);
        int64_t stable = MAX(transactions_stable_end(follower, seen.committed), start);
        CHECK(stable == MAX(stable_of(&seen), start) || stable == stable_from(&seen, start));
        check_aborted(follower, &seen, start, seen.end);
    }
    transactions_free(follower);
}

TEST(a_replica_that_begins_in_the_middle_of_the_log_shows_the_same)
{
    for (int round = 0; round < 300; round++) {
        struct transactions *t = transactions_or_die();
        struct model m = {.end = 0};

        while (m.end < 60) {
            append_one(t, &m);
            m.committed += (int)test_random_below((uint64_t)(m.end - m.committed) + 1);
            transactions_forget_ended(t, m.committed);
        }
        follow_from(t, &m, (int)test_random_below((uint64_t)m.committed + 1));
        transactions_free(t);
    }
}

TEST(aborted_transactions_go_with_the_start_of_the_log)
{
    struct transactions *t = transactions_or_die();
    struct buf out;

    buf_init(&out, 1 << 20);
    for (int i = 0; i < 100; i += 2) {
        take(t, &(struct entry){RECORDS, 1}, i);
        take(t, &(struct entry){ABORT, 1}, i + 1);
    }
    size_t before = transactions_bytes(t);
    CHECK_EQ(transactions_stable_end(t, 100), 100);
    transactions_forget_ended(t, 100);
    transactions_start_moved(t, 80);
    CHECK(transactions_bytes(t) < before);
    CHECK_OK(transactions_aborted(t, 80, 100, &out));
    CHECK_EQ(out.len, 10 * sizeof(struct aborted_transaction));
    buf_deinit(&out);
    transactions_free(t);
}

TEST(damaged_transactions_are_refused)
{
    struct transactions *t = transactions_or_die(), *next = transactions_or_die();
    struct buf b;

    buf_init(&b, 1 << 20);
    for (int i = 0; i < 30; i++) {
        take(t, &(struct entry){i % 3 == 2 ? ABORT : RECORDS, i % 7}, i);
    }
    CHECK_OK(transactions_write(t, &b));
    for (size_t len = 0; len < b.len; len++) {
        CHECK_ERR(transactions_read(next, (struct bytes){b.at, len}), ERR_CORRUPT);
        transactions_clear(next);
    }
    for (size_t at = 0; at < b.len; at++) { /* corrupt input is rejected or gives usable state */
        b.at[at] ^= 0x81;
        if (transactions_read(next, buf_view(&b)) == OK) {
            (void)transactions_stable_end(next, 20);
            transactions_forget_ended(next, 20);
            transactions_truncate(next, 3);
        }
        transactions_clear(next);
        b.at[at] ^= 0x81;
    }
    buf_deinit(&b);
    transactions_free(t);
    transactions_free(next);
}

/* ---- as part of a log's producers ---- */

struct sent {
    int64_t id;
    int16_t epoch;
    int32_t sequence;
    int64_t offset;
};

static struct batch_header batch_of(struct sent s)
{
    struct batch_header h = header_at(s.offset, s.id);

    h.producer_epoch = s.epoch;
    h.base_sequence = s.sequence;
    return h;
}

static enum producer_verdict check(const struct producers *p, struct sent s)
{
    struct batch_header h = batch_of(s);
    struct producer_duplicate d;

    return producers_check(p, &h, &d);
}

static void add(struct producers *p, struct sent s)
{
    struct batch_header h = batch_of(s);

    CHECK_OK(producers_add(p, &h, 1000));
}

static void end(struct producers *p, struct sent s, int32_t coordinator_epoch)
{
    struct batch_header h = batch_of((struct sent){s.id, s.epoch, -1, s.offset});

    CHECK_OK(producers_end(p, &h,
                           &(struct batch_end_transaction){.coordinator_epoch = coordinator_epoch,
                                                           .producer_id = s.id,
                                                           .producer_epoch = s.epoch},
                           1000));
}

static void snapshot_again(struct producers *p)
{
    struct buf first, second;

    buf_init(&first, 1 << 20);
    buf_init(&second, 1 << 20);
    CHECK_OK(producers_snapshot(p, &first));
    CHECK_OK(producers_restore(p, buf_view(&first)));
    CHECK_OK(producers_snapshot(p, &second));
    CHECK_BYTES_EQ(buf_view(&first), buf_view(&second));
    buf_deinit(&first);
    buf_deinit(&second);
}

TEST(a_marker_with_a_new_epoch_fences_the_producer_until_it_is_cut_off)
{
    struct producers *p = NULL;

    CHECK_OK(producers_new(1, &p));
    add(p, (struct sent){7, 3, 0, 0});
    end(p, (struct sent){7, 3, 0, 1}, 4); /* the producer continues in the same epoch */
    CHECK_EQ(check(p, (struct sent){7, 3, 1, 0}), PRODUCER_APPEND);
    add(p, (struct sent){7, 3, 1, 2});
    end(p, (struct sent){7, 4, 0, 3}, 5);
    for (int i = 0; i < 2; i++) {
        CHECK_EQ(check(p, (struct sent){7, 3, 2, 0}), PRODUCER_FENCED);
        CHECK_EQ(check(p, (struct sent){7, 4, 2, 0}), PRODUCER_OUT_OF_ORDER);
        CHECK_EQ(check(p, (struct sent){7, 4, 0, 0}), PRODUCER_APPEND);
        CHECK_EQ(producers_coordinator_epoch(p, 7), 5);
        CHECK_EQ(producers_check_end(
                     p, &(struct batch_end_transaction){.producer_id = 7, .producer_epoch = 3}),
                 PRODUCER_FENCED);
        snapshot_again(p);
    }
    end(p, (struct sent){7, 4, 0, 4}, 5);
    CHECK_EQ(producers_last_end(p, 7), 4);
    CHECK(producers_truncate(p, 3));
    CHECK_EQ(producers_last_end(p, 7), -1); /* another marker will take that offset */
    CHECK_EQ(transactions_begun_at(producers_transactions(p), 7), 2);
    CHECK_EQ(check(p, (struct sent){7, 3, 2, 0}), PRODUCER_APPEND);
    producers_free(p);
}

TEST(a_producer_is_not_forgotten_while_its_transaction_is_open)
{
    struct producers *p = NULL;

    CHECK_OK(producers_new(1, &p));
    for (int i = 0; i < 10; i++) {
        add(p, (struct sent){i, 0, 0, i});
    }
    CHECK_EQ(producers_count(p), 10);
    producers_expire(p, 2000, 10);
    CHECK_EQ(producers_count(p), 10);
    end(p, (struct sent){4, 0, 0, 10}, 0);
    producers_expire(p, 2000, 10);
    CHECK_EQ(producers_count(p), 9);
    producers_free(p);
}

TEST(transactions_survive_every_failed_allocation)
{
    for (uint64_t nth = 1;; nth++) {
        struct transactions *t = NULL;
        struct batch_header h = header_at(3, 1), marker = header_at(4, 1);

        mem_fail_nth(nth);
        enum err e = transactions_new(1, &t);
        if (e == OK) {
            e = transactions_add(t, &h);
        }
        if (e == OK) {
            e = transactions_end(t, &marker, false);
            CHECK_EQ(transactions_oldest(t), e == OK ? -1 : h.producer_id);
        }
        bool failed = mem_fail_nth(0) == 0;
        CHECK(e == OK || (e == ERR_NOMEM && failed));
        transactions_free(t);
        if (!failed) {
            break;
        }
        CHECK(nth < 100);
    }
}

TEST(a_truncation_of_committed_markers_reopens_aborted_transactions)
{
    static const struct entry log[] = {{RECORDS, 1}, {RECORDS, 2}, {RECORDS, 3},
                                       {ABORT, 2},   {ABORT, 3},   {ABORT, 1}};
    struct transactions *t = transactions_or_die();

    for (int i = 0; i < (int)COUNT_OF(log); i++) {
        take(t, &log[i], i);
    }
    transactions_forget_ended(t, 6);
    CHECK_OK(transactions_recall_aborted(t, transactions_aborted_list(t), 2));
    CHECK_OK(transactions_recall_aborted(t, transactions_aborted_list(t), 2));
    CHECK_EQ(transactions_stable_end(t, 6), 6);
    transactions_truncate(t, 2);
    CHECK(transactions_begun_at(t, 1) == 0 && transactions_begun_at(t, 2) == 1);
    CHECK(transactions_begun_at(t, 3) == -1 && transactions_stable_end(t, 2) == 0);
    transactions_free(t);
}

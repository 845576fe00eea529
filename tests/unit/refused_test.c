/* tests/unit/refused_test.c: after a producer's first batch to a partition is rejected, later batches cannot overtake it. */
#include "base/mem.h"
#include "storage/producers/producers.h"
#include "storage/producers/refused.h"
#include "storage/producers/retry_gap.h"
#include "tests/harness/test.h"

static struct batch_header sent(int64_t id, int16_t epoch, int32_t sequence)
{
    return (struct batch_header){
        .producer_id = id, .producer_epoch = epoch, .base_sequence = sequence, .record_count = 1};
}

static bool is_accepted(const struct producers *p, struct batch_header h)
{
    struct producer_duplicate old;

    return producers_check(p, &h, &old) == PRODUCER_APPEND;
}

static void refuse(struct producers *p, struct batch_header h)
{
    producers_refused(p, &h, 1000);
}

TEST(a_refused_first_batch_is_not_overtaken)
{
    for (int marked = 0; marked <= 1; marked++) {
        struct batch_header first = sent(7, 3, 40), marker = sent(7, 3, -1);
        struct producers *p;

        CHECK_OK(producers_new(1, &p));
        if (marked == 1) {
            CHECK_OK(producers_end(p, &marker, &(struct batch_end_transaction){0}, 1000));
        }
        CHECK(!producers_know_sequence(p, 7) && is_accepted(p, sent(7, 3, 41)));
        refuse(p, sent(7, 3, 41));
        refuse(p, first);
        refuse(p, sent(7, 3, 42));
        refuse(p, sent(7, 2, 0)); /* a late batch of an older epoch */
        CHECK(!is_accepted(p, sent(7, 3, 41)));
        CHECK(is_accepted(p, first) && is_accepted(p, sent(7, 3, 39)));
        CHECK(is_accepted(p, sent(7, 4, 0)) && is_accepted(p, sent(8, 3, 41)));
        first.base_offset = 1;
        CHECK_OK(producers_add(p, &first, 500));
        CHECK(is_accepted(p, sent(7, 3, 41)));
        producers_expire(p, 501, 1);
        CHECK(is_accepted(p, sent(7, 3, 90))); /* the rejection is forgotten */
        producers_free(p);
    }
}

TEST(refused_batches_wrap_around_expire_and_are_bounded)
{
    struct producers *p;

    CHECK_OK(producers_new(1, &p));
    refuse(p, sent(0, 0, INT32_MAX));
    CHECK(!is_accepted(p, sent(0, 0, 0)));
    for (int64_t id = 1; id <= REFUSED_MAX; id++) {
        refuse(p, sent(id, 0, 0));
    }
    CHECK(is_accepted(p, sent(0, 0, 0)) && !is_accepted(p, sent(1, 0, 1)));
    producers_expire(p, 1000, 1);
    CHECK(!is_accepted(p, sent(REFUSED_MAX, 0, 1)));
    producers_expire(p, 1001, 1);
    CHECK(is_accepted(p, sent(REFUSED_MAX, 0, 1)));
    (void)mem_fail_nth(1);
    refuse(p, sent(1, 0, 0));
    CHECK_EQ(mem_fail_nth(0), 0);
    CHECK(is_accepted(p, sent(1, 0, 1)));
    producers_free(p);
}

TEST(a_gap_waits_for_a_retry_only_soon_after_an_error)
{
    const struct batch_header stored = sent(7, 0, 0), failed = sent(7, 0, 1), next = sent(7, 0, 2),
                              last = sent(7, 0, 3), other = sent(8, 0, 2);
    struct producers *p;

    CHECK_OK(producers_new(1, &p));
    CHECK_OK(producers_add(p, &stored, 0));
    CHECK(!retry_gap_precedes(p, &next, 0));
    retry_gap_open(p, &failed, 1000);
    CHECK(retry_gap_precedes(p, &next, 2000));
    CHECK(!retry_gap_precedes(p, &failed, 2000) && !retry_gap_precedes(p, &other, 2000));
    retry_gap_open(p, &next, 20000);
    CHECK(retry_gap_precedes(p, &next, 50000));
    CHECK(!retry_gap_precedes(p, &last, 50001));
    retry_gap_open(p, &failed, 60000);
    producers_free(p);
}

TEST(every_gap_waits_for_a_retry_while_an_error_may_be_missing_from_the_table)
{
    const struct batch_header first = sent(0, 0, 1), next = sent(0, 0, 2);
    struct producers *p;

    CHECK_OK(producers_new(1, &p));
    (void)mem_fail_nth(1);
    retry_gap_open(p, &first, 1000);
    CHECK(retry_gap_precedes(p, &next, 2000) && !retry_gap_precedes(p, &next, 40000));
    for (int64_t id = 0; id <= REFUSED_MAX; id++) {
        const struct batch_header failed = sent(id, 0, 1);

        retry_gap_open(p, &failed, 50000);
    }
    CHECK(retry_gap_precedes(p, &next, 60000) && !retry_gap_precedes(p, &next, 90000));
    producers_free(p);
}

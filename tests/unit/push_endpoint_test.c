/* tests/unit/push_endpoint_test.c: when `weir share push` considers its endpoint down, and how it probes. */
#include "tools/commands/push_endpoint.h"

#include "tests/harness/test.h"

enum { CONCURRENCY = 16, NOT_SENT = -1 };

static enum share_outcome judge(struct push_endpoint *p, int64_t offset, int status,
                                uint64_t now_us)
{
    struct http_client_response response = {.status = MAX(status, 0), .sent = status != NOT_SENT};

    return push_endpoint_classify(p, &(struct consumed){.offset = offset}, &response, now_us);
}

static struct share_limits limits_at(const struct push_endpoint *p, uint64_t now_us)
{
    struct share_limits limits = {CONCURRENCY, CONCURRENCY};

    push_endpoint_limit(p, &limits, now_us);
    return limits;
}

TEST(push_endpoint_stays_up_while_one_record_fails)
{
    struct push_endpoint p = {0};

    for (int i = 0; i < 4 * PUSH_FAILED_RECORDS; i++) {
        CHECK(judge(&p, 7, i % 2 == 0 ? 500 : 0, 0) == SHARE_RELEASE);
    }
    CHECK(limits_at(&p, 0).running == CONCURRENCY);
}

TEST(push_endpoint_goes_down_when_different_records_fail)
{
    struct push_endpoint p = {0};
    uint64_t pause_us = 0;

    for (int i = 0; i < PUSH_FAILED_RECORDS; i++) {
        CHECK(!p.down && judge(&p, i, 500, 0) == SHARE_RELEASE);
    }
    CHECK(limits_at(&p, 0).running == 0 && limits_at(&p, p.resume_us).held == 1);
    for (int i = 0; i < 100; i++) {
        uint64_t now_us = p.resume_us;
        CHECK(limits_at(&p, now_us).running == 1 && judge(&p, i, 500, now_us) == SHARE_POSTPONE);
        pause_us = p.resume_us - now_us;
    }
    CHECK(pause_us == PUSH_PAUSE_MAX_MS * US_PER_MS &&
          limits_at(&p, p.resume_us).held == PUSH_PROBES_MAX);
    CHECK(judge(&p, 0, 404, p.resume_us) == SHARE_REJECT);
    CHECK(limits_at(&p, p.resume_us).running == CONCURRENCY &&
          judge(&p, 1, 500, p.resume_us) == SHARE_RELEASE);
}

TEST(push_endpoint_takes_no_more_records_while_it_is_unreachable)
{
    struct push_endpoint p = {0};

    for (int i = 0; i < CONCURRENCY; i++) {
        CHECK(judge(&p, i, NOT_SENT, 0) == SHARE_POSTPONE);
    }
    CHECK(p.resume_us == PUSH_PAUSE_FIRST_MS * US_PER_MS); /* concurrent failures count once */
    for (int i = 0; i < 100; i++) {
        CHECK(judge(&p, 0, NOT_SENT, p.resume_us) == SHARE_POSTPONE);
    }
    CHECK(limits_at(&p, p.resume_us).held == 1);
}

TEST(push_endpoint_releases_a_poison_record_after_an_outage)
{
    struct push_endpoint p = {0};

    for (int i = 0; i < CONCURRENCY; i++) {
        CHECK(judge(&p, i, 503, 0) == (i == 0 ? SHARE_RELEASE : SHARE_POSTPONE));
    }
    CHECK(judge(&p, 0, 500, p.resume_us) == SHARE_RELEASE && !p.down);
}

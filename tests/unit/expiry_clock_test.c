/* tests/unit/expiry_clock_test.c: which steps of the wall clock the guard accepts, and when. */
#include "base/expiry_clock.h"

#include "tests/harness/test.h"

static const int64_t start_ms = 1750000000000, week_ms = 7LL * 24 * 3600 * 1000;

/* Reads the clock `ms` after the start, with a wall clock that is off by `error_ms`. The result is
 * relative to the right time. */
static struct expiry_time read_at(struct expiry_clock *c, int64_t ms, int64_t error_ms)
{
    struct expiry_time t = expiry_clock_read(c, (uint64_t)ms * 1000, start_ms + ms + error_ms);

    t.earliest_ms -= start_ms + ms;
    t.latest_ms -= start_ms + ms;
    return t;
}

TEST(a_small_step_of_the_clock_is_accepted_at_once)
{
    struct expiry_clock c = {0};

    CHECK_EQ(read_at(&c, 0, 0).earliest_ms, 0);
    CHECK_EQ(read_at(&c, 1, EXPIRY_STEP_MS).earliest_ms, EXPIRY_STEP_MS);
    CHECK_EQ(read_at(&c, 2, 0).latest_ms, 0);
}

TEST(a_large_step_of_the_clock_is_accepted_when_it_has_held)
{
    const int64_t steps_ms[] = {EXPIRY_STEP_MS + 1, week_ms, -EXPIRY_STEP_MS - 1, -week_ms};

    for (size_t i = 0; i < COUNT_OF(steps_ms); i++) {
        int64_t step_ms = steps_ms[i];
        int64_t hold_ms = step_ms > 0 ? EXPIRY_FORWARD_HOLD_MS : EXPIRY_BACKWARD_HOLD_MS;
        struct expiry_clock c = {0};

        (void)read_at(&c, 0, 0);
        (void)read_at(&c, 1, step_ms);
        struct expiry_time t = read_at(&c, hold_ms, step_ms);
        CHECK(t.earliest_ms == MIN(step_ms, 0) && t.latest_ms == MAX(step_ms, 0) && !t.steady);
        t = read_at(&c, hold_ms + 1, step_ms);
        CHECK(t.earliest_ms == step_ms && t.latest_ms == step_ms && t.steady);
    }
}

TEST(a_clock_that_keeps_stepping_is_never_accepted)
{
    struct expiry_clock c = {0};

    (void)read_at(&c, 0, 0);
    for (int64_t i = 1; i < 10; i++) {
        CHECK_EQ(read_at(&c, i * EXPIRY_FORWARD_HOLD_MS, i * week_ms).earliest_ms, 0);
    }
    for (int64_t i = 10; i < 20; i++) {
        CHECK_EQ(read_at(&c, i * EXPIRY_FORWARD_HOLD_MS, i % 2 * week_ms).earliest_ms, 0);
    }
}

TEST(only_a_steady_clock_corrects_a_stamp_from_the_future)
{
    struct expiry_time now = {start_ms, start_ms, false};

    CHECK_EQ(expiry_stamp_checked(now, start_ms + week_ms), start_ms + week_ms);
    CHECK_EQ(expiry_stamp_checked(now, week_ms), start_ms);
    now.steady = true;
    CHECK_EQ(expiry_stamp_checked(now, start_ms + week_ms), start_ms);
    CHECK_EQ(expiry_stamp_checked(now, start_ms + EXPIRY_STEP_MS), start_ms + EXPIRY_STEP_MS);
    CHECK_EQ(expiry_stamp_checked((struct expiry_time){week_ms, week_ms, true}, start_ms),
             start_ms);
}

/* tests/unit/backoff_test.c: the pause before a retry. */
#include "base/backoff.h"
#include "tests/harness/test.h"

TEST(a_backoff_doubles_up_to_its_limit_without_overflow)
{
    static const uint64_t pauses[] = {3, 3, 6, 12, 24, 25, 25};

    for (int i = 0; i < (int)COUNT_OF(pauses); i++) {
        CHECK_EQ(backoff(3, 25, i - 1), pauses[i]);
    }
    CHECK_EQ(backoff(30, 25, 0), 25);
    CHECK_EQ(backoff(0, 25, 100), 0);
    CHECK_EQ(backoff(1024, INT64_MAX, 60), INT64_MAX);
    CHECK_EQ(backoff(1, 25, INT64_MAX), 25);
}

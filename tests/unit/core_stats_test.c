/* tests/unit/core_stats_test.c: latency buckets, and the bounded table of error codes. */
#include "broker/core/metrics.h"

#include "tests/harness/test.h"

TEST(a_latency_on_a_bound_is_in_that_bucket)
{
    static struct core_stats core, sum;

    for (int i = 0; i < METRICS_LATENCY_BUCKETS - 1; i++) {
        core_stats_latency(&core, 3, metrics_latency_bound_us(i));
        core_stats_latency(&core, 4, metrics_latency_bound_us(i) + 1);
    }
    core_stats_latency(&core, -1, 1);
    core_stats_latency(&core, METRICS_API_COUNT, 1);
    core_stats_add(&sum, &core);
    core_stats_add(&sum, &core);
    for (int i = 0; i < METRICS_LATENCY_BUCKETS; i++) {
        CHECK_EQ(sum.latency[3].buckets[i], i < METRICS_LATENCY_BUCKETS - 1 ? 2 : 0);
        CHECK_EQ(sum.latency[4].buckets[i], i > 0 ? 2 : 0);
    }
    CHECK_EQ(sum.latency[4].sum_us - sum.latency[3].sum_us, 2 * (METRICS_LATENCY_BUCKETS - 1));
    CHECK_EQ(sum.error_kinds, 0);
}

TEST(errors_beyond_the_table_are_counted_together)
{
    static struct core_stats core, sum;

    for (int i = 0; i < METRICS_ERROR_KINDS_MAX + 5; i++) {
        core_stats_errors(&core, (struct metrics_error){(int16_t)(i % 7), (int16_t)(i / 7), 1});
    }
    core_stats_errors(&core, (struct metrics_error){1, 0, 10});
    core_stats_add(&sum, &core);
    core_stats_add(&sum, &core);
    CHECK_EQ(sum.error_kinds, METRICS_ERROR_KINDS_MAX);
    CHECK_EQ(sum.errors[0].count, 2);
    CHECK_EQ(sum.errors[1].count, 22);
    CHECK_EQ(sum.request_errors_unlisted, 10);
}

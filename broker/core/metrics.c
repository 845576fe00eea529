/* broker/core/metrics.c: the table of counters, made from metrics.def.
 *
 * WHY      A counter is one line in one file; its name, its place and its explanation cannot drift apart.
 * OWNER    Each core its own struct core_stats. Totals are made from copies.
 * FAILURE  None.
 */
#include "broker/core/metrics.h"

static const struct metric_info infos[] = {
#define COUNTER(id, text) {#id, text, METRIC_COUNTER, offsetof(struct core_stats, id)},
#define GAUGE(id, text)   {#id, text, METRIC_GAUGE, offsetof(struct core_stats, id)},
#include "broker/core/metrics.def"
};

static_assert(offsetof(struct core_stats, requests) == COUNT_OF(infos) * sizeof(uint64_t),
              "core_stats begins with the listed numbers");

static const uint64_t latency_bounds_us[METRICS_LATENCY_BUCKETS] = {
    250,    500,    1000,    2500,    5000,    10000,    25000,    50000,     100000,
    250000, 500000, 1000000, 2500000, 5000000, 10000000, 30000000, UINT64_MAX};

const struct metric_info *metric_info(size_t at)
{
    return at < COUNT_OF(infos) ? &infos[at] : NULL;
}

uint64_t metric_value(const struct core_stats *s, const struct metric_info *m)
{
    uint64_t v;

    memcpy(&v, (const uint8_t *)s + m->offset, sizeof(v));
    return v;
}

void core_stats_add(struct core_stats *sum, const struct core_stats *more)
{
    for (size_t i = 0; i < COUNT_OF(infos); i++) {
        uint64_t v = metric_value(sum, &infos[i]) + metric_value(more, &infos[i]);
        memcpy((uint8_t *)sum + infos[i].offset, &v, sizeof(v));
    }
    for (int i = 0; i < METRICS_API_COUNT; i++) {
        sum->requests[i] += more->requests[i];
        sum->latency[i].sum_us += more->latency[i].sum_us;
        for (int b = 0; b < METRICS_LATENCY_BUCKETS; b++) {
            sum->latency[i].buckets[b] += more->latency[i].buckets[b];
        }
    }
    for (size_t i = 0; i < more->error_kinds; i++) {
        core_stats_errors(sum, more->errors[i]);
    }
}

uint64_t metrics_latency_bound_us(int bucket)
{
    ASSERT(bucket >= 0 && bucket < METRICS_LATENCY_BUCKETS);
    return latency_bounds_us[bucket];
}

void core_stats_latency(struct core_stats *s, int16_t api_key, uint64_t us)
{
    int bucket = 0;

    if (api_key < 0 || api_key >= METRICS_API_COUNT) {
        return;
    }
    while (us > latency_bounds_us[bucket]) {
        bucket++;
    }
    s->latency[api_key].buckets[bucket]++;
    s->latency[api_key].sum_us += us;
}

void core_stats_errors(struct core_stats *s, struct metrics_error more)
{
    for (size_t i = 0; i < s->error_kinds; i++) {
        if (s->errors[i].api_key == more.api_key && s->errors[i].code == more.code) {
            s->errors[i].count += more.count;
            return;
        }
    }
    if (s->error_kinds < METRICS_ERROR_KINDS_MAX) {
        s->errors[s->error_kinds++] = more;
    } else {
        s->request_errors_unlisted += more.count;
    }
}

/* broker/core/metrics.h: what a core counts. Each core has its own numbers; nobody else writes them. */
#pragma once

#include "base/base.h"

enum {
    METRICS_API_COUNT = 100, /* API keys are small: what is past the table is not counted by key */
    METRICS_LATENCY_BUCKETS = 17,
    METRICS_ERROR_KINDS_MAX = 256, /* pairs of API and error code */
};

/* Each request is in one bucket: the first whose bound it does not exceed. */
struct metrics_latency {
    uint64_t buckets[METRICS_LATENCY_BUCKETS];
    uint64_t sum_us;
};

struct metrics_error {
    int16_t api_key, code;
    uint64_t count;
};

struct core_stats {
#define COUNTER(id, text) uint64_t id;
#define GAUGE(id, text)   uint64_t id;
#include "broker/core/metrics.def"
    uint64_t requests[METRICS_API_COUNT]; /* by API key, as is the next */
    struct metrics_latency latency[METRICS_API_COUNT];
    size_t error_kinds;
    struct metrics_error errors[METRICS_ERROR_KINDS_MAX]; /* in order of first appearance */
};

enum metric_kind { METRIC_COUNTER, METRIC_GAUGE, METRIC_HISTOGRAM, METRIC_UNTYPED };

struct metric_info {
    const char *name, *text;
    enum metric_kind kind;
    size_t offset; /* in struct core_stats */
};

/* The rows of metrics.def; NULL after the last. */
const struct metric_info *metric_info(size_t at);
uint64_t metric_value(const struct core_stats *s, const struct metric_info *m);
/* Adds what another core counted: totals of a node. */
void core_stats_add(struct core_stats *sum, const struct core_stats *more);

/* The upper bound of a bucket, inclusive. UINT64_MAX for the last one. */
uint64_t metrics_latency_bound_us(int bucket);
/* A request has ended after this time. An API key outside the table is ignored. */
void core_stats_latency(struct core_stats *s, int16_t api_key, uint64_t us);
/* Responses had this error code so many more times. When the table is full, new pairs go to request_errors_unlisted. */
void core_stats_errors(struct core_stats *s, struct metrics_error more);

/* protocol/otlp_metrics.h: reads OpenTelemetry's MetricsData message (OTLP version 1), in which clients push their metrics.
 *
 * Gauges and sums are read. The points of histograms and summaries are only counted; no Kafka client library sends them. Unknown
 * fields are skipped, and so are the attributes of resources and scopes. Reading allocates nothing, and takes linear time.
 */
#pragma once

#include "base/bytes.h"

enum { OTLP_ATTRIBUTES_MAX = 16 };

struct otlp_attribute {
    struct bytes key;
    struct bytes text; /* null if the value is `number` */
    int64_t number;    /* an integer, or a boolean as 0 or 1 */
};

enum otlp_kind {
    OTLP_GAUGE,   /* also a cumulative sum that can fall */
    OTLP_COUNTER, /* a cumulative sum that only grows */
    OTLP_DELTA,   /* the change of a sum since the previous push */
};

/* The strings point into the input, and need not be UTF-8. */
struct otlp_point {
    struct bytes name;
    enum otlp_kind kind;
    double value; /* may be NaN or infinite */
    int attribute_count;
    struct otlp_attribute attributes[OTLP_ATTRIBUTES_MAX];
};

struct otlp_reader {
    void (*each)(struct otlp_reader *reader, const struct otlp_point *point);
    /* Counts the points that each() does not get: unsupported types, points without a value, and points whose attributes struct
     * otlp_point cannot hold. */
    size_t skipped;
};

/* Calls reader->each for every data point, in the order of the input. Returns ERR_MALFORMED with a reason, possibly after some calls. */
enum err otlp_metrics_read(struct bytes data, struct otlp_reader *reader);

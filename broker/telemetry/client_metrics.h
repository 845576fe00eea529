/* broker/telemetry/client_metrics.h: one push of a client, in the form in which the broker keeps it.
 *
 * The points are ready for Prometheus: names and label values are UTF-8, label keys are valid and distinct, and no series appears
 * twice. A point for which this cannot be achieved is dropped and counted.
 */
#pragma once

#include "base/bytes.h"

/* Limits of what is kept of one push. The summary also covers the points beyond them. */
enum {
    CLIENT_POINTS_MAX = 2000,
    CLIENT_POINTS_BYTES_MAX = 256 << 10,
    CLIENT_POINT_TEXT_BYTES_MAX = 255, /* limit for a metric name, a label key or a label value */
};

/* The figures that operators look at first. docs/telemetry.md lists the metrics behind them. */
enum client_figure {
    FIGURE_LATENCY_AVG_US,
    FIGURE_LATENCY_MAX_US,
    FIGURE_ERRORS,
    FIGURE_RETRIES,
    FIGURE_COUNT,
};

/* Why a push was not kept in full. If several apply, the last one in this order is reported. */
enum push_problem {
    PUSH_COMPLETE,
    PUSH_UNSUPPORTED_POINTS,
    PUSH_TOO_MANY_POINTS,
    PUSH_NO_MEMORY,
    PUSH_TOO_LARGE, /* this problem and the next one reject the whole push */
    PUSH_INVALID,
};

/* A problem's name for programs, and its cause and remedy for operators. Both are empty for PUSH_COMPLETE. */
struct push_problem_text {
    const char *name, *advice;
};

struct push_problem_text push_problem_text(enum push_problem problem);

struct client_metrics {
    int64_t figures[FIGURE_COUNT]; /* -1 if the client did not report it */
    /* The points, sorted by name and labels, for client_point_next(). Owned, from mem_alloc(); NULL if there are none. */
    uint8_t *points;
    size_t points_bytes;
    int32_t point_count, dropped_count;
    enum push_problem problem;
};

/* Reads an uncompressed OTLP payload. Fails with ERR_MALFORMED or ERR_NOMEM, and then `out` owns nothing. */
enum err client_metrics_read(struct bytes payload, struct client_metrics *out);
/* Returns what is kept of a rejected push: no points, and unknown figures. */
struct client_metrics client_metrics_rejected(enum push_problem problem);
/* Frees the points and counts them as dropped. The figures stay. */
void client_metrics_drop_points(struct client_metrics *m);

struct client_point {
    struct bytes name;
    struct bytes labels; /* for client_label_next() */
    double value;        /* finite */
    bool is_counter;
};

/* Takes the first point off `rest`, which starts as all of client_metrics.points or a copy. Returns false at the end. */
bool client_point_next(struct bytes *rest, struct client_point *out);
/* Takes the first label off `rest`. Both strings are NUL-terminated. Returns false at the end. */
bool client_label_next(struct bytes *rest, const char **key, const char **value);

/* broker/metrics/metrics_streams.c: the metric families of Kafka Streams groups.
 *
 * Other kinds of group, and counts that are unknown, have no series.
 */
#include "broker/metrics/metrics_family.h"

static void streams_series(const struct metrics_cursor *p, const char *label, const char *text,
                           int64_t value)
{
    if (p->group->streams.is_known && value >= 0) {
        metrics_text_label(p->text, "consumergroup", p->group->id);
        metrics_text_label(p->text, label, bytes_of(text));
        metrics_value(p, value);
        metrics_text_unlabel(p->text);
    }
}

static void write_streams_not_ready(const struct metrics_cursor *p)
{
    const char *reason = p->group->streams.not_ready;

    streams_series(p, "reason", reason == NULL ? "none" : reason, reason != NULL);
}

static void write_streams_tasks(const struct metrics_cursor *p)
{
    streams_series(p, "state", "active", p->group->streams.active);
    streams_series(p, "state", "standby", p->group->streams.standby);
    streams_series(p, "state", "unassigned", p->group->streams.unassigned);
}

const struct metrics_family metrics_streams_families[] = {
    {"weir_streams_not_ready",
     "1 if a streams group has no tasks because of its topics, with the reason", METRICS_PER_GROUP,
     write_streams_not_ready},
    {"weir_streams_tasks", "tasks of a streams group, by state", METRICS_PER_GROUP,
     write_streams_tasks},
    {0},
};

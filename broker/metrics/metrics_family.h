/* broker/metrics/metrics_family.h: the metric families that have one series per topic, group or partition.
 *
 * Each feature has a file with its tables of families. A table ends with a zeroed row. metrics_page.c lists the tables in the order
 * of the page, and calls each family's write() once per unit, on core 0.
 */
#pragma once

#include "broker/metrics/metrics_tour.h"

enum metrics_unit {
    METRICS_PER_TOPIC,
    METRICS_PER_GROUP,
    METRICS_PER_GROUP_TOPIC, /* a topic in which a group has committed offsets */
    METRICS_PER_SHARE,       /* a share group on one partition */
};

/* The unit to write. Only the fields for the family's kind of unit are meaningful. */
struct metrics_cursor {
    struct metrics_text *text;
    const struct metrics_tour *tour;
    int32_t topic_at; /* an index into the topics of tour->image */
    const struct metrics_group *group;
    const struct metrics_topic *topic; /* one of group->topics */
    const struct metrics_share *share;
};

struct metrics_family {
    const char *name, *help; /* the name of a counter ends with _total */
    enum metrics_unit unit;
    void (*write)(const struct metrics_cursor *p);
};

/* Writes one series with the current labels. */
static inline void metrics_value(const struct metrics_cursor *p, int64_t value)
{
    metrics_text_series(p->text, METRICS_NO_PARTITION, value);
}

extern const struct metrics_family metrics_topic_families[], metrics_partition_families[];
extern const struct metrics_family metrics_group_families[], metrics_offset_families[];
extern const struct metrics_family metrics_streams_families[];
extern const struct metrics_family metrics_queue_families[], metrics_outcome_families[];
extern const struct metrics_family metrics_mirror_families[], metrics_mirror_lag_families[];
extern const struct metrics_family metrics_tiering_families[];

/* Each adds a feature's figures for the partition that the tour is visiting. They run on the partition's core. */
void metrics_tiering_gather(struct metrics_tour *t, const struct partition *p);
void metrics_queues_gather(struct metrics_tour *t, struct partition *p);
void metrics_mirrors_gather(struct metrics_tour *t, const struct partition *p);

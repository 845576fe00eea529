/* broker/metrics/metrics_links.h: the metrics of cluster links and their mirror topics. */
#pragma once

#include "base/arena.h"
#include "broker/metrics/metrics_text.h"
#include "broker/partition/partition.h"

/* One partition of a mirror. -1 means unknown. */
struct metrics_mirror {
    bool is_led; /* by this node; otherwise the rest is not set */
    int64_t lag_records, lag_ms, source_age_ms;
};

enum metrics_mirror_family {
    METRICS_MIRROR_STATE,
    METRICS_MIRROR_LOST,
    METRICS_MIRROR_UNMEASURED,
    METRICS_MIRROR_SOURCE_AGE,
    METRICS_MIRROR_LAG_RECORDS,
    METRICS_MIRROR_LAG_SECONDS,
};

/* On the partition's core. */
struct metrics_mirror metrics_mirror_of(const struct partition *p);
/* Writes the topic's series of the current family, if it is a mirror. `partitions` is NULL if this node has no replica of it. */
void metrics_mirror_write(struct metrics_text *t, enum metrics_mirror_family family,
                          const struct image *image, const struct image_topic *topic,
                          const struct metrics_mirror *partitions);
/* On core 0. Writes the families of the link tasks that run on this node. */
void metrics_links_write(struct metrics_text *t, const struct core *zero, struct arena *arena);

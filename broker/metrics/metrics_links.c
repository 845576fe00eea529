/* broker/metrics/metrics_links.c: writes the series of links and mirrors.
 *
 * Lag comes from a partition's leader. Unknown lag has no series, and is counted in weir_mirror_unmeasured_partitions instead.
 */
#include "broker/metrics/metrics_links.h"

#include "broker/links/link_access.h"
#include "broker/links/link_task.h"
#include "broker/links/mirror_status.h"
#include "schema/link_status.h"

#include <stdio.h>

struct metrics_mirror metrics_mirror_of(const struct partition *p)
{
    struct mirror_status s;

    if (!mirror_status_get(p, &s)) {
        return (struct metrics_mirror){0};
    }
    return (struct metrics_mirror){true, s.lag_records, s.lag_ms, s.source_age_ms};
}

static void label_mirror(struct metrics_text *t, const struct image *image,
                         const struct image_topic *topic, const struct mirror_record *mirror)
{
    metrics_text_unlabel(t);
    metrics_text_label(t, "link", image_link_by_id(image, mirror->link_id)->name);
    metrics_text_label(t, "topic", topic->name);
}

static void write_lost(struct metrics_text *t, const struct mirror_record *mirror)
{
    int64_t lost = 0;

    for (int32_t i = 0; i < mirror->partitions.len; i++) {
        const struct mirror_record_partition *p = &mirror->partitions.at[i];

        if (__builtin_add_overflow(lost, p->lost_to - p->lost_from, &lost)) {
            lost = INT64_MAX;
        }
    }
    metrics_text_series(t, METRICS_NO_PARTITION, lost);
}

static void write_lag(struct metrics_text *t, enum metrics_mirror_family family,
                      const struct image *image, const struct image_topic *topic,
                      const struct metrics_mirror *partitions)
{
    int64_t unmeasured = 0, oldest_ms = -1;
    char index[sizeof("2147483647") + 1];

    for (int32_t i = 0; i < topic->partition_count; i++) {
        const struct metrics_mirror *p = &partitions[i];

        if (!p->is_led) {
            continue;
        }
        unmeasured += p->lag_records < 0;
        oldest_ms = MAX(oldest_ms, p->source_age_ms);
        if (family == METRICS_MIRROR_LAG_RECORDS && p->lag_records >= 0) {
            metrics_text_series(t, i, p->lag_records);
        } else if (family == METRICS_MIRROR_LAG_SECONDS && p->lag_ms >= 0) {
            (void)snprintf(index, sizeof(index), "%d", i);
            label_mirror(t, image, topic, image_mirror(image, topic->id));
            metrics_text_label(t, "partition", bytes_of(index));
            metrics_text_seconds(t, MIN((uint64_t)p->lag_ms, UINT64_MAX / US_PER_MS) * US_PER_MS);
        }
    }
    if (family == METRICS_MIRROR_UNMEASURED) {
        metrics_text_series(t, METRICS_NO_PARTITION, unmeasured);
    } else if (family == METRICS_MIRROR_SOURCE_AGE && oldest_ms >= 0) {
        metrics_text_seconds(t, (uint64_t)oldest_ms * US_PER_MS);
    }
}

void metrics_mirror_write(struct metrics_text *t, enum metrics_mirror_family family,
                          const struct image *image, const struct image_topic *topic,
                          const struct metrics_mirror *partitions)
{
    const struct mirror_record *mirror = image_mirror(image, topic->id);

    if (mirror == NULL) {
        return;
    }
    label_mirror(t, image, topic, mirror);
    if (family == METRICS_MIRROR_STATE) {
        metrics_text_label(t, "state",
                           bytes_of(mirror_state_name((enum mirror_state)mirror->state)));
        metrics_text_label(t, "reason",
                           bytes_of(mirror_stop_name((enum mirror_stop)mirror->stop_reason)));
        metrics_text_series(t, METRICS_NO_PARTITION, 1);
    } else if (family == METRICS_MIRROR_LOST) {
        write_lost(t, mirror);
    } else if (partitions != NULL && !mirror_is_writable(mirror)) {
        write_lag(t, family, image, topic, partitions);
    }
}

/* ---- tasks ---- */

enum task_family { TASK_PAUSED, TASK_AUTHORIZED, TASK_SOURCE_UP, TASK_STEP_FAILING, TASK_FAMILIES };

static void write_task(struct metrics_text *t, enum task_family family, const struct core *zero,
                       const struct link_record *link, const struct link_status_response *task)
{
    metrics_text_label(t, "link", link->name);
    if (family == TASK_PAUSED) {
        metrics_text_series(t, METRICS_NO_PARTITION, link->paused);
    } else if (family == TASK_AUTHORIZED) {
        metrics_text_series(t, METRICS_NO_PARTITION,
                            link_missing_right(zero->config, zero->image, link, BYTES_NULL) ==
                                NULL);
    } else if (family == TASK_SOURCE_UP && task->source_failure.at != NULL) {
        metrics_text_series(t, METRICS_NO_PARTITION, task->source_failure.len == 0);
    }
    for (int32_t i = 0; family == TASK_STEP_FAILING && i < task->steps.len; i++) {
        const struct link_status_response_step *step = &task->steps.at[i];

        if (task->source_failure.at != NULL && (step->succeeded_ms >= 0 || step->failure.len > 0)) {
            metrics_text_unlabel(t);
            metrics_text_label(t, "link", link->name);
            metrics_text_label(t, "step", step->name);
            metrics_text_series(t, METRICS_NO_PARTITION, step->failure.len > 0);
        }
    }
    metrics_text_unlabel(t);
}

void metrics_links_write(struct metrics_text *t, const struct core *zero, struct arena *arena)
{
    static const char *const families[TASK_FAMILIES][2] = {
        [TASK_PAUSED] = {"weir_link_paused", "1 if a cluster link is paused"},
        [TASK_AUTHORIZED] = {"weir_link_authorized",
                             "1 if a link's owner has Alter on the cluster"},
        [TASK_SOURCE_UP] = {"weir_link_source_up", "1 if the source of a link responds"},
        [TASK_STEP_FAILING] = {"weir_link_step_failing",
                               "1 if the last run of a link's step failed"},
    };
    const int32_t count = zero->image == NULL ? 0 : image_record_count(zero->image, RECORDS_LINK);
    struct link_status_response *tasks =
        count == 0 ? NULL : ARENA_ARRAY(arena, struct link_status_response, count);

    for (int32_t i = 0; tasks != NULL && i < count; i++) {
        const struct link_record *link = image_record_at(zero->image, RECORDS_LINK, i);

        link_task_describe(zero, link->link_id, arena, &tasks[i]);
    }
    for (int family = 0; tasks != NULL && family < TASK_FAMILIES; family++) {
        metrics_text_family(t, families[family][0], families[family][1], METRIC_GAUGE);
        for (int32_t i = 0; i < count; i++) {
            if (tasks[i].has_task) {
                write_task(t, (enum task_family)family, zero,
                           image_record_at(zero->image, RECORDS_LINK, i), &tasks[i]);
            }
        }
    }
}

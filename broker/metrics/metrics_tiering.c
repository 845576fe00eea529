/* broker/metrics/metrics_tiering.c: gathers and writes the metric families of tiered topics.
 *
 * Each series is the sum, or the maximum, over the partitions of a topic that this node leads.
 */
#include "broker/metrics/metrics_family.h"

#include "broker/tiering/tiering.h"

void metrics_tiering_gather(struct metrics_tour *t, const struct partition *p)
{
    struct tiering_status s;

    if (t->usages != NULL && tiering_status(p, &s)) {
        struct metrics_remote *r = &t->usages[t->topic].remote;

        r->led++;
        r->loading += !s.is_loaded;
        r->failing += s.failure != NULL;
        r->bytes += s.bytes;
        r->objects += s.objects;
        r->missing_offsets += s.missing_offsets;
        r->lag_bytes += s.lag_bytes;
        r->lag_ms = MAX(r->lag_ms, s.lag_ms);
        r->delete_lag_offsets += s.delete_lag_offsets;
    }
}

/* Labels the series and returns the figures, or returns NULL if this node leads no tiered partition of the topic. */
static const struct metrics_remote *begin_remote(const struct metrics_cursor *p,
                                                 bool needs_all_loaded)
{
    const struct metrics_remote *r =
        p->tour->usages == NULL ? NULL : &p->tour->usages[p->topic_at].remote;

    if (r == NULL || r->led == 0 || (needs_all_loaded && r->loading > 0)) {
        return NULL;
    }
    metrics_text_label(p->text, "topic", image_topic_at(p->tour->image, p->topic_at)->name);
    return r;
}

#define REMOTE_WRITER(name, needs_all_loaded, value)                        \
    static void write_remote_##name(const struct metrics_cursor *p)         \
    {                                                                       \
        const struct metrics_remote *r = begin_remote(p, needs_all_loaded); \
        if (r != NULL) {                                                    \
            metrics_value(p, value);                                        \
        }                                                                   \
    }

REMOTE_WRITER(size_bytes, true, r->bytes)
REMOTE_WRITER(objects, true, r->objects)
REMOTE_WRITER(lag_bytes, true, r->lag_bytes)
REMOTE_WRITER(lag_seconds, true, r->lag_ms / 1000)
REMOTE_WRITER(delete_lag_offsets, true, r->delete_lag_offsets)
REMOTE_WRITER(missing_offsets, true, r->missing_offsets)
REMOTE_WRITER(loading_partitions, false, r->loading)
REMOTE_WRITER(failing_partitions, false, r->failing)

const struct metrics_family metrics_tiering_families[] = {
    {"weir_topic_remote_size_bytes", "size of the objects of the partitions that this node leads",
     METRICS_PER_TOPIC, write_remote_size_bytes},
    {"weir_topic_remote_objects", "objects of the partitions that this node leads",
     METRICS_PER_TOPIC, write_remote_objects},
    {"weir_topic_remote_lag_bytes",
     "approximate size of the records that are not in the object store yet", METRICS_PER_TOPIC,
     write_remote_lag_bytes},
    {"weir_topic_remote_lag_seconds",
     "how long the oldest record has waited that is not in the object store yet", METRICS_PER_TOPIC,
     write_remote_lag_seconds},
    {"weir_topic_remote_delete_lag_offsets", "deleted offsets whose objects may still exist",
     METRICS_PER_TOPIC, write_remote_delete_lag_offsets},
    {"weir_topic_remote_missing_offsets", "offsets that are in neither tier", METRICS_PER_TOPIC,
     write_remote_missing_offsets},
    {"weir_topic_remote_loading_partitions",
     "tiered partitions whose list of objects is not loaded; sizes and lags are left out meanwhile",
     METRICS_PER_TOPIC, write_remote_loading_partitions},
    {"weir_topic_remote_failing_partitions",
     "tiered partitions whose last upload or deletion failed", METRICS_PER_TOPIC,
     write_remote_failing_partitions},
    {0},
};

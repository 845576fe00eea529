/* broker/coordinators/groups/streams/layout.c: partition counts, task counts and the status of a topology.
 *
 * The steps are in the order of Kafka Streams' own assignor, so that an application finds the same internal topics under both group
 * protocols. In particular, a count that co-partitioning changes is not passed downstream again. Each step returns false if it has
 * set a status or run out of memory. Status texts have Kafka's wording.
 */
#include "broker/coordinators/groups/streams/layout.h"

#include "base/mem.h"
#include "base/sort.h"
#include "broker/coordinators/groups/streams/topology_internal.h"
#include "broker/image/image.h"

#include <stdlib.h>

/* The maximum number of topic names in a status text. */
enum { MISSING_NAMES_MAX = 3, COPARTITIONED_NAMES_MAX = 20 };

/* The arrays are indexed like topology->topics. */
struct plan {
    const struct streams_topology *topology;
    struct streams_layout *layout;
    struct arena scratch;
    int32_t *existing;        /* partition counts in the cluster; 0 for a missing topic */
    int32_t *counts;          /* required partition counts */
    bool *is_fixed;           /* co-partitioning cannot change the count */
    const topic_info **infos; /* NULL for an external topic */
    int32_t *selected;        /* room for a list of topics */
};

static bool reject(struct plan *p, enum streams_status status, struct bytes detail)
{
    p->layout->status = status;
    p->layout->detail = arena_copy(&p->layout->arena, detail);
    return false;
}

/* Formats the first `count` selected topics, as in "a, b, c and 2 additional topics". */
static struct bytes summarize(struct plan *p, int32_t count)
{
    struct bytes text = BYTES("");

    for (int32_t i = 0; i < MIN(count, MISSING_NAMES_MAX); i++) {
        text = arena_format(&p->scratch, "%.*s%s%.*s", BYTES_ARG(text), i == 0 ? "" : ", ",
                            BYTES_ARG(p->topology->topics.at[p->selected[i]]));
    }
    if (count > MISSING_NAMES_MAX) {
        text = arena_format(&p->scratch, "%.*s and %d additional topics", BYTES_ARG(text),
                            count - MISSING_NAMES_MAX);
    }
    return text;
}

static bool find_sources(struct plan *p, struct streams_topic_source source)
{
    const struct streams_topology *t = p->topology;
    int32_t missing = 0;

    for (int32_t i = 0; i < t->topics.len; i++) {
        p->existing[i] = source.partitions(source.context, t->topics.at[i]);
        if (streams_topic_is_external(t, i)) {
            p->counts[i] = p->existing[i];
            p->is_fixed[i] = true;
            if (p->existing[i] == 0) {
                p->selected[missing++] = i;
            }
        }
    }
    if (missing == 0) {
        return true;
    }
    struct bytes names = summarize(p, missing);
    return reject(p, STREAMS_MISSING_SOURCE_TOPICS,
                  arena_format(&p->scratch, "Source topics %.*s are missing.", BYTES_ARG(names)));
}

static bool size_repartition_topics(struct plan *p)
{
    const struct streams_topology *t = p->topology;

    if (streams_repartition_counts(t, &p->scratch, p->counts) != OK) {
        return false;
    }
    for (int32_t i = 0; i < t->value.subtopologies.len; i++) {
        const subtopology *s = &t->value.subtopologies.at[i];

        for (int32_t k = 0; k < s->repartition_source_topics.len; k++) {
            const topic_info *info = &s->repartition_source_topics.at[k];
            int32_t topic = streams_topology_topic(t, info->name);

            p->infos[topic] = info;
            p->is_fixed[topic] |= info->partitions > 0;
        }
    }
    return true;
}

/* ---- co-partitioning ---- */

/* The topics of a co-partition group, sorted. A topology from the log may have indexes out of range, which are skipped. */
static struct int32_array group_topics(struct plan *p, const subtopology *s,
                                       const copartition_group *c)
{
    int32_t sources = c->source_topics.len, len = 0;
    struct int32_array topics =
        int32_array_new(&p->scratch, sources + c->repartition_source_topics.len);

    for (int32_t i = 0; i < topics.len; i++) {
        bool is_source = i < sources;
        int32_t at =
            is_source ? c->source_topics.at[i] : c->repartition_source_topics.at[i - sources];

        if (at >= 0 && at < (is_source ? s->source_topics.len : s->repartition_source_topics.len)) {
            topics.at[len++] = streams_topology_topic(
                p->topology, subtopology_input(s, is_source ? at : s->source_topics.len + at));
        }
    }
    if (len > 1) {
        qsort(topics.at, (size_t)len, sizeof(*topics.at), sort_compare_i32);
    }
    topics.len = len;
    return topics;
}

static bool reject_unequal(struct plan *p, struct int32_array topics, bool only_external)
{
    struct bytes list = BYTES("");
    int32_t named = 0;

    for (int32_t i = 0; i < topics.len && named < COPARTITIONED_NAMES_MAX; i++) {
        int32_t topic = topics.at[i];

        if (!only_external || p->infos[topic] == NULL) {
            list = arena_format(&p->scratch, "%.*s%s%.*s=%d", BYTES_ARG(list),
                                named++ == 0 ? "" : ", ", BYTES_ARG(p->topology->topics.at[topic]),
                                p->counts[topic]);
        }
    }
    return reject(
        p, STREAMS_INCORRECTLY_PARTITIONED_TOPICS,
        arena_format(&p->scratch,
                     "Following topics do not have the same number of partitions: [{%.*s}]",
                     BYTES_ARG(list)));
}

/* Gives all topics of a co-partition group one partition count. The count comes from an external topic, or else from a fixed
 * repartition topic. Otherwise the largest count is used. */
static bool align(struct plan *p, struct int32_array topics)
{
    int32_t external = 0, fixed = 0, largest = 0;

    for (int32_t i = 0; i < topics.len; i++) {
        int32_t topic = topics.at[i];

        if (p->infos[topic] == NULL) {
            if (external != 0 && external != p->counts[topic]) {
                return reject_unequal(p, topics, true);
            }
            external = p->counts[topic];
        } else if (p->is_fixed[topic]) {
            fixed = p->counts[topic];
        }
        largest = MAX(largest, p->existing[topic] > 0 ? p->existing[topic] : p->counts[topic]);
    }
    int32_t count = external != 0 ? external : fixed != 0 ? fixed : largest;
    for (int32_t i = 0; i < topics.len; i++) {
        int32_t topic = topics.at[i];

        if (!p->is_fixed[topic]) {
            p->counts[topic] = count;
        } else if (p->counts[topic] != count && external != 0) {
            return reject(p, STREAMS_INCORRECTLY_PARTITIONED_TOPICS,
                          arena_format(&p->scratch,
                                       "Number of partitions [%d] of repartition topic [%.*s] "
                                       "doesn't match number of partitions [%d] of the source "
                                       "topic.",
                                       p->counts[topic], BYTES_ARG(p->topology->topics.at[topic]),
                                       count));
        }
    }
    return true;
}

/* Checks that a co-partition group's counts are equal. They differ if fixed counts conflict, or if aligning a later group changed a
 * shared topic. */
static bool verify_aligned(struct plan *p, struct int32_array topics)
{
    for (int32_t i = 1; i < topics.len; i++) {
        if (p->counts[topics.at[i]] != p->counts[topics.at[0]]) {
            return reject_unequal(p, topics, false);
        }
    }
    return true;
}

static bool for_each_copartition_group(struct plan *p,
                                       bool (*step)(struct plan *p, struct int32_array topics))
{
    for (int32_t i = 0; i < p->topology->value.subtopologies.len; i++) {
        const subtopology *s = &p->topology->value.subtopologies.at[i];

        for (int32_t k = 0; k < s->copartition_groups.len; k++) {
            if (!step(p, group_topics(p, s, &s->copartition_groups.at[k]))) {
                return false;
            }
        }
    }
    return true;
}

/* ---- tasks and internal topics ---- */

/* Computes the task count of each subtopology, and the partition counts of its changelog topics. */
static bool count_tasks(struct plan *p, int32_t *task_counts)
{
    const struct streams_topology *t = p->topology;
    int64_t total = 0;

    for (int32_t i = 0; i < t->value.subtopologies.len; i++) {
        const subtopology *s = &t->value.subtopologies.at[i];

        for (int32_t k = 0; k < subtopology_input_count(s); k++) {
            int32_t count = p->counts[streams_topology_topic(t, subtopology_input(s, k))];

            task_counts[i] = MAX(task_counts[i], count);
        }
        if (task_counts[i] == 0) {
            return reject(p, STREAMS_INCORRECTLY_PARTITIONED_TOPICS,
                          BYTES("The stored topology has a subtopology that no source topic leads "
                                "to. Delete the group."));
        }
        for (int32_t k = 0; k < s->state_changelog_topics.len; k++) {
            int32_t topic = streams_topology_topic(t, s->state_changelog_topics.at[k].name);

            if (t->topic_roles[topic] == STREAMS_TOPIC_CHANGELOG) {
                p->infos[topic] = &s->state_changelog_topics.at[k];
                p->counts[topic] = MAX(p->counts[topic], task_counts[i]);
            }
        }
        total += task_counts[i];
    }
    p->layout->task_total = (int32_t)MIN(total, INT32_MAX);
    return total <= STREAMS_TASKS_MAX ||
           reject(p, STREAMS_INCORRECTLY_PARTITIONED_TOPICS,
                  arena_format(&p->scratch,
                               "The topology has %" PRId64 " tasks, but the limit is %d. Use "
                               "topics with fewer partitions.",
                               total, STREAMS_TASKS_MAX));
}

static bool verify_existing(struct plan *p)
{
    for (int32_t i = 0; i < p->topology->topics.len; i++) {
        if (p->existing[i] != 0 && p->existing[i] != p->counts[i]) {
            return reject(p, STREAMS_INCORRECTLY_PARTITIONED_TOPICS,
                          arena_format(&p->scratch,
                                       "Existing topic %.*s has different number of partitions: "
                                       "expected %d, found %d",
                                       BYTES_ARG(p->topology->topics.at[i]), p->counts[i],
                                       p->existing[i]));
        }
    }
    return true;
}

static void list_internal_topics(struct plan *p)
{
    struct streams_layout *l = p->layout;
    struct streams_internal_topic *topics =
        ARENA_ARRAY(&l->arena, struct streams_internal_topic, p->topology->topics.len);
    int32_t missing = 0;

    for (int32_t i = 0; topics != NULL && i < p->topology->topics.len; i++) {
        if (p->infos[i] != NULL) {
            topics[l->internal_topic_count++] =
                (struct streams_internal_topic){p->infos[i], p->counts[i], p->existing[i] == 0};
            if (p->existing[i] == 0) {
                p->selected[missing++] = i;
            }
        }
    }
    l->internal_topics = topics;
    if (missing > 0) {
        struct bytes names = summarize(p, missing);

        reject(p, STREAMS_MISSING_INTERNAL_TOPICS,
               arena_format(&p->scratch, "Internal topics are missing: %.*s", BYTES_ARG(names)));
    }
}

static void compute(struct plan *p, struct streams_topic_source source)
{
    int32_t topics = p->topology->topics.len;
    int32_t *task_counts =
        ARENA_ARRAY(&p->layout->arena, int32_t, p->topology->value.subtopologies.len);

    p->existing = ARENA_ARRAY(&p->scratch, int32_t, topics);
    p->counts = ARENA_ARRAY(&p->scratch, int32_t, topics);
    p->is_fixed = ARENA_ARRAY(&p->scratch, bool, topics);
    p->infos = ARENA_ARRAY(&p->scratch, const topic_info *, topics);
    p->selected = ARENA_ARRAY(&p->scratch, int32_t, topics);
    if (task_counts != NULL && !p->scratch.exhausted && find_sources(p, source) &&
        size_repartition_topics(p) && for_each_copartition_group(p, align) &&
        for_each_copartition_group(p, verify_aligned) && count_tasks(p, task_counts) &&
        verify_existing(p)) {
        p->layout->task_counts = task_counts;
        list_internal_topics(p);
    }
}

enum err streams_layout_new(const struct streams_topology *t, struct streams_topic_source source,
                            struct streams_layout **out)
{
    struct streams_layout *l = mem_counted_alloc(t->memory, sizeof(*l));
    struct plan p = {.topology = t, .layout = l};

    if (l == NULL) {
        return ERR_NOMEM;
    }
    l->status = STREAMS_READY;
    l->memory = t->memory;
    arena_init(&l->arena, STREAMS_ARENA_BYTES_MAX);
    arena_init(&p.scratch, STREAMS_ARENA_BYTES_MAX);
    compute(&p, source);
    bool failed = p.scratch.exhausted || l->arena.exhausted;
    arena_deinit(&p.scratch);
    *l->memory += l->arena.bytes;
    if (failed) {
        streams_layout_free(l);
        return ERR_NOMEM;
    }
    *out = l;
    return OK;
}

void streams_layout_free(struct streams_layout *l)
{
    if (l != NULL) {
        *l->memory -= l->arena.bytes;
        arena_deinit(&l->arena);
        mem_counted_free(l->failure);
        mem_counted_free(l);
    }
}

void streams_layout_set_failure(struct streams_layout *l, struct bytes text)
{
    mem_counted_free(l->failure);
    l->failure = mem_counted_alloc(l->memory, text.len + 1);
    if (l->failure != NULL && text.len > 0) {
        memcpy(l->failure, text.at, text.len);
    }
}

static int name_to_topic(const void *name, const void *topic)
{
    return bytes_compare(*(const struct bytes *)name,
                         ((const struct streams_internal_topic *)topic)->info->name);
}

int32_t streams_layout_partitions(const struct streams_layout *l, struct bytes topic)
{
    if (l->internal_topic_count == 0) {
        return 0;
    }
    const struct streams_internal_topic *found = bsearch(
        &topic, l->internal_topics, (size_t)l->internal_topic_count, sizeof(*found), name_to_topic);
    return found == NULL ? 0 : found->partitions;
}

static int32_t partitions_in_image(const void *image, struct bytes name)
{
    const struct image_topic *topic = image_topic_by_name(image, name);

    return topic == NULL ? 0 : topic->partition_count;
}

struct streams_topic_source streams_topics_of_image(const struct image *image)
{
    return (struct streams_topic_source){partitions_in_image, image};
}

/* tools/admin/group_streams.c: the partitions that the tasks of streams groups read.
 *
 * A task reads one partition number of each input topic of its subtopology. Inputs may differ in size, so the partition counts are
 * needed to leave out partitions that do not exist.
 */
#include "tools/admin/group_streams.h"

#include "base/sort.h"

#include <stdlib.h>

typedef struct streams_group_describe_response_subtopology subtopology;
typedef struct streams_group_describe_response_subtopologies subtopologies;

struct resolver {
    struct arena *arena;
    struct metadata_response metadata; /* topics sorted by name */
    subtopologies subtopologies;       /* the current group's subtopologies, sorted by id */
};

static subtopologies subtopologies_of(const struct group_view_group *g)
{
    return g->streams != NULL && g->streams->topology != NULL && g->member_count > 0
               ? g->streams->topology->subtopologies
               : (subtopologies){NULL, 0};
}

static int32_t input_count(const subtopology *s)
{
    return s->source_topics.len + s->repartition_source_topics.len;
}

static struct bytes input_at(const subtopology *s, int32_t at)
{
    return at < s->source_topics.len
               ? s->source_topics.at[at]
               : s->repartition_source_topics.at[at - s->source_topics.len].name;
}

/* The input topics of these groups, sorted and without duplicates. */
static struct string_array inputs_of(struct arena *a, const struct group_view_group *groups,
                                     int32_t group_count)
{
    int32_t count = 0, len = 0;

    for (int32_t i = 0; i < group_count; i++) {
        for (int32_t k = 0; k < subtopologies_of(&groups[i]).len; k++) {
            count += input_count(&subtopologies_of(&groups[i]).at[k]);
        }
    }
    struct string_array names = string_array_new(a, count);
    if (names.len == 0) {
        return names;
    }
    for (int32_t i = 0; i < group_count; i++) {
        subtopologies all = subtopologies_of(&groups[i]);

        for (int32_t k = 0; k < all.len; k++) {
            for (int32_t n = 0; n < input_count(&all.at[k]); n++) {
                names.at[len++] = input_at(&all.at[k], n);
            }
        }
    }
    qsort(names.at, (size_t)len, sizeof(*names.at), sort_compare_bytes);
    names.len = 1;
    for (int32_t i = 1; i < len; i++) {
        if (!bytes_equal(names.at[i], names.at[names.len - 1])) {
            names.at[names.len++] = names.at[i];
        }
    }
    return names;
}

static int by_topic_name(const void *a, const void *b)
{
    return bytes_compare(((const struct metadata_response_topic *)a)->name,
                         ((const struct metadata_response_topic *)b)->name);
}

static int by_id(const void *a, const void *b)
{
    return bytes_compare(((const subtopology *)a)->subtopology_id,
                         ((const subtopology *)b)->subtopology_id);
}

static int32_t partition_count(const struct resolver *r, struct bytes name)
{
    const struct metadata_response_topic key = {.name = name};
    const struct metadata_response_topic *found = bsearch(
        &key, r->metadata.topics.at, (size_t)r->metadata.topics.len, sizeof(key), by_topic_name);

    return found == NULL ? 0 : found->partitions.len;
}

/* Counts the partitions of `topic` that one subtopology's tasks read. Also stores them in `out` if `out` is not NULL. */
static int32_t list_input_places(const struct resolver *r, struct bytes topic,
                                 const struct streams_group_describe_response_task_id *tasks,
                                 struct group_place *out)
{
    int32_t partitions = partition_count(r, topic);
    int32_t count = 0;

    for (int32_t i = 0; i < tasks->partitions.len; i++) {
        struct group_place place = {topic, tasks->partitions.at[i]};

        if (place.partition < partitions && out != NULL) {
            out[count] = place;
        }
        count += place.partition < partitions ? 1 : 0;
    }
    return count;
}

/* Counts the partitions that the tasks read. Also stores them in `out` if `out` is not NULL. */
static int32_t list_places(const struct resolver *r,
                           struct streams_group_describe_response_task_ids tasks,
                           struct group_place *out)
{
    int32_t count = 0;

    for (int32_t i = 0; i < tasks.len; i++) {
        const subtopology key = {.subtopology_id = tasks.at[i].subtopology_id};
        const subtopology *s =
            bsearch(&key, r->subtopologies.at, (size_t)r->subtopologies.len, sizeof(key), by_id);

        for (int32_t n = 0; s != NULL && n < input_count(s); n++) {
            count += list_input_places(r, input_at(s, n), &tasks.at[i],
                                       out == NULL ? NULL : out + count);
        }
    }
    return count;
}

static struct group_places places_of(const struct resolver *r,
                                     struct streams_group_describe_response_task_ids tasks)
{
    struct group_places p = {ARENA_ARRAY(r->arena, struct group_place, list_places(r, tasks, NULL)),
                             0};

    if (p.at != NULL) {
        p.len = list_places(r, tasks, p.at);
        qsort(p.at, (size_t)p.len, sizeof(*p.at), group_place_compare);
    }
    return p;
}

static void resolve_group(struct resolver *r, struct group_view_group *g)
{
    r->subtopologies = subtopologies_of(g);
    if (r->subtopologies.len <= 0) {
        return;
    }
    qsort(r->subtopologies.at, (size_t)r->subtopologies.len, sizeof(subtopology), by_id);
    struct string_array topics = inputs_of(r->arena, g, 1);
    for (int32_t i = 0; i < g->member_count; i++) {
        const struct streams_group_describe_response_member *from = &g->streams->members.at[i];

        g->members[i].topics = topics;
        g->members[i].assigned = places_of(r, from->assignment.active_tasks);
        g->members[i].target = places_of(r, from->target_assignment.active_tasks);
        g->members[i].has_target = true;
    }
}

enum err group_streams_resolve(struct cli *c, struct group_view *v)
{
    struct string_array names = inputs_of(c->arena, v->groups, v->count);
    struct resolver r = {.arena = c->arena};

    if (names.len == 0) {
        return OK;
    }
    TRY(client_metadata(c->client, c->arena, names.at, names.len, &r.metadata));
    if (r.metadata.topics.len <= 0) {
        return OK;
    }
    qsort(r.metadata.topics.at, (size_t)r.metadata.topics.len, sizeof(*r.metadata.topics.at),
          by_topic_name);
    for (int32_t i = 0; i < v->count; i++) {
        resolve_group(&r, &v->groups[i]);
    }
    return OK;
}

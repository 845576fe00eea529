/* broker/coordinators/groups/streams/topology.c: the stored copy of a topology, and lookups in it.
 *
 * Subtopologies and topics are sorted, so every lookup is a binary search.
 */
#include "broker/coordinators/groups/streams/topology.h"

#include "base/mem.h"
#include "base/sort.h"
#include "broker/coordinators/groups/streams/topology_internal.h"

#include <stdlib.h>

struct topic_use {
    struct bytes name;
    uint8_t role;
};

static int by_name(const void *a, const void *b)
{
    return bytes_compare(((const struct topic_use *)a)->name, ((const struct topic_use *)b)->name);
}

static int by_id(const void *a, const void *b)
{
    return bytes_compare(((const subtopology *)a)->subtopology_id,
                         ((const subtopology *)b)->subtopology_id);
}

void streams_sort_subtopologies(struct streams_group_topology_value *value)
{
    if (value->subtopologies.len > 1) {
        qsort(value->subtopologies.at, (size_t)value->subtopologies.len, sizeof(subtopology),
              by_id);
    }
}

/* Stores every mention of a topic in `uses`, unless that is NULL. Returns their number. */
static int32_t list_uses(const struct streams_group_topology_value *value, struct topic_use *uses)
{
    int32_t count = 0;

    for (int32_t i = 0; i < value->subtopologies.len; i++) {
        const subtopology *s = &value->subtopologies.at[i];

        for (int32_t k = 0; k < subtopology_input_count(s); k++, count++) {
            if (uses != NULL) {
                uses[count] = (struct topic_use){
                    subtopology_input(s, k),
                    k < s->source_topics.len ? STREAMS_TOPIC_SOURCE : STREAMS_TOPIC_REPARTITION};
            }
        }
        for (int32_t k = 0; k < s->state_changelog_topics.len; k++, count++) {
            if (uses != NULL) {
                uses[count] = (struct topic_use){s->state_changelog_topics.at[k].name,
                                                 STREAMS_TOPIC_CHANGELOG};
            }
        }
    }
    return count;
}

static enum err index_topics(struct streams_topology *t)
{
    int32_t count = list_uses(&t->value, NULL);
    struct topic_use *uses = mem_zalloc((size_t)count + 1, sizeof(*uses));
    struct bytes *names = ARENA_ARRAY(&t->arena, struct bytes, count);
    uint8_t *roles = ARENA_ARRAY(&t->arena, uint8_t, count);
    int32_t len = 0;

    if (uses == NULL || names == NULL || roles == NULL) {
        mem_free(uses);
        return ERR_NOMEM;
    }
    list_uses(&t->value, uses);
    qsort(uses, (size_t)count, sizeof(*uses), by_name);
    for (int32_t i = 0; i < count; i++) {
        if (len == 0 || !bytes_equal(names[len - 1], uses[i].name)) {
            names[len++] = uses[i].name;
        }
        roles[len - 1] |= uses[i].role;
    }
    mem_free(uses);
    t->topics = (struct string_array){names, len};
    t->topic_roles = roles;
    return OK;
}

enum err streams_topology_new(size_t *memory, const struct streams_group_topology_value *value,
                              struct streams_topology **out)
{
    struct streams_topology *t = mem_counted_alloc(memory, sizeof(*t));
    enum err e = ERR_NOMEM;

    if (t == NULL) {
        return ERR_NOMEM;
    }
    t->memory = memory;
    arena_init(&t->arena, STREAMS_ARENA_BYTES_MAX);
    /* Encoding and decoding makes a deep copy. */
    struct bytes encoded = streams_group_topology_value_bytes(&t->arena, value, 0);
    if (encoded.at != NULL &&
        streams_group_topology_value_read(&t->arena, encoded, 0, &t->value) == OK) {
        streams_sort_subtopologies(&t->value);
        e = index_topics(t);
    }
    *memory += t->arena.bytes;
    if (e != OK) {
        streams_topology_free(t);
        return e;
    }
    *out = t;
    return OK;
}

void streams_topology_free(struct streams_topology *t)
{
    if (t != NULL) {
        *t->memory -= t->arena.bytes;
        arena_deinit(&t->arena);
        mem_counted_free(t);
    }
}

static bool names_equal(struct string_array a, struct string_array b)
{
    bool equal = a.len == b.len;

    for (int32_t i = 0; equal && i < a.len; i++) {
        equal = bytes_equal(a.at[i], b.at[i]);
    }
    return equal;
}

static bool indexes_equal(struct int16_array a, struct int16_array b)
{
    return a.len == b.len && (a.len <= 0 || memcmp(a.at, b.at, (size_t)a.len * sizeof(*a.at)) == 0);
}

static bool infos_equal(struct streams_group_topology_value_topic_infos a,
                        struct streams_group_topology_value_topic_infos b)
{
    bool equal = a.len == b.len;

    for (int32_t i = 0; equal && i < a.len; i++) {
        const topic_info *x = &a.at[i], *y = &b.at[i];

        equal = bytes_equal(x->name, y->name) && x->partitions == y->partitions &&
                x->replication_factor == y->replication_factor &&
                MAX(x->topic_configs.len, 0) == MAX(y->topic_configs.len, 0);
        for (int32_t k = 0; equal && k < x->topic_configs.len; k++) {
            equal = bytes_equal(x->topic_configs.at[k].key, y->topic_configs.at[k].key) &&
                    bytes_equal(x->topic_configs.at[k].value, y->topic_configs.at[k].value);
        }
    }
    return equal;
}

static bool subtopologies_equal(const subtopology *a, const subtopology *b)
{
    bool equal = bytes_equal(a->subtopology_id, b->subtopology_id) &&
                 names_equal(a->source_topics, b->source_topics) &&
                 names_equal(a->source_topic_regex, b->source_topic_regex) &&
                 names_equal(a->repartition_sink_topics, b->repartition_sink_topics) &&
                 infos_equal(a->state_changelog_topics, b->state_changelog_topics) &&
                 infos_equal(a->repartition_source_topics, b->repartition_source_topics) &&
                 a->copartition_groups.len == b->copartition_groups.len;

    for (int32_t i = 0; equal && i < a->copartition_groups.len; i++) {
        const copartition_group *x = &a->copartition_groups.at[i];
        const copartition_group *y = &b->copartition_groups.at[i];

        equal = indexes_equal(x->source_topics, y->source_topics) &&
                indexes_equal(x->repartition_source_topics, y->repartition_source_topics);
    }
    return equal;
}

bool streams_topology_equal(const struct streams_topology *t,
                            const struct streams_group_topology_value *other)
{
    bool equal = t->value.subtopologies.len == other->subtopologies.len;

    for (int32_t i = 0; equal && i < other->subtopologies.len; i++) {
        equal = subtopologies_equal(&t->value.subtopologies.at[i], &other->subtopologies.at[i]);
    }
    return equal;
}

int32_t streams_topology_find(const struct streams_topology *t, struct bytes subtopology_id)
{
    const subtopology key = {.subtopology_id = subtopology_id}, *all = t->value.subtopologies.at;

    if (t->value.subtopologies.len <= 0) {
        return -1;
    }
    const subtopology *found =
        bsearch(&key, all, (size_t)t->value.subtopologies.len, sizeof(key), by_id);
    return found == NULL ? -1 : (int32_t)(found - all);
}

int32_t streams_topology_topic(const struct streams_topology *t, struct bytes topic)
{
    const struct bytes *found =
        bsearch(&topic, t->topics.at, (size_t)t->topics.len, sizeof(topic), sort_compare_bytes);

    return found == NULL ? -1 : (int32_t)(found - t->topics.at);
}

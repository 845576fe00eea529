/* broker/coordinators/groups/epochs/parts.h: sets of the things that a coordinator assigns to members.
 *
 * A part is a topic partition in a consumer group, and a task in one role in a streams group. A set is sorted by topic_id and
 * partition. Sets that a member keeps are owned by it and never changed in place; all others are in an arena.
 */
#pragma once

#include "broker/coordinators/groups/groups_internal.h"

struct group_part {
    struct uuid topic_id; /* a streams group encodes the role and the subtopology in this field */
    int32_t partition;
    int32_t epoch; /* the member epoch at which the part was assigned (KIP-1251); 0 in a target */
};

struct group_parts {
    struct group_part *at; /* may be NULL when empty */
    int32_t len;
};

int group_part_compare(const struct group_part *a, const struct group_part *b);

/* Returns `len` zeroed parts, or an empty set if the arena is exhausted. */
struct group_parts group_parts_new(struct arena *a, int32_t len);
void group_parts_sort(struct group_parts parts);
/* Returns the union of two sets that have no part in common, or an empty set if the arena is exhausted. */
struct group_parts group_parts_join(struct arena *a, struct group_parts x, struct group_parts y);

/* Returns NULL if the part is not in the set. */
const struct group_part *group_parts_find(struct group_parts parts, struct uuid topic_id,
                                          int32_t partition);
static inline bool group_parts_have(struct group_parts parts, struct group_part p)
{
    return group_parts_find(parts, p.topic_id, p.partition) != NULL;
}
/* Compares two sets, ignoring the epochs of their parts. */
bool group_parts_equal(struct group_parts a, struct group_parts b);
/* The number of different topic ids in the set. */
int32_t group_parts_run_count(struct group_parts parts);
/* The number of parts from index `from` on that have the same topic id. */
int32_t group_parts_run_length(struct group_parts parts, int32_t from);

/* Replaces the owned set *old with a copy of `from`. Returns false, and leaves *old unchanged, if there is no memory. */
bool group_parts_copy(struct groups *g, struct group_parts *old, struct group_parts from);
void group_parts_free(struct group_parts *p);

/* broker/coordinators/groups/epochs/topics_hash.h: the hash of a group's topics, which is stored with its epoch. */
#pragma once

#include "broker/coordinators/groups/groups_internal.h"

/* Returns the hash of `topics`, which must come from the newest image and be sorted by name. Calls
 * groups_break() if there is no memory. */
int64_t group_topics_hash(struct groups *g, const struct image_topic *const *topics, int32_t count);

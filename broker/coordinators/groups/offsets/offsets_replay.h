/* broker/coordinators/groups/offsets/offsets_replay.h: starts running groups at the log start of topics with weir.replay.until.ms.
 *
 * A failover sets that setting if its link has not read the source's groups (broker/image/unread_links.h). Any group may then have been
 * reading without a commit. So when a group with members fetches a missing offset, it gets a link's first offset
 * (protocol/first_offsets.h), and offsets_rewind.h moves that to the log start.
 *
 * OWNER    The coordinator's core, inside an operation.
 */
#pragma once

#include "broker/coordinators/groups/groups_internal.h"

/* Returns true if the group must not learn that it lacks an offset in this topic. `group` and `t` may be NULL. */
bool offsets_replay_applies(struct groups *g, const struct group *group,
                            const struct image_topic *t);
/* Stores the first offset, and adds its size to *written_bytes, which starts at 0 in each operation. Does nothing without room or memory,
 * or while a transaction has an offset for the partition. In any case the client must fetch again. */
void offsets_replay_mark(struct groups *g, struct group *group, const struct image_topic *t,
                         int32_t partition, size_t *written_bytes);

/* broker/coordinators/groups/share/share.h: share groups (KIP-932): membership and assignment.
 *
 * Members share partitions, so there is nothing to revoke: a member takes its target assignment with its next heartbeat. The
 * group's epoch rises when members, subscriptions or topics change. A share group commits no offsets and never expires.
 *
 * The group also records the topics that it has been assigned, because their partitions hold its progress (share_work.h).
 */
#pragma once

#include "broker/coordinators/groups/groups_internal.h"

/* True if this record type is one of the ShareGroup* records. */
bool share_is_record(int16_t kind);
enum err share_apply(struct groups *g, const struct group_record *r);
/* Returns true if some partition may hold state of this share group. A group without such state can be deleted at once. */
bool share_has_topics(const struct groups *g, const struct group *group);
/* Removes the topics that were deleted since the image `old`, which may be NULL, from all share groups. */
void share_forget_topics(struct groups *g, const struct image *old);

/* broker/coordinators/groups/offsets/offsets_replay.c: writes first offsets on demand.
 *
 * They are FIRST_OFFSET_WAITING, because FIRST_OFFSET_UNCOMMITTED would be deleted in a promoted topic.
 */
#include "broker/coordinators/groups/offsets/offsets_replay.h"

#include "broker/coordinators/groups/offsets/offsets_internal.h"
#include "broker/coordinators/groups/offsets/offsets_pending.h"
#include "broker/image/unread_links.h"
#include "protocol/first_offsets.h"

enum { RECORD_OVERHEAD_BYTES = 128 };

bool offsets_replay_applies(struct groups *g, const struct group *group,
                            const struct image_topic *t)
{
    return group != NULL && t != NULL && groups_wall_ms(g) < topic_replay_until_ms(t) &&
           mirror_is_writable(image_mirror(groups_image(g), t->id)) &&
           group->type->check_commit != NULL && !group->type->is_empty(group) &&
           group->type->subscribes(group, t->name);
}

void offsets_replay_mark(struct groups *g, struct group *group, const struct image_topic *t,
                         int32_t partition, size_t *written_bytes)
{
    const struct offset_commit_key key = {
        .group = group->id, .topic = t->name, .partition = partition};
    const struct offset_commit_value value = {.leader_epoch = OFFSET_NO_EPOCH,
                                              .metadata = FIRST_OFFSET_WAITING,
                                              .commit_timestamp = groups_wall_ms(g),
                                              .expire_timestamp = OFFSET_NO_EXPIRY,
                                              .topic_id = t->id,
                                              .weir_copied = true,
                                              .weir_partition_epoch =
                                                  offsets_current_epoch(t, partition)};
    struct group_record record = GROUP_RECORD(offset_commit, OFFSET_VALUE_VERSION, &key, &value);
    const size_t bytes = RECORD_OVERHEAD_BYTES + group->id.len + t->name.len;

    if (*written_bytes + bytes > COORDINATOR_ROOM_BYTES ||
        pending_has(g, group->id, t->name, partition) ||
        !coordinator_admits(&g->base, MEMORY_OFFSETS, GROWTH_ENTRY,
                            OFFSET_BYTES + OFFSETS_TOPIC_BYTES + t->name.len)) {
        return;
    }
    *written_bytes += bytes;
    record.stamp_ms = groups_stamp_ms(g);
    groups_put(g, group, &record);
    g->needs_rewind = true;
}

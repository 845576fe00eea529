/* protocol/reused_offsets.h: tells a client that a topic name, a partition and an offset may also have named another record.
 *
 * The id of a recreated, mirrored or restored topic has UUID version 8 instead of 4. A topic that keeps its id skips leader epochs
 * instead. Neither sign ever changes for a stored record. Epochs are skipped in these cases:
 *
 *   a restore from tiered storage                      broker/restore/topic_draft.c
 *   an unclean election, or a replica that is given up broker/controller/takeover.c
 *   a sole replica on a new disk                       broker/controller/registration.c
 *   a restored or forked disk, or a log's lost end     broker/partition/partition.c, broker/replica/raft_group_begin.c
 *   a partition added after metadata was lost          broker/metadata/metadata.c, broker/partition/partition.c
 *   a reversed link, or a mirror of an older release   broker/links/mirror_core.c
 */
#pragma once

#include "base/uuid.h"

enum {
    RESTORE_EPOCH_GAP = 10000,
    /* The first image_partition.epoch of a partition that may have existed before. Its leader epochs start above the gap. */
    READDED_PARTITION_EPOCH = 1 << 30,
    UUID_VERSION_AT = 6,
    UUID_VERSION_MASK = 0xf0,
    UUID_VERSION_REUSED = 0x80
};

static inline struct uuid topic_id_with_reused_offsets(struct uuid id)
{
    id.at[UUID_VERSION_AT] =
        (uint8_t)((id.at[UUID_VERSION_AT] & ~UUID_VERSION_MASK) | UUID_VERSION_REUSED);
    return id;
}

/* `leader_epoch` is that of the record's batch. */
static inline bool offset_may_be_reused(struct uuid topic_id, int32_t leader_epoch)
{
    return (topic_id.at[UUID_VERSION_AT] & UUID_VERSION_MASK) == UUID_VERSION_REUSED ||
           leader_epoch >= RESTORE_EPOCH_GAP;
}

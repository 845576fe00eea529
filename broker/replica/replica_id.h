/* broker/replica/replica_id.h: replica ids, which consist of a node id and a nonce.
 *
 * An id identifies one membership of one disk in one group, and is never reused. A node that leaves a group and comes back, or
 * that has lost its disk, is a different replica. Raft counts votes by these ids, so a vote that was lost with a disk cannot be
 * cast a second time. The nonce distinguishes a node's memberships in one group. The initial replicas of a new partition have
 * nonce 0; each replica that is added later gets a random one.
 */
#pragma once

#include "base/base.h"

enum {
    REPLICA_COUNT_MAX = 63, /* maximum number of replicas of one log */
    NODE_COUNT_MAX =
        60, /* every node has a replica of the metadata log, and a few may be replacing theirs */
    PARTITION_REPLICA_COUNT_MAX =
        15, /* replicas of one partition, including those being added or removed */
};

/* Combines a node id and a nonce into a replica id, which is never 0. */
static inline uint64_t replica_id_make(int32_t node, uint32_t nonce)
{
    return ((uint64_t)(uint32_t)node + 1) << 32 | nonce;
}

static inline int32_t replica_node(uint64_t id)
{
    return (int32_t)((uint32_t)(id >> 32) - 1);
}

static inline uint32_t replica_nonce(uint64_t id)
{
    return (uint32_t)id;
}

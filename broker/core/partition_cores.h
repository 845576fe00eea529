/* broker/core/partition_cores.h: the table behind core_of_partition(): which core owns each replica of this node.
 *
 * RULE     A partition gets its core before any core learns that this node has a replica of it, and keeps that core until the process
 *          ends. A partition without a core in the table belongs to partition_default_core(). Nothing is stored on disk.
 * THREADS  Every core reads the table without a lock. Only core 0 calls the functions below (broker/metadata/core_choice.h).
 */
#pragma once

#include "base/list.h"
#include "base/uuid.h"

struct node;

enum { PARTITION_NO_CORE = UINT8_MAX };

struct topic_cores {
    struct list_link link; /* private to partition_cores.c */
    struct uuid id;
    int32_t count;
    _Atomic uint8_t cores[]; /* by partition; PARTITION_NO_CORE until one is chosen */
};

/* Embedded in struct node, and private to partition_cores.c. A zeroed table is empty. */
struct partition_cores {
    _Atomic(struct topic_slots *) slots;
    struct list deleted;  /* struct topic_cores of deleted topics, oldest first */
    struct list replaced; /* allocations that other cores may still be reading */
    bool is_frozen;
};

/* Returns the default core, chosen by a hash of the topic id and the partition. */
int partition_default_core(const struct node *n, const struct uuid *topic_id, int32_t partition);

/* Returns the topic's entry, with at least `count` partitions. Returns NULL if out of memory, and always from then on, because the
 * replicas that have opened on their default cores must stay there. */
struct topic_cores *partition_cores_edit(struct partition_cores *t, struct uuid id, int32_t count);
/* Notes that a topic is deleted. Its entry stays at least until the next partition_cores_reclaim(). */
void partition_cores_delete(struct partition_cores *t, struct uuid id);
/* Frees what is no longer needed. Every core must have answered a message since the last call of any function of this header. */
void partition_cores_reclaim(struct partition_cores *t);
/* Call when no core runs any more. */
void partition_cores_free(struct partition_cores *t);

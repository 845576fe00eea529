/* broker/image/leaders.h: the current leader and leader epoch of each partition of a topic.
 *
 * This table is mutable and shared by all images of a topic, because an election must not wait for a metadata change or copy the
 * topic. It is updated by local replicas (broker/partition/partition.c) and by announcements from other nodes. Until the first
 * update the leader is unknown, and clients must retry.
 */
#pragma once

#include "broker/image/image.h"

struct leader {
    int32_t broker, epoch; /* -1 if unknown */
};

/* Any core. Also returns {-1, -1} if the partition does not exist or `topic` is NULL. */
struct leader leader_of(const struct image_topic *topic, int32_t partition);
/* Any core. Records a new leader. Ignored if a later epoch is already known. */
void leader_update_known(const struct image_topic *topic, int32_t partition, struct leader now);
/* Any core. Clears the leader if it is was.broker, in was.epoch or earlier. Only that broker's own report may clear it: a new
 * epoch without a leader proves nothing, because an isolated replica may have started that epoch by itself. */
void leader_stepped_down(const struct image_topic *topic, int32_t partition, struct leader was);

/* Any core. The replicas that lag behind the leader, as reported by the newest leader. Bit n is replica n of the
 * image_partition. */
uint32_t replicas_behind(const struct image_topic *topic, int32_t partition);
void replicas_behind_update(const struct image_topic *topic, int32_t partition, int32_t epoch,
                            uint32_t behind);

/* ---- for broker/image/image.c ---- */

/* Returns a new reference to a table for `count` partitions that shares the entries of `old` (may be NULL). NULL if out of memory. */
struct leaders *leaders_grown(struct leaders *old, int32_t count);
/* NULL is allowed. */
void leaders_unref(struct leaders *l);

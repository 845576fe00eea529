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

/* Returns the partition's leader. Returns {-1, -1} if the leader is unknown, the partition does not exist, or `topic` is NULL. May be
 * called on any core. */
struct leader leader_of(const struct image_topic *topic, int32_t partition);
/* Records a new leader, unless a later epoch is already known. May be called on any core. */
void leader_update_known(const struct image_topic *topic, int32_t partition, struct leader now);
/* Clears the leader if it is was.broker and its epoch is at most was.epoch. Call this only when that broker itself reports that it has
 * stepped down. A new epoch without a leader proves nothing, because an isolated replica may have started that epoch by itself. May
 * be called on any core. */
void leader_stepped_down(const struct image_topic *topic, int32_t partition, struct leader was);

/* Returns a bit mask of the replicas that lag behind the leader, as reported by the newest leader. Bit n is replica n of the
 * image_partition. May be called on any core. */
uint32_t replicas_behind(const struct image_topic *topic, int32_t partition);
/* False until a leader has reported that mask, for example after a restart. The mask is then 0. */
bool replicas_behind_is_known(const struct image_topic *topic, int32_t partition);
/* Notes that the partition is not new, so that nothing may be assumed about its followers until the first report. */
void replicas_behind_await(const struct image_topic *topic, int32_t partition);
bool replicas_behind_is_awaited(const struct image_topic *topic, int32_t partition);
void replicas_behind_update(const struct image_topic *topic, int32_t partition, int32_t epoch,
                            uint32_t behind);

/* Returns a bit mask, as above, of the replicas whose log directory is offline. A report holds only for the image_partition.epoch
 * that it names, because the positions change. All three may be called on any core. */
uint32_t replicas_offline(const struct image_topic *topic, int32_t partition);
void replicas_offline_add(const struct image_topic *topic, int32_t partition, int32_t epoch,
                          uint32_t mask);
/* Drops the reports of this node for the whole topic. */
void replicas_offline_forget(const struct image_topic *topic, int32_t node);

/* ---- for broker/image/image.c ---- */

/* Returns a new reference to a table for `count` partitions, or NULL if out of memory. The table shares the entries of `old`, which
 * may be NULL. */
struct leaders *leaders_grown(struct leaders *old, int32_t count);
/* Drops a reference. `l` may be NULL. */
void leaders_unref(struct leaders *l);

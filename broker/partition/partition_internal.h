/* broker/partition/partition_internal.h: what the files that implement partition.h share. Everything runs on the partition's core. */
#pragma once

#include "broker/partition/partition.h"

/* ---- partition.c ---- */

/* Opens this node's replica and adds it to the core. `is_new` means that it has no files yet. Returns replica_open()'s errors. */
enum err partition_open(struct core *c, const struct image_topic *topic, int32_t partition,
                        bool is_new);
/* The state machine that runs on this topic's partitions, or NULL. */
const struct machine_kind *partition_machine_kind(const struct node *n, struct bytes topic);
struct plog_settings partition_log_settings(const struct topic_settings *s);
/* Applies the topic's new settings and assignment. */
void partition_update(struct partition *p, const struct image_topic *topic);
/* Fails the waiting requests with `error`. The partition and its files are deleted at the last partition_leave(). */
void partition_remove(struct partition *p, enum kafka_error error);
/* Calls the partition_configured hook of every module. */
void partition_notify_configured(struct partition *p);

/* ---- partition_events.c ---- */

/* The callbacks of struct replica_config. Their context is the partition. */
void partition_log_moved(void *context, enum err e);
void partition_role_changed(void *context);
extern const struct replica_truncation_hooks partition_truncation_hooks;

/* Records the replica's current leader for this node's Metadata responses. */
void partition_publish_leader(struct partition *p, const struct image_topic *topic);
/* Announces the leader of an unreplicated partition to the other nodes. Such a partition has no
 * role change that would trigger the announcement. */
void partition_announce_if_alone(const struct partition *p);
/* Sets the leader epoch of an unreplicated partition. */
void partition_set_own_epoch(struct partition *p, const struct image_topic *topic, int32_t epoch);

/* ---- partition_reconcile.c ---- */

/* Compares all partitions of the core with the image, in the next event loop iteration. */
void partitions_reconcile_soon(struct core *c);
/* Returns the id of this core's replica of the partition, or 0 if it has none. */
uint64_t partition_own_replica(const struct core *c, const struct image_topic *topic,
                               int32_t partition);
/* Returns false until the metadata has registered this node's disk. */
bool partitions_may_open(const struct core *c, const struct image *image);
/* The leader epoch of the partition's last forced recovery, or 0 if it had none. */
int32_t partition_forced_term(const struct partition *p);
/* True if a forced recovery may have yet to reach this replica. A change of disks is one, and a sole replica serves before that
 * change is registered. Likewise, a node on a copy knows of a quorum rebuild, and image_copy_count(), only once it has registered. */
bool partition_awaits_recovery(const struct partition *p);

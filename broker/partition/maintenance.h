/* broker/partition/maintenance.h: periodic work on the logs of a core: retention, compaction, producer expiry and ISR checks.
 *
 * Retention runs every log.retention.check.interval.ms and compaction every log.cleaner.backoff.ms, with each topic's current settings.
 * Idle producers expire every producer.id.expiration.check.interval.ms, on followers too. A round handles a few partitions per event
 * loop iteration, and nothing runs between rounds.
 */
#pragma once

#include "broker/core/core.h"

struct partition;

void maintenance_start(struct core *c);
void maintenance_stop(struct core *c);
/* Applies changed log.cleaner.* settings to the running compaction, and to the wait for the next one. */
void maintenance_image_changed(struct core *c, const struct image *old);
/* Called when the disk is full. Runs retention now, and then every second until there is free space. */
void maintenance_make_room(struct core *c);
/* Applies retention to one partition now. Not from inside an observer's hook. */
void maintenance_retain(struct partition *p);
/* Returns the log start that retention.ms allows now, without deleting anything. Not for tiered topics. */
int64_t maintenance_expired_end(struct partition *p);
struct peer_message;
/* Handler of PEER_DISK_FULL. Applies retention to a partition whose full follower waits for that. */
void maintenance_take_full_disk(struct core *on, const struct peer_message *m);
/* Milliseconds until retention next deletes records of the partition, assuming no further appends. INT64_MAX means never. */
int64_t maintenance_next_deletion_ms(const struct partition *p, bool *by_size);
/* True if another replica lacks committed records, or this node cannot rule that out. Compaction then keeps the tombstones and
 * transaction markers, which that replica still has to see. */
bool maintenance_may_lack(const struct partition *p);
/* Call when a partition is new or its settings may have changed. */
void maintenance_follow(struct core *c, struct partition *p);
/* Call when the log has advanced or the replica's role has changed. Only leaders that are not quiesced get periodic ISR checks. */
void maintenance_replica_moved(struct partition *p);
/* Removes the partition from all rounds. It need not have been added. */
void maintenance_remove(struct core *c, struct partition *p);

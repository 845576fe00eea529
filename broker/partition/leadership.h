/* broker/partition/leadership.h: planned leadership transfers, as opposed to failover.
 *
 * SHUTDOWN   A node that shuts down transfers its leaderships first, while it still serves clients. They are redirected and see no error.
 * PREFERRED  The first replica of a partition is its preferred leader. Once it has caught up, it gets leadership back: every
 *            leader.imbalance.check.interval.seconds (with auto.leader.rebalance.enable), or on an ElectLeaders request.
 * FENCED     Clients are not sent to a fenced broker. If it still leads partitions, their followers take over.
 *
 * Each core handles its own partitions.
 */
#pragma once

#include "broker/partition/partition.h"
#include "broker/peers/peers.h"

/* How long the current leader keeps trying to transfer leadership to the replica that the metadata names. */
enum { LEADS_NAMED_MS = 10 * 1000 };

/* Applies the partition's entry of a new image, which may name a new leader. */
void leadership_follow(struct partition *p, const struct image_partition *now);
/* Call it when the replica's role or leader has changed. `topic` may be NULL. */
void leadership_role_changed(struct partition *p, const struct image_topic *topic);

/* ---- for the tables of broker/node_modules.c ---- */

enum err leadership_open(struct core *c);
void leadership_image_changed(struct core *c, const struct image *old);
void leadership_peer_changed(struct core *on, int32_t node, bool alive);
void leadership_requested(struct core *on, const struct peer_message *m);
bool leadership_transferred(struct core *c);
void leadership_free(struct core *c);

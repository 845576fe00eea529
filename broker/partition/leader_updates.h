/* broker/partition/leader_updates.h: nodes tell each other which partitions they lead.
 *
 * Replicas of a partition know its leader; the other nodes hear it here, because a client may ask any of them
 * (broker/image/leaders.h). Told when a replica begins to serve, to each node that comes back, and twice a minute. News of a
 * topic that this node has not heard of yet wait for the metadata that bring it. Nothing rests on it but where clients go
 * first: a node that is not the leader says so.
 *
 * OWNER    Each core tells of its own partitions; news arrive on core 0.
 */
#pragma once

#include "broker/partition/partition.h"
#include "broker/peers/peers.h"

/* This core's replica serves now. Without memory other nodes hear it later, or from a client's second try. */
void leader_updates_tell(const struct partition *p);
/* After every change of role. If the replica stays without a leader, other nodes are told that this node does not lead. */
void leader_updates_role_changed(struct partition *p);

/* ---- for the tables in broker/node_life.c ---- */

bool leader_updates_send(struct core *c);
void leader_updates_image_changed(struct core *c, const struct image *old);
void leader_updates_free(struct core *c);
void leader_updates_take(struct core *on, const struct peer_message *m);
void leader_updates_peer_changed(struct core *on, int32_t node, bool alive);

/* broker/metadata/members_follow.h: the replicas of the metadata log follow the nodes of the cluster.
 *
 * Every node has one, so that it knows the metadata. Those that the settings name vote (controller.quorum.voters); without such
 * a list one votes while there are one or two nodes, and three do when there are more, alive ones first. A node that comes
 * back with an empty disk gets another replica in the place of the lost one. A node that is unregistered and down has none,
 * even if the settings name it.
 *
 * OWNER  Core 0 of the controller; elsewhere nothing happens.
 */
#pragma once

#include "broker/core/core.h"

/* This replica of a node that runs wants to be a member (metadata_replica_id() there). It gets the log soon; asked again
 * until then, as it is forgotten with the lead. */
void members_ask(struct core *core_0, uint64_t id);

/* A node has come up or gone down. */
void members_peer_changed(struct core *c);

/* False: NODE_COUNT_MAX others follow the metadata, so this node cannot. As far as this node's own log says. */
bool members_have_room(const struct core *core_0, int32_t node);

/* ---- for the tables of broker/node_life.c ---- */

/* The node is to end: another one becomes the controller first. */
bool members_leadership_transferred(struct core *c);
void members_image_changed(struct core *c, const struct image *old);

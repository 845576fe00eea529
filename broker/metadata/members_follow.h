/* broker/metadata/members_follow.h: keeps the metadata log's Raft membership in step with the cluster's nodes.
 *
 * Every node has a replica of the metadata log. The voters are the nodes in controller.quorum.voters. Without that setting, a
 * cluster of one or two nodes has one voter and a larger cluster has three, preferring live nodes. A node that returns with an
 * empty disk gets a new replica that replaces the lost one. A node that is unregistered and down loses its replica, even if it
 * is a configured voter.
 *
 * A configured voter that is drained or removed passes its vote to a substitute: a node that has the controller role, but is not in
 * the controller's list. So a voter is replaced without restarting the others, which the quorum might not survive.
 *
 * OWNER  Core 0 of the controller. On other nodes these functions change nothing.
 */
#pragma once

#include "broker/core/core.h"

/* Requests membership for a running node's replica (`id` is its metadata_replica_id()). The node must repeat the request until it
 * receives the log, because a change of controller discards pending requests. If the node dies before it registers, the request
 * expires and its replica is removed. */
void members_request_join(struct core *core_0, uint64_t id);

/* Call when the metadata log or its membership has changed. Starts the replica replacements that the previous change had no room for. */
void members_log_moved(struct core *core_0);

/* Call when a node has come up or gone down. */
void members_peer_changed(struct core *c);

/* Returns false if `node` is not a member and there are already NODE_COUNT_MAX members, according to the local log. */
bool members_have_room(const struct core *core_0, int32_t node);

/* ---- for the tables of broker/node_modules.c ---- */

/* At shutdown, transfers the controller role to another node. Returns true when there is nothing left to wait for. */
bool members_leadership_transferred(struct core *c);
void members_image_changed(struct core *c, const struct image *old);

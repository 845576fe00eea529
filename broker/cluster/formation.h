/* broker/cluster/formation.h: how nodes begin a cluster together.
 *
 * Nodes with the same list of voters (broker/config/voters.h), or of addresses (broker/cluster/bootstrap_config.h), and empty data directories
 * ask each other until all have been heard. Then the one with the smallest number, the founder, has each of the others agree to
 * it, and begins the metadata log with their names; they hear of it as replicas do.
 *
 * PROMISED  Never two clusters, whichever nodes are killed, cut off, emptied or doubled meanwhile: all voters have to agree,
 *           each agrees to one founder's disk for ever, and has that on its own disk before it answers. No time-out decides
 *           anything. Too much at once is another process with the founder's number while most disks are emptied and the founder
 *           is cut off.
 * LATER     A node that has no metadata when there is a cluster begins none. It goes on asking, until the controller takes it
 *           in (broker/metadata/members_follow.h). So does one that was removed while it was away.
 * OWNER     Core 0, as parts of its life (broker/node_life.c). A node that is alone does nothing of this.
 */
#pragma once

#include "broker/cluster/formation_wire.h"
#include "broker/core/core.h"
#include "broker/peers/peers.h"

enum err formation_open(struct core *c);
void formation_image_changed(struct core *c, const struct image *old);
void formation_free(struct core *c);
void formation_state_free(struct core *c);
void formation_asked(struct core *on, const struct peer_message *m, struct peer_request *q);
void formation_peer_changed(struct core *on, int32_t node, bool alive);

/* ---- between the files of this module ---- */

/* Where other nodes reach this one; how many. */
int formation_own_addresses(const struct core *c,
                            struct image_endpoint out[FORMATION_ADDRESSES_MAX]);
/* Looks for the node at this address for a while, unless it answers at the known one. */
void formation_try_address(struct core *c, int32_t node, const struct env_endpoint *at);
/* Tells a node that has become reachable where this one is. */
void formation_announce(struct core *c, int32_t node);
/* The nearest of the addresses that are named; false: there is none. */
bool formation_address(const struct core *c, const struct formation_message *m,
                       struct env_endpoint *out);

/* broker/cluster/formation.h: how nodes form a new cluster.
 *
 * Nodes with empty data directories and the same list of voters (broker/config/voters.h) or addresses
 * (broker/cluster/bootstrap_config.h) poll each other until all have responded. The node with the lowest id is the founder. It
 * obtains every other node's agreement, and then creates the metadata log with all of them as members. They get it by replication.
 *
 * SAFETY    Two clusters never form, whichever nodes are killed, partitioned, wiped or started twice meanwhile. All voters must
 *           agree; each agrees to one founder's data directory forever, and persists that before it responds. No timeout decides
 *           anything. One combination is not covered: a second process uses the founder's node id while most disks are wiped and
 *           the real founder is unreachable.
 * JOINING   A node without metadata never forms a cluster if one exists. It keeps polling until the controller adds it
 *           (broker/metadata/members_follow.h). So does a node that was removed while it was down.
 * OWNER     Core 0, through its module hooks (broker/node_modules.c). A single node does none of this.
 */
#pragma once

#include "broker/cluster/formation_wire.h"
#include "broker/core/core.h"
#include "broker/peers/peers.h"

enum err formation_open(struct core *c);
void formation_image_changed(struct core *c, const struct image *old);
void formation_free(struct core *c);
void formation_state_free(struct core *c);
void formation_serve(struct core *on, const struct peer_message *m, struct peer_request *q);
void formation_peer_changed(struct core *on, int32_t node, bool alive);

/* ---- internal to this module ---- */

/* Fills `out` with the addresses at which other nodes reach this one, and returns their number. */
int formation_own_addresses(const struct core *c,
                            struct image_endpoint out[FORMATION_ADDRESSES_MAX]);
/* For a limited time, tries to reach `node` at the address `at`. Does nothing if the node responds at its known address. */
void formation_try_address(struct core *c, int32_t node, const struct env_endpoint *at);
/* Sends this node's addresses to a node that has just become reachable. */
void formation_announce(struct core *c, int32_t node);
/* Picks the address in the message at which this node can best reach the other node. Returns false if none is usable. */
bool formation_address(const struct core *c, const struct formation_message *m,
                       struct env_endpoint *out);

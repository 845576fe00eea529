/* broker/image/peer_addresses.h: gives broker/peers the addresses of the other nodes.
 *
 * The addresses of configured voters come from the settings (node_options.voters), and all others from registrations in the
 * metadata. Each core has its own connections (broker/peers/peers.h). Does nothing on a single node.
 *
 * OWNER    Each core, through the lifecycle table in broker/node_modules.c.
 */
#pragma once

#include "broker/core/core.h"

struct image_broker;

/* Gets the address at which this node connects to `b`. Returns false if `b` has registered no usable address. */
bool neighbour_address(const struct core *c, const struct image_broker *b,
                       struct env_endpoint *out);
/* Calls peers_join() with this node's identity and feature levels. */
enum err peer_addresses_join(struct core *c);
enum err peer_addresses_open(struct core *c);
void peer_addresses_image_changed(struct core *c, const struct image *old);
/* Stops connecting to a node, unless it is registered or is a configured voter. broker/metadata/member_addresses.h decides when. */
void peer_addresses_forget(struct core *c, int32_t node);

/* Tries an address that a node has reported before registering. Ignored if the node is reachable at its known address, or if its
 * address is configured. */
void peer_addresses_try(struct core *c, int32_t node, const struct env_endpoint *at);
/* Reverts unreachable nodes to their registered addresses. */
void peer_addresses_end_tries(struct core *c);

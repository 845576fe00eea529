/* broker/image/peer_addresses.h: where the other nodes of the cluster are.
 *
 * A node that is to have others (node_options.voters) knows those from its settings, and the rest from metadata, where each
 * node says how others reach it. Each core keeps its own connections (broker/peers/peers.h). Alone, nothing happens here.
 *
 * OWNER    Each core, as parts of its life (broker/node_life.c).
 */
#pragma once

#include "broker/core/core.h"

struct image_broker;

/* Where this node reaches that one; false: it says no address that holds anywhere else. */
bool neighbour_address(const struct core *c, const struct image_broker *b,
                       struct env_endpoint *out);
/* peers_join() with what this node says about itself to others. */
enum err peer_addresses_join(struct core *c);
enum err peer_addresses_open(struct core *c);
void peer_addresses_image_changed(struct core *c, const struct image *old);

/* A node says where it is before it has registered. This core looks for it there, unless it answers at the address that is
 * known, or the settings name one. */
void peer_addresses_try(struct core *c, int32_t node, const struct env_endpoint *at);
/* Nodes that do not answer are looked for at their registered addresses again. */
void peer_addresses_end_tries(struct core *c);

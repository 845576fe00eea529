/* broker/cluster/first_peer.h: a node that ran alone gets others, without a restart.
 *
 * Such a node has no peers and pays nothing for them. When the first other node connects, it notes that it is in a cluster from
 * now on, and each core begins to speak to others. The one that came is turned away until then, and comes again.
 */
#pragma once

#include "broker/core/part.h"

/* ---- for the tables of broker/node_life.c ---- */

bool first_peer_adopt(struct core *c, const struct core_handoff *s);
void first_peer_free(struct core *c);

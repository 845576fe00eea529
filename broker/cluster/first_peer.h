/* broker/cluster/first_peer.h: turns a single node into a cluster without a restart.
 *
 * A single node runs without the peer machinery. When the first other node connects, it records on disk that it is now in a cluster,
 * and each core sets up its peer connections. The other node's connection is closed meanwhile, and that node retries.
 */
#pragma once

#include "broker/core/module.h"

/* ---- module hooks for broker/node_modules.c ---- */

bool first_peer_adopt(struct core *c, const struct core_handoff *s);
void first_peer_free(struct core *c);

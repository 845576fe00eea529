/* broker/metadata/metadata_repair.h: a node gets back from other nodes what its disk has lost of the metadata.
 *
 * Without whole metadata a node cannot tell which partitions are its own. So mending is all that such a start does
 * (broker/node_life.h). The image has what stands before the damage, and serves only to find other nodes.
 *
 * OWNER    Core 0, as parts of its life.
 */
#pragma once

#include "broker/core/core.h"

/* ERR_CORRUPT: no other node is known. ERR_NOMEM. */
enum err metadata_repair_open(struct core *c);
void metadata_repair_stop(struct core *c);

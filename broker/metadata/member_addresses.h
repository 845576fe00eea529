/* broker/metadata/member_addresses.h: decides when a node forgets the address of an unregistered node.
 *
 * Core 0 keeps the address until the node has left the metadata log's membership, because the quorum may need that node's vote to
 * commit its removal. The other cores forget it at once.
 *
 * OWNER  Each core, through the lifecycle table in broker/node_modules.c.
 */
#pragma once

#include "broker/core/core.h"

/* `old` may be NULL. */
void member_addresses_image_changed(struct core *c, const struct image *old);

/* Call when the metadata log or its membership has changed. */
void member_addresses_log_moved(struct core *core_0);

/* broker/cluster/metadata_watch.h: takes a node out of service when its metadata has stopped.
 *
 * | the metadata log | the node |
 * | --- | --- |
 * | contradicts the controller's | stops with an error, because only an operator can repair that |
 * | cannot be written or applied for METADATA_STALL_US | has the controller fence it, until the log works again |
 *
 * OWNER    Core 0 of a cluster node, through its module hooks (broker/node_modules.c).
 */
#pragma once

#include "broker/core/core.h"

enum { METADATA_STALL_US = 10 * 1000 * 1000 };

enum err metadata_watch_open(struct core *c);
void metadata_watch_image_changed(struct core *c, const struct image *old);
void metadata_watch_free(struct core *c);

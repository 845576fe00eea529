/* broker/metadata/metadata_repair.h: restores damaged or missing local metadata from other nodes.
 *
 * Without complete metadata, a node cannot tell which partitions it hosts. So it starts in a mode that only repairs
 * (broker/node_life.h). Its image contains the records before the damage, and is used only to find other nodes.
 *
 * OWNER    Core 0, through the lifecycle table in broker/node_modules.c.
 */
#pragma once

#include "broker/core/core.h"

/* Starts the repair. Returns ERR_CORRUPT if no other node is known to repair from. Can also fail with ERR_NOMEM. */
enum err metadata_repair_open(struct core *c);
void metadata_repair_stop(struct core *c);

/* broker/links/mirror_core.h: the hooks through which a core copies the mirror partitions that it leads (broker/core/module.h). */
#pragma once

#include "broker/partition/partition.h"

/* Call before the partitions are opened. May return ERR_NOMEM. */
enum err mirrors_open(struct core *c);
void mirrors_partition_configured(struct partition *p);
/* Call after the partitions have applied the new image. */
void mirrors_image_changed(struct core *c, const struct image *old);
void mirrors_turn(struct core *c);
bool mirrors_turn_end(struct core *c);
/* Serves as both the stop() and the release() hook. */
void mirrors_stop(struct core *c);
/* Call after the partitions are closed. */
void mirrors_free(struct core *c);

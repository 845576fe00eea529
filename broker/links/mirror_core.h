/* broker/links/mirror_core.h: the hooks through which a core copies the mirror partitions that it leads (broker/core/module.h). */
#pragma once

#include "broker/partition/partition.h"

/* Before the partitions are opened. ERR_NOMEM. */
enum err mirrors_open(struct core *c);
void mirrors_partition_configured(struct partition *p);
/* After the partitions have followed the image. */
void mirrors_image_changed(struct core *c, const struct image *old);
void mirrors_turn(struct core *c);
bool mirrors_turn_end(struct core *c);
/* Also the release() hook. */
void mirrors_stop(struct core *c);
/* After the partitions are closed. */
void mirrors_free(struct core *c);

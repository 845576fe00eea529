/* broker/metadata/metadata_level.h: the controller raises the cluster's feature level (enum feature_level in
 * broker/core/feature_level.h).
 *
 * RULE     The level is the lowest that any node supports. A node that is down counts with its last registration. A member of
 *          the metadata log that has not registered counts as level 0. The level never falls.
 * SINGLE   A single node is at its own level from its first image on. The record follows as soon as the log is not empty: an
 *          empty log marks a directory that may still join a cluster.
 * OWNER    Core 0; part of broker/metadata/metadata.c.
 */
#pragma once

#include "broker/image/image_edit.h"

struct metadata;

/* Startup, with the replayed metadata in `edit`. ERR_USAGE: weir.feature.level.max is below the level of the data. */
enum err metadata_level_open(struct metadata *m, struct image_edit *edit);
/* The image or the members of the log have changed. Does nothing unless this node is the controller. */
void metadata_level_review(struct metadata *m);
void metadata_level_close(struct metadata *m);

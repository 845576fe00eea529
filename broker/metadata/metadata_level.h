/* broker/metadata/metadata_level.h: the controller raises the cluster's feature level (enum feature_level in
 * broker/core/feature_level.h).
 *
 * RULE     The level is the highest that all nodes support. For a node that is down, its last registration is used. An
 *          unregistered member of the metadata log is assumed to support level 0. The level never decreases.
 * SINGLE   A single node uses its own level from its first image. The record is written only once the log is not empty, because
 *          an empty log marks a data directory that may still join a cluster.
 * INITIAL  A new cluster's first metadata batch also sets the levels in weir.initial.features, so no crash can separate the two.
 * OWNER    Core 0; part of broker/metadata/metadata.c.
 */
#pragma once

#include "broker/image/image_edit.h"

struct metadata;

/* Call at startup, with the replayed metadata in `edit`. Returns ERR_USAGE if weir.feature.level.max is below the data's level,
 * or weir.initial.features is invalid. */
enum err metadata_level_open(struct metadata *m, struct image_edit *edit);
/* Call before a decision's records are appended. In a new cluster, adds the initial levels of Kafka's features to them. */
void metadata_level_add_initial(struct metadata *m);
/* Call when the image or the log's members change. Raises the level if possible; does nothing unless this node is the controller. */
void metadata_level_review(struct metadata *m);
void metadata_level_close(struct metadata *m);

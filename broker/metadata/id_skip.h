/* broker/metadata/id_skip.h: keeps a cluster from assigning ids that another history of its data may have assigned.
 *
 * The functions work at every feature level, and may be repeated. Those that take `m` run inside decide() on core 0.
 * broker/image/schema_ids.h describes the ranges of schema ids.
 */
#pragma once

#include "broker/image/image_edit.h"
#include "broker/metadata/metadata.h"

/* Producer ids from here on follow a random gap, so two clusters are very unlikely to share one. A cluster with tiered topics assigns
 * no lower ids. */
#define PRODUCER_ID_RANDOM_MIN (INT64_C(1) << 32)

/* Makes schema ids and producer ids continue far ahead, and reserves the skipped schema ids.
 * Call it if the cluster's state may be old or a copy. */
void metadata_skip_ids(struct metadata *m);
/* Raises image_copy_count() if this node's directory is a copy, unless it is marked as restored or the level is below 8. A node that an
 * earlier controller has registered has joined a running cluster, and is not counted. Call it only if peer_history.is_on_copy. */
void metadata_count_copy(struct metadata *m);
/* Like metadata_skip_ids(), but only for schema ids, and without a reservation. */
void metadata_skip_schema_ids(struct metadata *m);
/* Makes schema ids come from a range of this cluster's own, unless they already do. Call it when the cluster gets another cluster's
 * records. */
void metadata_require_schema_range(struct metadata *m);

/* Reserves the free schema ids for a holder (broker/image/schema_reservation.h), even if the user has released them before. */
void metadata_reserve_schema_ids(struct metadata *m, struct bytes holder);
/* Below feature level 5, stores the reservations that an older release has not made. Call it before the level rises or a link changes. */
void metadata_store_old_reservations(struct metadata *m);

/* The two parts of metadata_skip_ids(), for metadata that is rewritten as a snapshot. */
void schema_ids_leave_range_in(struct image_edit *edit);
int64_t producer_id_after_skip(struct env *env, int64_t next_producer_id);

/* broker/metadata/partition_record.h: converts between struct image_partition and Kafka's partition records.
 *
 * The results point into their source and into the arena.
 */
#pragma once

#include "base/arena.h"
#include "broker/image/image.h"
#include "schema/metadata_records.h"

void partition_to_record(struct partition_record *r, struct uuid topic_id, int32_t partition,
                         const struct image_partition *p, struct arena *arena);
/* Fills `out` from the record. Returns ERR_CORRUPT if the record's fields are inconsistent. */
enum err partition_from_record(const struct partition_record *r, struct arena *arena,
                               struct image_partition *out);

/* Fills in the fields that differ between `old` and `now`: replicas, leader and takeover. */
void partition_to_change(struct partition_change_record *r, const struct image_partition *old,
                         const struct image_partition *now, struct arena *arena);
/* Applies the change record to *p. Returns ERR_CORRUPT if its fields are inconsistent. */
enum err partition_take_change(const struct partition_change_record *r, struct arena *arena,
                               struct image_partition *p);

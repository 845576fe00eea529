/* broker/metadata/partition_record.h: a partition of an image as Kafka's records have it, and back.
 *
 * What is read or filled in borrows from its source and from the arena.
 */
#pragma once

#include "base/arena.h"
#include "broker/image/image.h"
#include "schema/metadata_records.h"

void partition_to_record(struct partition_record *r, struct uuid topic_id, int32_t partition,
                         const struct image_partition *p, struct arena *arena);
/* ERR_CORRUPT: no partition is like that. */
enum err partition_from_record(const struct partition_record *r, struct arena *arena,
                               struct image_partition *out);

/* What makes `old` into `now`: its replicas, its leader. */
void partition_to_change(struct partition_change_record *r, const struct image_partition *old,
                         const struct image_partition *now, struct arena *arena);
/* Changes *p. ERR_CORRUPT. */
enum err partition_take_change(const struct partition_change_record *r, struct arena *arena,
                               struct image_partition *p);

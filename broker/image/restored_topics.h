/* broker/image/restored_topics.h: the offsets at which topics continue after a restore from the object store. Any core may read them. */
#pragma once

#include "broker/image/image_records.h"

/* Returns NULL if the topic was not restored. The record stays as long as the topic. */
const struct restored_topic_record *image_restored_topic(const struct image *image,
                                                         struct uuid topic_id);
/* Returns a zeroed struct if the partition was not restored. */
struct restored_topic_record_partition
image_restored_partition(const struct image *image, struct uuid topic_id, int32_t partition);
/* The offset at which the partition's local log must begin, or 0. It no longer applies once the topic's tiering was disabled. */
int64_t image_restored_end(const struct image *image, struct uuid topic_id, int32_t partition);

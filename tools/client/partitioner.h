/* tools/client/partitioner.h: the ways in which Kafka's clients map a key to a partition. */
#pragma once

#include "base/bytes.h"

/* Returns a partition from 0 to partitions - 1. `partitions` > 0. */
typedef int32_t partitioner(struct bytes key, int32_t partitions);

#define PARTITIONER_NAMES "murmur2, crc32 or fnv1a"

/* murmur2 is the default of the Java client, crc32 that of librdkafka, and fnv1a that of Sarama. NULL for any other name. */
partitioner *partitioner_find(struct bytes name);

/* broker/queues/share_min_bytes.h: how many bytes a fetch could get, found without locking a record. The partition's core. */
#pragma once

#include "broker/queues/share_partition.h"

/* As in Kafka, all batches from the next record on count, whether or not the group would deliver them. Stops counting at `enough`,
 * and returns that if the records would have to be read from disk. share_can_acquire() is true. */
size_t share_ready_bytes(struct share_partition *sp, size_t enough);

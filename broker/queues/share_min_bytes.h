/* broker/queues/share_min_bytes.h: how many bytes a fetch could get, found without locking a record. Runs on the partition's core. */
#pragma once

#include "broker/queues/share_partition.h"

/* As in Kafka, it adds up all batches from the next record on, whether or not the group would deliver them. The result is capped at
 * `enough`, which is also returned if the records would have to be read from disk. Requires share_can_acquire(). */
size_t share_ready_bytes(struct share_partition *sp, size_t enough);

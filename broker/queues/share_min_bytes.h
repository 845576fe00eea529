/* broker/queues/share_min_bytes.h: how many bytes a fetch could get, found without locking a record. Runs on the partition's core. */
#pragma once

#include "broker/queues/share_partition.h"

/* Returns how many bytes are ready for a fetch, capped at `enough`. As in Kafka, it adds up all batches from the next record on,
 * whether or not the group would deliver them. It also returns `enough` if the records would have to be read from disk.
 * share_can_acquire() must be true. */
size_t share_ready_bytes(struct share_partition *sp, size_t enough);

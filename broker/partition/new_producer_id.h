/* broker/partition/new_producer_id.h: allocates a producer id for a log that has lost its producers, so that it accepts those with
 * later ids. See storage/producers/unknown_loss.h. Runs on the partition's core. */
#pragma once

#include "broker/partition/partition.h"

/* Starts the allocation if the log needs it and none is in progress. It is retried until it succeeds. Does nothing if out of memory. */
void new_producer_id_request(struct partition *p);
/* Cancels the core's allocations at teardown. */
void new_producer_ids_release(struct core *c);

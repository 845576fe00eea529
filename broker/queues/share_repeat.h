/* broker/queues/share_repeat.h: answers a receive that has the attempt id of an earlier one. Runs on the partition's core. */
#pragma once

#include "broker/queues/share_partition.h"

/* Returns false if the receive is a new one, and leaves the part empty. Otherwise the part has the earlier records, or is busy because
 * they are being read, or has an error. */
bool share_repeat(struct share_partition *sp, struct share_part *part);

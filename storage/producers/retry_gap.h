/* storage/producers/retry_gap.h: recognizes a gap in a producer's sequence that a retry is about to fill.
 *
 * WHY      After a batch gets a retriable error, the batches in flight behind it are out of order. If librdkafka is told that, it raises
 *          its epoch and sends all unacknowledged batches of all partitions again. Those that were stored are then stored twice.
 *          So such a gap gets a retriable error too. A transactional producer aborts instead, and needs no protection.
 * LIFE     In memory only. A gap is real again 30 seconds after the error, in case no retry comes. If more than REFUSED_MAX producers
 *          get errors, or memory is exhausted, the gaps of all producers are retriable for that time.
 * OWNER    The log's core.
 */
#pragma once

#include "storage/producers/producers.h"

/* Call when a batch gets a retriable error, unless the reason is such a gap. */
void retry_gap_open(struct producers *p, const struct batch_header *header, int64_t now_ms);
/* True if an earlier batch of this producer and epoch has recently got a retriable error. */
bool retry_gap_precedes(struct producers *p, const struct batch_header *header, int64_t now_ms);

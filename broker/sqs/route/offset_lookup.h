/* broker/sqs/route/offset_lookup.h: asks the leader of any partition for an offset, as a routed call. */
#pragma once

#include "broker/sqs/route/routed_call.h"
#include "schema/list_offsets.h"

enum { OFFSET_LOOKUP_END = -1 }; /* in place of a timestamp: the high watermark */

/* Starts the call. The caller has set its topic_id, partition, arena, until_us and done, and `out` to a struct list_offsets_response. */
void offset_lookup_start(struct sqs_router *r, struct routed_call *call, int64_t timestamp_ms);
/* After the call has succeeded: the first offset with at least that timestamp, or -1. */
int64_t offset_lookup_result(const struct routed_call *call);

/* broker/metadata/metadata_memory.h: charges the metadata to MEMORY_METADATA, and limits what clients add to it.
 *
 * The kind has all settings and all record sets of the image. Topics are part of MEMORY_PARTITIONS, and schemas have their own kind.
 * Every node counts, but only the controller refuses. Core 0 only.
 */
#pragma once

#include "broker/core/request.h"
#include "broker/metadata/metadata.h"

#define METADATA_MEMORY_MESSAGE                                                                  \
    BYTES(                                                                                       \
        "The controller's memory for metadata is full. Delete settings, ACLs, users, quotas or " \
        "queues, or raise the container's memory or weir.memory.limit.bytes.")

/* Updates the account to the size of the draft. The cost is proportional to what has changed since the last call. */
void metadata_memory_count(struct metadata *m);
/* Call at the end of decide(). Returns false, and counts a refusal, if what the request has written does not fit. */
bool metadata_memory_admits(struct metadata *m, const struct request *rq);

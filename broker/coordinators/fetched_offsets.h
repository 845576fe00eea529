/* broker/coordinators/fetched_offsets.h: visits the partitions of an OffsetFetch response, whatever its version.
 *
 * OWNER    The request's core.
 */
#pragma once

#include "broker/coordinators/coordinator_request.h"

/* A visitor may change the response through the last three pointers. */
struct fetched_offset {
    int32_t group;                   /* index in the response */
    const struct image_topic *topic; /* NULL if the core's image lacks the partition */
    int32_t partition;
    int32_t *leader_epoch;
    int64_t *offset;
    enum kafka_error *error;
};

/* Calls visit() for each partition of one group. Call it when the coordinators have responded, and the arena is not exhausted. */
void fetched_offsets_visit(const struct coordinator_request *r, int32_t group,
                           void (*visit)(void *context, struct fetched_offset o), void *context);
/* True if the request names no topics for this group, which asks for all of its offsets. */
bool fetched_offsets_are_all(const struct coordinator_request *r, int32_t group);

/* protocol/registry/schema_id_range.h: which schema ids come from a cluster's own range. See broker/image/schema_ids.h. */
#pragma once

#include "base/bytes.h"

/* Stands for the cluster of a restored topic that no heartbeat names. See broker/image/schema_reservation.h. */
#define SCHEMA_HOLDER_UNKNOWN BYTES("unknown")

enum {
    SCHEMA_RANGES_START = 100 * 1000 * 1000,
    SCHEMA_RANGES_END = 2100 * 1000 * 1000, /* exclusive */
    SCHEMA_BLOCK_IDS = 16, /* an id divided by this is its block in GET /weir/id-blocks */
};

static inline bool schema_id_is_from_range(int32_t id)
{
    return id >= SCHEMA_RANGES_START && id < SCHEMA_RANGES_END;
}

/* protocol/acl_origin.h: the weir_origin of CreateAcls and AlterClientQuotas, which marks an ACL or a quota as following another cluster. */
#pragma once

#include "base/crc32c.h"
#include "base/uuid.h"
#include "protocol/wire.h"

/* Stored ids have it, so it must never change. */
static inline struct uuid acl_origin_of(struct bytes cluster_id)
{
    struct uuid origin = {0};

    wire_store_u32(origin.at, crc32c(0, cluster_id));
    wire_store_u32(origin.at + sizeof(uint32_t), crc32c(1, cluster_id));
    return origin;
}

/* protocol/acl_origin.h: the weir_origin of CreateAcls and AlterClientQuotas, which marks an ACL or a quota as following another cluster. */
#pragma once

#include "base/crc32c.h"
#include "base/uuid.h"
#include "protocol/acl.h"
#include "protocol/wire.h"

/* Derives the origin mark. The ids of stored ACLs contain the result, so the computation must never change. */
static inline struct uuid acl_origin_of(struct bytes cluster_id)
{
    struct uuid origin = {0};

    wire_store_u32(origin.at, crc32c(0, cluster_id));
    wire_store_u32(origin.at + sizeof(uint32_t), crc32c(1, cluster_id));
    return origin;
}

/* Returns true if the cluster's own nodes may depend on this ACL. A link deletes such an ACL only if the link created it. */
static inline bool acl_may_serve_nodes(int8_t type, int8_t permission, int8_t operation)
{
    return type == ACL_CLUSTER && permission == ACL_ALLOW &&
           (operation == ACL_CLUSTER_ACTION || operation == ACL_ALL);
}

/* Returns the origin that a reversal gives to an ACL on which nodes may depend. If the source deletes an ACL with this origin, the
 * link only reports that. The result is stored, so the computation must never change. */
static inline struct uuid acl_origin_watched(struct uuid origin)
{
    origin.at[0] ^= 1;
    return origin;
}

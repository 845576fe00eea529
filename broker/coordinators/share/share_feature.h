/* broker/coordinators/share/share_feature.h: whether the cluster serves the APIs of share groups. */
#pragma once

#include "broker/core/request.h"
#include "broker/image/features.h"
#include "schema/apis.h"

/* Returns why the request gets UNSUPPORTED_VERSION, or null if it is served. While share.version is 0, the stored groups can still be
 * deleted, and the node can still read their progress for its backups. */
static inline struct bytes share_feature_refusal(const struct request *rq)
{
    if (!image_allows(rq->image, FEATURE_LEVEL_1)) {
        return BYTES("Share groups are not available yet: " FEATURE_LEVEL_ADVICE);
    }
    if (feature_is_on(rq->image, SHARE_VERSION_FEATURE) || rq->api_key == API_DELETE_GROUPS ||
        rq->caller.is_node) {
        return BYTES_NULL;
    }
    return BYTES(
        "Share groups are turned off. Turn them on with 'weir feature set share.version=2'.");
}

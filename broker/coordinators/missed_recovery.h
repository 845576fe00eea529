/* broker/coordinators/missed_recovery.h: keeps OffsetFetch from returning an offset that an unknown forced recovery has made wrong.
 *
 * A coordinator moves offsets back when its metadata shows a recovery (groups/offsets/offsets_rewind.h). That metadata can lag, and a
 * consumer cannot detect a truncation from an offset without a leader epoch. So if such an offset's partition has one replica, or looks
 * offline or recovered, the response waits until the controller has confirmed the metadata. Without a controller, the group is refused
 * if the partition still looks so. A request for all topics then gets UNSTABLE_OFFSET_COMMIT for that partition only.
 *
 * OWNER    The request's core.
 */
#pragma once

#include "broker/coordinators/coordinator_request.h"

/* Call when the coordinators have responded. Calls then() with the checked response, and holds the request until then. */
void missed_recovery_check(struct coordinator_request *r,
                           void (*then)(struct coordinator_request *r));

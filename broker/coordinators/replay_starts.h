/* broker/coordinators/replay_starts.h: puts log starts into an OffsetFetch response, for topics with weir.replay.until.ms.
 *
 * A failover sets that setting if its link has not read the source's groups (broker/links/unread_failover.h). Any group may then have been
 * reading without a commit. The coordinator reports such a missing offset with FIRST_OFFSET_WANTED (protocol/first_offsets.h). The log
 * start is not stored as a commit, because a trim could pass it before the group commits.
 *
 * OWNER    The request's core.
 */
#pragma once

#include "broker/coordinators/coordinator_request.h"

/* The `done` of an OffsetFetch. It holds the request while it asks the leaders. If one fails, the groups that need it get
 * COORDINATOR_LOAD_IN_PROGRESS. It uses the request's `sent` and `handler_state`. */
void replay_starts_fill(struct coordinator_request *r);

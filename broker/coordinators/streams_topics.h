/* broker/coordinators/streams_topics.h: creates the internal topics of a streams group on behalf of a heartbeat's caller.
 *
 * The topics go through CreateTopics, so ACLs, the mutation quota, validation and the audit trail apply as they do to the caller's own
 * requests. After a failure the next heartbeat tries again. Call this on the request's core.
 */
#pragma once

#include "broker/core/request.h"
#include "schema/create_topics.h"
#include "schema/streams_group_heartbeat.h"

/* `rq` is the heartbeat. Holds it until the controller has responded, for at most two seconds, and appends the cause of a failure to the status
 * STREAMS_MISSING_INTERNAL_TOPICS in `out`. `topics` comes from streams_missing_topics(); if it is NULL, nothing happens. Uses
 * rq->handler_state and rq->sent. */
void streams_topics_create(struct request *rq, const struct create_topics_request *topics,
                           struct streams_group_heartbeat_response *out);

/* broker/sqs/route/queue_access.h: the first step of the leader's handlers: finds the queue of a request, and authorizes its caller. */
#pragma once

#include "base/uuid.h"
#include "broker/core/request.h"
#include "protocol/acl.h"

/* Checks `operation` on the queue's topic and on its share group. Sets *group to the group's name, in the request's arena. Returns
 * UNKNOWN_TOPIC_ID if the topic is no queue, UNKNOWN_TOPIC_OR_PARTITION if it lacks the partition, an authorization error, or
 * REQUEST_TIMED_OUT if the arena is exhausted. */
enum kafka_error queue_access(struct request *rq, struct uuid topic_id, int32_t partition,
                              enum acl_operation operation, struct bytes *group);

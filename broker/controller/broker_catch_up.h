/* broker/controller/broker_catch_up.h: delays a response until every live broker has applied the latest metadata.
 *
 * Use it for a change that a client may rely on at once through any broker, if acting on the old metadata cannot be undone.
 * A broker that does not respond is asked again until it is fenced. It then loses its partitions, and clients are not sent to it.
 *
 * OWNER    The request's core, on the controller. The wait holds the request, and uses rq->sent and rq->handler_state.
 */
#pragma once

#include "broker/controller/controller_call.h"
#include "broker/core/request.h"

/* Longer than the default broker.session.timeout.ms, and shorter than a forwarding node waits. */
enum { BROKER_CATCH_UP_US = CONTROLLER_CALL_US - 5 * US_PER_S, BROKER_CATCH_UP_NONE = -1 };

/* `lagging` is a live broker that did not catch up within BROKER_CATCH_UP_US, or BROKER_CATCH_UP_NONE. */
typedef void broker_catch_up_done(void *context, int32_t lagging);

/* Calls done() once, possibly before it returns. It is not called if the request's arena is too full to start, or if the node is torn
 * down. */
void broker_catch_up_start(struct request *rq, broker_catch_up_done *done, void *context);

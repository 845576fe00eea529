/* broker/calls/served_call.h: the serving side of broker/calls/broker_call.h, and the wire format between the two sides.
 *
 * FORMAT   A call has a head and a body. The head is u8 call_flags, i16 API key, i16 version, and the caller. The body is the Kafka
 *          request without a header. The reply starts with a u8 status. If the status is CALL_ANSWERED, the Kafka response follows,
 *          without a header. With CALL_OF_CLIENT, a u32 throttle time in milliseconds comes before that response.
 * OLDER    Older nodes lack the NodeStats API and use the peer message PEER_STATS instead. The PEER_STATS request is empty. Its reply
 *          holds the statistics as JSON, or is empty after an error.
 */
#pragma once

#include "broker/calls/broker_call.h"

enum call_flags { CALL_FOR_CONTROLLER = 1, CALL_OF_CLIENT = 2 };

enum call_status {
    CALL_ANSWERED = 0,
    CALL_NOT_CONTROLLER = 1,
    CALL_BUSY = 2,
    CALL_UNSUPPORTED = 3,
    CALL_REFUSED =
        4, /* the request is malformed, or the handler would have disconnected a client for it */
};

/* Copies call->head and call->body, and serves the request asynchronously on this core. The callback runs once, unless the call is
 * abandoned; its bytes are valid only while it runs. Returns CALL_ANSWERED and sets call->served if the call was started. */
enum call_status served_call_start(struct broker_call *call,
                                   void (*answer)(struct broker_call *call, struct bytes bytes));
void served_call_abandon(struct served_call *s);

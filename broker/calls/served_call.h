/* broker/calls/served_call.h: the serving side of broker/calls/broker_call.h, and the wire format between the two sides.
 *
 * FORMAT   The head of a call: u8 call_flags, i16 API key, i16 version, the caller. Its body is the Kafka request without a header.
 *          The reply: u8 status, then for CALL_ANSWERED u32 throttle milliseconds (only with CALL_OF_CLIENT) and the Kafka response
 *          without a header.
 * OLDER    Nodes without NodeStats use PEER_STATS instead. Its request is empty. Its reply is the JSON, or empty after an error.
 */
#pragma once

#include "broker/calls/broker_call.h"

enum call_flags { CALL_FOR_CONTROLLER = 1, CALL_OF_CLIENT = 2 };

enum call_status {
    CALL_ANSWERED = 0,
    CALL_NOT_CONTROLLER = 1,
    CALL_BUSY = 2,
    CALL_UNSUPPORTED = 3,
    CALL_REFUSED = 4, /* malformed, or the handler would close a client's connection */
};

/* Copies call->head and call->body, and serves the request asynchronously on this core. The callback runs once, unless the call is
 * abandoned; its bytes are valid only while it runs. Returns CALL_ANSWERED and sets call->served if the call was started. */
enum call_status served_call_start(struct broker_call *call,
                                   void (*answer)(struct broker_call *call, struct bytes bytes));
void served_call_abandon(struct served_call *s);

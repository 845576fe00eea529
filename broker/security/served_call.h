/* broker/security/served_call.h: the serving side of broker/security/broker_call.h, and the bytes between the two sides.
 *
 * FORMAT   The head of a call: u8 call_flags, i16 API key, i16 version, the caller. Its body is the
 *          request without a header. The answer: u8 status, then for CALL_ANSWERED u32 throttle milliseconds (only with
 *          CALL_OF_CLIENT) and the response without a header.
 */
#pragma once

#include "broker/security/broker_call.h"

enum call_flags { CALL_FOR_CONTROLLER = 1, CALL_OF_CLIENT = 2 };

enum call_status {
    CALL_ANSWERED = 0,
    CALL_NOT_CONTROLLER = 1,
    CALL_BUSY = 2,
    CALL_UNSUPPORTED = 3,
    CALL_REFUSED = 4, /* malformed, or the handler would close a client's connection */
};

/* Copies call->head and call->body, and serves them on this core, later. `answer` is then called once, unless the call was
 * abandoned; its bytes are there during the call only. CALL_ANSWERED: call->served is set. Otherwise nothing will happen. */
enum call_status served_call_start(struct broker_call *call,
                                   void (*answer)(struct broker_call *call, struct bytes bytes));
void served_call_abandon(struct served_call *s);

/* broker/security/entry.h: the one way into a handler.
 *
 * Requests of clients, forwarded requests and the broker's own calls all pass here, so none of them can miss a check. The functions
 * run on the request's core.
 */
#pragma once

#include "broker/core/request.h"

struct dispatch_row;

/* Classifies the caller, checks the access that the API's schema lists under "entry", and runs the handler. If that access is
 * denied, the response carries the error and the handler does not run. The request is decoded, and the calling code holds it. */
void request_enter(struct request *rq, const struct dispatch_row *row);

/* The struct call_checks of broker/calls/broker_call.h. */
void request_enter_call(struct request *rq, const struct dispatch_row *row, bool is_of_client);
void request_finish_call(struct request *rq, const struct dispatch_row *row, bool is_of_client);

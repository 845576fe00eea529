/* broker/security/entry.h: the one way into a handler.
 *
 * Requests of clients, forwarded requests and the broker's own calls all pass here, so none of them can miss a check. The functions
 * run on the request's core.
 */
#pragma once

#include "broker/core/request.h"

struct dispatch_row;

/* Classifies the caller, checks the permissions that the API's schema lists under "entry", and runs the handler. If a permission is
 * denied, the response carries the error and the handler does not run. The request must already be decoded, and the calling code must
 * hold a reference to it. */
void request_enter(struct request *rq, const struct dispatch_row *row);

/* These implement the two hooks of struct call_checks (broker/calls/broker_call.h). */
void request_enter_call(struct request *rq, const struct dispatch_row *row, bool is_of_client);
void request_finish_call(struct request *rq, const struct dispatch_row *row, bool is_of_client);

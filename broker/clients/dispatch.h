/* broker/clients/dispatch.h: decode, call the handler, encode. */
#pragma once

#include "broker/clients/exchange.h"

/* Serves one request; `frame` is what follows the 4-byte size, and stays where it is as long as the
 * exchange. Sooner or later connection_exchange_done() is called for it. */
void dispatch_request(struct exchange *e, struct bytes frame);
/* What is left to do for a decoded request: broker/clients/admission.h. */
void dispatch_serve(struct exchange *e, struct bytes frame);
/* Continues with a decoded request whose turn on its connection has come (request_order.h). */
void dispatch_start(struct exchange *e, struct bytes frame);

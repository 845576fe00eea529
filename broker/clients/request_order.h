/* broker/clients/request_order.h: keeps a query from reporting an older state than the responses before it on its connection.
 *
 * Kafka runs the requests of a connection one at a time. Weir runs them concurrently, and only orders the responses. So a ListOffsets
 * behind a waiting Fetch could report an end offset below that Fetch's records. To prevent this:
 *
 *     a query              is deferred until the earlier requests of other APIs have finished
 *     a produce or fetch   always starts at once
 *     any other request    starts at once, unless it would overtake a deferred request
 *
 * A query changes nothing, so no earlier request can be waiting for it. A deferred request is dropped if its connection ends.
 *
 * OWNER  The connection's core.
 */
#pragma once

#include "broker/clients/exchange.h"

/* Call for each decoded request. Returns true if it is deferred; request_order_resume() then calls dispatch_start() for it. */
bool request_order_defer(struct exchange *e, struct bytes frame);
/* Starts the deferred requests whose turn has come. */
void request_order_resume(struct connection *c);
/* Frees a deferred request that was taken from its connection. */
void request_order_drop(struct exchange *e);

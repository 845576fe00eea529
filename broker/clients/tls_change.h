/* broker/clients/tls_change.h: validates a change of a listener's security settings before it goes to the controller.
 *
 * Only the broker itself can read the files that its settings name, so, as in Kafka, it is the one that validates them. If they are
 * rejected, nothing of the request is applied.
 */
#pragma once

#include "broker/clients/exchange.h"

/* Call it for a decoded request. Returns true if the request was taken over: it is rejected here, or dispatch_serve() is called for
 * it again after validation. */
bool tls_change_wait(struct exchange *e, struct bytes frame);

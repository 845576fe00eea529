/* broker/clients/tls_change.h: validates a change of a listener's security settings before it goes to the controller.
 *
 * Only the broker itself can read the files that its settings name, so, as in Kafka, it is the one that validates them. If they are
 * rejected, nothing of the request is applied.
 */
#pragma once

#include "broker/clients/exchange.h"

/* For a decoded request. True: it is answered here, or dispatch_serve() is called for it again later. */
bool tls_change_wait(struct exchange *e, struct bytes frame);

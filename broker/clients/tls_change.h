/* broker/clients/tls_change.h: validates a change of a listener's security settings before it goes to the controller.
 *
 * As in Kafka, the affected broker validates the change, because only that broker can read the files that the settings name.
 * If validation fails, no part of the request is applied.
 */
#pragma once

#include "broker/clients/exchange.h"

/* Call it for each decoded request. If it returns true, the caller must not serve the request: this module either rejects it, or
 * validates it and then calls dispatch_serve() again. */
bool tls_change_wait(struct exchange *e, struct bytes frame);

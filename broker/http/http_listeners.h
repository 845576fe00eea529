/* broker/http/http_listeners.h: the HTTP listeners of a node.
 *
 * weir.metrics.listener serves broker/http/monitoring.h and nothing else, without authentication.
 *
 * OWNER  Core 0.
 */
#pragma once

#include "broker/core/core.h"

enum { METRICS_CLIENTS_MAX = 16 };

/* B. Opens those that the settings name. ERR_USAGE: an address is malformed or cannot be bound; ERR_NOMEM. After an error
 * http_listeners_free() is still right. */
enum err http_listeners_open(struct core *zero);
/* Stops listening, and ends all connections. */
void http_listeners_stop(struct core *zero);
/* No core runs any more. */
void http_listeners_free(struct core *zero);

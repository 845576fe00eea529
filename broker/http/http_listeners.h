/* broker/http/http_listeners.h: the HTTP listeners of a node.
 *
 * weir.metrics.listener serves only metrics and probes (broker/http/monitoring.h), without authentication. weir.http.listener
 * also serves the console and the API.
 *
 * OWNER  Core 0.
 */
#pragma once

#include "broker/core/core.h"
#include "broker/peers/peers.h"

enum { METRICS_CLIENTS_MAX = 16, HTTP_CLIENTS_MAX = 64, HTTP_URL_BYTES = ENV_HOST_BYTES + 32 };

/* Blocks. Opens the configured listeners. Fails with ERR_USAGE if an address is malformed or cannot be bound, or with ERR_NOMEM.
 * http_listeners_free() is safe to call after an error. */
enum err http_listeners_open(struct core *zero);
/* Returns the console's URL for a local browser, or "" if there is no console. Constant once the cores are running. */
const char *http_listeners_url(const struct core *zero);
/* Stops listening, and ends all connections. */
void http_listeners_stop(struct core *zero);
/* Call after all cores have stopped. */
void http_listeners_free(struct core *zero);

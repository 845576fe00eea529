/* broker/http/http_listeners.h: the HTTP listeners of a node.
 *
 * weir.metrics.listener serves broker/http/monitoring.h and nothing else, without authentication. weir.http.listener
 * serves that too, and the console and the API.
 *
 * OWNER  Core 0.
 */
#pragma once

#include "broker/core/core.h"
#include "broker/peers/peers.h"

enum { METRICS_CLIENTS_MAX = 16, HTTP_CLIENTS_MAX = 64, HTTP_URL_BYTES = ENV_HOST_BYTES + 32 };

/* B. Opens those that the settings name. ERR_USAGE: an address is malformed or cannot be bound; ERR_NOMEM. After an error
 * http_listeners_free() is still right. */
enum err http_listeners_open(struct core *zero);
/* Where a browser on this machine finds the console; "" without one. It does not change once the cores run. */
const char *http_listeners_url(const struct core *zero);
/* PEER_STATS: broker/http/node_stats.h. */
void http_stats_asked(struct core *c, const struct peer_message *m, struct peer_request *q);
/* Stops listening, and ends all connections. */
void http_listeners_stop(struct core *zero);
/* No core runs any more. */
void http_listeners_free(struct core *zero);

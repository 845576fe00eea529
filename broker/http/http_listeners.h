/* broker/http/http_listeners.h: the HTTP listeners of a node.
 *
 * weir.metrics.listener serves only metrics and probes (broker/http/monitoring.h), without authentication. weir.http.listener
 * also serves the console and the API. Each service for applications (broker/http/http_service.h) has its own listener.
 *
 * OWNER  Core 0, except for the two http_services_ hooks.
 */
#pragma once

#include "broker/core/core.h"
#include "broker/core/descriptor_lender.h"
#include "broker/peers/peers.h"

enum { METRICS_CLIENTS_MAX = 16, HTTP_CLIENTS_MAX = 64 };

/* Blocks. Opens the configured listeners. Fails with ERR_USAGE if an address is malformed or cannot be bound, or with ERR_NOMEM.
 * `lender` may be NULL. http_listeners_free() is safe to call after an error. */
enum err http_listeners_open(struct core *zero, const struct descriptor_lender *lender);
/* Returns the console's URL for a local browser, or "" if there is no console. Constant once the cores are running. */
const char *http_listeners_url(const struct core *zero);
/* Like http_listeners_url(), for the schema registry and for the SQS and SNS APIs. */
const char *http_listeners_registry_url(const struct core *zero);
const char *http_listeners_sqs_url(const struct core *zero);
/* Returns how many file descriptors are reserved for the connections of the services. */
size_t http_listeners_descriptors(const struct node *n);

/* Hooks for every core. http_services_stop() ends the core's connections. */
void http_services_image_changed(struct core *c, const struct image *old);
void http_services_stop(struct core *c);
/* Stops listening, and ends the connections of the console and of the metrics listener. */
void http_listeners_stop(struct core *zero);
/* Call after all cores have stopped. */
void http_listeners_free(struct core *zero);

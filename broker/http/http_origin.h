/* broker/http/http_origin.h: where a request comes from, and whether a foreign web page may have caused it.
 *
 * A browser sends requests to any address for any page. Without these checks, every site that an operator visits could use a
 * broker on the operator's machine: directly, or under its own host name by DNS rebinding.
 */
#pragma once

#include "base/env.h"
#include "broker/http/http_parser.h"

struct node;

/* Returns the Host header without port and IPv6 brackets, or null if it is missing, repeated or malformed. */
struct bytes http_host_name(const struct http_message *m);
bool http_host_is_loopback(struct bytes name);
/* True for an IP address or localhost. DNS rebinding cannot produce such a name. */
bool http_host_is_address(struct bytes name);
/* Returns true if a page of another origin sent the request. With `allows_links`, returns false if the user just followed a link. */
bool http_is_cross_site(const struct http_message *m, bool allows_links);
/* True if the request looks like a browser's. A page cannot hide this in a request that changes something, which has an Origin. */
bool http_is_from_browser(const struct http_message *m);
/* True for an address, the name of one of the node's Kafka listeners, or a name in weir.http.hosts. */
bool http_host_is_known(const struct node *n, struct bytes name);
/* True if the request arrived over loopback, has a loopback Host, and has no proxy headers. */
bool http_is_local(const struct http_message *m, const struct env_address *peer);
/* Returns the cookie's value, or null if it is absent. */
struct bytes http_cookie(const struct http_message *m, struct bytes name);

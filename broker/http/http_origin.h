/* broker/http/http_origin.h: where a request comes from, and whether a foreign web page may have caused it.
 *
 * A browser sends requests to any address for any page. Without these checks, every site that an operator visits could use a
 * broker on the operator's machine: directly, or under its own host name by DNS rebinding.
 */
#pragma once

#include "base/env.h"
#include "broker/http/http_parser.h"

/* The Host header without its port and without the brackets of an IPv6 address. Null: missing, repeated or malformed. */
struct bytes http_host_name(const struct http_message *m);
bool http_host_is_loopback(struct bytes name);
/* An IP address or localhost: no foreign site can have this name. */
bool http_host_is_address(struct bytes name);
/* Did a page of another origin send it? With `allows_links`, following a link to us does not count. */
bool http_is_cross_site(const struct http_message *m, bool allows_links);
/* It comes over loopback, asks for a loopback name, and has not passed a proxy that says so. */
bool http_is_local(const struct http_message *m, const struct env_address *peer);
/* The value of a cookie; null: none. */
struct bytes http_cookie(const struct http_message *m, struct bytes name);

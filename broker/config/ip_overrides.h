/* broker/config/ip_overrides.h: the value of max.connections.per.ip.overrides, "host:count,host:count".
 *
 * A host is an IPv4 or IPv6 address (brackets are optional), "localhost" for both loopback addresses, or a host name.
 */
#pragma once

#include "base/bytes.h"
#include "base/env.h"

/* Is every element well formed? Host names are accepted only if `names_allowed`. */
bool ip_overrides_valid(struct bytes list, bool names_allowed);

/* Blocks. Appends the list to `out` with each host name replaced by its address. Fails with ERR_USAGE if a name does not resolve,
 * or with an error of buf_add(). */
enum err ip_overrides_resolve(struct env *env, struct bytes list, struct buf *out);

/* The limit for an address, or -1 if the list has none. The last match wins; malformed elements and host names never match. */
int64_t ip_overrides_find(struct bytes list, const char *address);

/* broker/clients/listener_limits.h: the current connection limits: max.connections, max.connections.per.ip and its overrides, and
 * max.connection.creation.rate. max.connections and the rate can also be set per listener, with the prefix "listener.name.NAME.".
 *
 * All of them can be changed at run time, so they are read again for every connection. A lower limit closes no open connection.
 */
#pragma once

#include "broker/image/config_view.h"

/* Returns the value of `key` that is set specifically for this listener, or INT32_MAX if there is none. */
int64_t listener_limit(const struct config_view *v, struct bytes listener, enum config_key key);

/* Returns the connection limit for this address. `resolved` is the value of max.connections.per.ip.overrides at startup, with its
 * host names resolved to addresses. */
int64_t address_limit(const struct config_view *v, struct bytes resolved, const char *address);

/* A rate limiter for new connections. It allows a burst of one second's worth of connections. Must be zero-initialized. */
struct accept_rate {
    uint64_t
        paid_until_us; /* when the connections so far would have been accepted at an even rate */
};

/* Microseconds until the next connection may be accepted; 0: now. A rate of 0 counts as 1. */
uint64_t accept_rate_wait_us(const struct accept_rate *r, int64_t per_second, uint64_t now_us);
void accept_rate_count(struct accept_rate *r, int64_t per_second, uint64_t now_us);

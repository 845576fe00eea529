/* broker/clients/listener.h: accepting clients and handing them to cores.
 *
 * Core 0 accepts, a few at a time, and lends each connection to the core that has the fewest. It stops accepting at
 * max.connections, at max.connection.creation.rate, or when clients hold all descriptors reserved for them; further connections
 * wait in the kernel's queue. A connection over max.connections.per.ip is closed at once (broker/clients/listener_limits.h).
 *
 * In a cluster clients must not keep other nodes out, and which of the two waits in the queue is only known from what it
 * sends. So a node that is full goes on accepting, and closes those that turn out to be clients. The same holds for an address over
 * its connection quota, on listeners that accept nodes; broker/security/login_throttle.h keeps its failed logins within the quota.
 */
#pragma once

#include "broker/config/config.h"
#include "broker/core/core.h"
#include "broker/core/descriptor_lender.h"

struct listeners;

/* Connections past the limit that have not said yet what they are. */
enum { LISTENER_NODES_MAX = 64 };

struct listener_limits {
    int count_clients;  /* of listeners; those that follow are of controllers */
    bool is_alone;      /* then one of controllers that cannot be bound is left out */
    size_t descriptors; /* available to clients; SIZE_MAX: any number */
    size_t
        node_descriptors; /* reserved for other nodes besides; a larger cluster takes from the clients' */
};

/* B. Binds all addresses; zero->listeners is set. The texts outlive the listeners. ERR_IO: cannot be bound;
 * ERR_USAGE: a host name is too long or does not resolve; ERR_NOMEM. listeners_free() is still right after an error. */
enum err listeners_open(struct core *zero, const struct listener_config *at, int count,
                        const struct listener_limits *limits);
/* Where the first one listens. */
uint16_t listeners_port(const struct core *zero);
/* A limit may have been raised: resumes accepting. On any core. */
void listeners_image_changed(struct core *c, const struct image *old);
/* Lends at most three quarters of the descriptors for clients. */
extern const struct descriptor_lender listeners_lender;
/* Stops accepting. On core 0. */
void listeners_stop(struct core *zero);
/* Frees every connection there is: no core runs any more, and connections_free() was called for all. */
void listeners_free(struct core *zero);

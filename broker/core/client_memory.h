/* broker/core/client_memory.h: charges the connections and waiting requests of all listeners, Kafka and HTTP, to the node's budget.
 *
 * A connection is charged a fixed amount by the core that accepts it, so a connection that was accepted is never closed for it.
 */
#pragma once

#include "broker/core/core.h"

/* How full the memory for connections may be, in percent, when one more is accepted. The rest is for the other kinds of clients. */
enum {
    CONNECTIONS_HTTP_KEPT_PERCENT = 84, /* above this, an HTTP connection replaces an idle one */
    CONNECTIONS_HTTP_PERCENT = 88,
    /* The limit for a client address that already has most of the Kafka connections. */
    CONNECTIONS_LARGEST_HOST_PERCENT = 94,
    CONNECTIONS_ANY_PERCENT = 100,
};

struct connection_cost {
    size_t own_bytes; /* what the listener allocates for an idle connection */
    bool has_tls;
};

/* Returns the account that is more than `percent` full, or NULL if there is room for the connection. */
struct memory_account *connection_memory_lacking(struct core *c, struct connection_cost cost,
                                                 int percent);
/* Returns how many such connections the node has room for, however large its other state is. */
size_t connection_memory_reserve(const struct core *c, struct connection_cost cost);
void connection_memory_charge(struct core *c, struct connection_cost cost,
                              const struct env_address *peer);
void connection_memory_release(struct core *c, struct connection_cost cost);

/* Charges a request that is about to wait to MEMORY_WAITING_FETCHES, or returns false. Large requests leave room for small ones. */
bool waiting_memory_take(struct core *c, size_t bytes, struct bytes client);
/* True if a waiting request of this size must be answered, because the limit has fallen. */
bool waiting_memory_is_short(const struct core *c, size_t bytes);

/* broker/config/endpoints.h: the addresses that a node listens on, and those that it advertises.
 *
 * A client first connects to a bootstrap address, and then to the address that the broker advertises. A machine often has several
 * names (inside and outside a container network), so each listener has its own advertised address. A client gets the one of the
 * listener that it connected to.
 *
 * The listeners in controller.listener.names are for other nodes and for admin tools (KIP-919); they serve no records. All listeners
 * of a dedicated controller are controller listeners.
 */
#pragma once

#include "broker/config/config.h"

struct endpoints {
    int count;             /* number of client listeners; 0 on a dedicated controller */
    int count_controllers; /* number of controller listeners; they follow the client listeners in both arrays */
    struct listener_config listeners[LISTENER_COUNT_MAX]; /* bind addresses, in config order */
    /* The advertised address of each listener. An empty host means the address that the client connected to. Port 0 means the
     * port that was bound. */
    struct listener_config advertised[LISTENER_COUNT_MAX];
};

/* The strings in `out` point into the configuration. Returns ERR_USAGE if the settings are
 * inconsistent; the error text says what to fix. */
enum err endpoints_of(const struct config *config, struct endpoints *out);

/* Is `host` a wildcard address ("", "0.0.0.0" or "::"), which can be bound but not connected to? */
bool host_is_everywhere(struct bytes host);

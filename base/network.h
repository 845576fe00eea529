/* base/network.h: the IP addresses of this machine, and the common prefix length of two addresses.
 *
 * A node advertises its address to the cluster. If none is configured, it advertises all its addresses, and each client
 * is given the one in the client's own network.
 */
#pragma once

#include "base/env.h"

enum { NETWORK_ADDRESSES_MAX = 8 };

struct network {
    char addresses[NETWORK_ADDRESSES_MAX][ENV_ADDRESS_BYTES]; /* numeric, as text */
    int count;
    char gateway[ENV_ADDRESS_BYTES]; /* the default gateway; "": none */
};

/* Returns the length in bits of the common prefix, 0 to 128. Returns -1 if `a` or `b` is a host name, or if their address families
 * differ. */
int address_shared_bits(struct bytes a, struct bytes b);

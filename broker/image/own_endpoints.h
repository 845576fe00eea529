/* broker/image/own_endpoints.h: the addresses that this broker advertises, and the choice of one address for each client.
 *
 * Without advertised.listeners, a single node gives each client the address that the client connected to. In a cluster, other
 * nodes need real addresses, so a broker registers all addresses of its machine, and each client gets the one in its own
 * network. In a container, weir.published.port is the host port that is mapped to the broker; clients on the host are given
 * localhost and that port.
 */
#pragma once

#include "broker/core/node.h"
#include "broker/core/request.h"
#include "broker/image/image.h"

enum { OWN_ENDPOINTS_MAX = LISTENER_COUNT_MAX * NETWORK_ADDRESSES_MAX + 1 };

/* Fills `out` with this node's advertised endpoints, and returns their count. The strings belong to the node. If `for_others` is set,
 * an empty host is replaced by the machine's addresses, if the machine has any. */
int own_endpoints(const struct node *n, bool for_others,
                  struct image_endpoint out[OWN_ENDPOINTS_MAX]);

/* True if the image has an address for this node that it does not advertise now. */
bool own_endpoints_have_moved(const struct node *n, const struct image *image);

/* Returns the address of `b` that best suits the client's listener and network, or NULL if `b` lacks that listener. */
const struct image_endpoint *endpoint_for_client(const struct request *rq,
                                                 const struct image_broker *b);

/* Returns the address at which this node should connect to broker `b`, or NULL if `b` has no explicit host and port. The address
 * belongs to `listener`. If `listener` is null or `b` lacks it, b's first listener is used. Among several addresses, the one on the
 * closest network is preferred. An address that this node has itself is the last choice. */
const struct image_endpoint *endpoint_for_node(const struct node *n, const struct image_broker *b,
                                               struct bytes listener);

/* broker/image/own_endpoints.h: how this broker says where it is reached, and which of a broker's addresses a client
 * is given.
 *
 * Without advertised.listeners a node alone says nothing: clients are told the address that they have reached. In a
 * cluster the others must know one, so it names all addresses of its machine, and a client gets the one in its own
 * network. In a container, weir.published.port is the port of the host that leads to it: clients that come from there
 * are told localhost.
 */
#pragma once

#include "broker/core/node.h"
#include "broker/core/request.h"
#include "broker/image/image.h"

enum { OWN_ENDPOINTS_MAX = LISTENER_COUNT_MAX * NETWORK_ADDRESSES_MAX + 1 };

/* Returns how many. Texts are the node's. `for_others`: no empty hosts, as far as the machine has addresses. */
int own_endpoints(const struct node *n, bool for_others,
                  struct image_endpoint out[OWN_ENDPOINTS_MAX]);

/* For a client that came by `listener`, reached this node at `local`, and is `peer`. NULL: the broker has no such listener. */
const struct image_endpoint *endpoint_for_client(const struct request *rq,
                                                 const struct image_broker *b);

/* For this node itself: the nearest address of that listener (null: of its first one) that is not this node's own. NULL: no
 * address that holds anywhere else. */
const struct image_endpoint *endpoint_for_node(const struct node *n, const struct image_broker *b,
                                               struct bytes listener);

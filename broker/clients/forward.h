/* broker/clients/forward.h: forwards requests to another node.
 *
 * APIs for the controller are flagged in the generated schema/dispatch.h. The client's frame is
 * sent to the controller unchanged and served there like any other request, and the response frame
 * is relayed to the client. Produce batches are forwarded to a partition's leader by
 * broker/partition/produce_forward.h.
 */
#pragma once

#include "broker/clients/exchange.h"
#include "broker/peers/peers.h"

/* Forwards a decoded and held request to the controller if necessary. Returns true if it was forwarded, false if this node must
 * serve it. */
bool forward_request(struct exchange *e, struct bytes frame);

/* Handlers of peer requests (broker/node_modules.c). forward_serve_controller() runs on the controller's core 0.
 * forward_serve_produce() runs on the partition's core. */
void forward_serve_controller(struct core *zero, const struct peer_message *m,
                              struct peer_request *q);
void forward_serve_produce(struct core *owner, const struct peer_message *m,
                           struct peer_request *q);
/* Frees the forwarded requests that this core was still serving. All cores must have stopped. */
void forward_free(struct core *c);

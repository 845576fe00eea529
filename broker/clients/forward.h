/* broker/clients/forward.h: requests that are served by another node than the one they reach.
 *
 * Those for the controller have a flag in their row (schema/dispatch.h). The client's frame goes to the controller, is served
 * there like any other request, and the frame of its answer goes to the client. Batches for the leader of a partition come by
 * broker/partition/produce_forward.h.
 */
#pragma once

#include "broker/clients/exchange.h"
#include "broker/peers/peers.h"

/* On the node that the client came to. True: its answer will come; false: it is to be served here. The request is decoded
 * and held. */
bool forward_request(struct exchange *e, struct bytes frame);

/* On the controller, and on the core of a partition: for the table of takers in broker/node_life.c. */
void forward_asked(struct core *zero, const struct peer_message *m, struct peer_request *q);
void forward_produce_asked(struct core *owner, const struct peer_message *m,
                           struct peer_request *q);
/* No core runs any more: the memory of requests that were being served for others. */
void forward_free(struct core *c);

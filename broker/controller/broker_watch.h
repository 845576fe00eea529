/* broker/controller/broker_watch.h: the controller fences unreachable brokers, and unfences them when they return.
 *
 * A broker that has been silent for broker.session.timeout.ms is fenced: clients are not sent to it, and new partitions avoid it if
 * they can. It is unfenced as soon as it responds again. Partition leadership does not depend on this: the replicas hold their own
 * elections, which are faster.
 *
 * A node that shuts down cleanly sends a farewell message to all others and is fenced at once, so that clients are not sent to its
 * closed port. If the message is lost, or an older version ignores it, the timeout applies. A sole voter has no successor that could
 * fence it, so it fences itself before it stops.
 *
 * Single nodes, and nodes other than the controller, fence no broker.
 */
#pragma once

#include "broker/core/core.h"
#include "broker/peers/peers.h"

/* Asks the controller to fence this running node, or withdraws that. The message can be lost, so repeat the call. */
void broker_watch_request_fence(struct core *zero, bool fenced);

/* ---- hooks for broker/node_modules.c ---- */

void broker_watch_peer_changed(struct core *on, int32_t node, bool alive);
void broker_watch_image_changed(struct core *c, const struct image *old);
bool broker_watch_drain_done(struct core *c);
void broker_watch_say_farewell(struct core *c);
void broker_watch_take_farewell(struct core *on, const struct peer_message *m);
void broker_watch_free(struct core *c);

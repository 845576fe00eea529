/* broker/controller/broker_watch.h: the controller notices which brokers are away, and which are back.
 *
 * One that has been silent for broker.session.timeout.ms is fenced: clients are not sent to it, and new partitions go
 * elsewhere if they can. It is unfenced as soon as it is heard again. Which replica leads does not hang on this: replicas see to that
 * by themselves, and sooner.
 *
 * A node that stops in order says farewell to all others, and is fenced at once: until then clients would be sent to its closed
 * port. A farewell that is lost, or that an older build drops, leaves it to the time-out. The only voter has no
 * successor that could fence it, so it fences itself before it stops.
 *
 * A node alone, or one that is not the controller, watches none.
 */
#pragma once

#include "broker/core/core.h"
#include "broker/peers/peers.h"

/* ---- for the tables of broker/node_life.c ---- */

void broker_watch_peer_changed(struct core *on, int32_t node, bool alive);
void broker_watch_image_changed(struct core *c, const struct image *old);
bool broker_watch_parted(struct core *c);
void broker_watch_say_farewell(struct core *c);
void broker_watch_take_farewell(struct core *on, const struct peer_message *m);
void broker_watch_free(struct core *c);

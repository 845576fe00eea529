/* broker/partition/leadership.h: where partitions are led, when nothing is wrong.
 *
 * STOP       A node that is to end hands its leads over first, while its clients are still served: they are sent elsewhere and
 *            see no error.
 * PREFERRED  The first replica of a partition is to lead. When it is there again and has all, it gets the lead back, every
 *            leader.imbalance.check.interval.seconds (auto.leader.rebalance.enable), or when the metadata say so
 *            (ElectLeaders).
 * FENCED     Clients are not sent to a fenced broker. If it still leads partitions, their followers take over.
 *
 * OWNER      Each core for its partitions.
 */
#pragma once

#include "broker/partition/partition.h"
#include "broker/peers/peers.h"

/* For so long a leader that the metadata name is offered the lead. */
enum { LEADS_NAMED_MS = 10 * 1000 };

/* The partition in a new image, which may name another leader than before. */
void leadership_follow(struct partition *p, const struct image_partition *now);

/* ---- for the tables of broker/node_life.c ---- */

enum err leadership_open(struct core *c);
void leadership_image_changed(struct core *c, const struct image *old);
void leadership_peer_changed(struct core *on, int32_t node, bool alive);
void leadership_requested(struct core *on, const struct peer_message *m);
bool leadership_transferred(struct core *c);
void leadership_free(struct core *c);

/* broker/partition/takeover_watch.h: stalled partitions ask the controller for a takeover (broker/controller/takeover.h).
 *
 * One of two replicas asks to continue alone. Any replica of a topic with unclean.leader.election.enable asks for an unclean
 * election when it has had no leader for some seconds. The controller's decision arrives with the image.
 *
 * OWNER  The partition's core.
 */
#pragma once

#include "broker/partition/partition.h"
#include "broker/peers/peers.h"

/* The partition is new on this core, or its metadata have changed. */
void takeover_watch_follow(struct partition *p, const struct image_partition *now);
void takeover_watch_role_changed(struct partition *p);

/* ---- for the tables of broker/node_life.c ---- */

void takeover_watch_image_changed(struct core *c, const struct image *old);
/* The controller asks for the state of a replica (broker/controller/survey.h). */
void takeover_watch_asked(struct core *on, const struct peer_message *m, struct peer_request *q);
void takeover_watch_free(struct core *c);

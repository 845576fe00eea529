/* broker/partition/takeover_watch.h: requests a takeover from the controller for partitions without a quorum
 * (broker/controller/takeover.h).
 *
 * The survivor of two replicas requests to continue alone. With unclean.leader.election.enable, any replica requests an unclean
 * election after a few seconds without a leader. The controller's decision arrives in the image. Runs on the partition's core.
 */
#pragma once

#include "broker/partition/partition.h"
#include "broker/peers/peers.h"

/* Call when the partition is new on this core, or its metadata has changed. */
void takeover_watch_follow(struct partition *p, const struct image_partition *now);
void takeover_watch_role_changed(struct partition *p);

/* ---- for the tables of broker/node_modules.c ---- */

void takeover_watch_image_changed(struct core *c, const struct image *old);
/* Handles the controller's request for the state of a replica (broker/controller/survey.h). */
void takeover_watch_serve_peer(struct core *on, const struct peer_message *m,
                               struct peer_request *q);
void takeover_watch_free(struct core *c);

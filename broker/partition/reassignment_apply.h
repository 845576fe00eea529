/* broker/partition/reassignment_apply.h: the replicas of a partition become those that the metadata want.
 *
 * Metadata say which replicas are to join and to leave (broker/image/image.h). The one that leads asks the controller
 * whether its metadata are new enough, has its group change (broker/replica/replica.h), and tells the controller when it is
 * done; then they are the partition's replicas, and nothing is to change any more.
 * A replica that has lost its term and vote tells the controller the same way, and is replaced.
 *
 * OWNER  The partition's core.
 */
#pragma once

#include "broker/partition/partition.h"

/* The image has something new about this partition, or it is new here. */
void reassignment_apply_follow(struct partition *p, const struct image_partition *now);
/* If its replica leads now, the last leader may have left something undone. */
void reassignment_apply_role_changed(struct partition *p);
/* One of its ends moved; only if p->reassigning. */
void reassignment_apply_continue(struct partition *p);

/* ---- for the tables of broker/node_life.c ---- */

void reassignment_apply_free(struct core *c);

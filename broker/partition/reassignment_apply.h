/* broker/partition/reassignment_apply.h: changes a partition's Raft membership to match the metadata.
 *
 * The metadata lists the replicas to add and to remove (broker/image/image.h). The leader checks with the controller that its image is
 * recent enough, changes the Raft membership (broker/replica/replica.h), and reports completion. The controller then makes the new
 * assignment final. A replica that has lost its Raft term and vote reports that in the same request, and is replaced.
 * The request also asks for the recoveries of broker/partition/lost_end.h.
 *
 * Everything runs on the partition's core.
 */
#pragma once

#include "broker/partition/partition.h"

/* Call when the partition is new on this core, or its metadata has changed. */
void reassignment_apply_follow(struct partition *p, const struct image_partition *now);
/* Call after every role change. A new leader continues what the previous one left unfinished. */
void reassignment_apply_role_changed(struct partition *p);
/* Call when the log has advanced, if p->reassigning is set. */
void reassignment_apply_continue(struct partition *p);

/* ---- for the tables of broker/node_modules.c ---- */

void reassignment_apply_free(struct core *c);

/* broker/coordinators/groups/share/share_queues.h: the share groups of SQS queues (broker/image/sqs_catalog.h).
 *
 * Call these inside an operation of the coordinator.
 */
#pragma once

#include "broker/coordinators/groups/groups.h"

/* Creates the groups of the queues that are new since the image `old`, or of all queues if `old` is NULL, and removes those of deleted
 * queues. */
void share_queues_follow(struct groups *g, const struct image *old);
/* Sets work->error and returns true if the work's items would delete the progress of a queue, which would bring its deleted messages
 * back. */
bool share_queues_refuse_deletion(const struct groups *g, struct share_work *work);

/* broker/metadata/core_choice.h: chooses the cores of this node's new replicas (broker/core/partition_cores.h).
 *
 * The replicas of one topic are spread so that no core has two more than another. Replicas never move between cores, so that may
 * stop being true when some leave the node. New replicas fill the gaps, and a restart spreads all of them again.
 */
#pragma once

#include "broker/core/node.h"
#include "broker/image/image.h"

/* Call on core 0 when every core has the image `old` and none has `now`. At startup `old` is NULL. */
void core_choice_follow(struct node *n, const struct image *old, const struct image *now);

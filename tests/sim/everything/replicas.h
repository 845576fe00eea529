/* tests/sim/everything/replicas.h: the true state of nodes and replicas, read from the brokers' memory. Nothing is woken. */
#pragma once

#include "tests/sim/everything/world.h"

/* The newest metadata that a running broker has; NULL: none runs. Valid until the world runs. */
const struct image *replicas_image(const struct world *w);
/* Every broker runs, and each of its cores has at least this version of the metadata. */
bool replicas_have_metadata(const struct world *w, int64_t version);
/* NULL: no replica serves. */
const struct partition *replicas_leader(const struct world *w, const char *topic,
                                        int32_t partition);
/* Could the cluster lose any one disk? Every broker runs, and every partition has all its replicas as voters, at least two, none of
 * them corrupt. */
bool replicas_are_redundant(struct world *w);
/* Without faults: waits until that holds and every node is ready. */
void replicas_await_ready(struct world *w);

/* tests/sim/everything/replicas.h: the true state of nodes and replicas, read from the brokers' memory. Nothing is woken. */
#pragma once

#include "tests/sim/everything/world.h"

/* The only topic that has a single replica for a while. Only its creator, metadata_disk.c or lost_end.c, may reassign it. */
#define SOLE_TOPIC "sole"

/* Returns the newest image of any running broker, or NULL if none runs. Valid until the simulation runs again. */
const struct image *replicas_image(const struct world *w);
/* True if every broker is running and each of its cores has at least this metadata version. */
bool replicas_have_metadata(const struct world *w, int64_t version);
/* Returns NULL if the partition has no leader. */
const struct partition *replicas_leader(const struct world *w, const char *topic,
                                        int32_t partition);
/* Could the cluster lose any one disk? Every broker runs, and every partition has all its replicas as voters, at least two, none of
 * them corrupt. */
bool replicas_are_redundant(struct world *w);
/* The same, but SOLE_TOPIC may have a single replica. */
bool replicas_are_redundant_except_sole(struct world *w);
/* Requests more replicas for SOLE_TOPIC, which is on this broker. Returns true if the controller has accepted that. */
bool replicas_try_replicate_sole(struct world *w, int broker);
/* Use without faults. Waits until replicas_are_redundant() and every node is ready. */
void replicas_await_ready(struct world *w);

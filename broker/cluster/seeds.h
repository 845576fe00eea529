/* broker/cluster/seeds.h: what a node with an empty data directory must know before it starts: its number, and its cluster's name.
 *
 * Of a cluster it knows some addresses (broker/cluster/bootstrap_config.h). One of them is asked until the controller has given a number: the one of
 * node.id if that is set and free. Both then stand in the data directory, and are taken from there at the next start.
 */
#pragma once

#include "base/env.h"

struct config;
struct bootstrap_config;

/* How the process hears that it is to stop. */
struct seeds_stop {
    enum err (*on_stop)(struct env *env, struct env_poller *wake);
    bool (*is_stopped)(void);
};

/* B, for as long as no seed answers; the log says why. Sets node.id and cluster.id where they follow from the seeds or from the
 * data directory. ERR_USAGE: the number belongs to another node, or the directory to a node that ran alone; ERR_CLOSED: it is to
 * stop. */
enum err seeds_settle(struct env *env, struct config *config, struct bytes data_dir,
                      const struct bootstrap_config *bootstrap_config,
                      const struct seeds_stop *stop);

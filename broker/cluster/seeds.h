/* broker/cluster/seeds.h: obtains the node id and cluster id for a node with an empty data directory, before it starts.
 *
 * The node polls the seed addresses (broker/cluster/bootstrap_config.h) until the controller assigns it an id. That is node.id, if
 * it is set and free. Both ids are then stored in the data directory, and later startups read them from there.
 */
#pragma once

#include "base/env.h"

struct config;
struct bootstrap_config;

/* Callbacks that report a request to stop the process. */
struct seeds_stop {
    enum err (*on_stop)(struct env *env, struct env_poller *wake);
    bool (*is_stopped)(void);
};

/* Sets node.id and cluster.id from the data directory or from the seeds. Blocks until a seed responds, and logs why it is waiting.
 * Returns ERR_USAGE if the id belongs to another node, or if the directory belongs to a single-node cluster. Returns ERR_CLOSED if the
 * process is stopping. */
enum err seeds_settle(struct env *env, struct config *config, struct bytes data_dir,
                      const struct bootstrap_config *bootstrap_config,
                      const struct seeds_stop *stop);

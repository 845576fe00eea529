/* broker/cluster/rejoin.h: a node that is rejected by its own cluster corrects its meta.properties and restarts.
 *
 * | it is rejected because | it adopts |
 * | --- | --- |
 * | the quorum was rebuilt without it (broker/cluster/quorum_rebuild.h) | the new quorum's term, and so discards its metadata |
 * | it is empty, and derived its cluster id from a list of voters that was edited after formation | the id of the running cluster |
 *
 * A cluster id is adopted only if cluster.id is not set, the node has no metadata and has agreed to no founder, and a node from its
 * settings reports that it is in a running cluster.
 *
 * RESTART  The node stops itself and wakes node_options.owner. The owner calls node_stop(), which saves what was adopted, and
 *          starts a new node.
 * OWNER    Core 0, through its module hooks (broker/node_modules.c).
 */
#pragma once

#include "broker/core/core.h"

struct identity;
struct peer_refusal;

/* The callback for peers_on_refusal(). */
void rejoin_refused(struct core *c, const struct peer_refusal *refusal);
/* Stops the node because its data does not fit the cluster's. `why` must be a string constant. */
void rejoin_give_up(struct core *zero, const char *why);
/* Returns ERR_USAGE with the reason after rejoin_give_up(). node_stop() returns that error, so the process does not restart the node. */
enum err rejoin_outcome(const struct node *n);
/* Handles refused handshakes on a node that only repairs its metadata, because the quorum may be rebuilt during the repair. */
enum err rejoin_open(struct core *c);
void rejoin_image_changed(struct core *c, const struct image *old);
/* Blocks. Saves the adopted id or term, if the node stopped in order to rejoin. Call it after the cores have stopped, while the
 * directory is still locked. */
enum err rejoin_save(const struct node *n);
/* Moves the replicas that a rebuilt quorum does not assign to this node to <data>/set-aside-<term>/. This happens on the first startup
 * with that quorum's metadata. Call it when all partitions are open. Blocks. A failure is logged, and the next startup retries. */
void rejoin_set_aside(const struct node *n, struct identity *id);
void rejoin_free(struct core *c);

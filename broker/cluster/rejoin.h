/* broker/cluster/rejoin.h: a node that its own cluster refuses corrects its meta.properties and restarts.
 *
 * | it is refused because | it adopts |
 * | --- | --- |
 * | the quorum was rebuilt without it (broker/cluster/quorum_rebuild.h) | the new quorum's term, and so discards its metadata |
 * | it is empty, and derived its cluster id from a list of voters that was edited since the cluster began | the id of the running cluster |
 *
 * A cluster id is adopted only if cluster.id is not set, the node has no metadata and has agreed to no founder, and a node that its
 * settings name says that it is in a running cluster.
 *
 * RESTART  The node stops by itself and wakes node_options.owner. The owner calls node_stop(), which saves what was adopted, and
 *          starts a new node.
 * OWNER    Core 0, as parts of its life (broker/node_life.c).
 */
#pragma once

#include "broker/core/core.h"

struct identity;
struct peer_refusal;

/* For peers_on_refusal(). */
void rejoin_refused(struct core *c, const struct peer_refusal *refusal);
void rejoin_image_changed(struct core *c, const struct image *old);
/* B. No core runs, and the directory is still locked. Does nothing unless the node has stopped in order to rejoin. */
enum err rejoin_save(const struct node *n);
/* B. At startup, when all partitions are open. The first start with the metadata of a rebuilt quorum moves the replicas that it
 * does not assign to this node to <data>/set-aside-<term>/. A failure is logged, and the next start tries again. */
void rejoin_set_aside(const struct node *n, struct identity *id);
void rejoin_free(struct core *c);

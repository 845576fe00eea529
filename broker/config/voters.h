/* broker/config/voters.h: the nodes that form a new cluster, as listed in controller.quorum.voters.
 *
 *     controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093
 *
 * All of them must have the same list. If it is empty or lists only this node, the node runs as a single node.
 */
#pragma once

#include "base/env.h"
#include "base/uuid.h"
#include "broker/config/config.h"

enum { VOTER_COUNT_MAX = 7, SEED_COUNT_MAX = 8 };

struct node_voter {
    int32_t node;
    struct env_endpoint at;
};

struct voters {
    int count;
    struct node_voter at[VOTER_COUNT_MAX]; /* sorted by node id */
};

/* Parses controller.quorum.voters. Fails with ERR_USAGE if the list is malformed, is too long, or has a duplicate id. */
enum err config_voters(const struct config *c, struct voters *out);

/* Does the list contain a node other than `self`? */
bool voters_name_others(const struct node_voter *voters, int count, int32_t self);

/* Parses the addresses in weir.seeds or controller.quorum.bootstrap.servers. Fails with ERR_USAGE. */
enum err config_addresses(const struct config *c, enum config_key key,
                          struct env_endpoint out[SEED_COUNT_MAX], int *count);

/* Derives the cluster id that is used if cluster.id is not set. The same list must give the same id in every version. */
struct uuid voters_cluster_id(const struct node_voter *voters, int count);

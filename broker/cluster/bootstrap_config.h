/* broker/cluster/bootstrap_config.h: derives from the settings which nodes this node contacts first.
 *
 * | setting | this node |
 * | --- | --- |
 * | weir.seeds | joins the cluster of the seeds |
 * | controller.quorum.voters | forms a cluster with the voters (broker/cluster/formation.h); joins a sole voter that is another node |
 * | controller.quorum.bootstrap.servers | forms a cluster with the listed nodes if it is one of them; otherwise joins theirs |
 *
 * The first setting that is not empty applies. An address is this node's own if the port matches and the node advertises or can
 * bind that host.
 */
#pragma once

#include "base/env.h"
#include "base/uuid.h"
#include "broker/config/voters.h"

struct bootstrap_config {
    struct env_endpoint seeds[SEED_COUNT_MAX]; /* other nodes, whose ids are not known yet */
    int seed_count;
    /* True if this node and the seeds form a new cluster. Its id, `cluster`, is derived from all their addresses. */
    bool begins;
    struct uuid cluster;
    struct voters voters; /* from controller.quorum.voters, if those nodes form the cluster */
};

/* Fills `out` from the settings. Call it after config_complete(). Returns ERR_USAGE if the settings contradict each other. */
enum err bootstrap_config_of(struct env *env, const struct config *config,
                             struct bootstrap_config *out);

/* broker/cluster/bootstrap_config.h: which other nodes this one is to meet first, as its settings say.
 *
 * | setting | this node |
 * | --- | --- |
 * | weir.seeds | joins the cluster of those |
 * | controller.quorum.voters | begins a cluster with those (broker/cluster/formation.h); a broker with one controller joins it |
 * | controller.quorum.bootstrap.servers | is one of them: begins a cluster with the others, or alone; else joins theirs |
 *
 * The first that says something counts. Which of the addresses is this node's own is found out by its ports, and by whether one
 * can listen at that host.
 */
#pragma once

#include "base/env.h"
#include "base/uuid.h"
#include "broker/config/voters.h"

struct bootstrap_config {
    struct env_endpoint seeds[SEED_COUNT_MAX]; /* others, of which only the address is known */
    int seed_count;
    /* This node and the seeds begin a cluster together; which one, follows from all their addresses. */
    bool begins;
    struct uuid cluster;
    struct voters voters; /* of controller.quorum.voters, when these begin the cluster */
};

/* Of a completed config. ERR_USAGE: the settings contradict each other. */
enum err bootstrap_config_of(struct env *env, const struct config *config,
                             struct bootstrap_config *out);

/* tests/sim/site.h: one of several clusters in a simulation, whose machines a scenario starts, stops and copies.
 *
 * Unlike cluster_stage.h it has no writers, and does not check Raft's promises, so its disks may go back in time. As a service manager
 * would, it restarts a node that exits or refuses to start.
 */
#pragma once

#include "tests/sim/script_client.h"

#define SITE_DATA "/data"

enum { SITE_ALL = -1 /* pass this as the broker to mean all brokers */, SITE_TEXT_BYTES = 400 };

struct site_options {
    int number;                  /* the cluster's addresses are 10.1.NUMBER.* */
    int count;                   /* the number of nodes */
    bool uses_seeds;             /* the others join the seed; otherwise all have a list of voters */
    const char *const *settings; /* name, value, ..., NULL */
    struct bucket *bucket;       /* borrowed; may be NULL */
    struct arena *scratch;       /* for the client */
};

struct site {
    struct site_options options;
    struct cluster_stage stage; /* only the brokers and their addresses */
    struct script_client *client;
    int seed; /* with uses_seeds: the node that the others contact at startup; 0 at first */
    const char *addresses;                  /* the value for the option -b */
    char refusal[SITE_TEXT_BYTES];          /* why a node last failed to start */
    uint64_t start_us[CLUSTER_BROKERS_MAX]; /* when a node that is down starts; UINT64_MAX: never */
    struct sim_event *tick;
};

/* Creates a cluster whose machines are off and whose disks are empty. */
struct site *site_new(struct scenario_run *run, const struct site_options *options);
/* Powers the cluster off and frees it. */
void site_free(struct site *s);

/* These three functions accept SITE_ALL, and nodes that are already in the requested state. */
void site_power_on(struct site *s, int broker);
void site_shut_down(struct site *s, int broker);
void site_power_off(struct site *s, int broker);
/* If the node is running, it loses power and starts again after this time. */
void site_power_cycle(struct site *s, int broker, uint64_t down_us);

struct sim_disk *site_disk(const struct site *s, int broker);
/* No packet passes between the two clusters until sim_net_heal_all(). */
void site_cut(const struct site *a, const struct site *b);

/* tests/sim/copies_stage.h: clusters of four nodes whose data directories are backed up, put back and started elsewhere. */
#pragma once

#include "broker/core/node.h"
#include "tests/sim/command.h"
#include "tests/sim/node_clients.h"
#include "tests/sim/scenario.h"

enum { SITE_NODES = 4, SITE_VOTERS = 3, SECOND_US = 1000 * 1000 };

/* The machines of one cluster. Node ids are indexes. */
struct site {
    struct copies_stage *stage;
    struct node_voter addresses[SITE_NODES];
    int seed; /* the node that the others name, if the stage uses seeds */
    struct site_place {
        struct sim_node *machine;
        struct config *config;
        struct node *node;       /* NULL while the node is down */
        struct err_kept refusal; /* why the node stopped by itself or failed to start */
    } at[SITE_NODES];
};

struct copies_stage {
    struct scenario_run *run;
    bool uses_seeds;       /* nodes join through a seed instead of a list of voters */
    int replicas;          /* 0 means three replicas */
    const char *level_max; /* may be NULL */
    bool
        checks_apart; /* no node may reach a process of the other site, or have an inconsistent replica */
    struct site home, spare;
    struct node_writer *writers[NODE_TOPIC_PARTITIONS];
    struct sim_node *clients, *shell;
    int64_t backed_up[NODE_TOPIC_PARTITIONS]; /* the highest committed offset in any backup */
};

/* Forms the cluster at `home`. */
void copies_begin(struct copies_stage *s);
void copies_end(struct copies_stage *s);
/* Runs the world, and restarts the nodes that ask for it. */
void copies_run(struct copies_stage *s, uint64_t us);
uint64_t copies_below(struct copies_stage *s, uint64_t below);
/* Runs a command against `home`. It is killed at request number `dies_at`, unless that is 0. */
struct command_result copies_command(struct copies_stage *s, const char *line, uint32_t dies_at);
/* Repeats the command until it exits with this status and its standard error contains `message`. */
void copies_expect(struct copies_stage *s, const char *line, int status, const char *message);
/* Starts a writer for each partition at `home`, unless they run, and waits until each has written some more. */
void copies_write(struct copies_stage *s);
/* Stops the writers, and checks that the site serves what they wrote: all of it, or up to `ends`. */
void copies_check_records(struct site *t, const int64_t *ends);
void copies_stop_writers(struct copies_stage *s);
/* Copies a directory of `home`. Stops the node first, unless it is to be a snapshot. */
void copies_back_up(struct copies_stage *s, int node, bool is_snapshot);

void site_set(struct site *t, const char *key, const char *value);
/* Changes a setting of one stopped node. */
void site_set_node(struct site *t, int node, const char *key, const char *value);
void site_start(struct site *t, int node);
void site_start_all(struct site *t);
void site_stop(struct site *t, int node);
/* Kills the node or cuts its power. */
void site_crash(struct site *t, int node);
/* Replaces the node's directory with its backup. */
void site_put_back(struct site *t, int node);
void site_wipe(struct site *t, int node);
/* Runs an offline command on a stopped node. It is interrupted and repeated at random. */
void site_offline(struct site *t, int node, const char *command);
/* Runs `weir cluster health` until it succeeds, or until it prints `finding` if that is not NULL. Returns what it printed. */
const char *site_await_health(struct site *t, const char *finding);
/* Waits until the node has stopped for this reason. */
void site_await_refusal(struct site *t, int node, const char *reason);

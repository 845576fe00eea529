/* tests/sim/replica_world.h: a fixture with one replicated partition and writers on every node. It tests broker/replica,
 * broker/peers, storage and the Raft core together, without metadata or clients.
 *
 *     struct replica_world w = {.run = run, .count = 3};
 *     replica_world_set(&w);
 *     ... sim_run_for(run->sim, ...), a nemesis, replica_world_down() and _up() ...
 *     replica_world_check(&w);    after the faults: all replicas agree, and have what was acknowledged
 *     replica_world_teardown(&w);
 *
 * MEMBERS  After replica_changes_start() (replica_changes.c), nodes are added and removed, and lose their disks.
 * CHECKED  At most one replica leads in a term, and it has all earlier commits and the committed log start. The value at an offset
 *          never changes and is the same on every replica. After the faults, every replica has all committed values, and a new
 *          value is committed and fully replicated within TROUBLE_FREE_US.
 */
#pragma once

#include "broker/config/config.h"
#include "broker/core/module.h"
#include "broker/node_life.h"
#include "broker/replica/raft_group.h"
#include "broker/replica/replica.h"
#include "broker/replica/replica_id.h"
#include "tests/sim/promises.h"
#include "tests/sim/scenario.h"

enum { REPLICA_NODES_MAX = 5, REPLICA_VALUES_MAX = 20000 };

struct replica_world;

/* A value that a leader has appended but not yet reported as committed. */
struct replica_claim {
    int64_t offset;
    uint64_t value;
};

struct replica_node_of {
    struct replica_world *world;
    int number;  /* node id */
    uint64_t id; /* replica id; 0 if the node has no replica */
    int disks;   /* disks used so far */
    int starts;
    struct sim_node *machine;
    struct config *config;
    struct node *node; /* NULL while the node is down */
    struct core *core; /* the core that owns the partition */
    struct replica replica;
    bool open;
    struct replica_claim *claims;
    size_t claim_count;
    int64_t trim;       /* a requested log start that is not yet confirmed; 0: none */
    uint64_t trim_mark; /* from replica_start_set() */
    uint64_t durable;   /* what the node's log had on disk when the node went down */
    int64_t read_to;    /* the offset up to which the node's log was verified */
    struct plog_read read;
    bool reading;
    struct core_module *parts; /* the broker's parts, plus one for the replica */
};

struct replica_world {
    struct scenario_run *run;
    int count;
    int first_count;          /* nodes that have a replica at first; 0: all */
    bool bare;                /* no node has a replica until the scenario opens one */
    uint32_t value_bytes_max; /* 0: small values */
    bool trims;               /* the log start advances at random */
    bool compacts;            /* each replica compacts independently */

    struct replica_node_of nodes[REPLICA_NODES_MAX];
    struct promises *promises;
    struct uuid topic;
    struct sim_random *random;
    uint64_t next_value;
    uint64_t *values;                   /* by offset; 0: not seen committed yet */
    bool *promised;                     /* by offset: a leader reported it as committed */
    int64_t end;                        /* the end of the committed offsets */
    int64_t start;                      /* no leader may have a lower log start */
    uint64_t served[REPLICA_NODES_MAX]; /* the newest term in which each node served as leader */
    int64_t goal;
    bool seldom; /* write values only rarely */
    bool calm;   /* stop writing values */
    struct replica_changes *changes;
    struct sim_node *machines[REPLICA_NODES_MAX]; /* for a nemesis */
};

void replica_world_set(struct replica_world *w);
/* Frees the node's state after its process has died. The machine may be on or off. */
void replica_world_down(struct replica_world *w, int node);
/* Starts the node. Returns false if the machine went down during startup. */
bool replica_world_up(struct replica_world *w, int node);
/* Cuts the node's power and restarts it. It must be up, with no crash scheduled. */
void replica_world_power_cut(struct replica_world *w, int node);
/* Cuts power to all nodes at once and restarts them. All must be up, with no crash scheduled. */
void replica_world_blackout(struct replica_world *w);
void replica_world_check(struct replica_world *w);
/* Acts as the node's core that owns the partition, until replica_world_leave(). */
struct core *replica_world_enter(struct replica_node_of *n);
void replica_world_leave(struct core *c);
/* Opens the replica with id `n->id`, as a metadata change would. */
enum err replica_world_open(struct replica_node_of *n, bool is_new);
void replica_world_close(struct replica_node_of *n, bool for_ever);
void replica_world_teardown(struct replica_world *w);

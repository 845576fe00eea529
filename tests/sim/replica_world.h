/* tests/sim/replica_world.h: one partition with replicas on several nodes, writers that go to any of them, and what must
 * hold: broker/replica, broker/peers, storage and the Raft core together, without metadata and clients.
 *
 *     struct replica_world w = {.run = run, .count = 3};
 *     replica_world_set(&w);
 *     ... sim_run_for(run->sim, ...), a nemesis, replica_world_down() and _up() ...
 *     replica_world_check(&w);    the trouble is over: all replicas agree, and have what was acknowledged
 *     replica_world_strike(&w);
 *
 * MEMBERS  Change when replica_wishes_start() is called (replica_wishes.c): then nodes come in, go, and lose their disks.
 * CHECKED  At most one replica serves in a term, and it knows all that was called committed before, and where the log begins. An offset has one value
 *          for ever, whichever replica is asked. What was called committed is there when the trouble is over, on every
 *          replica. Then a value is committed within TROUBLE_FREE_US, and all replicas have it.
 */
#pragma once

#include "broker/config/config.h"
#include "broker/core/part.h"
#include "broker/node_life.h"
#include "broker/replica/raft_group.h"
#include "broker/replica/replica.h"
#include "broker/replica/replica_id.h"
#include "tests/sim/promises.h"
#include "tests/sim/scenario.h"

enum { REPLICA_NODES_MAX = 5, REPLICA_VALUES_MAX = 20000 };

struct replica_world;

/* A value that a leader took and has not called committed yet. */
struct replica_claim {
    int64_t offset;
    uint64_t value;
};

struct replica_node_of {
    struct replica_world *world;
    int number;  /* its node id */
    uint64_t id; /* of its replica; 0: it has none */
    int disks;   /* that it has had */
    int starts;
    struct sim_node *machine;
    struct config *config;
    struct node *node; /* NULL: down */
    struct core *core; /* that owns the partition */
    struct replica replica;
    bool open;
    struct replica_claim *claims;
    size_t claim_count;
    int64_t trim;       /* a log start that it was asked for and has not called done; 0: none */
    uint64_t trim_mark; /* replica_start_set() */
    uint64_t durable;   /* what its log had on disk when it went down */
    int64_t read_to;    /* what was compared with the others */
    struct plog_read read;
    bool reading;
    struct core_part *parts; /* the product's, and the replica */
};

struct replica_world {
    struct scenario_run *run;
    int count;
    int first_count;          /* nodes that have a replica at first; 0: all */
    bool bare;                /* no node has a replica until the scenario opens one */
    uint32_t value_bytes_max; /* 0: small ones */
    bool trims;               /* logs lose their first records */
    bool compacts;            /* and old values of keys, each replica in its own time */

    struct replica_node_of nodes[REPLICA_NODES_MAX];
    struct promises *promises;
    struct uuid topic;
    struct sim_random *random;
    uint64_t next_value;
    uint64_t *values;                   /* by offset; 0: not seen committed yet */
    bool *promised;                     /* a leader called it committed */
    int64_t end;                        /* of what was promised */
    int64_t start;                      /* no replica may lead and begin before it */
    uint64_t served[REPLICA_NODES_MAX]; /* newest term in which each served */
    int64_t goal;
    bool seldom; /* values come */
    bool calm;   /* no more values */
    struct replica_wishes *wishes;
    struct sim_node *machines[REPLICA_NODES_MAX]; /* for a nemesis */
};

void replica_world_set(struct replica_world *w);
/* The process is gone, however that came; its machine may be on or off. */
void replica_world_down(struct replica_world *w, int node);
/* False: the machine went down meanwhile. */
bool replica_world_up(struct replica_world *w, int node);
/* It loses power and starts again. It is up, and no crash is planned. */
void replica_world_power_cut(struct replica_world *w, int node);
/* All lose power in the same moment, and start again. All are up, and no crash is planned. */
void replica_world_blackout(struct replica_world *w);
void replica_world_check(struct replica_world *w);
/* In the name of the core that owns the partition there. */
struct core *replica_world_enter(struct replica_node_of *n);
void replica_world_leave(struct core *c);
/* The replica that `n->id` names, as metadata would have it. */
enum err replica_world_open(struct replica_node_of *n, bool is_new);
void replica_world_close(struct replica_node_of *n, bool for_ever);
void replica_world_strike(struct replica_world *w);

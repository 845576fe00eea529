/* tests/sim/cluster_stage.h: a test fixture: a simulated cluster with producers (writers), consumers (readers) and their checks.
 *
 *     struct cluster_stage s = {.run = run, .count = 3};
 *     cluster_stage_set(&s);
 *     ... run the simulation and inject faults; a nemesis calls cluster_stage_down() and cluster_stage_up() ...
 *     cluster_stage_check(&s);
 *     cluster_stage_teardown(&s);
 *
 * CHECKED  As in node_stage.h: every acknowledged record exists once, at its offset and in order, on whichever broker is read.
 *          After the faults end, all writers finish and all brokers report the same leaders.
 */
#pragma once

#include "broker/config/config.h"
#include "broker/node_life.h"
#include "tests/sim/node_clients.h"
#include "tests/sim/promises.h"
#include "tests/sim/scenario.h"

enum {
    CLUSTER_BROKERS_MAX = 12,
    CLUSTER_VOTERS_MAX = 5, /* further brokers join the cluster that the voters have formed */
    CLUSTER_WRITERS = 3,
    CLUSTER_READERS = NODE_TOPIC_PARTITIONS,
    CLUSTER_VALUES_EACH = 150, /* values that each writer sends */
};

struct cluster_stage {
    struct scenario_run *run;
    int count;                   /* number of brokers */
    int replicas;                /* replication factor; 0: one replica on each broker */
    const char *const *settings; /* extra broker settings: name, value, ..., NULL; may be NULL */
    uint32_t pause_us_max;       /* the writers' longest pause after a batch */
    int32_t value_bytes_max;     /* 0 means 50 bytes */
    uint64_t memory_bytes;       /* memory of each broker; 0 means 64 MiB */
    const char *user;            /* the login of writers, readers and scripts; NULL: no login */
    struct bucket *bucket;       /* the object store, which the teardown frees; may be NULL */
    /* Called before each startup of a broker, to change its settings or its files; may be NULL. */
    void (*starting)(struct cluster_stage *s, int broker);
    /* Called when a broker exits at startup because its disk is full. It frees space, and the broker is started once more.
     * If NULL, such an exit fails the scenario. */
    void (*free_space)(struct cluster_stage *s, int broker);

    bool at_rest; /* reassignments have stopped */

    struct sim_random *random;
    struct promises *promises;
    struct node_voter *voters; /* the addresses of all brokers; CLUSTER_BROKERS_MAX entries */
    struct cluster_broker {
        struct sim_node *machine;
        struct config *config;
        struct node *node; /* NULL while the node is down */
        /* Cores at the next startup, with extra memory for each; 0 picks 1 to 3 at random. */
        int cores;
        int disks;  /* disks used so far */
        int starts; /* startups so far */
    } brokers[CLUSTER_BROKERS_MAX];
    struct sim_node *victims[CLUSTER_BROKERS_MAX]; /* the machines that a nemesis may fail */
    struct move
        *moves[CLUSTER_BROKERS_MAX]; /* at most one pending reassignment request per broker */
    struct node_writer *writers[CLUSTER_WRITERS];
    struct sim_node *reading; /* the machine of the readers */
    struct node_reader *readers[CLUSTER_READERS];
};

void cluster_stage_set(struct cluster_stage *s);
/* Allocates `voters` for a stage that is set up by hand. The first has this address. */
struct node_voter *cluster_stage_voters(struct scenario_run *run, const char *host);
/* Changes a setting. The broker must be down or starting. */
void cluster_stage_configure(struct cluster_stage *s, int broker, const char *key,
                             const char *value);
/* Frees the broker's state after its process has died. */
void cluster_stage_down(struct cluster_stage *s, int broker);
/* Starts the broker. Returns false if the machine went down during startup. */
bool cluster_stage_up(struct cluster_stage *s, int broker);
/* Cuts the broker's power and restarts it. It must be up, with no crash scheduled. */
void cluster_stage_power_cut(struct cluster_stage *s, int broker);
/* Cuts power to all brokers at once and restarts them. All must be up, with no crash scheduled. */
void cluster_stage_blackout(struct cluster_stage *s);
/* A clean shutdown. Checks that leadership moves without waiting for an election timeout. */
void cluster_stage_stop(struct cluster_stage *s, int broker);
/* Completes a clean shutdown after node_stop_begin(), without checking leadership. */
void cluster_stage_stop_end(struct cluster_stage *s, int broker);
/* Starts a nemesis that injects all kinds of faults into all brokers. The caller frees it. */
struct nemesis *cluster_stage_nemesis(struct cluster_stage *s, uint64_t gap_us_max,
                                      uint64_t last_us_max);
/* Like cluster_stage_nemesis(), but injects only the faults in `kinds`, a mask of 1 << enum nemesis_kind. */
struct nemesis *cluster_stage_nemesis_of(struct cluster_stage *s, uint32_t kinds,
                                         uint64_t gap_us_max, uint64_t last_us_max);
/* Requests a reassignment of every partition to random brokers, if there is a controller. */
void cluster_stage_move(struct cluster_stage *s);
/* Reassigns only partition 0, to these brokers; NULL cancels its reassignment. There must be a controller. */
void cluster_stage_move_first(struct cluster_stage *s, const int32_t *brokers, int32_t count);
/* Like cluster_stage_move_first(), but returns false if no controller is available. */
bool cluster_stage_try_move_first(struct cluster_stage *s, const int32_t *brokers, int32_t count);
/* Restarts the broker with an empty disk. */
void cluster_stage_empty(struct cluster_stage *s, int broker);
/* True if the Raft membership of the metadata log and of the topic matches the metadata. */
bool cluster_stage_is_settled(void *stage);
int cluster_stage_number(const struct cluster_stage *s, const struct sim_node *machine);
/* Like sim_run_until(). Progress is not guaranteed while networks or disks keep stalling for as long as an election takes. If such
 * a seed times out, the stalls are turned off and the wait is repeated once. */
bool cluster_stage_wait(struct cluster_stage *s, bool (*done)(void *stage), uint64_t us);
/* Fails the seed if any client has seen an error. */
void cluster_stage_check_clients(const struct cluster_stage *s);
void cluster_stage_check(struct cluster_stage *s);
/* Restarts all readers from the first offset. */
void cluster_stage_read_again(struct cluster_stage *s);
void cluster_stage_teardown(struct cluster_stage *s);

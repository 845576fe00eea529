/* tests/sim/cluster_stage.h: a whole cluster of brokers with writers and readers, and what must hold of them.
 *
 *     struct cluster_stage s = {.run = run, .count = 3};
 *     cluster_stage_set(&s);
 *     ... run the world, make trouble; cluster_stage_down(), cluster_stage_up() for a nemesis ...
 *     cluster_stage_check(&s);
 *     cluster_stage_strike(&s);
 *
 * CHECKED  As in node_stage.h: what was acknowledged is there, once, at its offset and in order, whichever broker is asked;
 *          and when the trouble is over all writers come to their end, and all brokers name the same leaders.
 */
#pragma once

#include "broker/config/config.h"
#include "broker/node_life.h"
#include "tests/sim/node_clients.h"
#include "tests/sim/promises.h"
#include "tests/sim/scenario.h"

enum {
    CLUSTER_BROKERS_MAX = 5,
    CLUSTER_WRITERS = 3,
    CLUSTER_READERS = NODE_TOPIC_PARTITIONS,
    CLUSTER_VALUES_EACH = 150, /* that each writer sends */
};

struct cluster_stage {
    struct scenario_run *run;
    int count;    /* of brokers */
    int replicas; /* of each partition; 0: one on each broker */
    const char *const
        *settings;           /* more of them for all brokers: name, value, ..., NULL; may be NULL */
    uint32_t pause_us_max;   /* of the writers, after each batch */
    int32_t value_bytes_max; /* 0: up to 50 */
    const char *user; /* as whom the writers, readers and a script log in; NULL: they do not */
    /* Before each startup of a broker, to change its settings or its files; may be NULL. */
    void (*starting)(struct cluster_stage *s, int broker);

    bool at_rest; /* no partition is moved any more */

    struct sim_random *random;
    struct promises *promises;
    struct node_voter voters[CLUSTER_BROKERS_MAX];
    struct cluster_broker {
        struct sim_node *machine;
        struct config *config;
        struct node *node; /* NULL: down */
        int disks;         /* that it has had */
        int starts;        /* so far */
    } brokers[CLUSTER_BROKERS_MAX];
    struct sim_node *victims[CLUSTER_BROKERS_MAX]; /* of a nemesis */
    struct move *moves[CLUSTER_BROKERS_MAX];       /* one at a time from each broker */
    struct node_writer *writers[CLUSTER_WRITERS];
    struct sim_node *reading; /* the machine of the readers */
    struct node_reader *readers[CLUSTER_READERS];
};

void cluster_stage_set(struct cluster_stage *s);
/* While the broker is down or starting. */
void cluster_stage_configure(struct cluster_stage *s, int broker, const char *key,
                             const char *value);
/* The process is gone. */
void cluster_stage_down(struct cluster_stage *s, int broker);
/* False: the machine went down meanwhile. */
bool cluster_stage_up(struct cluster_stage *s, int broker);
/* It loses power and starts again. It is up, and no crash is planned. */
void cluster_stage_power_cut(struct cluster_stage *s, int broker);
/* All lose power in the same moment, and start again. All are up, and no crash is planned. */
void cluster_stage_blackout(struct cluster_stage *s);
/* A clean end: others lead at once, without an election time-out. */
void cluster_stage_stop(struct cluster_stage *s, int broker);
/* The rest of a clean end after node_stop_begin(), without a check of who leads. */
void cluster_stage_stop_end(struct cluster_stage *s, int broker);
/* Makes trouble of all kinds for all brokers. The caller frees it. */
struct nemesis *cluster_stage_nemesis(struct cluster_stage *s, uint64_t gap_us_max,
                                      uint64_t last_us_max);
/* The same with only these kinds: bits 1 << enum nemesis_kind. */
struct nemesis *cluster_stage_nemesis_of(struct cluster_stage *s, uint32_t kinds,
                                         uint64_t gap_us_max, uint64_t last_us_max);
/* Asks the controller, if there is one, to give every partition other brokers, of those drawn. */
void cluster_stage_move(struct cluster_stage *s);
/* The same for partition 0 alone, to these brokers; NULL: its move is called off. There is a controller. */
void cluster_stage_move_first(struct cluster_stage *s, const int32_t *brokers, int32_t count);
/* The same; false: no controller can be asked now. */
bool cluster_stage_try_move_first(struct cluster_stage *s, const int32_t *brokers, int32_t count);
/* It comes back with an empty disk. */
void cluster_stage_empty(struct cluster_stage *s, int broker);
/* All replicas of the metadata and of the topic are as metadata want them. */
bool cluster_stage_is_settled(void *stage);
int cluster_stage_number(const struct cluster_stage *s, const struct sim_node *machine);
/* As sim_run_until(). No progress is promised while networks or disks keep stalling for as long as an election takes: where a
 * seed has such stalls and the time is up, they end, and it is given once more. */
bool cluster_stage_wait(struct cluster_stage *s, bool (*done)(void *stage), uint64_t us);
/* Has no client seen anything wrong? Ends the seed otherwise. */
void cluster_stage_look(const struct cluster_stage *s);
void cluster_stage_check(struct cluster_stage *s);
/* All readers begin again with the first offset. */
void cluster_stage_read_again(struct cluster_stage *s);
void cluster_stage_strike(struct cluster_stage *s);

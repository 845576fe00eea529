/* tests/sim/node_stage.h: a test fixture: one simulated broker with producers (writers), consumers (readers) and their checks.
 *
 *     struct node_stage s = {.sim = run->sim, .seed = run->seed};
 *     node_stage_set(&s);
 *     ... run the simulation; call node_stage_kill(&s) and the like, or inject disk faults ...
 *     node_stage_check(&s);      after the faults: waits for the clients to finish, and verifies the data
 *     node_stage_teardown(&s);
 *
 * CHECKED  Every acknowledged record is readable exactly once, at its acknowledged offset and in the order written, with
 *          nothing else in between (the idempotent producers resend when in doubt). Every later reader sees what an
 *          earlier one saw. After the faults end, all clients finish within TROUBLE_FREE_US.
 * RESTARTS A broker that goes down restarts automatically after a while, with a different number of cores.
 */
#pragma once

#include "broker/config/config.h"
#include "broker/node_life.h"
#include "tests/sim/node_clients.h"
#include "tests/sim/scenario.h"

enum { NODE_STAGE_WRITERS_MAX = 4, NODE_STAGE_READERS = NODE_TOPIC_PARTITIONS };

struct node_stage {
    struct sim *sim;
    uint64_t seed;
    int writer_count;        /* 0: node_stage_set() picks it at random */
    int32_t value_bytes_max; /* the largest record value; 0: small values */
    uint32_t
        pause_us_max; /* the writers' longest pause after a batch, so that they outlast the faults */
    bool stop_may_fail;  /* shutdown may fail because a log's files cannot be written */
    bool start_may_fail; /* startup may fail on shared files; it is then retried */

    struct sim_random *random;
    struct sim_node *machine;
    struct config *config;
    struct node *node; /* NULL while the broker is down */
    struct node_writer *writers[NODE_STAGE_WRITERS_MAX];
    struct node_reader *readers[NODE_STAGE_READERS];
};

void node_stage_set(struct node_stage *s);
/* These functions do nothing while the broker is down. */
void node_stage_kill(struct node_stage *s);
void node_stage_power_off(struct node_stage *s);
void node_stage_stop(struct node_stage *s);
/* Fails the seed if any client has seen an error. */
void node_stage_check_clients(struct node_stage *s);
/* True if all of this writer's records are acknowledged. */
bool node_stage_writer_done(const struct node_stage *s, int writer);
int32_t node_stage_partition_of(int writer);
void node_stage_check(struct node_stage *s);
void node_stage_teardown(struct node_stage *s);

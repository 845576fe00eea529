/* tests/sim/ledger_stage.h: a fixture that runs transactional clients against one broker or a cluster, and checks the results.
 *
 *     ledger_stage_set(&l, &(struct ledger_stage_options){...});   the brokers are running or about to start
 *     ... inject faults, and call ledger_stage_check_clients(&l) now and then ...
 *     ledger_stage_finish(&l);      after the faults: open transactions end, and new producers must succeed
 *     ledger_stage_check(&l);       rereads and compares everything; may be repeated, also after a restart
 *     ledger_stage_teardown(&l);
 *
 * CHECKED  Everything in ledger.h, and liveness: within SETTLED_US after the faults, no transaction is open, whether or not its
 *          producer returns, and groups report the committed offsets.
 */
#pragma once

#include "tests/sim/env_sim.h"
#include "tests/sim/ledger_clients.h"
#include "tests/sim/scenario.h"

struct node;

enum { LEDGER_PRODUCERS_MAX = 6, LEDGER_SERVERS_MAX = 5 };

struct ledger_stage_options {
    struct sim *sim;
    uint64_t seed;
    uint16_t port;
    int server_count;      /* number of brokers, at addresses from 10.0.0.1 on */
    bool steady;           /* see struct ledger */
    uint32_t pause_us_max; /* the producers' longest pause */
    struct node *const *nodes
        [LEDGER_SERVERS_MAX]; /* points to each broker's node pointer, which is NULL while it is down */
};

struct ledger_stage {
    struct ledger_stage_options options;
    struct sim_random *random;
    struct sim_node *clients;
    struct ledger *ledger;
    struct ledger_late *late[LEDGER_SERVERS_MAX];
    struct ledger_producer *producers[LEDGER_PRODUCERS_MAX];
    struct ledger_reader *readers[LEDGER_PARTITIONS];
    int owner_count, producer_count;
};

void ledger_stage_set(struct ledger_stage *l, const struct ledger_stage_options *options);
/* Fails the seed if any client has seen an error. */
void ledger_stage_check_clients(const struct ledger_stage *l);
/* For sim_run_until(): a batch is acknowledged although its coordinator has no durable record of its transaction. */
bool ledger_stage_is_ahead(void *stage);
void ledger_stage_finish(struct ledger_stage *l);
void ledger_stage_check(struct ledger_stage *l);
void ledger_stage_teardown(struct ledger_stage *l);

/* tests/sim/ledger_stage.h: transactions at one broker or a cluster, from the first request to the last comparison.
 *
 *     ledger_stage_set(&l, &(struct ledger_stage_options){...});   the brokers run, or will soon
 *     ... trouble; ledger_stage_look(&l) now and then ...
 *     ledger_stage_finish(&l);      the trouble is over: what was begun ends, and new producers are served
 *     ledger_stage_check(&l);       everything is read again and compared; also after a restart, any number of times
 *     ledger_stage_strike(&l);
 *
 * CHECKED  What ledger.h says; and that nothing hangs: within SETTLED_US after the trouble no transaction is open, whether its
 *          producer comes back or not, and groups say what was committed.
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
    int server_count;                              /* at 10.0.0.1 and up */
    bool steady;                                   /* struct ledger */
    uint32_t pause_us_max;                         /* of producers */
    struct node *const *nodes[LEDGER_SERVERS_MAX]; /* where each is kept; NULL there: it is down */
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
/* Has no client seen anything wrong? Ends the seed otherwise. */
void ledger_stage_look(const struct ledger_stage *l);
/* For sim_run_until(): a batch is acknowledged although its coordinator has no durable record of its transaction. */
bool ledger_stage_is_ahead(void *stage);
void ledger_stage_finish(struct ledger_stage *l);
void ledger_stage_check(struct ledger_stage *l);
void ledger_stage_strike(struct ledger_stage *l);

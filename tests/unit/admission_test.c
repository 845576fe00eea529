/* tests/unit/admission_test.c: clients of a node that has not joined its cluster yet. */
#include "broker/clients/admission.h"
#include "broker/core/node.h"
#include "tests/harness/test.h"
#include "tests/sim/engine.h"

enum { A_WHILE_US = 20 * 1000 };

static void stand_outside(struct engine *e)
{
    for (int i = 0; i < node_core_count(e->node); i++) {
        struct core *c = node_core(e->node, i);

        (void)core_act_as(c);
        admission_set_outside(c, true);
        (void)core_act_as(NULL);
        env_wake(sim_node_env(e->server), c->poller);
    }
}

TEST(clients_are_sent_away_for_as_long_as_others_serve)
{
    struct engine e = engine_start(arena, &(struct engine_options){0});

    for (int i = 0; i < node_core_count(e.node); i++) {
        node_core(e.node, i)->admission.closed = true;
    }
    struct client waits = client_connect(&e);
    client_send(&waits, engine_later(&e, 1));
    engine_run(&e, A_WHILE_US);
    CHECK(client_replies(&waits) == 0 && !waits.closed);
    stand_outside(&e);
    engine_run(&e, A_WHILE_US);
    CHECK(client_replies(&waits) == 0 && waits.closed);

    engine_run(&e, 2 * (uint64_t)
                       /* the node keeps waiting while the others form a cluster without it */
                       ADMISSION_US);
    struct client late = client_connect(&e);
    client_send(&late, engine_later(&e, 2));
    engine_run(&e, A_WHILE_US);
    CHECK(client_replies(&late) == 0 && late.closed);
    client_close(&waits);
    client_close(&late);
    engine_stop(&e);
}

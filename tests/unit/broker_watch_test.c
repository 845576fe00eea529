/* tests/unit/broker_watch_test.c: a node that shuts down leaves the list of brokers at once. */
#include "broker/controller/registration.h"
#include "broker/core/node.h"
#include "tests/sim/trio_stage.h"

enum { STOP_US_MAX = SECOND_US };

static bool is_fenced_on(const struct trio *t, int node, int32_t broker)
{
    const struct image_broker *b = image_broker_find(trio_image(t, node), broker);

    CHECK(b != NULL);
    return b->fenced;
}

static void stop_promptly(struct trio *t, int node)
{
    uint64_t began_us = sim_now(t->sim);

    trio_stop(t, node);
    CHECK(sim_now(t->sim) - began_us < STOP_US_MAX);
}

TEST(the_only_controller_fences_its_own_broker_at_shutdown)
{
    struct trio t = {.seed = 1, .count = TRIO_NODES, .voter_count = 1, .arena = arena};

    trio_start(&t);
    CHECK(!is_fenced_on(&t, 1, 0));
    stop_promptly(&t, 0);
    sim_run_for(t.sim, SECOND_US / 10);
    CHECK(is_fenced_on(&t, 1, 0) && is_fenced_on(&t, 2, 0));
    trio_up(&t, 0);
    sim_run_for(t.sim, 3 * (uint64_t)SECOND_US);
    CHECK(!is_fenced_on(&t, 0, 0) && !is_fenced_on(&t, 1, 0));
    trio_free(&t);
}

TEST(a_controller_that_cannot_record_its_fencing_still_stops_promptly)
{
    struct trio t = {.seed = 1, .count = TRIO_NODES, .voter_count = 1, .arena = arena};

    trio_start(&t);
    sim_disk_fault_add(
        sim_node_disk(t.at[0].machine),
        &(struct sim_disk_fault){.op = SIM_DISK_WRITE, .nth = 1, .err = ERR_NOSPACE});
    node_stop_begin(t.at[0].node);
    CHECK(sim_run_until(t.sim, trio_has_stopped, t.at[0].node, STOP_US_MAX));
    enum err e = node_stop(t.at[0].node);

    CHECK(e == ERR_NOSPACE || e == OK); /* the journal may have recovered from the one failure */
    trio_down(&t, 0);
    trio_free(&t);
}

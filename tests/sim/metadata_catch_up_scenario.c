/* tests/sim/metadata_catch_up_scenario.c: a node needs a snapshot while the controller takes several each second.
 *
 * PROMISE  The node catches up although the changes go on. The controller's log start advances again afterwards.
 */
#include "broker/core/node.h"
#include "broker/metadata/metadata_internal.h"
#include "tests/sim/script_client.h"

enum { BROKERS = 3, PAUSE_US = 20 * 1000, CHANGES = 400, LAG_MAX = 4 };

static void change_metadata(struct script_client *c, int count)
{
    for (int i = 0; i < count; i++) {
        script_set_topic_config(c, "changed", "retention.ms", i % 2 == 0 ? "1000000" : "2000000");
        script_sleep(c, PAUSE_US);
    }
}

static const struct plog *log_of(const struct cluster_stage *s, int broker)
{
    return node_core(s->brokers[broker].node, 0)->metadata->replica.log;
}

SCENARIO(a_node_catches_up_while_the_metadata_keeps_changing, SIM_FEW_SEEDS)
{
    const struct sim_profile calm = sim_profile_calm();
    struct cluster_stage s = {.run = run, .count = BROKERS};

    sim_profile_set(run->sim, &calm);
    struct script_client *c = script_client_begin(&s);
    const int controller = script_controller(c), late = (controller + 1) % BROKERS;

    script_create(c, &(struct script_topic){"changed", 1, {controller}, 1, {NULL}});
    sim_node_kill(s.brokers[late].machine);
    cluster_stage_down(&s, late);
    change_metadata(c, CHANGES / 4);
    (void)sim_node_restart(s.brokers[late].machine);
    SCENARIO_CHECK(cluster_stage_up(&s, late), "the node does not start");
    const int64_t end_at_startup = plog_end(log_of(&s, controller));

    change_metadata(c, CHANGES);
    const int64_t lag = plog_end(log_of(&s, controller)) - plog_end(log_of(&s, late));

    SCENARIO_CHECK(lag <= LAG_MAX, "the node lacks %" PRId64 " metadata records", lag);
    SCENARIO_CHECK(plog_start(log_of(&s, controller)) > end_at_startup,
                   "the controller's log start does not advance");
    script_client_end(c);
}

/* tests/sim/node_scenario.c: a whole broker, real clients' bytes, and everything that can happen to one node whose
 * disk works: killed, power cut (with lost and torn writes), stopped and started, in the middle of any disk operation,
 * asleep, with another number of cores each time.
 */
#include "tests/sim/node_trouble.h"

enum {
    TROUBLE_COUNT_MAX = 6,
    TROUBLE_EVERY_US = 2500000,
    VALUE_BYTES_MAX = 12000, /* so that the journal is not all there is, and reads are cold */
    THROTTLE_US_MAX = 200000,
};

SCENARIO(a_node_keeps_what_it_acknowledged, SIM_WITH_NET_ERRORS | SIM_WITH_CLOCK_ERRORS)
{
    struct node_stage s = {.sim = run->sim, .seed = run->seed};
    int troubles = (int)sim_random_below(sim_random(run->sim), TROUBLE_COUNT_MAX + 1);

    s.pause_us_max = (uint32_t)sim_random_below(sim_random(run->sim), THROTTLE_US_MAX);
    s.value_bytes_max = sim_random_below(sim_random(run->sim), 3) == 0 ? VALUE_BYTES_MAX : 0;
    node_stage_set(&s);
    for (int i = 0; i < troubles; i++) {
        sim_run_for(s.sim, sim_random_below(s.random, TROUBLE_EVERY_US));
        node_trouble(&s);
    }
    node_stage_check(&s);
    node_stage_teardown(&s);
}

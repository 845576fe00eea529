/* tests/sim/core_choice_scenario.c: which cores a node's replicas are on.
 *
 * PROMISE  No core has two more replicas of a topic than another: when the topic is new, when replicas have arrived from other nodes,
 *          and after a restart. A replica stays on its core. Equal nodes with the same replicas use the same cores.
 */
#include "broker/core/node.h"
#include "tests/sim/script_client.h"

enum { BROKERS = 4, PARTITIONS = 64, POLLS_MAX = 600, POLL_US = 100 * 1000 };

/* Returns the number of the topic's replicas on the broker. */
static int check_even(const struct cluster_stage *s, const struct script_client *c, int broker,
                      const char *topic)
{
    int counts[CORE_COUNT_MAX] = {0}, all = 0, cores = s->brokers[broker].cores;

    for (int32_t i = 0; i < PARTITIONS; i++) {
        const struct partition *p = script_replica(c, broker, topic, i);

        if (p != NULL) {
            counts[p->core->index]++;
            all++;
        }
    }
    for (int i = 0; i < cores; i++) {
        SCENARIO_CHECK(counts[i] >= all / cores && counts[i] <= (all + cores - 1) / cores,
                       "core %d of %d has %d of %d replicas", i, cores, counts[i], all);
    }
    return all;
}

SCENARIO(the_replicas_of_a_topic_are_spread_evenly_over_the_cores, SIM_FEW_SEEDS)
{
    static const int core_counts[] = {2, 16, 3, 17, 4, 64};
    const int cores = core_counts[run->seed % COUNT_OF(core_counts)];
    struct cluster_stage s = {
        .run = run,
        .count = BROKERS,
        .brokers = {{.cores = cores}, {.cores = cores}, {.cores = 4}, {.cores = 1}}};
    struct script_client *c = script_client_begin(&s);

    script_create(c, &(struct script_topic){"whole", PARTITIONS, {0, 1}, 2, {NULL}});
    script_create(c, &(struct script_topic){"fourth", PARTITIONS, {SCRIPT_SPREAD}, 1, {NULL}});
    script_create(c, &(struct script_topic){"half", PARTITIONS, {SCRIPT_SPREAD}, 2, {NULL}});
    sim_run_for(run->sim, US_PER_S);
    for (int b = 0; b < BROKERS; b++) {
        SCENARIO_CHECK(check_even(&s, c, b, "half") == PARTITIONS / 2, "replicas are missing");
        SCENARIO_CHECK(check_even(&s, c, b, "fourth") == PARTITIONS / BROKERS,
                       "replicas are missing");
    }
    SCENARIO_CHECK(check_even(&s, c, 0, "whole") == PARTITIONS, "replicas are missing");
    for (int32_t i = 0; i < PARTITIONS; i++) {
        SCENARIO_CHECK(script_replica(c, 0, "whole", i)->core->index ==
                           script_replica(c, 1, "whole", i)->core->index,
                       "the replicas of partition %d are on different cores", i);
    }
    const struct partition *old = script_replica(c, 0, "fourth", PARTITIONS - BROKERS);

    script_reassign(c, &(struct script_topic){"fourth", PARTITIONS, {0}, 1, {NULL}});
    sim_run_for(run->sim, US_PER_S);
    for (int polls = 0; check_even(&s, c, 0, "fourth") < PARTITIONS; polls++) {
        SCENARIO_CHECK(polls < POLLS_MAX, "the replicas do not arrive");
        sim_run_for(run->sim, POLL_US);
    }
    SCENARIO_CHECK(script_replica(c, 0, "fourth", PARTITIONS - BROKERS) == old,
                   "a replica has moved");
    cluster_stage_power_cut(&s, 0);
    SCENARIO_CHECK(check_even(&s, c, 0, "fourth") == PARTITIONS, "replicas are missing");
    script_client_end(c);
}

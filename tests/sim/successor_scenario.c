/* tests/sim/successor_scenario.c: who leads after the leader's node has stopped.
 *
 * PROMISE  The second replica in the list takes over if it is in sync, also after the list was reordered. The planner relies on that.
 */
#include "schema/create_topics.h"
#include "tests/sim/script_client.h"

enum { BROKERS = 3, PARTITIONS = 6, WAIT_US = 5 * 1000 * 1000 };

static void check_successors(struct scenario_run *run, bool kills)
{
    static const char *const names[] = {"kept", "reordered"};
    struct cluster_stage s = {.run = run, .count = BROKERS};
    struct script_client *c = script_client_begin(&s);

    for (int t = 0; t < 2; t++) {
        script_create(c, &(struct script_topic){names[t], PARTITIONS, {0, 1, 2}, 3, {NULL}});
    }
    script_reassign(c, &(struct script_topic){names[1], PARTITIONS, {0, 2, 1}, 3, {NULL}});
    sim_run_for(run->sim, WAIT_US);
    if (kills) {
        sim_node_kill(s.brokers[0].machine);
        cluster_stage_down(&s, 0);
    } else {
        cluster_stage_stop(&s, 0);
    }
    sim_run_for(run->sim, WAIT_US);
    for (int t = 0; t < 2; t++) {
        for (int32_t i = 0; i < PARTITIONS; i++) {
            int leader = script_leader(c, names[t], i);

            SCENARIO_CHECK(leader == 1 + t, "broker %d leads %s-%d", leader, names[t], i);
        }
    }
    script_client_end(c);
}

SCENARIO(the_successor_leads_after_a_clean_stop, SIM_FEW_SEEDS)
{
    check_successors(run, false);
}

SCENARIO(the_successor_leads_after_a_kill, SIM_FEW_SEEDS)
{
    check_successors(run, true);
}

SCENARIO(topics_of_one_request_get_different_leaders_and_successors, SIM_FEW_SEEDS)
{
    static const char *const names[] = {"a", "b", "c", "d", "e", "f"};
    struct cluster_stage s = {.run = run, .count = BROKERS};
    struct script_client *c = script_client_begin(&s);
    struct create_topics_request_topic topics[COUNT_OF(names)];
    struct create_topics_response out;
    int pairs[BROKERS][BROKERS] = {{0}};

    for (size_t t = 0; t < COUNT_OF(names); t++) {
        topics[t] = (struct create_topics_request_topic){
            .name = bytes_of(names[t]), .num_partitions = 1, .replication_factor = BROKERS};
    }
    const struct create_topics_request in = {.topics = {topics, COUNT_OF(topics)},
                                             .timeout_ms = WAIT_US / US_PER_MS};

    sim_run_for(run->sim, WAIT_US);
    SCENARIO_CHECK(script_call(c, 0, API_CREATE_TOPICS, &in, &out), "no response");
    sim_run_for(run->sim, WAIT_US);
    for (size_t t = 0; t < COUNT_OF(names); t++) {
        const int32_t *nodes = script_describe(c, 0, names[t], 0).replica_nodes.at;

        /* One pair may occur twice, to even out the stage's own topic. */
        SCENARIO_CHECK(++pairs[nodes[0]][nodes[1]] <= 2,
                       "three topics begin with brokers %d and %d", nodes[0], nodes[1]);
    }
    script_client_end(c);
}

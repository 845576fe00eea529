/* tests/sim/leader_hint_scenario.c: the leader hint (KIP-951) of a broker that knows no reachable leader.
 *
 * Both fields must have their defaults, so that the response omits the tag. leader_hint() has the reason.
 */
#include "schema/fetch.h"
#include "tests/sim/script_records.h"
#include "tests/sim/takeover_stage.h"

enum { BROKERS = 3, SECOND_US = 1000 * 1000, TRIES_MAX = 60 };

static struct fetch_response_partition fetch_from(struct script_client *c, int broker,
                                                  struct uuid topic_id)
{
    struct fetch_request in;
    struct fetch_response out;

    fetch_request_init(&in);
    in.topics = fetch_request_topics_new(script_client_arena(c), 1);
    in.topics.at[0].topic_id = topic_id;
    in.topics.at[0].partitions = fetch_request_partitions_new(script_client_arena(c), 1);
    SCENARIO_CHECK(script_call(c, broker, API_FETCH, &in, &out), "no response");
    return out.responses.at[0].partitions.at[0];
}

SCENARIO(leader_hint_is_omitted_without_a_leader, SIM_FEW_SEEDS)
{
    struct cluster_stage stage = {.run = run, .count = BROKERS};
    struct script_client *c = script_client_begin(&stage);

    script_create(c, &(struct script_topic){"t", 1, {0, 1, 2}, BROKERS, {NULL}});
    const struct uuid id = script_topic_id(c, "t");
    const int leader = script_leader(c, "t", 0);

    for (int i = 1; i < BROKERS; i++) {
        sim_net_cut_both(stage.brokers[leader].machine,
                         stage.brokers[(leader + i) % BROKERS].machine);
    }
    struct fetch_response_partition p = {0};

    for (int tries = 0; p.error_code == KAFKA_NONE; tries++) {
        SCENARIO_CHECK(tries < TRIES_MAX, "the leader does not step down");
        script_sleep(c, SECOND_US);
        p = fetch_from(c, leader, id);
    }
    SCENARIO_CHECK(p.error_code == KAFKA_NOT_LEADER_OR_FOLLOWER &&
                       p.current_leader.leader_id == -1 && p.current_leader.leader_epoch == -1,
                   "error %d names leader %d in epoch %d", p.error_code, p.current_leader.leader_id,
                   p.current_leader.leader_epoch);
    script_client_end(c);
}

SCENARIO(leader_hint_is_omitted_for_a_fenced_leader, SIM_FEW_SEEDS)
{
    struct cluster_stage stage = {.run = run, .count = BROKERS};
    struct script_client *c = script_client_begin(&stage);

    script_create(c, &(struct script_topic){"t", 1, {1}, 1, {NULL}});
    const struct uuid id = script_topic_id(c, "t");

    script_sleep(c, SECOND_US);
    SCENARIO_CHECK(fetch_from(c, 0, id).current_leader.leader_id >= 0, "no hint at all");
    takeover_power_off(&stage, 1);
    for (int tries = 0; script_describe(c, 0, "t", 0).leader_id >= 0; tries++) {
        SCENARIO_CHECK(tries < TRIES_MAX, "the leader is not fenced");
        script_sleep(c, SECOND_US);
    }
    const struct fetch_response_partition p = fetch_from(c, 0, id);

    SCENARIO_CHECK(p.current_leader.leader_id == -1 && p.current_leader.leader_epoch == -1,
                   "the hint names leader %d in epoch %d", p.current_leader.leader_id,
                   p.current_leader.leader_epoch);
    script_client_end(c);
}

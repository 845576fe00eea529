/* tests/sim/named_leader_scenario.c: a broker that stops just after the metadata has named it the leader of a partition.
 *
 * The other replicas retry the transfer to the named leader for a while. They must not undo the transfer that it makes at shutdown.
 */
#include "broker/core/node.h"
#include "schema/elect_leaders.h"
#include "tests/sim/scenario_core.h"
#include "tests/sim/script_client.h"
#include "tests/sim/takeover_stage.h"

enum { BROKERS = 3, PAUSE_US_MAX = 50 * 1000, SETTLE_US = 1000 * 1000, ELECT_TIMEOUT_MS = 5000 };

static void elect_preferred(struct script_client *client)
{
    struct elect_leaders_request rq;
    struct elect_leaders_response rs;
    int32_t partition = 0;

    elect_leaders_request_init(&rq);
    rq.timeout_ms = ELECT_TIMEOUT_MS;
    rq.topic_partitions =
        elect_leaders_request_topic_partitions_new(script_client_arena(client), 1);
    rq.topic_partitions.at[0].topic = BYTES(NODE_TOPIC);
    rq.topic_partitions.at[0].partitions = (struct int32_array){&partition, 1};
    SCENARIO_CHECK(script_call(client, script_controller(client), API_ELECT_LEADERS, &rq, &rs) &&
                       rs.replica_election_results.at[0].partition_result.at[0].error_code ==
                           KAFKA_NONE,
                   "ElectLeaders fails");
}

SCENARIO(leadership_does_not_return_to_a_named_leader_that_stops, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = BROKERS, .pause_us_max = PAUSE_US_MAX};
    struct script_client *client = script_client_begin(&s);
    int followers[CLUSTER_BROKERS_MAX];

    cluster_stage_check(&s);
    const int preferred = takeover_wait_whole(&s, followers);
    const struct partition *p = script_replica(client, preferred, NODE_TOPIC, 0);
    const struct image_topic *topic = image_topic_by_name(p->core->image, BYTES(NODE_TOPIC));

    takeover_wait_leader(&s, topic->partitions[0].replicas[0]);
    SCENARIO_CHECK(takeover_leader(&s, 0) == preferred, "the preferred replica does not lead");
    scenario_core_enter(p->core);
    raft_group_transfer_leadership(p->replica.group,
                                   takeover_group(&s, followers[0], 0)->config.replica_id);
    scenario_core_leave(p->core);
    takeover_wait_leader(&s, followers[0]);
    sim_run_for(run->sim, SETTLE_US);
    elect_preferred(client);
    takeover_wait_leader(&s, preferred);
    const uint32_t term = takeover_group(&s, preferred, 0)->term;

    cluster_stage_stop(&s, preferred);
    sim_run_for(run->sim, SETTLE_US);
    SCENARIO_CHECK(takeover_group(&s, followers[0], 0)->term == term + 1,
                   "the shutdown took %u elections",
                   takeover_group(&s, followers[0], 0)->term - term);
    script_client_end(client);
}

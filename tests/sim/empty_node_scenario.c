/* tests/sim/empty_node_scenario.c: a broker loses its disk, and takes a long time to rejoin.
 *
 * PROMISE  Meanwhile no reassignment makes a partition depend on it. It does not vote for the replicas that it had.
 *          It has no ACLs, so it neither allows nor denies a request. Clients treat a denial as final, and try another broker only
 *          if the connection closes. Likewise it does not report share groups as unsupported, and sends no responses at shutdown.
 */
#include "broker/clients/admission.h"
#include "schema/share_fetch.h"
#include "tests/sim/script_client.h"

enum {
    BROKERS = 3,
    EMPTY = 2,
    TRIES = 15,
    MISSED_US = 3 * 1000 * 1000,
    SETTLED_US = 60 * 1000 * 1000
};

static bool is_answered(struct script_client *c)
{
    struct metadata_request rq;
    struct metadata_response rs;

    metadata_request_init(&rq);
    return script_try(c, EMPTY, API_METADATA, &rq, &rs);
}

static struct script_client *begin_cut_off(struct cluster_stage *s)
{
    struct script_client *c = script_client_begin(s);

    for (int i = 0; i < EMPTY; i++) {
        sim_net_cut_both(s->brokers[EMPTY].machine, s->brokers[i].machine);
    }
    cluster_stage_empty(s, EMPTY);
    return c;
}

SCENARIO(a_node_without_metadata_applies_no_acls, SIM_FEW_SEEDS)
{
    static const char *const settings[] = {
        "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found", "true", NULL};
    struct cluster_stage s = {.run = run, .count = BROKERS, .settings = settings};
    struct script_client *c = begin_cut_off(&s);

    for (int i = 0; i < TRIES; i++) {
        SCENARIO_CHECK(!is_answered(c), "a node without ACLs answers request %d", i);
        sim_run_for(run->sim, ADMISSION_US / TRIES);
    }
    sim_net_heal_all(run->sim);
    SCENARIO_CHECK(cluster_stage_wait(&s, cluster_stage_is_settled, SETTLED_US),
                   "the node does not join");
    SCENARIO_CHECK(is_answered(c), "the node has joined, and does not answer");
    script_client_end(c);
}

SCENARIO(a_node_without_metadata_does_not_refuse_share_groups, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = BROKERS};
    struct script_client *c = begin_cut_off(&s);
    struct share_fetch_request rq;
    struct share_fetch_response rs;

    share_fetch_request_init(&rq);
    rq.group_id = BYTES("workers");
    rq.member_id = BYTES("worker");
    for (int i = 0; i < TRIES; i++) {
        SCENARIO_CHECK(!script_try(c, EMPTY, API_SHARE_FETCH, &rq, &rs),
                       "request %d is answered with error %d", i, rs.error_code);
        sim_run_for(run->sim, ADMISSION_US / TRIES);
    }
    sim_net_heal_all(run->sim);
    SCENARIO_CHECK(cluster_stage_wait(&s, cluster_stage_is_settled, SETTLED_US),
                   "the node does not join");
    SCENARIO_CHECK(script_try(c, EMPTY, API_SHARE_FETCH, &rq, &rs) && rs.error_code == KAFKA_NONE,
                   "the node has joined, and does not serve share groups");
    script_client_end(c);
}

static void stop_empty(void *stage)
{
    node_stop_begin(((struct cluster_stage *)stage)->brokers[EMPTY].node);
}

SCENARIO(a_node_without_metadata_answers_nothing_when_it_stops, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = BROKERS};
    struct script_client *c = begin_cut_off(&s);

    (void)sim_after(run->sim, SCRIPT_TRY_US / 2, stop_empty, &s);
    SCENARIO_CHECK(!is_answered(c), "a request that has waited is answered without metadata");
    sim_run_for(run->sim, SCRIPT_TRY_US);
    cluster_stage_stop_end(&s, EMPTY);
    script_client_end(c);
}

/* The two remaining replicas would need the lost replica for a majority, and replacing it needs a
 * leader. */
SCENARIO(a_reassignment_waits_for_a_lost_replica_that_is_to_stay, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = BROKERS};
    struct script_client *c = script_client_begin(&s);
    const int controller = script_controller(c), lost = (controller + 1) % BROKERS;

    sim_node_power_off(s.brokers[lost].machine);
    cluster_stage_down(&s, lost);
    sim_run_for(run->sim, MISSED_US);
    const int32_t staying[] = {script_leader(c, NODE_TOPIC, 0), lost};

    cluster_stage_move_first(&s, staying, (int32_t)COUNT_OF(staying));
    sim_run_for(run->sim, MISSED_US);
    SCENARIO_CHECK(script_serving(c, NODE_TOPIC, 0) >= 0,
                   "two of three replicas run, and none leads");
    sim_disk_wipe(sim_node_disk(s.brokers[lost].machine));
    (void)sim_node_restart(s.brokers[lost].machine);
    (void)cluster_stage_up(&s, lost);
    SCENARIO_CHECK(cluster_stage_wait(&s, cluster_stage_is_settled, SETTLED_US),
                   "the reassignment does not end");
    cluster_stage_check(&s);
    script_client_end(c);
}

/* The leader has not noticed the loss yet when the reassignment arrives. */
SCENARIO(a_reassignment_waits_for_a_replica_that_was_lost_a_moment_ago, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = BROKERS};
    struct script_client *c = script_client_begin(&s);
    const int controller = script_controller(c), leader = script_leader(c, NODE_TOPIC, 0);
    int lost = 0;

    while (lost == controller || lost == leader) {
        lost++;
    }
    const int32_t staying[] = {leader, lost};

    sim_node_power_off(s.brokers[lost].machine);
    cluster_stage_down(&s, lost);
    cluster_stage_move_first(&s, staying, (int32_t)COUNT_OF(staying));
    sim_run_for(run->sim, 2 * MISSED_US);
    SCENARIO_CHECK(script_serving(c, NODE_TOPIC, 0) >= 0,
                   "two of three replicas run, and none leads");
    sim_disk_wipe(sim_node_disk(s.brokers[lost].machine));
    (void)sim_node_restart(s.brokers[lost].machine);
    (void)cluster_stage_up(&s, lost);
    SCENARIO_CHECK(cluster_stage_wait(&s, cluster_stage_is_settled, SETTLED_US),
                   "the reassignment does not end");
    cluster_stage_check(&s);
    script_client_end(c);
}

static void power_off(struct cluster_stage *s, int broker)
{
    sim_node_power_off(s->brokers[broker].machine);
    cluster_stage_down(s, broker);
}

static void power_on(struct cluster_stage *s, int broker)
{
    (void)sim_node_restart(s->brokers[broker].machine);
    (void)cluster_stage_up(s, broker);
}

/* Under its old id, the empty replica would elect the one that has missed a record. */
SCENARIO(a_leaving_replica_does_not_vote_after_losing_its_disk, SIM_FEW_SEEDS)
{
    enum { COMPLETE, BEHIND, LEAVING };
    struct cluster_stage s = {.run = run, .count = CLUSTER_VOTERS_MAX, .replicas = BROKERS};
    struct script_client *c = script_client_begin(&s);
    struct script_topic t = {
        .name = "moving", .partitions = 1, .brokers = {COMPLETE, BEHIND, LEAVING}, .replicas = 3};
    const struct script_batch batch = {.topic = t.name, .acks = -1, .value_bytes = 1, .records = 1};

    script_create(c, &t);
    power_off(&s, BEHIND);
    sim_run_for(run->sim, 2 * MISSED_US);
    SCENARIO_CHECK(script_produce(c, script_leader(c, t.name, 0), &batch).error == KAFKA_NONE,
                   "two of three replicas accept no record");
    t.replicas = 2;
    script_reassign(c, &t);
    power_off(&s, COMPLETE);
    power_off(&s, LEAVING);
    sim_disk_wipe(sim_node_disk(s.brokers[LEAVING].machine));
    power_on(&s, BEHIND);
    power_on(&s, LEAVING);
    sim_run_for(run->sim, 5 * MISSED_US);
    SCENARIO_CHECK(script_replica(c, LEAVING, t.name, 0) != NULL, "the empty node does not join");
    SCENARIO_CHECK(script_serving(c, t.name, 0) < 0, "a replica without the record leads");
    if (run->seed % 2 == 0) {
        t.replicas = 3;
        script_reassign(c, &t);
    }
    power_on(&s, COMPLETE);
    sim_run_for(run->sim, 5 * MISSED_US);
    const struct metadata_response_partition p = script_describe(c, COMPLETE, t.name, 0);

    SCENARIO_CHECK(p.replica_nodes.len == t.replicas && p.isr_nodes.len == t.replicas,
                   "the reassignment does not end");
    SCENARIO_CHECK(script_produce(c, script_leader(c, t.name, 0), &batch).offset == 1,
                   "the record is lost");
    script_client_end(c);
}

/* tests/sim/empty_node_scenario.c: a broker with an empty disk cannot reach the others for a long time.
 *
 * PROMISE  It has no ACLs, so it neither allows nor denies a request. Clients take a denial as final, and go to another broker only
 *          if the connection closes.
 */
#include "broker/clients/admission.h"
#include "tests/sim/script_client.h"

enum { BROKERS = 3, EMPTY = 2, TRIES = 15, SETTLED_US = 60 * 1000 * 1000 };

static bool is_answered(struct script_client *c)
{
    struct metadata_request rq;
    struct metadata_response rs;

    metadata_request_init(&rq);
    return script_try(c, EMPTY, API_METADATA, &rq, &rs);
}

SCENARIO(a_node_without_metadata_applies_no_acls, SIM_FEW_SEEDS)
{
    static const char *const settings[] = {
        "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found", "true", NULL};
    struct cluster_stage s = {.run = run, .count = BROKERS, .settings = settings};
    struct script_client *c = script_client_begin(&s);

    for (int i = 0; i < EMPTY; i++) {
        sim_net_cut_both(s.brokers[EMPTY].machine, s.brokers[i].machine);
    }
    cluster_stage_empty(&s, EMPTY);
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

/* tests/sim/voter_replacement_scenario.c: a listed voter is lost, and node 3, which the list lacks, takes its place.
 *
 * CHECKED  `weir cluster replace` finishes although it is killed at random requests. Afterwards any node may stop, and a node with the
 *          old list and an empty disk finds the substitute when that is the controller. Two voters are never called healthy.
 *          A node that is removed, or dies before it registers, does not remain an observer. An unregistered node votes
 *          only while the quorum needs it, and blocks no new node.
 */
#include "tests/sim/copies_stage.h"

#include "base/log.h"
#include "broker/calls/broker_call.h"
#include "broker/image/image.h"
#include "broker/metadata/members_follow.h"
#include "broker/metadata/metadata_internal.h"
#include "broker/peers/peers.h"
#include "broker/replica/replica_id.h"
#include "schema/apis.h"
#include "schema/unregister_broker.h"
#include "tools/cli/cli.h"

enum { LOST = 2, SUBSTITUTE = 3, KILLS = 3, REQUESTS = 60, ATTEMPTS_MAX = 20, STRANGER = 9 };
enum { JOINING_US = 15 * SECOND_US };

static void lose_voter(struct copies_stage *s)
{
    copies_write(s);
    copies_expect(s, "cluster replace 2 --yes", CLI_REFUSED, "shows it as down");
    site_crash(&s->home, LOST);
    (void)site_await_health(&s->home, "weir cluster replace 2");
}

static void change_roles(struct site *t, const char *roles)
{
    site_stop(t, SUBSTITUTE);
    site_set_node(t, SUBSTITUTE, "process.roles", roles);
    site_start(t, SUBSTITUTE);
}

static void restart_with_roles(struct site *t, const char *roles)
{
    change_roles(t, roles);
    (void)site_await_health(t, NULL);
}

/* Leaves the substitute with a voter whose log is shorter. */
static void elect_substitute(struct copies_stage *s)
{
    site_crash(&s->home, 1);
    copies_expect(s, "config set log.retention.ms=9d", CLI_OK, "");
    site_crash(&s->home, 0);
    site_start(&s->home, 1);
    copies_expect(s, "config set log.retention.ms=8d", CLI_OK, "");
    SCENARIO_CHECK(metadata_decides(node_core(s->home.at[SUBSTITUTE].node, 0)),
                   "the substitute is not the controller");
    site_start(&s->home, 0);
    (void)site_await_health(&s->home, NULL);
}

SCENARIO(one_command_replaces_a_lost_voter, SIM_FEW_SEEDS)
{
    const enum log_level level = log_level();
    struct copies_stage s = {.run = run};

    log_level_set(LOG_OFF);
    copies_begin(&s);
    lose_voter(&s);
    copies_expect(&s, "cluster replace 2 --dry-run", CLI_OK, "would pass");
    for (int i = 0; i < KILLS; i++) {
        (void)copies_command(&s, "cluster replace 2 --yes",
                             1 + (uint32_t)copies_below(&s, REQUESTS));
    }
    copies_expect(&s, "cluster replace 2 --yes", CLI_OK, "nothing to replace");
    (void)site_await_health(&s.home, NULL);
    elect_substitute(&s);
    site_wipe(&s.home, 0);
    site_start(&s.home, 0);
    (void)site_await_health(&s.home, NULL);
    copies_check_records(&s.home, NULL);
    copies_end(&s);
    log_level_set(level);
}

SCENARIO(two_voters_are_reported_until_a_broker_gets_the_controller_role, SIM_FEW_SEEDS)
{
    const enum log_level level = log_level();
    struct copies_stage s = {.run = run};

    log_level_set(LOG_OFF);
    copies_begin(&s);
    restart_with_roles(&s.home, "broker");
    lose_voter(&s);
    copies_expect(&s, "cluster replace 2 --yes", CLI_REFUSED, "no node has taken its vote");
    copies_expect(&s, "cluster drain 2 --yes", CLI_OK, "");
    copies_expect(&s, "cluster remove 2", CLI_OK, "does not survive a failure");
    (void)site_await_health(&s.home, "only two voters");
    restart_with_roles(&s.home, "broker,controller");
    copies_check_records(&s.home, NULL);
    copies_end(&s);
    log_level_set(level);
}

/* The controller that granted the node's join request is the one that unregisters it. */
SCENARIO(a_node_that_joined_and_was_removed_leaves_the_quorum, SIM_FEW_SEEDS)
{
    const enum log_level level = log_level();
    struct copies_stage s = {.run = run};

    log_level_set(LOG_OFF);
    copies_begin(&s);
    copies_write(&s);
    site_wipe(&s.home, SUBSTITUTE);
    site_start(&s.home, SUBSTITUTE);
    (void)site_await_health(&s.home, NULL);
    site_crash(&s.home, SUBSTITUTE);
    copies_expect(&s, "cluster replace 3 --yes", CLI_OK, "node 3 unregistered");
    copies_expect(&s, "cluster replace 3 --yes", CLI_OK, "nothing to replace");
    site_start(&s.home, SUBSTITUTE);
    (void)site_await_health(&s.home, NULL);
    copies_check_records(&s.home, NULL);
    copies_end(&s);
    log_level_set(level);
}

static struct core *enter_core(struct site *t, int node)
{
    struct core *zero = node_core(t->at[node].node, 0);

    (void)core_act_as(zero);
    zero->now_us = env_now_us(zero->env);
    return zero;
}

static void leave_core(struct core *zero)
{
    (void)core_act_as(NULL);
    env_wake(zero->env, zero->poller);
}

/* The first three nodes must be running. */
static void request_join_and_die(struct site *t)
{
    for (int i = 0; i < SUBSTITUTE; i++) { /* only the controller accepts the request */
        struct core *zero = enter_core(t, i);

        members_request_join(zero, replica_id_make(STRANGER, 1));
        leave_core(zero);
    }
}

SCENARIO(a_node_that_dies_before_it_registers_leaves_the_quorum, SIM_FEW_SEEDS)
{
    const enum log_level level = log_level();
    struct copies_stage s = {.run = run};

    log_level_set(LOG_OFF);
    copies_begin(&s);
    request_join_and_die(&s.home);
    copies_expect(&s, "cluster replace 9 --yes", CLI_REFUSED, "is not registered");
    copies_expect(&s, "cluster replace 9 --yes", CLI_OK, "nothing to replace");
    copies_end(&s);
    log_level_set(level);
}

/* The lost voter returns with an empty disk. It advertises no host, so its registration is refused. */
static void return_without_host(struct copies_stage *s)
{
    site_wipe(&s->home, LOST);
    site_set_node(&s->home, LOST, "advertised.listeners", "PLAINTEXT://:9092");
    site_start(&s->home, LOST);
    copies_run(s, JOINING_US);
}

/* The voter has been removed, but the other nodes still list it. */
static void return_unregistered(struct copies_stage *s)
{
    return_without_host(s);
    const struct image *image = node_core(s->home.at[LOST].node, 0)->image;

    SCENARIO_CHECK(image_broker_find(image, 0) != NULL && image_broker_find(image, LOST) == NULL,
                   "the node has not joined, or is registered");
}

SCENARIO(an_unregistered_node_does_not_take_its_vote_back, SIM_FEW_SEEDS)
{
    const enum log_level level = log_level();
    struct copies_stage s = {.run = run};

    log_level_set(LOG_OFF);
    copies_begin(&s);
    lose_voter(&s);
    copies_expect(&s, "cluster replace 2 --yes", CLI_OK, "nothing to replace");
    return_unregistered(&s);
    site_crash(&s.home, LOST);
    site_crash(&s.home, 1);
    copies_expect(&s, "config set log.retention.ms=9d", CLI_OK, "");
    copies_end(&s);
    log_level_set(level);
}

SCENARIO(an_unregistered_node_does_not_keep_the_vote_from_a_substitute, SIM_FEW_SEEDS)
{
    const enum log_level level = log_level();
    struct copies_stage s = {.run = run};

    log_level_set(LOG_OFF);
    copies_begin(&s);
    restart_with_roles(&s.home, "broker");
    lose_voter(&s);
    copies_expect(&s, "cluster drain 2 --yes", CLI_OK, "");
    copies_expect(&s, "cluster remove 2", CLI_OK, "does not survive a failure");
    return_unregistered(&s);
    change_roles(&s.home, "broker,controller");
    copies_run(&s, JOINING_US);
    site_crash(&s.home, 1);
    copies_expect(&s, "config set log.retention.ms=9d", CLI_OK, "");
    copies_end(&s);
    log_level_set(level);
}

struct unregistration {
    struct broker_call call;
    bool has_ended;
};

static void unregistration_ended(struct broker_call *call, enum err e)
{
    SCENARIO_CHECK(e == OK, "UnregisterBroker fails: %s", err_name(e));
    CONTAINER_OF(call, struct unregistration, call)->has_ended = true;
}

/* Sends the request as Kafka's tools do, without checking that the node is down. */
static void unregister(struct copies_stage *s, int node)
{
    const struct unregister_broker_request in = {.broker_id = node};
    struct unregister_broker_response out;
    struct unregistration u = {.call = {.api = API_UNREGISTER_BROKER,
                                        .in = &in,
                                        .out = &out,
                                        .arena = s->run->arena,
                                        .done = unregistration_ended}};
    struct core *zero = enter_core(&s->home, 0);

    broker_call_start(zero, BROKER_CALL_ANY, &u.call);
    leave_core(zero);
    copies_run(s, JOINING_US);
    SCENARIO_CHECK(u.has_ended && out.error_code == KAFKA_NONE, "node %d stays registered", node);
}

SCENARIO(an_unregistered_node_loses_its_vote_although_it_runs, SIM_FEW_SEEDS)
{
    const enum log_level level = log_level();
    struct copies_stage s = {.run = run};

    log_level_set(LOG_OFF);
    copies_begin(&s);
    restart_with_roles(&s.home, "broker");
    copies_expect(&s, "cluster drain 2 --yes", CLI_OK, "");
    return_without_host(&s);
    unregister(&s, LOST);
    change_roles(&s.home, "broker,controller");
    copies_run(&s, JOINING_US);
    site_crash(&s.home, LOST);
    site_crash(&s.home, 1);
    copies_expect(&s, "config set log.retention.ms=9d", CLI_OK, "");
    copies_end(&s);
    log_level_set(level);
}

/* Returns -1 if there is none. */
static int controller_of(const struct site *t)
{
    for (int i = 0; i < SITE_NODES; i++) {
        if (t->at[i].node != NULL && metadata_decides(node_core(t->at[i].node, 0))) {
            return i;
        }
    }
    return -1;
}

/* New nodes find the controller by its registration. */
SCENARIO(an_unregistered_node_does_not_remain_the_controller, SIM_FEW_SEEDS)
{
    const enum log_level level = log_level();
    struct copies_stage s = {.run = run};

    log_level_set(LOG_OFF);
    s.uses_seeds = run->seed % 2 == 0;
    copies_begin(&s);
    copies_run(&s, JOINING_US);
    const int old = controller_of(&s.home);

    SCENARIO_CHECK(old >= 0, "there is no controller");
    s.home.at[old].node->endpoints.advertised[0].host = BYTES(""); /* it cannot register again */
    unregister(&s, old);
    const int now = controller_of(&s.home);

    SCENARIO_CHECK(now >= 0 && now != old, "node %d is unregistered, and the controller is %d", old,
                   now);
    copies_end(&s);
    log_level_set(level);
}

/* Unregisters a running voter for good, while another voter is down and no node can take a vote. */
static void strand_voter(struct copies_stage *s, bool is_controller)
{
    struct site *t = &s->home;

    site_crash(t, SUBSTITUTE);
    copies_expect(s, "cluster replace 3 --yes", CLI_OK, "node 3 unregistered");
    site_crash(t, 1);
    copies_run(s, JOINING_US);
    for (int i = 0; (controller_of(t) == LOST) != is_controller; i++) {
        SCENARIO_CHECK(i < ATTEMPTS_MAX && controller_of(t) >= 0, "the controller does not change");
        struct core *zero = enter_core(t, controller_of(t));

        replica_transfer_leadership(&zero->metadata->replica, 0);
        leave_core(zero);
        copies_run(s, SECOND_US);
    }
    t->at[LOST].node->endpoints.advertised[0].host = BYTES(""); /* it cannot register again */
    unregister(s, LOST);
}

SCENARIO(an_unregistered_voter_that_is_needed_does_not_block_a_new_node, SIM_FEW_SEEDS)
{
    const enum log_level level = log_level();
    struct copies_stage s = {.run = run, .uses_seeds = run->seed % 4 >= 2};

    log_level_set(LOG_OFF);
    copies_begin(&s);
    strand_voter(&s, run->seed % 2 == 0);
    SCENARIO_CHECK(controller_of(&s.home) == 0, "the controller is %d", controller_of(&s.home));
    site_wipe(&s.home, SUBSTITUTE);
    site_start(&s.home, SUBSTITUTE);
    copies_run(&s, JOINING_US);
    SCENARIO_CHECK(image_broker_find(node_core(s.home.at[0].node, 0)->image, SUBSTITUTE) != NULL,
                   "the new node has not joined");
    site_crash(&s.home, LOST); /* it has lost its vote */
    copies_expect(&s, "config set log.retention.ms=9d", CLI_OK, "");
    copies_end(&s);
    log_level_set(level);
}

/* Neither the list of voters nor a registration has the substitute's address. */
SCENARIO(an_unregistered_substitute_is_reached_until_it_leaves_the_quorum, SIM_FEW_SEEDS)
{
    const enum log_level level = log_level();
    struct copies_stage s = {.run = run};

    log_level_set(LOG_OFF);
    copies_begin(&s);
    lose_voter(&s);
    copies_expect(&s, "cluster replace 2 --yes", CLI_OK, "nothing to replace");
    site_crash(&s.home, 1);
    copies_run(&s, JOINING_US);
    s.home.at[SUBSTITUTE].node->endpoints.advertised[0].host = BYTES("");
    unregister(&s, SUBSTITUTE);
    SCENARIO_CHECK(controller_of(&s.home) == 0, "the controller is %d", controller_of(&s.home));
    site_crash(&s.home, 0);
    site_crash(&s.home, SUBSTITUTE);
    site_start(&s.home, 0);
    site_start(&s.home, SUBSTITUTE);
    copies_expect(&s, "config set log.retention.ms=9d", CLI_OK, "");
    site_start(&s.home, 1);
    (void)site_await_health(&s.home, NULL);
    site_crash(&s.home, SUBSTITUTE);
    unregister(&s, SUBSTITUTE);
    for (int i = 0; i < LOST; i++) {
        SCENARIO_CHECK(!peers_knows(node_core(s.home.at[i].node, 0), SUBSTITUTE),
                       "node %d still connects to the removed node", i);
    }
    copies_end(&s);
    log_level_set(level);
}

SCENARIO(an_unregistered_node_does_not_delay_the_clients_of_a_restarted_one, SIM_FEW_SEEDS)
{
    const enum log_level level = log_level();
    struct copies_stage s = {.run = run};

    log_level_set(LOG_OFF);
    copies_begin(&s);
    lose_voter(&s);
    copies_expect(&s, "cluster replace 2 --yes", CLI_OK, "nothing to replace");
    return_unregistered(&s);
    site_stop(&s.home, 0);
    site_start(&s.home, 0);
    copies_run(&s, JOINING_US);
    const struct command how = {.machine = s.shell, .arena = run->arena};
    const struct command_result r = command_run(&how, "topic list --timeout 3 -b 10.0.0.1");

    SCENARIO_CHECK(r.status == CLI_OK, "the restarted node does not serve: %s", r.err);
    copies_end(&s);
    log_level_set(level);
}

/* Two nodes that were formed with a seed have one voter, so that the other may fail. */
SCENARIO(an_unregistered_node_does_not_count_towards_three_voters, SIM_FEW_SEEDS)
{
    const enum log_level level = log_level();
    struct copies_stage s = {.run = run, .uses_seeds = true};

    log_level_set(LOG_OFF);
    copies_begin(&s);
    site_crash(&s.home, SUBSTITUTE);
    copies_expect(&s, "cluster drain 3 --yes", CLI_OK, "");
    copies_expect(&s, "cluster remove 3", CLI_OK, "unregistered");
    copies_expect(&s, "cluster drain 2 --yes", CLI_OK, "");
    request_join_and_die(&s.home);
    site_stop(&s.home, LOST);
    copies_expect(&s, "cluster remove 2", CLI_OK, "unregistered");
    copies_run(&s, SECOND_US);
    site_crash(&s.home, metadata_decides(node_core(s.home.at[0].node, 0)) ? 1 : 0);
    copies_expect(&s, "config set log.retention.ms=9d", CLI_OK, "");
    copies_end(&s);
    log_level_set(level);
}

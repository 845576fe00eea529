/* tools/commands/cmd_move.c: the commands about one node or all: `weir cluster drain`, `add`, `balance`, `remove` and `replace`.
 *
 * FAILURE  Each starts from the cluster's present state, so it can be interrupted and repeated.
 */
#include "tools/cli/cli_internal.h"

#include "schema/elect_leaders.h"
#include "schema/unregister_broker.h"
#include "tools/admin/cordon.h"
#include "tools/admin/health.h"
#include "tools/admin/hidden_topics.h"
#include "tools/admin/intent.h"
#include "tools/admin/move_throttle.h"

#include <stdio.h>

enum { VOTE_POLL_MS = 250, VOTE_POLLS_MAX = 40, FENCING_POLL_MS = 1000, FENCING_POLLS_MAX = 20 };

/* Finds a broker or a controller. Returns NULL if there is neither. */
static const struct cluster_node *node_of(struct cli *c, const struct cluster_nodes *n, int32_t id)
{
    const struct cluster_node *broker = cluster_node_find(n, id);

    return broker != NULL ? broker : controller_node_find(c, n, id);
}

/* Loads the nodes, and checks that the first argument is the id of one. */
static int find_node(struct cli *c, struct cluster_nodes *n, int32_t *id)
{
    CLI_TRY(node_id_argument(c, id));
    CLI_TRY(cluster_nodes_load(c, n));
    return node_of(c, n, *id) == NULL ? cli_fail(c, CLI_NOT_FOUND, "there is no node %d", *id)
                                      : CLI_OK;
}

/* ---- drain, balance and add ---- */

static int confirm_and_run(struct cli *c, struct intent *i, const char *why)
{
    CLI_TRY(intent_plan(c, i));
    const int32_t count = i->preview.move_count;

    if ((count > 0 || i->preview.error_code != KAFKA_NONE) && !cli_has(c, CLI_OPT_DRY_RUN)) {
        struct bytes question =
            arena_format(c->arena, "Move replicas of %d partition%s (%s) %s", count,
                         count == 1 ? "" : "s", cli_size(c->arena, i->preview.move_bytes), why);

        CLI_TRY(cli_confirm(c, cli_cstr(c->arena, question)));
    }
    return intent_run(c, i);
}

int command_cluster_drain(struct cli *c)
{
    struct intent i = {.request.action = BALANCER_DRAIN};

    CLI_TRY(find_node(c, &i.nodes, &i.request.node_id));
    return confirm_and_run(c, &i, "to other nodes");
}

/* Runs a preferred leader election for all partitions. */
static int elect_first(struct cli *c)
{
    struct elect_leaders_request rq;
    struct elect_leaders_response rs;
    int changed = 0;

    elect_leaders_request_init(&rq);
    rq.topic_partitions.len = -1; /* null means all partitions */
    CLI_TRY(cli_call(c, API_ELECT_LEADERS, &rq, &rs, "leaders"));
    CLI_TRY(cli_check_kafka(c, BYTES("leaders"), rs.error_code, BYTES_NULL));
    for (int32_t i = 0; i < rs.replica_election_results.len; i++) {
        const struct elect_leaders_response_replica_election_result *t =
            &rs.replica_election_results.at[i];
        for (int32_t k = 0; k < t->partition_result.len; k++) {
            changed += t->partition_result.at[k].error_code == KAFKA_NONE;
        }
    }
    if (changed > 0) {
        (void)fprintf(stderr, "transferred leadership of %d partition%s\n", changed,
                      changed == 1 ? "" : "s");
    }
    return CLI_OK;
}

static int32_t planned_leader(const struct move_plan *plan, struct bytes topic,
                              const struct metadata_response_partition *p)
{
    for (int32_t i = 0; i < plan->count; i++) {
        if (plan->at[i].partition == p->partition_index && bytes_equal(plan->at[i].topic, topic)) {
            return plan->at[i].to.at[0];
        }
    }
    return p->replica_nodes.len > 0 ? p->replica_nodes.at[0] : p->leader_id;
}

/* Prints what elect_first() would do after the plan. Machine-readable formats have no row for it, so it goes to standard error. */
static void show_elections(const struct cli *c, const struct cluster_nodes *nodes,
                           const struct move_plan *plan)
{
    const struct metadata_response_topics *topics = &nodes->metadata.topics;

    for (int32_t i = 0; i < topics->len; i++) {
        for (int32_t k = 0; k < topics->at[i].partitions.len; k++) {
            const struct metadata_response_partition *p = &topics->at[i].partitions.at[k];
            int32_t leader = planned_leader(plan, topics->at[i].name, p);
            const struct cluster_node *target = cluster_node_find(nodes, leader);

            if (leader != p->leader_id && target != NULL && target->state == NODE_UP) {
                (void)fprintf(c->format == CLI_TABLE ? stdout : stderr,
                              "would transfer leadership of %.*s[%d] to node %d\n",
                              BYTES_ARG(topics->at[i].name), p->partition_index, leader);
            }
        }
    }
}

static int balance(struct cli *c, struct intent *i, const char *why)
{
    for (int32_t k = 0; k < i->nodes.count && !cli_has(c, CLI_OPT_FORCE); k++) {
        if (i->nodes.at[k].state != NODE_UP) {
            return cli_fail(
                c, CLI_REFUSED,
                "node %d does not respond: start it, or drain and remove it, before balancing\n"
                "  --force begins with the other nodes",
                i->nodes.at[k].id);
        }
    }
    CLI_TRY(confirm_and_run(c, i, why));
    if (cli_has(c, CLI_OPT_DRY_RUN)) {
        show_elections(c, &i->nodes, &i->plan);
        return CLI_OK;
    }
    return elect_first(c);
}

int command_cluster_balance(struct cli *c)
{
    struct intent i = {.request = {.action = BALANCER_BALANCE, .node_id = -1}};

    CLI_TRY(cluster_nodes_load(c, &i.nodes));
    return balance(c, &i, "to balance the cluster");
}

int command_cluster_add(struct cli *c)
{
    struct intent i = {.request.action = BALANCER_ADD};
    int exit = find_node(c, &i.nodes, &i.request.node_id);

    if (exit == CLI_NOT_FOUND && i.nodes.count > 0) {
        (void)fprintf(stderr, "  start it first: weir broker --seed %.*s:%d --set node.id=%d\n",
                      BYTES_ARG(i.nodes.at[0].host), i.nodes.at[0].port, i.request.node_id);
    }
    CLI_TRY(exit);
    if (cluster_node_find(&i.nodes, i.request.node_id) == NULL) { /* it is only a controller */
        return cli_has(c, CLI_OPT_DRY_RUN) ? CLI_OK : node_cordon(c, i.request.node_id, false);
    }
    return balance(c, &i, "to give this node its share");
}

/* ---- remove and replace ---- */

static int check_down(const struct cli *c, const struct cluster_node *node)
{
    return node->state == NODE_AWAY ? CLI_OK
                                    : cli_fail(c, CLI_REFUSED,
                                               "node %d is still running: stop it, and try again "
                                               "when 'weir cluster status' shows it as down",
                                               node->id);
}

/* The balancer also counts the replicas of topics that this user may not describe. */
static int check_empty(struct cli *c, const struct cluster_nodes *n,
                       const struct cluster_node *node)
{
    const struct describe_balancer_response *d = NULL;

    CLI_TRY(cli_check(c, balancer_describe_if_any(c, &d), "cannot count the node's replicas"));
    const struct describe_balancer_response_node *counted = balancer_node(d, node->id);
    const int32_t replicas = MAX(node->replicas, counted == NULL ? 0 : counted->replicas);

    if (replicas > 0) {
        return cli_fail(c, CLI_REFUSED,
                        "node %d still has %d replica%s\n"
                        "  'weir cluster drain %d' moves them to other nodes",
                        node->id, replicas, replicas == 1 ? "" : "s", node->id);
    }
    return d == NULL ? hidden_topics_refuse(c, n) : CLI_OK;
}

int command_cluster_remove(struct cli *c)
{
    struct unregister_broker_request rq = {0};
    struct unregister_broker_response rs;
    struct cluster_nodes n = {0};

    CLI_TRY(find_node(c, &n, &rq.broker_id));
    const struct cluster_node *leaving = node_of(c, &n, rq.broker_id);

    if (leaving == NULL) {
        return cli_no_memory(c);
    }
    CLI_TRY(check_empty(c, &n, leaving));
    CLI_TRY(check_down(c, leaving));
    CLI_TRY(cli_call(c, API_UNREGISTER_BROKER, &rq, &rs, "remove"));
    CLI_TRY(cli_check_kafka(c, arena_format(c->arena, "node %d", leaving->id), rs.error_code,
                            rs.error_message));
    (void)fprintf(stderr, "node %d unregistered; it registers again if it is restarted\n",
                  leaving->id);
    if (cluster_is_voter(&n, leaving->id) && n.quorum.current_voters.len <= HEALTH_VOTERS_MIN) {
        cli_note(c,
                 "warning: node %d was one of %d voters. Until another node takes its vote, the "
                 "metadata quorum does not survive a failure\n  " HEALTH_VOTER_ADVICE,
                 leaving->id, n.quorum.current_voters.len);
    }
    return CLI_OK;
}

/* Sets *out as node_of() does. If the node has only just died, waits until the controller has fenced it. */
static int find_lost(struct cli *c, struct cluster_nodes *n, int32_t id,
                     const struct cluster_node **out)
{
    int polls = 0;

    do {
        CLI_TRY(cluster_nodes_load(c, n));
        *out = node_of(c, n, id);
    } while (*out != NULL && (*out)->state == NODE_SILENT && ++polls < FENCING_POLLS_MAX &&
             client_wait(c->client, FENCING_POLL_MS));
    return CLI_OK;
}

/* The cordon makes the controller look for another voter. This comes before the replicas, whose copying can take hours. */
static int pass_vote(struct cli *c, struct cluster_nodes *n, int32_t id)
{
    CLI_TRY(node_cordon(c, id, true));
    for (int i = 0; i < VOTE_POLLS_MAX && client_wait(c->client, VOTE_POLL_MS); i++) {
        if (cluster_quorum(c, &n->quorum) == QUORUM_DESCRIBED && !cluster_is_voter(n, id)) {
            cli_note(c, "another node has taken the vote of node %d", id);
            return CLI_OK;
        }
    }
    return cli_fail(
        c, CLI_REFUSED,
        "node %d is cordoned, but no node has taken its vote yet\n  " HEALTH_VOTER_ADVICE
        "\n  then repeat this command. To continue with fewer voters, use 'weir cluster drain' and "
        "'weir cluster remove'",
        id);
}

int command_cluster_replace(struct cli *c)
{
    struct intent i = {.request.action = BALANCER_DRAIN};
    const bool is_dry_run = cli_has(c, CLI_OPT_DRY_RUN);
    const struct cluster_node *lost = NULL;

    CLI_TRY(node_id_argument(c, &i.request.node_id));
    CLI_TRY(move_throttle_rate(c, &i.request.throttle));
    CLI_TRY(find_lost(c, &i.nodes, i.request.node_id, &lost));
    if (!i.nodes.has_quorum) {
        return cli_fail(c, i.nodes.denied ? CLI_DENIED : CLI_NO_SERVER,
                        "the voters are unknown; 'weir cluster health' says why");
    }
    if (lost == NULL) {
        cli_note(c, "node %d is not in the cluster, so there is nothing to replace",
                 i.request.node_id);
        return CLI_OK;
    }
    CLI_TRY(check_down(c, lost));
    CLI_TRY(is_dry_run
                ? CLI_OK
                : cli_confirm(c, "Rebuild the node's replicas elsewhere, and unregister it"));
    if (cluster_is_voter(&i.nodes, lost->id) && is_dry_run) {
        cli_note(c, "the vote of node %d would pass to an observer that has the controller role",
                 lost->id);
    } else if (cluster_is_voter(&i.nodes, lost->id)) {
        CLI_TRY(pass_vote(c, &i.nodes, lost->id));
    }
    CLI_TRY(intent_plan(c, &i));
    CLI_TRY(intent_run(c, &i));
    return is_dry_run ? CLI_OK : command_cluster_remove(c);
}

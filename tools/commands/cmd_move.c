/* tools/commands/cmd_move.c: reassignments by node: `weir cluster drain`, `add`, `balance` and `remove`.
 *
 * WHY      Operators add and remove nodes, so these commands compute the replica lists that the Kafka API needs.
 */
#include "tools/cli/cli_internal.h"

#include "schema/elect_leaders.h"
#include "schema/unregister_broker.h"
#include "tools/admin/cluster.h"
#include "tools/admin/cordon.h"
#include "tools/admin/moves.h"
#include "tools/admin/nodes.h"

#include <stdio.h>

/* ---- drain, balance and add ---- */

/* Confirms and runs the plan. If `drained` is not NULL, that node is cordoned after the confirmation. */
static int run_plan(struct cli *c, const struct move_plan *plan, const char *why,
                    const struct cluster_node *drained)
{
    if (plan->count > 0 && !cli_has(c, CLI_OPT_DRY_RUN)) {
        struct bytes question = arena_format(c->arena, "Move replicas of %d partition%s %s%c",
                                             plan->count, plan->count == 1 ? "" : "s", why, 0);
        CLI_TRY(question.at == NULL ? CLI_REFUSED : cli_confirm(c, (const char *)question.at));
    }
    if (drained != NULL && !cli_has(c, CLI_OPT_DRY_RUN)) {
        CLI_TRY(node_cordon(c, drained->id, true));
    }
    if (plan->count == 0) {
        cli_note(c, "no replicas need to move");
        return CLI_OK;
    }
    return moves_run(c, plan);
}

/* Loads the nodes, and finds the one whose id is the first argument. */
static int find_node(struct cli *c, struct cluster_nodes *n, struct cluster_node **out)
{
    int64_t id;

    if (bytes_to_i64(c->arguments[0], &id) != OK || id < 0 || id > INT32_MAX) {
        return cli_fail(c, CLI_USAGE, "expected a node id; 'weir cluster status' lists them");
    }
    CLI_TRY(cluster_nodes_load(c, n));
    *out = cluster_node_find(n, (int32_t)id);
    *out = *out == NULL ? controller_node_find(c, n, (int32_t)id) : *out;
    return *out == NULL ? cli_fail(c, CLI_NOT_FOUND, "there is no node %" PRId64, id) : CLI_OK;
}

int command_cluster_drain(struct cli *c)
{
    struct cluster_nodes n = {0};
    struct plan_world w;
    struct cluster_node *leaving = NULL;

    CLI_TRY(find_node(c, &n, &leaving));
    CLI_TRY(moves_world(c, &n, &w));
    ASSERT(leaving != NULL);
    for (int32_t i = 0; i < w.node_count; i++) {
        w.nodes[i].leaves = w.nodes[i].leaves || w.nodes[i].id == leaving->id;
        w.nodes[i].takes = w.nodes[i].takes && !w.nodes[i].leaves;
    }
    struct move_plan plan = plan_drain(&w);
    if (plan.stuck > 0) {
        return cli_fail(c, CLI_REFUSED,
                        "no other node can take %d replica%s\n"
                        "  add a node first, or lower the replication factor with 'weir topic "
                        "alter TOPIC -r N'",
                        plan.stuck, plan.stuck == 1 ? "" : "s");
    }
    return run_plan(c, &plan, "to other nodes", n.count > 1 || leaving != n.at ? leaving : NULL);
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
static void show_elections(const struct cli *c, const struct metadata_response_topics *topics,
                           const struct move_plan *plan)
{
    for (int32_t i = 0; i < topics->len; i++) {
        for (int32_t k = 0; k < topics->at[i].partitions.len; k++) {
            const struct metadata_response_partition *p = &topics->at[i].partitions.at[k];
            int32_t leader = planned_leader(plan, topics->at[i].name, p);
            if (leader != p->leader_id) {
                (void)fprintf(c->format == CLI_TABLE ? stdout : stderr,
                              "would transfer leadership of %.*s[%d] to node %d\n",
                              BYTES_ARG(topics->at[i].name), p->partition_index, leader);
            }
        }
    }
}

/* If `only` is not NULL, it is the only node that gets new replicas. */
static int balance(struct cli *c, const struct cluster_nodes *n, const struct cluster_node *only)
{
    struct plan_world w;

    CLI_TRY(moves_world(c, n, &w));
    for (int32_t i = 0; i < n->count; i++) {
        if (n->at[i].state != NODE_UP) {
            return cli_fail(
                c, CLI_REFUSED,
                "node %d does not respond: start it, or drain and remove it, before balancing",
                n->at[i].id);
        }
    }
    if (only != NULL) {
        w.nodes[only - n->at].takes = true;
        w.only = &w.nodes[only - n->at];
    }
    struct move_plan plan = plan_balance(&w);
    CLI_TRY(run_plan(
        c, &plan, only == NULL ? "to balance the cluster" : "to give this node its share", NULL));
    if (cli_has(c, CLI_OPT_DRY_RUN)) {
        show_elections(c, &n->metadata.topics, &plan);
        return CLI_OK;
    }
    return elect_first(c);
}

int command_cluster_balance(struct cli *c)
{
    struct cluster_nodes n;

    CLI_TRY(cluster_nodes_load(c, &n));
    return balance(c, &n, NULL);
}

int command_cluster_add(struct cli *c)
{
    struct cluster_nodes n = {0};
    struct cluster_node *coming = NULL;
    int exit = find_node(c, &n, &coming);

    if (exit == CLI_NOT_FOUND && n.count > 0) {
        (void)fprintf(stderr, "  start it first: weir broker --seed %.*s:%d --set node.id=%.*s\n",
                      BYTES_ARG(n.at[0].host), n.at[0].port, BYTES_ARG(c->arguments[0]));
    }
    CLI_TRY(exit);
    ASSERT(coming != NULL);
    if (!cli_has(c, CLI_OPT_DRY_RUN)) {
        CLI_TRY(node_cordon(c, coming->id, false));
    }
    return cluster_node_find(&n, coming->id) != NULL ? balance(c, &n, coming) : CLI_OK;
}

/* ---- remove ---- */

int command_cluster_remove(struct cli *c)
{
    struct unregister_broker_request rq;
    struct unregister_broker_response rs;
    struct cluster_nodes n = {0};
    struct cluster_node *leaving = NULL;

    CLI_TRY(find_node(c, &n, &leaving));
    ASSERT(leaving != NULL);
    if (leaving->replicas > 0) {
        return cli_fail(c, CLI_REFUSED,
                        "node %d still has %d replica%s\n"
                        "  'weir cluster drain %d' moves them to other nodes",
                        leaving->id, leaving->replicas, leaving->replicas == 1 ? "" : "s",
                        leaving->id);
    }
    if (leaving->state != NODE_AWAY) {
        return cli_fail(c, CLI_REFUSED,
                        "node %d is still running: stop it, and try again when 'weir cluster "
                        "status' shows it as away",
                        leaving->id);
    }
    unregister_broker_request_init(&rq);
    rq.broker_id = leaving->id;
    CLI_TRY(cli_call(c, API_UNREGISTER_BROKER, &rq, &rs, "remove"));
    if (rs.error_code != KAFKA_NONE) {
        return cli_fail_kafka(c, arena_format(c->arena, "node %d", leaving->id), rs.error_code,
                              rs.error_message);
    }
    (void)fprintf(stderr, "node %d unregistered; it registers again if it is restarted\n",
                  leaving->id);
    return CLI_OK;
}

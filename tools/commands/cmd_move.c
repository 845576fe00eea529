/* tools/commands/cmd_move.c: replicas go to other nodes: `weir partition move` where they are told to, `weir cluster drain` away from a
 * node, `weir cluster add` to one, `weir cluster balance` to those that have less.
 * `weir cluster remove` forgets a node that has none.
 *
 * WHY      People think of nodes that go and come; the lists of replicas that a cluster wants are worked out for them.
 */
#include "tools/cli/cli_internal.h"

#include "schema/elect_leaders.h"
#include "schema/unregister_broker.h"
#include "tools/admin/cluster.h"
#include "tools/admin/cordon.h"
#include "tools/admin/moves.h"
#include "tools/admin/nodes.h"
#include "tools/cli/partition_list.h"

#include <stdio.h>

/* ---- move ---- */

static int take_nodes(struct cli *c, struct int32_array *out)
{
    struct bytes rest = cli_value(c, CLI_OPT_ONTO);

    if (rest.len == 0) {
        return cli_fail(c, CLI_USAGE, "say where to: --onto 2,3,1; the first of them leads");
    }
    *out = int32_array_new(c->arena, (int32_t)rest.len);
    out->len = 0;
    while (rest.len > 0) {
        ptrdiff_t comma = bytes_find(rest, ',');
        size_t len = comma < 0 ? rest.len : (size_t)comma;
        int64_t id;

        if (bytes_to_i64(bytes_trim(bytes_slice(rest, 0, len)), &id) != OK || id < 0 ||
            id > INT32_MAX) {
            return cli_fail(c, CLI_USAGE, "--onto takes numbers of nodes, as 2,3,1");
        }
        out->at[out->len++] = (int32_t)id;
        rest = bytes_slice(rest, len + 1, rest.len);
    }
    return CLI_OK;
}

/* The nodes in turn, so that each leads its part of the topic. */
static struct int32_array turned(struct arena *arena, const struct int32_array *nodes, int32_t by)
{
    struct int32_array out = int32_array_new(arena, nodes->len);
    int32_t count = MAX(nodes->len, 1);

    for (int32_t i = 0; i < out.len; i++) {
        out.at[i] = nodes->at[(i + by) % count];
    }
    return out;
}

static int take_partitions(struct cli *c, struct partition_list *out)
{
    struct bytes text;

    *out = (struct partition_list){0};
    for (int n = 0; cli_value_at(c, CLI_OPT_PARTITIONS, n, &text); n++) {
        if (partition_list_add(out, text) != OK) {
            return cli_fail(c, CLI_USAGE, "-p %.*s: %s", BYTES_ARG(text), err_reason());
        }
    }
    return CLI_OK;
}

int command_partition_move(struct cli *c)
{
    struct metadata_response_topic topic;
    struct partition_list wanted;
    struct int32_array nodes = {NULL, 0};
    struct move_plan plan = {0};
    int exit = take_nodes(c, &nodes);

    exit = exit == CLI_OK ? take_partitions(c, &wanted) : exit;
    exit = exit == CLI_OK ? cli_connect(c) : exit;
    exit = exit == CLI_OK ? cluster_topic(c, c->arena, c->arguments[0], &topic) : exit;
    if (exit != CLI_OK) {
        return exit;
    }
    plan.at = ARENA_ARRAY(c->arena, struct move, topic.partitions.len);
    for (int32_t i = 0; plan.at != NULL && i < topic.partitions.len; i++) {
        const struct metadata_response_partition *p = &topic.partitions.at[i];
        if (partition_list_has(&wanted, p->partition_index)) {
            plan.at[plan.count] = (struct move){topic.name, p->partition_index, p->replica_nodes,
                                                turned(c->arena, &nodes, plan.count)};
            plan.count++;
        }
    }
    if (plan.count == 0) {
        return cli_fail(c, CLI_NOT_FOUND, "%.*s has none of these partitions: it has 0 to %d",
                        BYTES_ARG(topic.name), topic.partitions.len - 1);
    }
    return moves_run(c, &plan);
}

/* ---- drain, balance and add ---- */

static int world_of(struct cli *c, const struct cluster_nodes *n, struct plan_world *w)
{
    *w = (struct plan_world){.arena = c->arena,
                             .nodes = ARENA_ARRAY(c->arena, struct plan_node, n->count),
                             .node_count = n->count,
                             .topics = &n->metadata.topics};
    for (int32_t i = 0; w->nodes != NULL && i < n->count; i++) {
        bool up = n->at[i].state == NODE_UP, drained = up && node_is_cordoned(c, n->at[i].id);

        w->nodes[i] = (struct plan_node){
            .id = n->at[i].id, .rack = n->at[i].rack, .takes = up && !drained, .leaves = drained};
    }
    return w->nodes == NULL ? cli_fail(c, CLI_REFUSED, "no memory for a plan") : CLI_OK;
}

/* `drained` is cordoned once the plan is confirmed; NULL: no node is. */
static int run_plan(struct cli *c, const struct move_plan *plan, const char *why,
                    const struct cluster_node *drained)
{
    int exit = CLI_OK;

    if (plan->count > 0 && !cli_has(c, CLI_OPT_DRY_RUN)) {
        struct bytes question = arena_format(c->arena, "Move replicas of %d partition%s %s%c",
                                             plan->count, plan->count == 1 ? "" : "s", why, 0);
        exit = question.at == NULL ? CLI_REFUSED : cli_confirm(c, (const char *)question.at);
    }
    if (exit == CLI_OK && drained != NULL && !cli_has(c, CLI_OPT_DRY_RUN)) {
        exit = node_cordon(c, drained->id, true);
    }
    if (exit != CLI_OK) {
        return exit;
    }
    return plan->count == 0 ? cli_fail(c, CLI_OK, "there is nothing to move") : moves_run(c, plan);
}

/* The one that the argument names. */
static int find_node(struct cli *c, struct cluster_nodes *n, struct cluster_node **out)
{
    int64_t id;

    if (bytes_to_i64(c->arguments[0], &id) != OK || id < 0 || id > INT32_MAX) {
        return cli_fail(c, CLI_USAGE, "name the node by its number, as 'weir cluster status' does");
    }
    int exit = cluster_nodes_load(c, n);
    *out = exit == CLI_OK ? cluster_node_find(n, (int32_t)id) : NULL;
    *out = exit == CLI_OK && *out == NULL ? controller_node_find(c, n, (int32_t)id) : *out;
    return exit == CLI_OK && *out == NULL
               ? cli_fail(c, CLI_NOT_FOUND, "there is no node %" PRId64, id)
               : exit;
}

int command_cluster_drain(struct cli *c)
{
    struct cluster_nodes n = {0};
    struct plan_world w;
    struct cluster_node *leaving = NULL;
    int exit = find_node(c, &n, &leaving);

    exit = exit == CLI_OK ? world_of(c, &n, &w) : exit;
    if (exit != CLI_OK || leaving == NULL) {
        return exit;
    }
    for (int32_t i = 0; i < w.node_count; i++) {
        w.nodes[i].leaves = w.nodes[i].leaves || w.nodes[i].id == leaving->id;
        w.nodes[i].takes = w.nodes[i].takes && !w.nodes[i].leaves;
    }
    struct move_plan plan = plan_drain(&w);
    if (plan.stuck > 0) {
        return cli_fail(c, CLI_REFUSED,
                        "%d replicas have no other node to go to\n"
                        "  add a node first, or let topics have fewer replicas",
                        plan.stuck);
    }
    return run_plan(c, &plan, "to other nodes", n.count > 1 || leaving != n.at ? leaving : NULL);
}

/* The first replica of each partition is to lead it. */
static int elect_first(struct cli *c)
{
    struct elect_leaders_request rq;
    struct elect_leaders_response rs;
    struct client_call call = {
        .broker = CLIENT_ANY_BROKER, .api = API_ELECT_LEADERS, .request = &rq, .response = &rs};
    int changed = 0;

    elect_leaders_request_init(&rq);
    rq.topic_partitions.len = -1; /* all */
    enum err e = client_do(c->client, &call, c->arena);
    if (e != OK) {
        return cli_fail_err(c, e, "leaders");
    }
    if (rs.error_code != KAFKA_NONE) {
        return cli_fail_kafka(c, BYTES("leaders"), rs.error_code, BYTES_NULL);
    }
    for (int32_t i = 0; i < rs.replica_election_results.len; i++) {
        const struct elect_leaders_response_replica_election_result *t =
            &rs.replica_election_results.at[i];
        for (int32_t k = 0; k < t->partition_result.len; k++) {
            changed += t->partition_result.at[k].error_code == KAFKA_NONE;
        }
    }
    if (changed > 0) {
        (void)fprintf(stderr, "%d partition%s changed the leader\n", changed,
                      changed == 1 ? "" : "s");
    }
    return CLI_OK;
}

/* `only`: the one node that gets replicas; NULL: any. */
static int balance(struct cli *c, const struct cluster_nodes *n, const struct cluster_node *only)
{
    struct plan_world w;
    int exit = world_of(c, n, &w);

    if (exit != CLI_OK) {
        return exit;
    }
    for (int32_t i = 0; i < n->count; i++) {
        if (n->at[i].state != NODE_UP) {
            return cli_fail(c, CLI_REFUSED,
                            "node %d does not answer: start it, or drain it, before the others are "
                            "balanced",
                            n->at[i].id);
        }
    }
    if (only != NULL) {
        w.nodes[only - n->at].takes = true;
        w.only = &w.nodes[only - n->at];
    }
    struct move_plan plan = plan_balance(&w);
    exit = run_plan(
        c, &plan,
        only == NULL ? "so that all nodes have as many" : "so that this node has its part", NULL);
    return exit == CLI_OK && !cli_has(c, CLI_OPT_DRY_RUN) ? elect_first(c) : exit;
}

int command_cluster_balance(struct cli *c)
{
    struct cluster_nodes n;
    int exit = cluster_nodes_load(c, &n);

    return exit == CLI_OK ? balance(c, &n, NULL) : exit;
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
    if (exit == CLI_OK && coming != NULL && !cli_has(c, CLI_OPT_DRY_RUN)) {
        exit = node_cordon(c, coming->id, false);
    }
    return exit == CLI_OK && coming != NULL && cluster_node_find(&n, coming->id) != NULL
               ? balance(c, &n, coming)
               : exit;
}

/* ---- remove ---- */

int command_cluster_remove(struct cli *c)
{
    struct unregister_broker_request rq;
    struct unregister_broker_response rs;
    struct client_call call = {
        .broker = CLIENT_ANY_BROKER, .api = API_UNREGISTER_BROKER, .request = &rq, .response = &rs};
    struct cluster_nodes n = {0};
    struct cluster_node *leaving = NULL;
    int exit = find_node(c, &n, &leaving);

    if (exit != CLI_OK || leaving == NULL) {
        return exit;
    }
    if (leaving->replicas > 0) {
        return cli_fail(c, CLI_REFUSED,
                        "node %d has replicas of %d partitions\n"
                        "  'weir cluster drain %d' moves them to other nodes",
                        leaving->id, leaving->replicas, leaving->id);
    }
    if (leaving->state != NODE_AWAY) {
        return cli_fail(c, CLI_REFUSED,
                        "node %d is still in service: stop it, and try again when "
                        "'weir cluster status' says that it is away",
                        leaving->id);
    }
    unregister_broker_request_init(&rq);
    rq.broker_id = leaving->id;
    enum err e = client_do(c->client, &call, c->arena);
    if (e != OK) {
        return cli_fail_err(c, e, "remove");
    }
    if (rs.error_code != KAFKA_NONE) {
        return cli_fail_kafka(c, arena_format(c->arena, "node %d", leaving->id), rs.error_code,
                              rs.error_message);
    }
    (void)fprintf(stderr, "node %d is no longer of the cluster; started again, it comes back\n",
                  leaving->id);
    return CLI_OK;
}

/* tools/commands/cmd_partition_move.c: reassignments of named topics: `weir partition move`, and `weir topic alter -r`.
 *
 * FORMAT   While a partition moves, metadata lists its old and new replicas together. FROM shows the old ones.
 */
#include "tools/cli/cli_internal.h"

#include "tools/admin/cluster.h"
#include "tools/admin/intent.h"
#include "tools/admin/move_throttle.h"
#include "tools/admin/moves.h"
#include "tools/admin/nodes.h"
#include "tools/cli/partition_list.h"

/* ---- partition move ---- */

static int take_nodes(struct cli *c, struct int32_array *out)
{
    struct bytes rest = cli_value(c, CLI_OPT_ONTO);

    if (rest.len == 0) {
        return cli_fail(c, CLI_USAGE,
                        "name the new replicas with --onto 2,3,1\n"
                        "  to change only their number, use 'weir topic alter TOPIC -r N'");
    }
    *out = int32_array_new(c->arena, (int32_t)rest.len);
    out->len = 0;
    while (rest.len > 0) {
        int64_t id;

        if (bytes_to_i64(bytes_trim(bytes_take_until(&rest, ',')), &id) != OK || id < 0 ||
            id > INT32_MAX) {
            return cli_fail(c, CLI_USAGE, "--onto: expected node ids, such as 2,3,1");
        }
        out->at[out->len++] = (int32_t)id;
    }
    return CLI_OK;
}

/* Returns `nodes` rotated by `by` positions. Each partition gets a different rotation, which spreads the preferred leaders. */
static struct int32_array rotated(struct arena *arena, const struct int32_array *nodes, int32_t by)
{
    struct int32_array out = int32_array_new(arena, nodes->len);

    for (int32_t i = 0; i < out.len; i++) {
        out.at[i] = nodes->at[(i + by) % MAX(nodes->len, 1)];
    }
    return out;
}

static void warn_of_fewer_replicas(const struct cli *c, const struct move_plan *plan)
{
    for (int32_t i = 0; i < plan->count; i++) {
        const struct move *m = &plan->at[i];
        if (m->to.len < m->from.len) {
            cli_note(c, "warning: this reduces the replication factor of %.*s from %d to %d%s",
                     BYTES_ARG(m->topic), m->from.len, m->to.len,
                     m->to.len == 1 ? "; losing that node's disk then loses the data" : "");
            return;
        }
    }
}

/* Plans the move of the selected partitions onto `nodes`. If `nodes` is NULL, plans the cancellation of running reassignments. */
static int plan_topic(struct cli *c, const struct int32_array *nodes, struct move_plan *plan)
{
    struct metadata_response_topic topic = {0};
    struct list_partition_reassignments_response_topics now = {0};
    struct partition_list wanted;
    int32_t selected = 0;

    CLI_TRY(cli_partitions(c, &wanted));
    CLI_TRY(cli_connect(c));
    CLI_TRY(cluster_topic(c, c->arena, c->arguments[0], &topic));
    CLI_TRY(cli_check(c, moves_list(c, &now), "cannot list reassignments"));
    plan->at = ARENA_ARRAY(c->arena, struct move, topic.partitions.len);
    for (int32_t i = 0; plan->at != NULL && i < topic.partitions.len; i++) {
        const struct metadata_response_partition *p = &topic.partitions.at[i];
        const struct list_partition_reassignments_response_partition *moving =
            moves_find(&now, topic.name, p->partition_index);
        struct int32_array old =
            moving == NULL ? p->replica_nodes
                           : numbers_without(c->arena, &moving->replicas, &moving->adding_replicas);
        if (!partition_list_has(&wanted, p->partition_index)) {
            continue;
        }
        if (nodes != NULL) {
            plan->at[plan->count++] = (struct move){topic.name, p->partition_index,
                                                    old,        rotated(c->arena, nodes, selected),
                                                    BYTES_NULL, false};
        } else if (moving != NULL) {
            plan->at[plan->count++] = (struct move){
                topic.name, p->partition_index, moving->replicas, old, BYTES_NULL, false};
        }
        selected++;
    }
    return selected > 0
               ? CLI_OK
               : cli_fail(c, CLI_NOT_FOUND, "%.*s has none of these partitions: it has 0 to %d",
                          BYTES_ARG(topic.name), topic.partitions.len - 1);
}

/* True if one of the request's topics has a running move that a user has started, or else one that the balancer has. */
static bool has_move(const struct describe_balancer_response *d,
                     const struct alter_balancer_request *rq, bool is_manual)
{
    for (int32_t i = 0; i < d->moves.len; i++) {
        if (d->moves.at[i].is_manual == is_manual &&
            balancer_names_topic(rq, d->moves.at[i].topic)) {
            return true;
        }
    }
    return false;
}

/* Also ends a change of the replication factor, and removes a throttle that an interrupted command has left behind. */
static int cancel(struct cli *c)
{
    struct move_plan plan = {0},
                     topic = {.at = &(struct move){.topic = c->arguments[0]}, .count = 1};
    const struct alter_balancer_request factor = {
        .action = BALANCER_SET_FACTOR, .node_id = -1, .topics = {c->arguments, 1}};
    const struct describe_balancer_response *balancer;

    if (cli_has(c, CLI_OPT_ONTO) || cli_has(c, CLI_OPT_THROTTLE)) {
        return cli_fail(c, CLI_USAGE, "--cancel cannot be combined with --onto or --throttle");
    }
    CLI_TRY(plan_topic(c, NULL, &plan));
    CLI_TRY(cli_check(c, balancer_describe_if_any(c, &balancer), "balancer"));
    if (balancer != NULL && balancer_has_intent(balancer, &factor) &&
        !cli_has(c, CLI_OPT_PARTITIONS) && !cli_has(c, CLI_OPT_DRY_RUN)) {
        const struct alter_balancer_request rq = {
            .action = BALANCER_CANCEL, .node_id = -1, .topics = factor.topics};
        struct alter_balancer_response rs;

        CLI_TRY(balancer_alter(c, &rq, &rs));
        if (!has_move(balancer, &rq, true)) {
            return moves_print(c, &plan, "cancelled");
        }
    } else if (balancer != NULL && has_move(balancer, &factor, false)) {
        cli_note(c, "the balancer may start its moves again; 'weir balancer cancel' prevents that");
    }
    if (plan.count == 0) {
        cli_note(c, "no reassignment of %.*s is in progress", BYTES_ARG(c->arguments[0]));
    }
    if (plan.count > 0 || c->format != CLI_TABLE) {
        CLI_TRY(moves_cancel(c, &plan));
    }
    return !cli_has(c, CLI_OPT_DRY_RUN) ? move_throttle_clear(c, &topic) : CLI_OK;
}

int command_partition_move(struct cli *c)
{
    struct int32_array nodes = {NULL, 0};
    struct move_plan plan = {0};

    if (cli_has(c, CLI_OPT_CANCEL)) {
        return cancel(c);
    }
    CLI_TRY(take_nodes(c, &nodes));
    CLI_TRY(plan_topic(c, &nodes, &plan));
    warn_of_fewer_replicas(c, &plan);
    return moves_run(c, &plan);
}

/* ---- the replication factor ---- */

/* Checks that the topics exist and could have that many replicas, and that no user is moving them. */
static int check_topics(struct cli *c, const struct intent *intent)
{
    const struct alter_balancer_request *rq = &intent->request;
    const struct list_partition_reassignments_response_topics now = moves_now(c);
    const struct describe_balancer_response *balancer;
    struct metadata_response_topic topic;

    for (int32_t i = 0; i < rq->topics.len; i++) {
        CLI_TRY(cluster_topic(c, c->arena, rq->topics.at[i], &topic));
    }
    CLI_TRY(cli_check(c, balancer_describe_if_any(c, &balancer), "balancer"));
    for (int32_t i = 0; i < now.len; i++) {
        if (balancer_names_topic(rq, now.at[i].name) &&
            (balancer == NULL || has_move(balancer, rq, true))) {
            return cli_fail(
                c, CLI_REFUSED,
                "%.*s is being reassigned; wait, or run 'weir partition move %.*s --cancel'",
                BYTES_ARG(now.at[i].name), BYTES_ARG(now.at[i].name));
        }
    }
    if (rq->replication_factor > intent->nodes.count) {
        return cli_fail(c, CLI_REFUSED,
                        "too few brokers for replication factor %d: the cluster has %d",
                        rq->replication_factor, intent->nodes.count);
    }
    return CLI_OK;
}

/* Looks at the metadata, because the preview omits the partitions that cannot move yet. */
static bool deletes_replicas(const struct intent *intent)
{
    for (int32_t i = 0; i < intent->request.topics.len; i++) {
        const struct metadata_response_topic *t =
            cluster_topic_find(&intent->nodes, intent->request.topics.at[i]);
        bool deletes = t == NULL;

        for (int32_t k = 0; !deletes && k < t->partitions.len; k++) {
            deletes = t->partitions.at[k].replica_nodes.len > intent->request.replication_factor;
        }
        if (deletes) {
            return true;
        }
    }
    return false;
}

int topic_alter_replicas(struct cli *c)
{
    struct intent i = {.request = {.action = BALANCER_SET_FACTOR,
                                   .node_id = -1,
                                   .topics = {c->arguments, c->argument_count}}};
    int64_t factor;

    if (!cli_number(c, CLI_OPT_REPLICAS, 0, &factor)) {
        return CLI_USAGE;
    }
    if (factor < 1 || factor > INT16_MAX) {
        return cli_fail(c, CLI_USAGE,
                        "-r %" PRId64 ": the replication factor must be between 1 and %d", factor,
                        INT16_MAX);
    }
    i.request.replication_factor = (int16_t)factor;
    CLI_TRY(cluster_nodes_load(c, &i.nodes));
    CLI_TRY(check_topics(c, &i));
    CLI_TRY(intent_plan(c, &i));
    warn_of_fewer_replicas(c, &i.plan);
    if (deletes_replicas(&i) && !cli_has(c, CLI_OPT_DRY_RUN)) {
        CLI_TRY(cli_confirm(c, "Delete the extra replicas"));
    }
    return intent_run(c, &i);
}

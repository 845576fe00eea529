/* tools/commands/cmd_partition_move.c: reassignments of named topics: `weir partition move`, and `weir topic alter -r`.
 *
 * FORMAT   While a partition moves, metadata lists its old and new replicas together. FROM shows the old ones.
 */
#include "tools/cli/cli_internal.h"

#include "tools/admin/cluster.h"
#include "tools/admin/move_throttle.h"
#include "tools/admin/moves.h"
#include "tools/admin/nodes.h"
#include "tools/admin/replica_plan.h"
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

static struct int32_array without(struct arena *arena, const struct int32_array *all,
                                  const struct int32_array *left_out)
{
    struct int32_array out = int32_array_new(arena, all->len);
    int32_t len = 0;

    for (int32_t i = 0; i < out.len; i++) {
        if (!numbers_have(left_out, all->at[i])) {
            out.at[len++] = all->at[i];
        }
    }
    out.len = len;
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
                           : without(c->arena, &moving->replicas, &moving->adding_replicas);
        if (!partition_list_has(&wanted, p->partition_index)) {
            continue;
        }
        if (nodes != NULL) {
            plan->at[plan->count++] = (struct move){topic.name, p->partition_index, old,
                                                    rotated(c->arena, nodes, selected)};
        } else if (moving != NULL) {
            plan->at[plan->count++] =
                (struct move){topic.name, p->partition_index, moving->replicas, old};
        }
        selected++;
    }
    return selected > 0
               ? CLI_OK
               : cli_fail(c, CLI_NOT_FOUND, "%.*s has none of these partitions: it has 0 to %d",
                          BYTES_ARG(topic.name), topic.partitions.len - 1);
}

/* Also removes a throttle that an interrupted command has left behind. */
static int cancel(struct cli *c)
{
    struct move_plan plan = {0},
                     topic = {.at = &(struct move){.topic = c->arguments[0]}, .count = 1};

    if (cli_has(c, CLI_OPT_ONTO) || cli_has(c, CLI_OPT_THROTTLE)) {
        return cli_fail(c, CLI_USAGE, "--cancel cannot be combined with --onto or --throttle");
    }
    CLI_TRY(plan_topic(c, NULL, &plan));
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

static int plan_factor(struct cli *c, struct plan_world *w, int32_t factor, struct move_plan *plan)
{
    struct list_partition_reassignments_response_topics now = moves_now(c);
    int32_t room = 0;

    for (int32_t i = 0; i < w->topics->len; i++) {
        room += w->topics->at[i].partitions.len;
    }
    plan->at = ARENA_ARRAY(c->arena, struct move, room);
    for (int i = 0; plan->at != NULL && i < c->argument_count; i++) {
        struct metadata_response_topic topic = {0};
        bool repeated = false;
        for (int k = 0; k < i; k++) {
            repeated = repeated || bytes_equal(c->arguments[k], c->arguments[i]);
        }
        CLI_TRY(cluster_topic(c, c->arena, c->arguments[i], &topic));
        for (int32_t k = 0; k < now.len; k++) {
            if (bytes_equal(now.at[k].name, topic.name)) {
                return cli_fail(
                    c, CLI_REFUSED,
                    "%.*s is being reassigned; wait, or run 'weir partition move %.*s --cancel'",
                    BYTES_ARG(topic.name), BYTES_ARG(topic.name));
            }
        }
        if (!repeated && topic.partitions.len > room - plan->count) {
            return cli_fail(c, CLI_REFUSED, "%.*s has just changed; try again",
                            BYTES_ARG(topic.name));
        }
        if (!repeated) {
            plan_replication_factor(w, &topic, factor, plan);
        }
    }
    return CLI_OK;
}

/* Removing replicas deletes data, so it needs confirmation; adding does not. */
static int confirm_removal(struct cli *c, const struct move_plan *plan)
{
    bool removes = false;

    for (int32_t i = 0; i < plan->count; i++) {
        removes = removes || plan->at[i].to.len < plan->at[i].from.len;
    }
    warn_of_fewer_replicas(c, plan);
    return removes && !cli_has(c, CLI_OPT_DRY_RUN) ? cli_confirm(c, "Delete the extra replicas")
                                                   : CLI_OK;
}

int topic_alter_replicas(struct cli *c)
{
    struct cluster_nodes n = {0};
    struct plan_world w = {0};
    struct move_plan plan = {0};
    int64_t factor;
    int32_t usable = 0;

    if (!cli_number(c, CLI_OPT_REPLICAS, 0, &factor)) {
        return CLI_USAGE;
    }
    if (factor < 1 || factor > INT16_MAX) {
        return cli_fail(c, CLI_USAGE,
                        "-r %" PRId64 ": the replication factor must be between 1 and %d", factor,
                        INT16_MAX);
    }
    CLI_TRY(cluster_nodes_load(c, &n));
    CLI_TRY(moves_world(c, &n, &w));
    for (int32_t i = 0; i < w.node_count; i++) {
        w.nodes[i].replicas = n.at[i].replicas;
        usable += w.nodes[i].takes;
    }
    CLI_TRY(plan_factor(c, &w, (int32_t)factor, &plan));
    if (plan.stuck > 0) {
        return cli_fail(c, CLI_REFUSED,
                        "too few brokers for replication factor %" PRId64
                        ": %d available; see 'weir cluster status'",
                        factor, usable);
    }
    if (plan.count == 0 && c->format == CLI_TABLE) {
        cli_note(c, "the replication factor is already %" PRId64, factor);
        return CLI_OK;
    }
    CLI_TRY(confirm_removal(c, &plan));
    return moves_run(c, &plan);
}

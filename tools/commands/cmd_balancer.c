/* tools/commands/cmd_balancer.c: `weir balancer pause`, `resume`, `cancel` and `unpin`, and `weir cluster maintenance`.
 *
 * Each sends one AlterBalancer request, which may be repeated.
 */
#include "tools/cli/cli_internal.h"

#include "tools/admin/balancer.h"
#include "tools/admin/moves.h"

enum { LEADERS_POLL_MS = 250, LEADERS_POLLS_MAX = 120, POLL_BYTES_MAX = 256 << 20 };

static int print_result(struct cli *c, const char *result)
{
    static const struct cli_column columns[] = {{"RESULT", "result", CLI_TEXT}};
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    cli_cell(t, bytes_of(result));
    return cli_table_end(t);
}

/* The command's arguments, if it has any, are topics. */
static int alter(struct cli *c, enum balancer_action action, const char *result)
{
    const struct alter_balancer_request rq = {
        .action = (int8_t)action, .node_id = -1, .topics = {c->arguments, c->argument_count}};
    struct alter_balancer_response rs;

    CLI_TRY(balancer_alter(c, &rq, &rs));
    return print_result(c, result);
}

/* Succeeds without a balancer, so that procedures such as a backup also work while an upgrade holds the feature level back. */
static int alter_if_any(struct cli *c, enum balancer_action action, const char *result)
{
    bool exists = false;

    CLI_TRY(cluster_nodes_connect(c));
    CLI_TRY(cli_check(c, balancer_exists(c, &exists), "feature level"));
    return exists ? alter(c, action, result) : print_result(c, "no balancer");
}

int command_balancer_pause(struct cli *c)
{
    return alter_if_any(c, BALANCER_PAUSE, "paused");
}

int command_balancer_resume(struct cli *c)
{
    return alter_if_any(c, BALANCER_RESUME, "resumed");
}

int command_balancer_unpin(struct cli *c)
{
    CLI_TRY(balancer_connect(c));
    return alter(c, BALANCER_UNPIN, "unpinned");
}

int command_balancer_cancel(struct cli *c)
{
    static const struct cli_column columns[] = {{"RESULT", "result", CLI_TEXT},
                                                {"REVERTED-MOVES", "reverted_moves", CLI_NUMBER}};
    struct alter_balancer_request rq = {
        .action = BALANCER_CANCEL, .node_id = -1, .validate_only = cli_has(c, CLI_OPT_DRY_RUN)};
    struct alter_balancer_response rs;

    CLI_TRY(c->argument_count > 0 ? node_id_argument(c, &rq.node_id) : CLI_OK);
    CLI_TRY(balancer_connect(c));
    CLI_TRY(balancer_alter(c, &rq, &rs));
    if (rs.is_paused) {
        cli_note(c, "the balancer is paused until 'weir balancer resume'");
    }
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    cli_cell(t, rq.validate_only ? BYTES("planned") : BYTES("cancelled"));
    cli_cell_number(t, rs.move_count);
    return cli_table_end(t);
}

/* ---- maintenance ---- */

/* The numbers of partitions that one node leads. */
struct led {
    int32_t replicated, unreplicated;
};

static int count_led(struct cli *c, int32_t node, struct led *out)
{
    struct metadata_response m;
    struct arena scratch;

    *out = (struct led){0};
    arena_init(&scratch, POLL_BYTES_MAX);
    const enum err e = client_metadata(c->client, &scratch, NULL, 0, &m);

    for (int32_t i = 0; e == OK && i < m.topics.len; i++) {
        for (int32_t k = 0; k < m.topics.at[i].partitions.len; k++) {
            const struct metadata_response_partition *p = &m.topics.at[i].partitions.at[k];

            out->replicated += p->leader_id == node && p->replica_nodes.len > 1;
            out->unreplicated += p->leader_id == node && p->replica_nodes.len == 1;
        }
    }
    arena_deinit(&scratch);
    return cli_check(c, e, "metadata");
}

/* True if the other in-sync replicas may be no majority of the voters. `move` is the running reassignment, or NULL. */
static bool needs_node(const struct metadata_response_partition *p, int32_t node,
                       const struct list_partition_reassignments_response_partition *move)
{
    int32_t voters = p->replica_nodes.len;

    for (int32_t i = 0; move != NULL && i < move->adding_replicas.len; i++) {
        const int32_t id = move->adding_replicas.at[i];
        /* One of several new replicas may vote outside the ISR: it has failed, or has just given up the leadership. */
        const bool may_vote =
            move->adding_replicas.len > 1 && (id == node || numbers_have(&p->offline_replicas, id));

        voters -= !may_vote && !numbers_have(&p->isr_nodes, id);
    }
    const int32_t others = p->isr_nodes.len - numbers_have(&p->isr_nodes, node);

    /* One of two replicas continues alone. */
    return voters > 2 && numbers_have(&p->replica_nodes, node) && others * 2 <= voters;
}

static int warn_about_majorities(struct cli *c, int32_t node)
{
    struct metadata_response m;
    int32_t count = 0;

    CLI_TRY(cli_check(c, client_metadata(c->client, c->arena, NULL, 0, &m), "metadata"));
    const struct list_partition_reassignments_response_topics moves = moves_now(c);

    for (int32_t i = 0; i < m.topics.len; i++) {
        for (int32_t k = 0; k < m.topics.at[i].partitions.len; k++) {
            const struct metadata_response_partition *p = &m.topics.at[i].partitions.at[k];

            count +=
                p->isr_nodes.len < p->replica_nodes.len &&
                needs_node(p, node, moves_find(&moves, m.topics.at[i].name, p->partition_index));
        }
    }
    if (count > 0) {
        cli_note(c,
                 "warning: do not stop node %d yet: %d partition%s may have no majority "
                 "without it; see 'weir cluster health'",
                 node, count, count == 1 ? "" : "s");
    }
    return CLI_OK;
}

int command_cluster_maintenance(struct cli *c)
{
    struct alter_balancer_request rq = {.action = cli_has(c, CLI_OPT_OFF) ? BALANCER_END_MAINTENANCE
                                                                          : BALANCER_MAINTENANCE};
    struct alter_balancer_response rs;
    struct led led;
    int polls = 0;

    CLI_TRY(node_id_argument(c, &rq.node_id));
    CLI_TRY(balancer_connect(c));
    CLI_TRY(balancer_alter(c, &rq, &rs));
    if (rq.action == BALANCER_END_MAINTENANCE) {
        return print_result(c, "in service");
    }
    do {
        CLI_TRY(count_led(c, rq.node_id, &led));
    } while (led.replicated > 0 && ++polls < LEADERS_POLLS_MAX &&
             client_wait(c->client, LEADERS_POLL_MS));
    CLI_TRY(warn_about_majorities(c, rq.node_id));
    if (led.unreplicated > 0) {
        cli_note(c,
                 "warning: node %d has the only replica of %d partition%s, which will be offline "
                 "while it is down",
                 rq.node_id, led.unreplicated, led.unreplicated == 1 ? "" : "s");
    }
    if (led.replicated > 0) {
        return cli_fail(
            c, CLI_PARTLY,
            "node %d is in maintenance, but still leads %d replicated partition%s\n"
            "  the other replicas may be out of sync or in maintenance; see 'weir cluster health'",
            rq.node_id, led.replicated, led.replicated == 1 ? "" : "s");
    }
    return print_result(c, "in maintenance");
}

/* tools/admin/intent.c: previews an intent, and chooses who carries it out.
 *
 * FORMAT   Output for programs has only the rows of the moves. The effect on the nodes then goes to standard error.
 */
#include "tools/admin/intent.h"

#include "tools/admin/cordon.h"
#include "tools/admin/local_plan.h"
#include "tools/admin/move_progress.h"
#include "tools/admin/move_throttle.h"

enum { FULL_DISK_PERCENT = 80 };

/* Returns how full the node's disk will be, or -1 if that is unknown. */
static int64_t percent_after(const struct alter_balancer_response_node *n)
{
    if (n->disk_bytes <= 0 || n->disk_free_bytes < 0 || n->bytes_before < 0 || n->bytes_after < 0) {
        return -1;
    }
    return move_percent(
        MAX(n->disk_bytes - n->disk_free_bytes - n->bytes_before + n->bytes_after, 0),
        n->disk_bytes);
}

static void print_nodes(const struct cli *c, FILE *to,
                        const struct alter_balancer_response *preview)
{
    for (int32_t i = 0; i < preview->nodes.len; i++) {
        const struct alter_balancer_response_node *n = &preview->nodes.at[i];

        (void)fprintf(to, "node %d: %d -> %d replicas, %s -> %s", n->node_id, n->replicas_before,
                      n->replicas_after, cli_size(c->arena, n->bytes_before),
                      cli_size(c->arena, n->bytes_after));
        if (percent_after(n) >= 0) {
            (void)fprintf(to, ", disk %" PRId64 " %% -> %" PRId64 " %% of %s",
                          move_percent(n->disk_bytes - n->disk_free_bytes, n->disk_bytes),
                          percent_after(n), cli_size(c->arena, n->disk_bytes));
        }
        (void)fputc('\n', to);
    }
}

/* Explains why a balance may leave the nodes uneven. */
static void warn_of_full_disks(const struct cli *c, const struct alter_balancer_response *preview)
{
    for (int32_t i = 0; i < preview->nodes.len; i++) {
        const struct alter_balancer_response_node *n = &preview->nodes.at[i];
        const int64_t percent = percent_after(n);

        if (percent >= FULL_DISK_PERCENT) {
            cli_note(c,
                     "warning: this leaves the disk of node %d %" PRId64
                     " %% full, with little room for more replicas",
                     n->node_id, percent);
        }
    }
}

static int take_moves(struct cli *c, struct intent *intent)
{
    const struct alter_balancer_response *rs = &intent->preview;
    struct move_plan *out = &intent->plan;

    *out = (struct move_plan){ARENA_ARRAY(c->arena, struct move, rs->moves.len), rs->moves.len};
    if (out->at == NULL) {
        return cli_no_memory(c);
    }
    for (int32_t i = 0; i < out->count; i++) {
        const struct alter_balancer_response_move *m = &rs->moves.at[i];
        const bool keeps_factor =
            intent->request.action != BALANCER_SET_FACTOR && m->from.len == m->to.len;

        out->at[i] = (struct move){m->topic, m->partition, m->from, m->to, m->reason, keeps_factor};
    }
    return CLI_OK;
}

int intent_plan(struct cli *c, struct intent *i)
{
    const struct alter_balancer_response *preview = &i->preview;

    CLI_TRY(move_throttle_rate(c, &i->request.throttle));
    CLI_TRY(cli_check(c, balancer_exists(c, &i->has_balancer), "feature level"));
    i->request.validate_only = true;
    CLI_TRY((i->has_balancer ? balancer_send : local_plan)(c, &i->request, &i->preview));
    i->request.validate_only = false;
    i->request.force = cli_has(c, CLI_OPT_FORCE);
    if (preview->error_code != KAFKA_POLICY_VIOLATION) {
        CLI_TRY(cli_check_kafka(c, bytes_of(c->command->verb), preview->error_code,
                                preview->error_message));
    } else if (!i->request.force) {
        cli_note(
            c, "%.*s\n  nothing was moved; --force would move only the replicas that have a place:",
            BYTES_ARG(preview->error_message));
        print_nodes(c, cli_err(c), preview);
        return CLI_REFUSED;
    }
    if (preview->error_message.len > 0) {
        cli_note(c, "warning: %.*s", BYTES_ARG(preview->error_message));
    }
    warn_of_full_disks(c, preview);
    return take_moves(c, i);
}

static int print_plan(struct cli *c, const struct intent *i)
{
    FILE *to = c->format == CLI_TABLE ? cli_out(c) : cli_err(c);

    if (i->plan.count > 0 || c->format != CLI_TABLE) {
        CLI_TRY(moves_print(c, &i->plan, "planned"));
    }
    if (i->plan.count > 0) {
        (void)fprintf(to, "\n%d partition%s would change; to copy: %s\n", i->preview.move_count,
                      i->preview.move_count == 1 ? "" : "s",
                      cli_size(c->arena, i->preview.move_bytes));
    }
    if (i->plan.count < i->preview.move_count) {
        cli_note(c, "only the first %d moves are listed", i->plan.count);
    }
    print_nodes(c, to, &i->preview);
    return CLI_OK;
}

static int run_without_balancer(struct cli *c, const struct intent *i)
{
    const struct alter_balancer_request *rq = &i->request;

    if (rq->action == BALANCER_DRAIN || rq->action == BALANCER_ADD) {
        CLI_TRY(node_cordon(c, rq->node_id, rq->action == BALANCER_DRAIN));
    }
    CLI_TRY(i->plan.count > 0 ? moves_run(c, &i->plan) : CLI_OK);
    return i->preview.error_code == KAFKA_NONE ? CLI_OK : CLI_PARTLY;
}

/* A message without an error names an obstacle that may pass, such as a partition without a leader. The plan omits the moves that it
 * blocks, so only the controller can tell whether a drain or a new replication factor needs them. */
static bool has_no_work(const struct intent *i)
{
    const bool may_be_blocked =
        i->preview.error_message.len > 0 &&
        (i->request.action == BALANCER_DRAIN || i->request.action == BALANCER_SET_FACTOR);

    return i->plan.count == 0 && i->preview.error_code == KAFKA_NONE && !may_be_blocked;
}

int intent_run(struct cli *c, struct intent *i)
{
    const struct alter_balancer_request *rq = &i->request;
    const bool is_reached = has_no_work(i);

    if (is_reached && rq->action != BALANCER_SET_FACTOR) {
        cli_note(c, "no replicas need to move");
    } else if (is_reached && c->format == CLI_TABLE) {
        cli_note(c, "the replication factor is already %d", rq->replication_factor);
    } else if (is_reached && !cli_has(c, CLI_OPT_DRY_RUN)) {
        CLI_TRY(moves_print(c, &i->plan, "moved"));
    }
    if (cli_has(c, CLI_OPT_DRY_RUN)) {
        return print_plan(c, i);
    }
    if (is_reached && rq->action == BALANCER_DRAIN && i->nodes.count == 1 &&
        i->nodes.at[0].id == rq->node_id) {
        return CLI_OK; /* with its only broker cordoned, the cluster could create no topic */
    }
    if (!i->has_balancer) {
        return run_without_balancer(c, i);
    }
    /* Even a goal that is reached changes the cordon, and replaces an earlier intent. */
    return is_reached ? balancer_alter(c, rq, &i->preview) : intent_state_and_watch(c, i);
}

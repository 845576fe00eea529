/* tools/admin/intent_watch.c: states an intent, shows the progress until it ends, and prints what has moved.
 *
 * WHY      The balancer plans again as it works, so the rows compare the metadata before and after instead of repeating the preview.
 * FAILURE  The command keeps waiting while there is no controller or the work is stalled, and prints each new reason.
 */
#include "tools/admin/intent.h"

#include "base/env_linux.h"

enum {
    POLL_INTERVAL_MS = 250,
    POLL_BYTES_MAX = 64 << 20,
    /* An obstacle is printed at most this often, and so is the progress if standard error is not a terminal. */
    POLLS_PER_LINE = 40,
    FIRST_LINE_POLL = 8,
};

#define ERASE_LINE "\r\033[K"

/* ---- waiting ---- */

struct watch {
    enum { WATCH_OPEN, WATCH_REACHED, WATCH_CANCELLED, WATCH_DENIED } state;
    int64_t polls;
    int64_t cancel_count; /* as of the previous response */
    uint64_t reported;    /* hash of the obstacle that was printed last */
};

static struct bytes obstacle_of(const struct describe_balancer_response *d)
{
    struct bytes obstacle = d->state == BALANCER_PAUSED
                                ? BYTES("the balancer is paused until 'weir balancer resume'")
                                : d->obstacle;

    for (int32_t i = 0; i < d->moves.len && obstacle.len == 0; i++) {
        obstacle = d->moves.at[i].obstacle;
    }
    return obstacle;
}

static void poll_balancer(struct cli *c, const struct alter_balancer_request *rq, struct watch *w)
{
    struct describe_balancer_response d;
    const enum err e = balancer_describe(c, &d);
    const bool is_line_due = ++w->polls % POLLS_PER_LINE == FIRST_LINE_POLL;

    (void)fputs(c->terminal_err ? ERASE_LINE : "", stderr);
    if (e == ERR_UNSUPPORTED && client_is_denial(c->refusal)) {
        w->state = WATCH_DENIED;
        return;
    }
    if (e == OK && !balancer_has_intent(&d, rq)) {
        w->state = d.cancel_count == w->cancel_count ? WATCH_REACHED : WATCH_CANCELLED;
        return;
    }
    const struct bytes obstacle =
        e == OK ? obstacle_of(&d) : BYTES("the controller does not respond");

    if ((e == OK ? is_line_due : !env_linux_stop_asked()) && obstacle.len > 0 &&
        bytes_hash(obstacle, 0) != w->reported) {
        w->reported = bytes_hash(obstacle, 0);
        cli_note(c, "waiting: %.*s", BYTES_ARG(obstacle));
    }
    if (e == OK && (c->terminal_err || is_line_due)) {
        const struct bytes progress = balancer_progress_text(c->arena, &d);

        (void)fprintf(stderr, "%.*s%s", BYTES_ARG(progress), c->terminal_err ? " " : "\n");
    }
    w->cancel_count = e == OK ? d.cancel_count : w->cancel_count;
}

static void wait_for_end(struct cli *c, const struct alter_balancer_request *rq, struct watch *w)
{
    struct arena scratch, *arena = c->arena;

    arena_init(&scratch, POLL_BYTES_MAX);
    c->arena = &scratch;
    while (w->state == WATCH_OPEN && client_wait(c->client, POLL_INTERVAL_MS)) {
        arena_reset(&scratch);
        poll_balancer(c, rq, w);
    }
    c->arena = arena;
    arena_deinit(&scratch);
    (void)fputs(c->terminal_err ? ERASE_LINE : "", stderr);
}

/* ---- the result ---- */

/* A broker's metadata can lag behind the controller's. Waits a little until both count the same replicas, unless other moves run. */
static int load_result(struct cli *c, struct cluster_nodes *out)
{
    struct describe_balancer_response d;
    const bool is_quiet = balancer_describe(c, &d) == OK && d.moves_running == 0;
    bool lags;

    client_settled(c->client);
    do {
        CLI_TRY(cluster_nodes_load(c, out));
        lags = false;
        for (int32_t i = 0; is_quiet && i < out->count; i++) {
            const struct describe_balancer_response_node *n = balancer_node(&d, out->at[i].id);

            lags = lags || (n != NULL && n->replicas != out->at[i].replicas);
        }
    } while (lags && client_settle(c->client));
    return CLI_OK;
}

/* True if the replicas have changed, and the request can be the cause. */
static bool is_result_of(const struct alter_balancer_request *rq, const struct move *m)
{
    bool differs = m->from.len != m->to.len;

    for (int32_t i = 0; !differs && i < m->to.len; i++) {
        differs = m->from.at[i] != m->to.at[i];
    }
    return differs && (rq->action != BALANCER_DRAIN || numbers_have(&m->from, rq->node_id)) &&
           (rq->action != BALANCER_SET_FACTOR || balancer_names_topic(rq, m->topic));
}

static int print_result(struct cli *c, struct intent *intent, const struct cluster_nodes *after)
{
    const struct list_partition_reassignments_response_topics running = moves_now(c);
    const struct metadata_response_topics *topics = &intent->nodes.metadata.topics;
    int32_t partition_count = 0;

    /* For a move that was already running, the earlier metadata lists the old and the new replicas together. */
    for (int32_t i = 0; i < intent->plan.count; i++) {
        const struct move *m = &intent->plan.at[i];
        struct metadata_response_partition *p =
            cluster_partition_find(&intent->nodes, m->topic, m->partition);

        if (p != NULL) {
            p->replica_nodes = m->from;
        }
    }
    for (int32_t i = 0; i < topics->len; i++) {
        partition_count += topics->at[i].partitions.len;
    }
    struct move_plan moved = {.at = ARENA_ARRAY(c->arena, struct move, partition_count)};

    for (int32_t i = 0; moved.at != NULL && i < topics->len; i++) {
        for (int32_t k = 0; k < topics->at[i].partitions.len; k++) {
            const struct metadata_response_partition *p = &topics->at[i].partitions.at[k];
            struct move m = {.topic = topics->at[i].name,
                             .partition = p->partition_index,
                             .from = p->replica_nodes};
            const struct metadata_response_partition *now =
                cluster_partition_find(after, m.topic, m.partition);

            m.to = now == NULL ? m.from : now->replica_nodes;
            if (is_result_of(&intent->request, &m) &&
                moves_find(&running, m.topic, m.partition) == NULL) {
                moved.at[moved.count++] = m;
            }
        }
    }
    return moved.at == NULL ? cli_no_memory(c) : moves_print(c, &moved, "moved");
}

int intent_state_and_watch(struct cli *c, struct intent *i)
{
    struct alter_balancer_response rs;
    struct cluster_nodes after;

    CLI_TRY(cli_check(c, env_linux_on_stop(c->env, client_poller(c->client)), "move"));
    CLI_TRY(balancer_alter(c, &i->request, &rs));
    struct watch w = {.cancel_count = rs.cancel_count};

    wait_for_end(c, &i->request, &w);
    if (w.state == WATCH_DENIED) {
        return cli_fail(c, CLI_DENIED,
                        "this user may no longer watch the work, which continues in the cluster");
    }
    if (w.state == WATCH_OPEN) {
        return cli_fail(
            c, CLI_INTERRUPTED,
            "stopped watching; the work continues in the cluster\n"
            "  'weir balancer status' shows its progress, and 'weir balancer cancel' cancels it");
    }
    CLI_TRY(load_result(c, &after));
    CLI_TRY(print_result(c, i, &after));
    return w.state == WATCH_REACHED
               ? CLI_OK
               : cli_fail(c, CLI_REFUSED,
                          "the work was cancelled or replaced before it had finished");
}

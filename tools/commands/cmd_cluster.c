/* tools/commands/cmd_cluster.c: `weir cluster status` shows the nodes, `weir cluster health` what is wrong and what to do.
 *
 * FORMAT   health ends with 7 when something is wrong. Its checks: controller, node, disk, voter, leader, min_isr,
 *          replica.
 * FAILURE  What a cluster does not tell (Apache Kafka before 4.0) is not judged.
 */
#include "tools/cli/cli_internal.h"

#include "tools/admin/min_isr.h"
#include "tools/admin/move_progress.h"
#include "tools/admin/moves.h"
#include "tools/admin/nodes.h"
#include "tools/cli/cli_position.h"
#include "tools/cli/findings.h"

#include <stdio.h>

enum { TOLD_MAX = 5, FREE_PERCENT_MIN = 5, PERCENT = 100, SILENT_MS = 10 * 1000 };
/* Less than the controller waits before it replaces the replica of a lost disk. */
enum { LOST_REPLICA_MS = 2000 };

static void cell_known(struct cli_table *t, int64_t number)
{
    if (number < 0) {
        cli_cell_none(t);
    } else {
        cli_cell_number(t, number);
    }
}

/* ---- status ---- */

static const char *role_of(const struct cluster_nodes *n, int32_t node)
{
    if (n->decides && node == (n->has_quorum ? n->quorum.leader_id : n->metadata.controller_id)) {
        return "controller";
    }
    for (int32_t i = 0; n->has_quorum && i < n->quorum.current_voters.len; i++) {
        if (n->quorum.current_voters.at[i].replica_id == node) {
            return "voter";
        }
    }
    return n->has_quorum ? "observer" : NULL;
}

/* All that moves, in one line. */
static void print_moves(struct cli *c, const struct metadata_response *m)
{
    struct list_partition_reassignments_response_topics now = moves_now(c);
    struct moves_progress p = moves_progress(c, m, &now);
    int64_t before = 0, copied = 0, all = 0;
    char left[DURATION_TEXT_BYTES] = "";

    for (int32_t i = 0; i < p.count; i++) {
        before += p.at[i].before;
        copied += p.at[i].copied;
        all += p.at[i].all;
    }
    int64_t left_ms = move_left_ms(&p, before, copied, all);
    if (left_ms >= 0) {
        duration_text(left_ms, left);
    }
    if (p.count > 0 && all == 0) {
        (void)printf("%d partition%s on the way to other nodes\n", p.count,
                     p.count == 1 ? "" : "s");
    } else if (p.count > 0) {
        (void)printf("%d partition%s on the way to other nodes: %" PRId64 " %% copied%s%s%s\n",
                     p.count, p.count == 1 ? "" : "s", move_percent(copied, all),
                     left_ms < 0 ? "" : ", ", left, left_ms < 0 ? "" : " left");
    }
}

int command_cluster_status(struct cli *c)
{
    static const char *const states[] = {"up", "no answer", "away"};
    static const struct cli_column columns[] = {
        {"NODE", "node", CLI_NUMBER},         {"ADDRESS", "address", CLI_TEXT},
        {"RACK", "rack", CLI_TEXT},           {"STATE", "state", CLI_TEXT},
        {"ROLE", "role", CLI_TEXT},           {"LEADS", "leads", CLI_NUMBER},
        {"REPLICAS", "replicas", CLI_NUMBER}, {"BEHIND", "behind", CLI_NUMBER},
        {"SIZE", "bytes", CLI_SIZE},          {"DISK-FREE", "disk_free", CLI_SIZE}};
    struct cluster_nodes n;
    int exit = cluster_nodes_load(c, &n);

    if (exit != CLI_OK) {
        return exit;
    }
    if (c->format == CLI_TABLE) {
        (void)printf("cluster %.*s\n", BYTES_ARG(n.metadata.cluster_id));
        print_moves(c, &n.metadata);
    }
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    for (int32_t i = 0; i < n.count; i++) {
        const struct cluster_node *at = &n.at[i];
        const char *role = role_of(&n, at->id);
        cli_cell_number(t, at->id);
        cli_cell(t, arena_format(c->arena, "%.*s:%d", BYTES_ARG(at->host), at->port));
        cli_cell(t, at->rack);
        cli_cell(t, bytes_of(states[at->state]));
        cli_cell(t, role == NULL ? BYTES_NULL : bytes_of(role));
        cli_cell_number(t, at->leads);
        cli_cell_number(t, at->replicas);
        cli_cell_number(t, at->behind);
        cell_known(t, at->bytes);
        cell_known(t, at->disk_free);
    }
    return cli_table_end(t);
}

/* ---- health: nodes ---- */

static void check_controller(struct findings *f, const struct cluster_nodes *n)
{
    if (!n->decides) {
        finding_add(f, &(struct finding){
                           .check = "controller",
                           .wrong = true,
                           .what = BYTES("the cluster has no controller: topics and settings "
                                         "cannot change, and no node takes over from another"),
                           .advice = BYTES("start the nodes that are missing: more than half of "
                                           "those that vote must be up")});
    }
}

static void check_node(struct findings *f, const struct cluster_node *n)
{
    struct arena *arena = f->cli->arena;
    struct finding one = {.check = "node", .wrong = true, .since_ms = n->heard_ms};

    if (n->state == NODE_AWAY) {
        one.what =
            arena_format(arena, "node %d at %.*s:%d is away", n->id, BYTES_ARG(n->host), n->port);
        one.advice =
            n->replicas > 0
                ? BYTES("start it; the end of its log says why it stopped")
                : arena_format(arena, "start it, or forget it: 'weir cluster remove %d'", n->id);
        finding_add(f, &one);
    } else if (n->state == NODE_SILENT) {
        one.what = arena_format(arena, "node %d does not answer from here: %s", n->id, n->why);
        one.advice = BYTES(
            "start it; if it runs, 'weir doctor' finds what is wrong with its "
            "address");
        finding_add(f, &one);
    }
    if (n->disk > 0 && n->disk_free < n->disk / PERCENT * FREE_PERCENT_MIN) {
        finding_add(f, &(struct finding){
                           .check = "disk",
                           .wrong = true,
                           .what = arena_format(
                               arena, "node %d has %" PRId64 " of %" PRId64 " MiB of its disk left",
                               n->id, n->disk_free >> 20, n->disk >> 20),
                           .advice = BYTES("keep records for less time (weir topic alter TOPIC "
                                           "-c retention.ms=1d), or give it a larger disk")});
    }
}

/* Only what check_node() does not tell: a voter that is no broker, and a node with a new disk, which serves clients a moment
 * before it votes again. One more lost disk in that time costs the majority. */
static void check_voter(struct findings *f, const struct cluster_node *node,
                        const struct describe_quorum_response_replica_state *v, int64_t now_ms)
{
    struct arena *arena = f->cli->arena;
    struct finding one = {.check = "voter", .wrong = true, .since_ms = v->last_fetch_timestamp};

    if (node == NULL && v->last_fetch_timestamp < now_ms - SILENT_MS) {
        one.what = arena_format(arena, "node %d votes on changes of the cluster, and is away",
                                v->replica_id);
        one.advice = BYTES("start it: with too few voters left nothing can change");
        finding_add(f, &one);
    } else if (node != NULL && node->state == NODE_UP &&
               v->last_fetch_timestamp < now_ms - LOST_REPLICA_MS) {
        one.what = arena_format(arena, "node %d is up, but does not vote on changes of the cluster",
                                v->replica_id);
        one.advice = BYTES(
            "with a new disk it does in some seconds: stop no other node before. Else see its log");
        finding_add(f, &one);
    }
}

/* Of the metadata log. */
static void check_voters(struct findings *f, const struct cluster_nodes *n)
{
    const struct describe_quorum_response_replica_states *voters = &n->quorum.current_voters;
    int32_t count = n->has_quorum ? voters->len : 0;
    int64_t now_ms = 0; /* the newest is the leader's own: its clock, not this machine's */

    for (int32_t i = 0; i < count; i++) {
        now_ms = MAX(now_ms, voters->at[i].last_fetch_timestamp);
    }
    for (int32_t i = 0; i < count; i++) {
        check_voter(f, cluster_node_find(n, voters->at[i].replica_id), &voters->at[i], now_ms);
    }
}

/* ---- health: partitions ---- */

/* Partitions with the same trouble. */
struct trouble {
    int32_t count;
    struct bytes names; /* of the first */
};

static void add_trouble(struct cli *c, struct trouble *to, struct bytes topic, int32_t partition)
{
    if (to->count++ < TOLD_MAX) {
        to->names = arena_format(c->arena, "%.*s%s%.*s[%d]", BYTES_ARG(to->names),
                                 to->count == 1 ? "" : ", ", BYTES_ARG(topic), partition);
    }
}

static void tell_trouble(struct findings *f, const struct trouble *t, const char *check,
                         const char *what, const char *advice)
{
    if (t->count > 0) {
        finding_add(f, &(struct finding){.check = check,
                                         .wrong = true,
                                         .what = arena_format(
                                             f->cli->arena, "%d partition%s %s: %.*s%s", t->count,
                                             t->count == 1 ? "" : "s", what, BYTES_ARG(t->names),
                                             t->count > TOLD_MAX ? " ..." : ""),
                                         .advice = bytes_of(advice)});
    }
}

static void check_partitions(struct findings *f, const struct cluster_nodes *n)
{
    struct trouble leaderless = {0}, refusing = {0}, behind = {0};
    struct min_isr minimums = min_isr_ask(f->cli, &n->metadata.topics, true);

    for (int32_t i = 0; i < n->metadata.topics.len; i++) {
        const struct metadata_response_topic *t = &n->metadata.topics.at[i];
        int64_t minimum = min_isr_of(&minimums, t->name);
        for (int32_t k = 0; k < t->partitions.len; k++) {
            const struct metadata_response_partition *p = &t->partitions.at[k];
            if (p->leader_id < 0) {
                add_trouble(f->cli, &leaderless, t->name, p->partition_index);
            } else if (p->isr_nodes.len < minimum) {
                add_trouble(f->cli, &refusing, t->name, p->partition_index);
            } else if (p->isr_nodes.len < p->replica_nodes.len) {
                add_trouble(f->cli, &behind, t->name, p->partition_index);
            }
        }
    }
    tell_trouble(f, &leaderless, "leader", "cannot be read or written, having no leader",
                 "start the nodes that are missing; 'weir partition list --unhealthy' shows all");
    tell_trouble(f, &refusing, "min_isr",
                 "refuse producers with acks=all, having fewer replicas in sync than "
                 "min.insync.replicas",
                 "start the nodes that are missing; 'weir partition list --unhealthy' shows all");
    tell_trouble(f, &behind, "replica", "have replicas that are not in sync",
                 "they catch up by themselves when their nodes are up");
}

int command_cluster_health(struct cli *c)
{
    struct cluster_nodes n;
    struct findings f;
    int exit = cluster_nodes_load(c, &n);

    if (exit != CLI_OK) {
        return exit;
    }
    findings_begin(c, &f);
    check_controller(&f, &n);
    for (int32_t i = 0; i < n.count; i++) {
        check_node(&f, &n.at[i]);
    }
    check_voters(&f, &n);
    check_partitions(&f, &n);
    if (f.wrong == 0 && f.table == NULL) {
        (void)printf("healthy: %d node%s, %d topic%s\n", n.count, n.count == 1 ? "" : "s",
                     n.metadata.topics.len, n.metadata.topics.len == 1 ? "" : "s");
    }
    return findings_end(&f);
}

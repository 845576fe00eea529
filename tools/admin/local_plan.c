/* tools/admin/local_plan.c: builds the planner's snapshot from Kafka's requests, and converts its plan.
 *
 * RUNNING  Metadata lists the old and the new replicas of a moving partition together, which must not be taken for its replication
 *          factor. So the running moves are listed both before and after the metadata is read. If the metadata lags even
 *          more, the controller refuses the move (move.keeps_factor).
 * DOWN     No node counts as lost: only the node that is being drained gives up its replicas.
 */
#include "tools/admin/local_plan.h"

#include "base/sort.h"
#include "broker/placement/planner.h"
#include "broker/replica/replica_id.h"
#include "tools/admin/cluster_sizes.h"
#include "tools/admin/cordon.h"
#include "tools/admin/hidden_topics.h"

#include <stdlib.h>

enum {
    DISK_LIMIT_PERCENT = 80,
    METADATA_LAG_MS = 500, /* for a broker to learn that a move has finished */
};

#define UNREPORTED_DISK_BYTES (INT64_C(1) << 46)

struct snapshot {
    struct cli *cli;
    const struct alter_balancer_request *request;
    struct cluster_nodes cluster;
    struct list_partition_reassignments_response_topics moves_before, moves_after;
    struct planner_node nodes[REPLICA_COUNT_MAX];
    struct planner_input
        input; /* its topics and partitions have the same indexes as in cluster.metadata */
    int32_t partition_count;
};

/* ---- the snapshot ---- */

/* Does nothing if the snapshot has the node. Kafka before 4.0 names a broker that is down only in the lists of replicas. */
static int add_node(struct snapshot *s, int32_t id)
{
    for (int32_t i = 0; i < s->input.node_count; i++) {
        if (s->nodes[i].id == id) {
            return CLI_OK;
        }
    }
    if (s->input.node_count == REPLICA_COUNT_MAX) {
        return cli_fail(s->cli, CLI_REFUSED,
                        "cannot plan for more than %d brokers; use 'weir partition move'",
                        REPLICA_COUNT_MAX);
    }
    const struct cluster_node *n = cluster_node_find(&s->cluster, id);
    const bool is_up = n != NULL && n->state == NODE_UP, is_named = id == s->request->node_id;
    struct planner_node *to = &s->nodes[s->input.node_count++];

    *to = (struct planner_node){.id = id,
                                .rack = n == NULL ? BYTES_NULL : n->rack,
                                .state = is_up ? PLANNER_NODE_UP : PLANNER_NODE_DOWN,
                                .leaving = is_named && s->request->action == BALANCER_DRAIN,
                                .joining = is_named && s->request->action == BALANCER_ADD,
                                .cordoned = is_up && !is_named && node_is_cordoned(s->cli, id),
                                .capacity = is_up ? n->disk : PLANNER_UNKNOWN,
                                .free = is_up ? n->disk_free : PLANNER_UNKNOWN};
    if (is_up && n->disk < 0 && !to->leaving) {
        cli_note(s->cli, "warning: node %d does not report its free space, so check it yourself",
                 id);
    }
    return CLI_OK;
}

/* The planner avoids disks of unknown size. If no node reports one, as in Kafka before 3.3, all count as equal and large enough. */
static void assume_disks(struct snapshot *s)
{
    for (int32_t i = 0; i < s->input.node_count; i++) {
        if (s->nodes[i].capacity > 0) {
            return;
        }
    }
    for (int32_t i = 0; i < s->input.node_count; i++) {
        s->nodes[i].capacity = s->nodes[i].free = UNREPORTED_DISK_BYTES;
    }
}

static int add_partition(struct snapshot *s, struct bytes topic,
                         const struct metadata_response_partition *p, struct planner_partition *out)
{
    const struct list_partition_reassignments_response_partition *move =
        moves_find(&s->moves_after, topic, p->partition_index);
    struct int32_array target = p->replica_nodes, previous = {0};

    move = move != NULL ? move : moves_find(&s->moves_before, topic, p->partition_index);
    if (move != NULL) {
        target = numbers_without(s->cli->arena, &move->replicas, &move->removing_replicas);
        previous = numbers_without(s->cli->arena, &move->replicas, &move->adding_replicas);
    }
    *out = (struct planner_partition){.replicas = target.at,
                                      .replica_count = target.len,
                                      .wanted = balancer_names_topic(s->request, topic)
                                                    ? s->request->replication_factor
                                                    : target.len,
                                      .previous = previous.at,
                                      .previous_count = previous.len,
                                      .leader = MAX(p->leader_id, (int32_t)PLANNER_NO_NODE),
                                      .bytes = PLANNER_UNKNOWN};
    if (target.len < 1 || target.len > PARTITION_REPLICA_COUNT_MAX ||
        previous.len > PARTITION_REPLICA_COUNT_MAX || out->wanted > PARTITION_REPLICA_COUNT_MAX) {
        return cli_fail(s->cli, CLI_REFUSED,
                        "%.*s: can plan only for 1 to %d replicas; use 'weir partition move'",
                        BYTES_ARG(topic), PARTITION_REPLICA_COUNT_MAX);
    }
    for (int32_t i = 0; i < target.len; i++) {
        CLI_TRY(add_node(s, target.at[i]));
        out->lagging |= (uint16_t)(numbers_have(&p->isr_nodes, target.at[i]) ? 0 : 1U << i);
    }
    return CLI_OK;
}

static int add_topic(struct snapshot *s, const struct metadata_response_topic *t,
                     const struct cluster_sizes *sizes, struct planner_topic *out)
{
    struct planner_partition *partitions =
        ARENA_ARRAY(s->cli->arena, struct planner_partition, t->partitions.len);

    if (partitions == NULL) {
        return cli_no_memory(s->cli);
    }
    for (int32_t i = 0; i < t->partitions.len; i++) {
        CLI_TRY(add_partition(s, t->name, &t->partitions.at[i], &partitions[i]));
    }
    for (int32_t i = LOWER_BOUND(k, sizes->count, bytes_compare(sizes->at[k].topic, t->name) < 0);
         i < sizes->count && bytes_equal(sizes->at[i].topic, t->name); i++) {
        const struct metadata_response_partition *p =
            cluster_partition_find(&s->cluster, t->name, sizes->at[i].partition);

        if (p != NULL && cluster_topic_find(&s->cluster, t->name) == t) {
            int64_t *largest = &partitions[p - t->partitions.at].bytes;

            *largest = MAX(*largest, sizes->at[i].bytes);
        }
    }
    *out = (struct planner_topic){.partitions = partitions,
                                  .partition_count = t->partitions.len,
                                  .may_shrink = t->is_internal};
    s->partition_count += t->partitions.len;
    return CLI_OK;
}

/* Leaves out the brokers that do not respond, at the first of which cluster_sizes() would stop. */
static struct cluster_sizes load_sizes(struct cli *c, struct cluster_nodes *n)
{
    struct metadata_response_brokers *brokers = &n->metadata.brokers;

    for (int32_t i = brokers->len - 1; i >= 0; i--) {
        const struct cluster_node *node = cluster_node_find(n, brokers->at[i].node_id);

        if (node == NULL || node->state != NODE_UP) {
            brokers->at[i] = brokers->at[--brokers->len];
        }
    }
    return cluster_sizes(c, &n->metadata);
}

static int take_snapshot(struct cli *c, struct snapshot *s)
{
    const struct metadata_response *m = &s->cluster.metadata;

    CLI_TRY(cli_check(c, moves_list(c, &s->moves_before), "cannot list reassignments"));
    (void)client_wait(c->client, METADATA_LAG_MS);
    CLI_TRY(cluster_nodes_load(c, &s->cluster));
    CLI_TRY(cli_check(c, moves_list(c, &s->moves_after), "cannot list reassignments"));
    const struct cluster_sizes sizes = load_sizes(c, &s->cluster);
    struct planner_topic *topics = ARENA_ARRAY(c->arena, struct planner_topic, m->topics.len);

    if (topics == NULL) {
        return cli_no_memory(c);
    }
    for (int32_t i = 0; i < s->cluster.count; i++) {
        CLI_TRY(add_node(s, s->cluster.at[i].id));
    }
    for (int32_t i = 0; i < m->topics.len; i++) {
        CLI_TRY(add_topic(s, &m->topics.at[i], &sizes, &topics[i]));
    }
    assume_disks(s);
    qsort(s->nodes, (size_t)s->input.node_count, sizeof(s->nodes[0]), sort_compare_i32);
    s->input.nodes = s->nodes;
    s->input.topics = topics;
    s->input.topic_count = m->topics.len;
    return CLI_OK;
}

/* ---- the response ---- */

static struct int32_array copy_of(struct arena *arena, const int32_t *ids, int32_t count)
{
    struct int32_array out = int32_array_new(arena, count);

    for (int32_t i = 0; i < out.len; i++) {
        out.at[i] = ids[i];
    }
    return out;
}

/* Adds the planned move. If that is NULL, adds the partition's running move if the goal depends on it. */
static void add_move(const struct snapshot *s, int32_t topic, int32_t partition,
                     const struct planner_move *planned, struct alter_balancer_response *out)
{
    const struct metadata_response_topic *t = &s->cluster.metadata.topics.at[topic];
    const struct planner_partition *p = &s->input.topics[topic].partitions[partition];
    struct arena *arena = s->cli->arena;
    struct alter_balancer_response_move m = {.topic = t->name,
                                             .partition =
                                                 t->partitions.at[partition].partition_index,
                                             .from = copy_of(arena, p->previous, p->previous_count),
                                             .to = copy_of(arena, p->replicas, p->replica_count),
                                             .reason = BYTES("it is already moving")};

    if (planned != NULL) {
        m.from = m.from.len > 0 ? m.from : m.to;
        m.to = copy_of(arena, planned->replicas, planned->replica_count);
        m.reason = planner_reason_text(planned->reason, planned->node, arena);
    } else if (m.from.len == 0 ||
               (s->input.scope != PLANNER_BALANCE && !numbers_have(&m.from, s->request->node_id))) {
        return;
    }
    out->move_bytes += MAX(p->bytes, 0) * numbers_without(arena, &m.to, &m.from).len;
    out->moves.at[out->move_count++] = m;
}

static int by_partition(const void *a, const void *b)
{
    const struct planner_move *x = a, *y = b;

    return x->topic != y->topic ? COMPARE(x->topic, y->topic) : COMPARE(x->partition, y->partition);
}

static void add_moves(const struct snapshot *s, struct planner_plan *plan,
                      struct alter_balancer_response *out)
{
    int32_t next = 0;

    if (plan->move_count > 0) {
        qsort(plan->moves, (size_t)plan->move_count, sizeof(*plan->moves), by_partition);
    }
    for (int32_t t = 0; t < s->input.topic_count; t++) {
        for (int32_t p = 0; p < s->input.topics[t].partition_count; p++) {
            bool is_planned = next < plan->move_count && plan->moves[next].topic == t &&
                              plan->moves[next].partition == p;

            add_move(s, t, p, is_planned ? &plan->moves[next++] : NULL, out);
        }
    }
    out->moves.len = out->move_count;
}

int local_plan(struct cli *c, const struct alter_balancer_request *rq,
               struct alter_balancer_response *out)
{
    const bool balances = rq->action == BALANCER_ADD || rq->action == BALANCER_BALANCE;
    struct snapshot s = {.cli = c,
                         .request = rq,
                         .input = {.scope = balances ? PLANNER_BALANCE : PLANNER_REPAIR,
                                   .only_to_joining = rq->action == BALANCER_ADD,
                                   .disk_limit_percent = DISK_LIMIT_PERCENT}};
    struct planner_plan plan;

    CLI_TRY(take_snapshot(c, &s));
    CLI_TRY(rq->action == BALANCER_DRAIN ? hidden_topics_refuse(c, &s.cluster) : CLI_OK);
    *out = (struct alter_balancer_response){
        .moves = alter_balancer_response_moves_new(c->arena, s.partition_count),
        .nodes = alter_balancer_response_nodes_new(c->arena, s.input.node_count)};
    if (out->moves.len < s.partition_count || !planner_plan(&s.input, c->arena, &plan)) {
        return cli_no_memory(c);
    }
    add_moves(&s, &plan, out);
    for (int32_t i = 0; i < out->nodes.len; i++) {
        out->nodes.at[i] = (struct alter_balancer_response_node){
            .node_id = s.nodes[i].id,
            .replicas_before = plan.before[i].replicas,
            .replicas_after = plan.after[i].replicas,
            .bytes_before = plan.before[i].bytes,
            .bytes_after = plan.after[i].bytes,
            .disk_bytes = s.nodes[i].capacity == UNREPORTED_DISK_BYTES ? -1 : s.nodes[i].capacity,
            .disk_free_bytes = s.nodes[i].free};
    }
    for (int32_t i = 0; i < plan.refusal_count; i++) {
        const struct bytes text = planner_refusal_text(&plan.refusals[i], c->arena);

        if (balances || out->error_code != KAFKA_NONE) {
            cli_note(c, "warning: %.*s", BYTES_ARG(text));
        } else {
            out->error_code = KAFKA_POLICY_VIOLATION;
            out->error_message = text;
        }
    }
    return CLI_OK;
}

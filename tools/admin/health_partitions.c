/* tools/admin/health_partitions.c: checks of leaders and in-sync replicas.
 *
 * WHY      The right advice depends on which of a partition's replicas are on running nodes, so problems are grouped accordingly.
 */
#include "tools/admin/health.h"

#include "broker/placement/planner.h"
#include "tools/admin/cluster_sizes.h"
#include "tools/admin/cordon.h"
#include "tools/admin/min_isr.h"

enum { NAMED_MAX = 5, FAULT_TOLERANT_REPLICAS = 3, PERCENT = 100 };

void health_problem_add(struct arena *arena, struct health_problem *p, struct bytes topic,
                        int32_t partition)
{
    if (p->count++ < NAMED_MAX) {
        p->names = arena_format(arena, "%.*s%s%.*s[%d]", BYTES_ARG(p->names),
                                p->count == 1 ? "" : ", ", BYTES_ARG(topic), partition);
    }
}

void health_problem_report(struct findings *f, const struct health_problem *p, struct finding as)
{
    if (p->count > 0) {
        as.wrong = true;
        as.what = arena_format(f->cli->arena, "%.*s: %d partition%s (%.*s%s)", BYTES_ARG(as.what),
                               p->count, p->count == 1 ? "" : "s", BYTES_ARG(p->names),
                               p->count > NAMED_MAX ? ", ..." : "");
        finding_add(f, &as);
    }
}

enum condition {
    ALL_LOST,
    MAJORITY_LOST,
    DISKS_OFFLINE,
    NOT_ELECTED,
    BELOW_MINIMUM,
    REPLICA_DOWN,
    CATCHING_UP,
    MOVING,
    NO_SPARE,
    WELL
};

static const struct {
    const char *check, *what, *advice;
} conditions[WELL] = {
    [ALL_LOST] = {"leader", "offline, because no node with a replica is up",
                  "start the missing nodes; no other node has this data"},
    [MAJORITY_LOST] =
        {"leader", "offline, because too few replicas are up to elect a leader",
         "start the missing nodes. If their disks are lost, 'weir partition recover' makes a "
         "surviving replica the leader; it needs a controller, and first shows what may be lost"},
    [DISKS_OFFLINE] = {"leader", "offline, because their replicas are on offline disks",
                       "bring the disks back, and restart their nodes; 'weir disk list' shows "
                       "them. Do not erase them, because they may have the only copy. If they are "
                       "lost, see 'weir partition recover --dry-run'"},
    [NOT_ELECTED] =
        {"leader", "offline, although a majority of the replicas' nodes is up",
         "an election takes about a second, but after a restore it needs all replicas: start the "
         "missing nodes. Otherwise, check the nodes' disks and network; "
         "'weir partition recover --dry-run' shows whether replicas have lost their data"},
    [BELOW_MINIMUM] =
        {"min_isr",
         "acks=all is refused, because fewer than min.insync.replicas replicas are in sync",
         "start the missing nodes, or lower min.insync.replicas; 'weir partition list --unhealthy' "
         "lists the partitions"},
    [REPLICA_DOWN] =
        {"replica", "replicas are out of sync, because their nodes are down",
         "start the missing nodes; the other nodes cannot take over all of their replicas"},
    [CATCHING_UP] =
        {"replica", "replicas are catching up",
         "do not stop a node until they are in sync. If that takes long, see the logs of the nodes "
         "that 'weir cluster status' shows as behind"},
    [MOVING] = {"replica", "new replicas of a reassignment are catching up",
                "wait until they are in sync; 'weir cluster status' shows the time left"},
    [NO_SPARE] = {"spare",
                  "acks=all is refused as soon as one node stops, because min.insync.replicas "
                  "requires every replica",
                  "add a replica, or lower the setting with 'weir topic alter TOPIC -c "
                  "min.insync.replicas=2'. If it is intended, add --skip spare"},
};

static int32_t replicas_up(const struct cluster_nodes *n,
                           const struct metadata_response_partition *p)
{
    int32_t up = 0;

    for (int32_t i = 0; i < p->replica_nodes.len; i++) {
        const struct cluster_node *node = cluster_node_find(n, p->replica_nodes.at[i]);

        up += node != NULL && node->state == NODE_UP;
    }
    return up;
}

/* Whether a drain could succeed. Moving every replica of a node needs a controller, leaders, and enough other nodes. */
static bool can_drain(struct cli *c, const struct cluster_nodes *n)
{
    int32_t takers = 0;
    bool can = n->has_controller;

    for (int32_t i = 0; i < n->count; i++) {
        takers += n->at[i].state == NODE_UP && !node_is_cordoned(c, n->at[i].id);
    }
    for (int32_t i = 0; i < n->metadata.topics.len && can; i++) {
        const struct metadata_response_topic *t = &n->metadata.topics.at[i];

        for (int32_t k = 0; k < t->partitions.len && can; k++) {
            const struct metadata_response_partition *p = &t->partitions.at[k];

            can = replicas_up(n, p) == p->replica_nodes.len ||
                  (p->leader_id >= 0 && p->replica_nodes.len <= takers);
        }
    }
    return can;
}

/* False if the replicas of the nodes that are down are known to exceed the room on the others. */
static bool may_fit(struct cli *c, const struct cluster_nodes *n)
{
    int64_t room = 0;

    for (int32_t i = 0; i < n->count; i++) {
        const struct cluster_node *node = &n->at[i];

        if (node->state != NODE_AWAY && node->disk < 0) {
            return true;
        }
        room +=
            MAX(node->disk_free - node->disk / PERCENT * (PERCENT - PLANNER_REPAIR_LIMIT_PERCENT),
                node->disk_free / PERCENT);
    }
    const struct cluster_sizes sizes = cluster_sizes(c, &n->metadata);

    /* A missing replica counts with the mean size of its partition's other replicas. */
    for (int32_t i = 0; i < sizes.count; i++) {
        const struct metadata_response_partition *p =
            cluster_partition_find(n, sizes.at[i].topic, sizes.at[i].partition);
        const int32_t up = p == NULL ? 0 : replicas_up(n, p);

        room -= up == 0 ? 0 : sizes.at[i].bytes / up * (p->replica_nodes.len - up);
    }
    return room >= 0;
}

static struct bytes advice_for(struct cli *c, const struct cluster_nodes *n, enum condition is)
{
    return is == REPLICA_DOWN && can_drain(c, n) && may_fit(c, n)
               ? BYTES(
                     "start the missing nodes, or move their "
                     "replicas with 'weir cluster drain NODE'")
               : bytes_of(conditions[is].advice);
}

static bool
has_old_replicas_in_sync(const struct metadata_response_partition *p,
                         const struct list_partition_reassignments_response_partition *move)
{
    for (int32_t i = 0; i < p->replica_nodes.len; i++) {
        if (!numbers_have(&p->isr_nodes, p->replica_nodes.at[i]) &&
            !numbers_have(&move->adding_replicas, p->replica_nodes.at[i])) {
            return false;
        }
    }
    return true;
}

static int32_t replicas_on_offline_disks(const struct cluster_nodes *n,
                                         const struct metadata_response_partition *p)
{
    int32_t count = 0;

    for (int32_t i = 0; i < p->offline_replicas.len; i++) {
        const struct cluster_node *node = cluster_node_find(n, p->offline_replicas.at[i]);

        count += node != NULL && (node->misses_replicas || disks_offline_count(&node->disks) > 0);
    }
    return count;
}

/* Counts the new replicas that are up. They may have no vote yet, while one that is down may have one. */
static int32_t new_replicas_up(const struct cluster_nodes *n,
                               const struct list_partition_reassignments_response_partition *move)
{
    return move == NULL ? 0
                        : replicas_up(n, &(struct metadata_response_partition){
                                             .replica_nodes = move->adding_replicas});
}

/* The smaller of the replication factors before and after the reassignment. It limits min.insync.replicas. */
static int32_t smaller_factor(const struct metadata_response_partition *p,
                              const struct list_partition_reassignments_response_partition *move)
{
    return move == NULL
               ? p->replica_nodes.len
               : move->replicas.len - MAX(move->adding_replicas.len, move->removing_replicas.len);
}

/* `move` is the partition's running reassignment, or NULL. */
static enum condition
condition_of(const struct cluster_nodes *n, const struct metadata_response_partition *p,
             int64_t minimum, const struct list_partition_reassignments_response_partition *move)
{
    int32_t count = p->replica_nodes.len, up = replicas_up(n, p);

    if (p->leader_id < 0 && up * 2 > count && replicas_on_offline_disks(n, p) > 0) {
        return DISKS_OFFLINE;
    }
    if (p->leader_id < 0) {
        const int32_t learners = up < count ? new_replicas_up(n, move) : 0;

        return up == 0                                   ? ALL_LOST
               : (up - learners) * 2 <= count - learners ? MAJORITY_LOST
                                                         : NOT_ELECTED;
    }
    if (p->isr_nodes.len < MIN(minimum, smaller_factor(p, move))) {
        return BELOW_MINIMUM;
    }
    if (p->isr_nodes.len < count) {
        return up < count                                          ? REPLICA_DOWN
               : move != NULL && has_old_replicas_in_sync(p, move) ? MOVING
                                                                   : CATCHING_UP;
    }
    return count >= FAULT_TOLERANT_REPLICAS && minimum >= count ? NO_SPARE : WELL;
}

void health_check_partitions(struct findings *f, const struct cluster_nodes *n,
                             const struct health_moves *moves)
{
    struct health_problem found[WELL] = {0};
    struct min_isr minimums =
        min_isr_load(f->cli, &n->metadata.topics, n->count < FAULT_TOLERANT_REPLICAS);

    for (int32_t i = 0; i < n->metadata.topics.len; i++) {
        const struct metadata_response_topic *t = &n->metadata.topics.at[i];
        int64_t minimum = min_isr_of(&minimums, t->name);

        for (int32_t k = 0; k < t->partitions.len; k++) {
            enum condition is = condition_of(
                n, &t->partitions.at[k], minimum,
                moves_find(&moves->running, t->name, t->partitions.at[k].partition_index));

            if (is != WELL &&
                !(is == CATCHING_UP &&
                  health_is_inconsistent(n, t->name, t->partitions.at[k].partition_index))) {
                health_problem_add(f->cli->arena, &found[is], t->name,
                                   t->partitions.at[k].partition_index);
            }
        }
    }
    for (size_t i = 0; i < COUNT_OF(found); i++) {
        if (found[i].count == 0) {
            continue;
        }
        health_problem_report(f, &found[i],
                              (struct finding){.check = conditions[i].check,
                                               .what = bytes_of(conditions[i].what),
                                               .advice = advice_for(f->cli, n, (enum condition)i)});
    }
}

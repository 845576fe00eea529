/* tests/sim/takeover_stage.c: looks into the replicas of a cluster stage, and switches its machines off and on.
 *
 * WHY      Whether a replica is a voter again cannot be seen from outside at the moment when it happens.
 */
#include "tests/sim/takeover_stage.h"

#include "broker/partition/partition.h"

enum { LEADERLESS_US = 12 * 1000 * 1000 };

struct awaited {
    struct cluster_stage *stage;
    int32_t value;
};

static const struct image_topic *topic_of(const struct cluster_stage *s, int broker)
{
    struct node *n = s->brokers[broker].node;

    return n == NULL ? NULL : image_topic_by_name(node_core(n, 0)->image, BYTES(NODE_TOPIC));
}

const struct raft_group *takeover_group(const struct cluster_stage *s, int broker,
                                        int32_t partition)
{
    const struct image_topic *topic = topic_of(s, broker);
    struct node *n = s->brokers[broker].node;

    if (topic == NULL) {
        return NULL;
    }
    const struct partition *p = partition_find(
        node_core(n, core_of_partition(n, &topic->id, partition)), &topic->id, partition);
    return p == NULL ? NULL : p->replica.group;
}

int takeover_leader(const struct cluster_stage *s, int32_t partition)
{
    int leader = -1;
    uint32_t term = 0;

    for (int i = 0; i < s->count; i++) {
        const struct raft_group *g = takeover_group(s, i, partition);

        if (g != NULL && g->serving && g->term > term) {
            leader = i;
            term = g->term;
        }
    }
    return leader;
}

static bool knows_all_vote(const struct raft_group *g, int replicas, uint32_t term)
{
    struct raft_configuration c;
    bool settled = false;
    int voters = 0;

    if (g == NULL || g->raft == NULL || g->damaged) {
        return false;
    }
    raft_group_members(g, &c, &settled);
    for (uint32_t i = 0; i < c.count; i++) {
        voters += c.members[i].roles == RAFT_VOTER;
    }
    return settled && voters == replicas && plog_bound_last(g->log).term == (int32_t)term;
}

static bool is_whole(void *stage)
{
    const struct cluster_stage *s = stage;

    cluster_stage_check_clients(s);
    for (int32_t p = 0; p < NODE_TOPIC_PARTITIONS; p++) {
        int leader = takeover_leader(s, p), whole = 0;

        for (int i = 0; leader >= 0 && i < s->count; i++) {
            whole += knows_all_vote(takeover_group(s, i, p), s->replicas,
                                    takeover_group(s, leader, p)->term);
        }
        if (whole != s->replicas) {
            return false;
        }
    }
    return cluster_stage_is_settled(stage);
}

int takeover_wait_whole(struct cluster_stage *s, int followers[CLUSTER_BROKERS_MAX])
{
    int count = 0;

    SCENARIO_CHECK(cluster_stage_wait(s, is_whole, TAKEOVER_PATIENCE_US),
                   "not all replicas become voters");
    int leader = takeover_leader(s, 0);
    for (int i = 0; i < s->count; i++) {
        if (i != leader && takeover_group(s, i, 0) != NULL) {
            followers[count++] = i;
        }
    }
    return leader;
}

static bool is_written(void *context)
{
    const struct awaited *a = context;

    cluster_stage_check_clients(a->stage);
    return node_writer_acked(a->stage->writers[0]) >= a->value;
}

void takeover_wait_written(struct cluster_stage *s, int32_t more)
{
    struct awaited a = {s, MIN(node_writer_acked(s->writers[0]) + more, CLUSTER_VALUES_EACH)};

    SCENARIO_CHECK(sim_run_until(s->run->sim, is_written, &a, TAKEOVER_PATIENCE_US),
                   "writes are not acknowledged");
}

static bool leads(void *context)
{
    const struct awaited *a = context;

    return takeover_leader(a->stage, 0) == a->value;
}

void takeover_wait_leader(struct cluster_stage *s, int broker)
{
    SCENARIO_CHECK(
        sim_run_until(s->run->sim, leads, &(struct awaited){s, broker}, TAKEOVER_PATIENCE_US),
        "the leader is %d and not %d", takeover_leader(s, 0), broker);
}

static bool has_leader(void *stage)
{
    return takeover_leader(stage, 0) >= 0;
}

void takeover_check_leaderless(struct cluster_stage *s)
{
    takeover_wait_leader(s, -1);
    SCENARIO_CHECK(!sim_run_until(s->run->sim, has_leader, s, LEADERLESS_US),
                   "broker %d leads, and may lack committed entries", takeover_leader(s, 0));
}

void takeover_power_off(struct cluster_stage *s, int broker)
{
    sim_note(s->run->sim, "broker %d is switched off", broker);
    sim_node_power_off(s->brokers[broker].machine);
    cluster_stage_down(s, broker);
}

void takeover_power_on(struct cluster_stage *s, int broker)
{
    (void)sim_node_restart(s->brokers[broker].machine);
    (void)cluster_stage_up(s, broker);
}

void takeover_isolate(struct cluster_stage *s, int broker)
{
    for (int i = 0; i < s->count; i++) {
        if (i != broker) {
            sim_net_cut_both(s->brokers[broker].machine, s->brokers[i].machine);
        }
    }
}

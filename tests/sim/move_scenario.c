/* tests/sim/move_scenario.c: a reassignment is cancelled while a leader of the partition has stale state.
 *
 * PROMISE  The metadata never drops a replica that is a voter (invariants.h), because its node would delete the log. Random faults
 *          need thousands of seeds to reach this case, so these scenarios script it.
 */
#include "broker/controller/reassignment_complete.h"
#include "broker/partition/partition.h"
#include "tests/sim/cluster_stage.h"

enum {
    BROKERS = 5,
    REPLICAS = 3,
    STEP_US = 1500 * 1000, /* enough for an election, or for a change of members */
    SETTLED_US = 60 * 1000 * 1000,
};

/* The roles of the five brokers for partition 0. */
struct cast {
    int32_t controller; /* the controller has no replica */
    int32_t leader, followers[2];
    int32_t newcomer;
};

static struct sim_node *machine(const struct cluster_stage *s, int32_t broker)
{
    return s->brokers[broker].machine;
}

static bool leads(const struct cluster_stage *s, int32_t broker)
{
    struct node *n = s->brokers[broker].node;
    const struct uuid *id = &image_topic_by_name(node_core(n, 0)->image, BYTES(NODE_TOPIC))->id;
    const struct partition *p = partition_find(node_core(n, core_of_partition(n, id, 0)), id, 0);

    return p != NULL && p->replica.role.serving;
}

static void move(struct cluster_stage *s, const int32_t *brokers, int32_t count)
{
    cluster_stage_move_first(s, brokers, count);
    sim_run_for(s->run->sim, STEP_US);
}

static void settle(struct cluster_stage *s)
{
    SCENARIO_CHECK(cluster_stage_wait(s, cluster_stage_is_settled, SETTLED_US),
                   "the partition does not get the replicas that it is to have");
    sim_run_for(s->run->sim, STEP_US);
}

static struct cast begin(struct cluster_stage *s)
{
    const struct sim_profile calm = sim_profile_calm();
    struct cast cast = {0};
    int32_t replicas[REPLICAS];
    int first = 0;

    sim_profile_set(s->run->sim, &calm);
    cluster_stage_set(s);
    settle(s);
    while (!metadata_decides(node_core(s->brokers[cast.controller].node, 0))) {
        SCENARIO_CHECK(++cast.controller < BROKERS, "there is no controller");
    }
    for (int i = 0; i < REPLICAS; i++) {
        replicas[i] = (cast.controller + 1 + i) % BROKERS;
    }
    move(s, replicas, REPLICAS);
    settle(s);
    while (!leads(s, replicas[first])) {
        SCENARIO_CHECK(++first < REPLICAS, "the partition has no leader");
    }
    cast.leader = replicas[first];
    cast.followers[0] = replicas[(first + 1) % REPLICAS];
    cast.followers[1] = replicas[(first + 2) % REPLICAS];
    cast.newcomer = (cast.controller + 1 + REPLICAS) % BROKERS;
    return cast;
}

static void end(struct cluster_stage *s)
{
    sim_net_heal_all(s->run->sim);
    settle(s);
    cluster_stage_check(s);
    cluster_stage_teardown(s);
}

/* The leader is suspended while its successor adds a voter, and resumes when its own members are the target again. Its clock stands
 * still, or it would step down at once. The successor can neither report to the controller nor learn of the cancellation. */
SCENARIO(a_replaced_leader_does_not_finish_a_move, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = BROKERS};
    struct cast c = begin(&s);

    sim_node_suspend(machine(&s, c.leader), 6 * STEP_US + sim_random_below(s.random, STEP_US));
    sim_net_cut_both(machine(&s, c.leader), machine(&s, c.followers[0]));
    sim_net_cut_both(machine(&s, c.leader), machine(&s, c.followers[1]));
    sim_run_for(run->sim, STEP_US);
    struct sim_node *successor = machine(&s, c.followers[leads(&s, c.followers[0]) ? 0 : 1]);
    int32_t target[REPLICAS + 1];

    /* Keep the order, or the old leader would first have to commit new priorities. */
    for (int i = 0; i <= REPLICAS; i++) {
        target[i] = (c.controller + 1 + i) % BROKERS;
    }
    sim_net_clog(successor, machine(&s, c.newcomer), STEP_US);
    move(&s, target, REPLICAS + 1);
    sim_net_cut_both(successor, machine(&s, c.controller));
    sim_run_for(run->sim, 2 * STEP_US);
    move(&s, NULL, 0);
    sim_run_for(run->sim, 3 * STEP_US);
    end(&s);
}

/* A follower and the new replica miss the cancellation. Then that follower is elected. */
SCENARIO(a_leader_with_old_metadata_does_not_go_on_with_a_move, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = BROKERS};
    struct cast c = begin(&s);
    int32_t stale = c.followers[run->seed % 2];

    /* the new replica gets no records */
    sim_net_cut_both(machine(&s, c.leader), machine(&s, c.newcomer));
    move(&s, (const int32_t[]){stale, c.newcomer}, 2);
    sim_net_cut_both(machine(&s, c.controller), machine(&s, stale));
    sim_net_cut_both(machine(&s, c.controller), machine(&s, c.newcomer));
    move(&s, NULL, 0);
    sim_node_pause(machine(&s, c.leader), 2 * STEP_US);
    sim_run_for(run->sim, 2 * STEP_US);
    end(&s);
}

struct question {
    struct reassignment_complete reassigned;
    struct reassignment_complete_row row;
    bool answered;
};

static void answered(struct metadata_change *change)
{
    CONTAINER_OF(change, struct question, reassigned.change)->answered = true;
}

static enum err ask_epoch(const struct cluster_stage *s, int32_t controller)
{
    struct core *zero = node_core(s->brokers[controller].node, 0);
    const struct image_topic *topic = image_topic_by_name(zero->image, BYTES(NODE_TOPIC));
    int32_t epoch = topic->partitions[0].epoch;
    struct question q = {.reassigned = {.change.done = answered, .rows = &q.row, .row_count = 1},
                         .row = {.topic = topic->id, .epoch = REASSIGNED_QUERY}};

    (void)core_act_as(zero);
    reassignment_complete_submit(zero, &q.reassigned);
    (void)core_act_as(NULL);
    env_wake(zero->env, zero->poller);
    sim_run_for(s->run->sim, STEP_US);
    SCENARIO_CHECK(q.answered, "the controller does not answer");
    SCENARIO_CHECK(q.reassigned.change.err != OK || q.row.newest_epoch == epoch, "epoch %d, not %d",
                   q.row.newest_epoch, epoch);
    return q.reassigned.change.err;
}

/* Another controller may have cancelled a reassignment meanwhile. */
SCENARIO(a_controller_that_is_cut_off_names_no_epoch, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = BROKERS};
    struct cast c = begin(&s);

    SCENARIO_CHECK(ask_epoch(&s, c.controller) == OK, "it names no epoch when all is well");
    for (int32_t i = 1; i < BROKERS; i++) {
        sim_net_cut_both(machine(&s, c.controller), machine(&s, (c.controller + i) % BROKERS));
    }
    SCENARIO_CHECK(ask_epoch(&s, c.controller) == ERR_NOT_LEADER, "it answers without a majority");
    end(&s);
}

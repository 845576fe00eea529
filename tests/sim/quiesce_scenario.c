/* tests/sim/quiesce_scenario.c: idle partitions after a node was away.
 *
 * No client writes here, so no traffic repairs what a fault leaves behind. Every broker must still report the true leader and a
 * full ISR soon after the fault, and the partitions must quiesce again.
 */
#include "broker/image/leaders.h"
#include "broker/peers/peers_internal.h"
#include "broker/replica/raft_group_internal.h"
#include "tests/sim/scenario_core.h"
#include "tests/sim/script_client.h"

enum {
    REPLICAS = 3,
    PARTITIONS = 6, /* partitions per topic */
    SECOND_US = 1000 * 1000,
    POLL_US = 100 * 1000,
    NOTICE_US = 4 * SECOND_US,
    CONVERGE_US = 20 * SECOND_US, /* less than the interval of any periodic repair */
    REFRESH_US = 35 * SECOND_US,
    ABSENT_US_MAX = 12 * SECOND_US,
    SHORT_ABSENT_US_MAX = 2 * SECOND_US,
    AWAKE_MS_MAX = 200, /* how long replicas may be awake in each REFRESH_US */
    LATENCY_US = 5000,
    ROUNDS = 4,
};

static const struct script_topic topics[] = {
    {"first", PARTITIONS, {0, 1, 2}, REPLICAS, {NULL}},
    {"second", PARTITIONS, {1, 2, 0}, REPLICAS, {NULL}},
    {"pair", PARTITIONS, {2, 0}, 2, {NULL}},
};

struct idle_cluster {
    struct cluster_stage stage;
    struct script_client *client;
};

static struct raft_group *group_of(const struct idle_cluster *c, int broker, const char *topic,
                                   int32_t partition)
{
    const struct partition *p = script_replica(c->client, broker, topic, partition);

    return p == NULL ? NULL : p->replica.group;
}

static const struct image_topic *topic_on(const struct idle_cluster *c, int broker,
                                          const char *name)
{
    return image_topic_by_name(node_core(c->stage.brokers[broker].node, 0)->image, bytes_of(name));
}

/* Returns what is still wrong with the partition, or NULL. Replicas on brokers that are down must be out of sync. */
static const char *problem_of(const struct idle_cluster *c, const struct script_topic *t,
                              int32_t partition)
{
    struct leader leader = {-1, -1};
    uint32_t down = 0;

    for (int32_t i = 0; i < t->replicas; i++) {
        const struct raft_group *g = group_of(c, t->brokers[i], t->name, partition);

        if (c->stage.brokers[t->brokers[i]].node == NULL) {
            down |= 1U << i;
        } else if (g == NULL || !g->is_quiesced) {
            return "a replica is not quiesced";
        } else if (g->serving) {
            leader = (struct leader){t->brokers[i], (int32_t)g->term};
        }
    }
    for (int i = 0; i < c->stage.count; i++) {
        if (c->stage.brokers[i].node == NULL) {
            continue;
        }
        const struct image_topic *topic = topic_on(c, i, t->name);
        struct leader known = leader_of(topic, partition);

        if (leader.broker < 0 || known.broker != leader.broker || known.epoch != leader.epoch) {
            return "a broker reports a wrong leader";
        }
        if (replicas_behind(topic, partition) != down) {
            return "a broker reports a wrong ISR";
        }
    }
    return NULL;
}

static void await_convergence(struct idle_cluster *c, uint64_t within_us)
{
    uint64_t until_us = sim_now(c->stage.run->sim) + within_us;

    for (int32_t at = 0; at < (int32_t)COUNT_OF(topics) * PARTITIONS;) {
        const struct script_topic *t = &topics[at / PARTITIONS];
        const char *problem = problem_of(c, t, at % PARTITIONS);

        if (problem == NULL) {
            at++;
            continue;
        }
        SCENARIO_CHECK(sim_now(c->stage.run->sim) < until_us, "partition %d of %s: %s",
                       at % PARTITIONS, t->name, problem);
        sim_run_for(c->stage.run->sim, POLL_US);
        at = 0;
    }
}

static void begin(struct idle_cluster *c)
{
    c->client = script_client_begin(&c->stage);
    cluster_stage_check(&c->stage); /* the stage's own writers are done */
    for (size_t i = 0; i < COUNT_OF(topics); i++) {
        script_create(c->client, &topics[i]);
    }
    await_convergence(c, CONVERGE_US);
}

/* Only this core's outgoing connections break. The other node's own connections stay open, so it sees no failure. */
static void reset_connection(struct core *c, int32_t node)
{
    scenario_core_enter(c);
    struct peer_node *n = peers_find(c->peers, node);

    peer_link_end(&n->lines[PEER_CONTROL].link, "reset by the scenario");
    scenario_core_leave(c);
}

enum absence { STALL, SUSPEND, ONE_WAY_CUT, CORE_RESET, RESTART, FULL_DISK, NEW_DISK, ABSENCES };

static void fill_disk(struct idle_cluster *c, int broker, uint64_t us)
{
    struct sim_disk *disk = sim_node_disk(c->stage.brokers[broker].machine);

    sim_disk_capacity_set(disk, sim_disk_used(disk));
    for (size_t i = 0; i < COUNT_OF(topics); i++) {
        /* The broker may refuse this record. */
        (void)script_produce(c->client, script_leader(c->client, topics[i].name, 0),
                             &(struct script_batch){topics[i].name, 0, -1, 10000, 50});
    }
    sim_run_for(c->stage.run->sim, us);
    sim_disk_capacity_set(disk, UINT64_MAX);
}

static void be_absent(struct idle_cluster *c, enum absence how, int broker, uint64_t us)
{
    struct cluster_stage *s = &c->stage;
    struct cluster_broker *b = &s->brokers[broker];
    int other = (broker + 1 + (int)sim_random_below(s->random, REPLICAS - 1)) % REPLICAS;
    uint64_t core = sim_random_below(s->random, (uint64_t)node_core_count(b->node));

    sim_note(s->run->sim, "absence %d of broker %d for %" PRIu64 " us", (int)how, broker, us);
    if (how == STALL || how == SUSPEND) {
        (how == STALL ? sim_node_pause : sim_node_suspend)(b->machine, us);
        sim_run_for(s->run->sim, us);
    } else if (how == ONE_WAY_CUT) {
        sim_net_cut(b->machine, s->brokers[other].machine);
        sim_run_for(s->run->sim, us);
        sim_net_heal_all(s->run->sim);
    } else if (how == CORE_RESET) {
        reset_connection(node_core(b->node, (int)core), other);
    } else if (how == FULL_DISK) {
        fill_disk(c, broker, us);
    } else {
        sim_node_kill(b->machine);
        cluster_stage_down(s, broker);
        sim_run_for(s->run->sim, us);
        b->disks += how == NEW_DISK;
        (void)sim_node_restart(b->machine);
        (void)cluster_stage_up(s, broker);
    }
}

SCENARIO(idle_partitions_converge_after_any_absence, SIM_FEW_SEEDS)
{
    static const char *const settings[] = {"weir.fill.rate", "0", NULL};
    struct idle_cluster c = {
        .stage = {.run = run, .count = REPLICAS + (int)(run->seed % 2), .settings = settings}};

    begin(&c);
    for (int i = 0; i < ROUNDS; i++) {
        struct sim_random *r = c.stage.random;
        enum absence how = i == 0 ? STALL : (enum absence)sim_random_below(r, ABSENCES);
        int broker = (int)sim_random_below(r, (uint64_t)c.stage.count);
        uint64_t us_max = sim_random_below(r, 2) == 0 ? SHORT_ABSENT_US_MAX : ABSENT_US_MAX;

        be_absent(&c, how, broker, sim_random_range(r, POLL_US, us_max));
        sim_run_for(run->sim, NOTICE_US);
        await_convergence(&c, CONVERGE_US);
    }
    script_client_end(c.client);
}

/* The time for which the replicas of partition 0 have been awake: their clocks stand still while they are quiesced. */
static uint64_t awake_ms(const struct idle_cluster *c)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < COUNT_OF(topics); i++) {
        for (int broker = 0; broker < c->stage.count; broker++) {
            const struct raft_group *g = group_of(c, broker, topics[i].name, 0);

            sum += g == NULL ? 0 : raft_group_now_ms(g);
        }
    }
    return sum;
}

/* A broker drops announcements when it lacks memory, or gets too many for topics that it does not know yet. */
static void lose_announcements(struct idle_cluster *c, int down)
{
    int follower = REPLICAS - down - script_leader(c->client, "first", 0);
    const struct image_topic *topic = topic_on(c, follower, "first");

    replicas_behind_update(topic, 0, leader_of(topic, 0).epoch, 0);
    leader_stepped_down(topic, 0, leader_of(topic, 0));
}

SCENARIO(idle_partitions_stay_quiesced_and_announced_while_a_node_is_down, SIM_FEW_SEEDS)
{
    struct idle_cluster c = {.stage = {.run = run, .count = REPLICAS}};
    int down = (int)(run->seed % REPLICAS);

    begin(&c);
    sim_node_kill(c.stage.brokers[down].machine);
    cluster_stage_down(&c.stage, down);
    await_convergence(&c, CONVERGE_US);
    uint64_t before_ms = awake_ms(&c);

    lose_announcements(&c, down);
    sim_run_for(run->sim, REFRESH_US);
    SCENARIO_CHECK(awake_ms(&c) - before_ms <= AWAKE_MS_MAX, "awake for %" PRIu64 " ms",
                   awake_ms(&c) - before_ms);
    await_convergence(&c, SECOND_US);
    script_client_end(c.client);
}

/* The lag limit is so short that each follower's last response is already too old when the leader
 * quiesces. */
SCENARIO(idle_partitions_are_in_sync_with_any_lag_limit, SIM_FEW_SEEDS)
{
    static const char *const settings[] = {"replica.lag.time.max.ms", "1", NULL};
    struct idle_cluster c = {.stage = {.run = run, .count = REPLICAS, .settings = settings}};

    begin(&c);
    for (int i = 0; i < REPLICAS * REPLICAS; i++) {
        sim_net_latency_set(c.stage.brokers[i / REPLICAS].machine,
                            c.stage.brokers[i % REPLICAS].machine, LATENCY_US, LATENCY_US);
    }
    be_absent(&c, RESTART, (int)(run->seed % REPLICAS), SECOND_US);
    await_convergence(&c, CONVERGE_US);
    script_client_end(c.client);
}

/* The replica stops for good, as after a disk error, at a moment when it cannot tell the other replicas. */
SCENARIO(an_idle_replica_that_stops_unheard_is_noticed, SIM_FEW_SEEDS)
{
    struct idle_cluster c = {.stage = {.run = run, .count = REPLICAS}};

    begin(&c);
    int stopped = (script_leader(c.client, "first", 0) + (int)(run->seed % 2)) % REPLICAS;
    struct raft_group *g = group_of(&c, stopped, "first", 0);

    SCENARIO_CHECK(g != NULL, "no replica");
    reset_connection(g->core, (stopped + 1) % REPLICAS);
    reset_connection(g->core, (stopped + 2) % REPLICAS);
    scenario_core_enter(g->core);
    g->fatal = true;
    raft_group_log_moved(g, ERR_IO);
    scenario_core_leave(g->core);
    sim_run_for(run->sim, NOTICE_US);
    struct metadata_response_partition p =
        script_describe(c.client, (stopped + 1) % REPLICAS, "first", 0);

    SCENARIO_CHECK(p.leader_id >= 0 && p.leader_id != stopped && p.isr_nodes.len == REPLICAS - 1,
                   "broker %d has stopped; the leader is %d, with %d replicas in sync", stopped,
                   p.leader_id, p.isr_nodes.len);
    script_client_end(c.client);
}

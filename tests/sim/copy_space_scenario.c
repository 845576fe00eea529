/* tests/sim/copy_space_scenario.c: a reassignment to a node whose disk is too small for it.
 *
 * PROMISE  The copy pauses before the disk is full, also through a failover and a restart. All partitions keep taking writes. The copy
 *          continues when there is space. That holds in a cluster that is kept at an earlier feature level too.
 */
#include "broker/core/node.h"
#include "tests/sim/script_client.h"

enum {
    BROKERS = 4,
    TARGET = 3,
    BATCH_BYTES = 100 * 1000,
    BATCHES = 120,
    DISK_BYTES = 48 << 20,
    FREE_BYTES = 7 << 20,
    WAIT_US = 15 * 1000 * 1000,
};

static uint64_t paused_copies(const struct node *n)
{
    uint64_t count = 0;

    for (int i = 0; i < n->core_count; i++) {
        count += n->cores[i]->stats.replica_copies_paused;
    }
    return count;
}

static void produce(struct script_client *c, const char *topic, size_t bytes)
{
    const struct script_batch b = {topic, 0, -1, bytes, 1};
    enum kafka_error error = script_produce(c, script_leader(c, topic, 0), &b).error;

    SCENARIO_CHECK(error == KAFKA_NONE, "producing to %s failed with %d", topic, error);
}

static void fill_with_other_file(struct sim_node *machine)
{
    struct sim_disk *disk = sim_node_disk(machine);
    struct env *env = sim_node_env(machine);
    int file;

    SCENARIO_CHECK(env_open(env, "/other", ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file) == OK &&
                       env_allocate(env, file, 0, DISK_BYTES - FREE_BYTES - sim_disk_used(disk)) ==
                           OK &&
                       env_close(env, file) == OK,
                   "cannot fill the disk");
}

static void check_paused(struct cluster_stage *s, struct script_client *c)
{
    sim_run_for(s->run->sim, WAIT_US);
    uint64_t used = sim_disk_used(sim_node_disk(s->brokers[TARGET].machine));

    produce(c, "moved", 1);
    produce(c, "resident", 1);
    SCENARIO_CHECK(used < DISK_BYTES / 100 * 97, "%" PRIu64 " bytes of the disk are used", used);
    SCENARIO_CHECK(paused_copies(s->brokers[TARGET].node) == 1,
                   "the metric does not show the pause");
}

static void restart(struct cluster_stage *s, int broker)
{
    sim_node_kill(s->brokers[broker].machine);
    cluster_stage_down(s, broker);
    (void)sim_node_restart(s->brokers[broker].machine);
    SCENARIO_CHECK(cluster_stage_up(s, broker), "no startup");
}

static void limit_disk(struct cluster_stage *s, int broker)
{
    if (broker == TARGET) {
        cluster_stage_configure(s, broker, "weir.feature.level.max",
                                s->run->seed % 3 == 1 ? "4" : "-1");
        s->brokers[broker].cores = 1 + (int)(s->run->seed % 2);
        sim_disk_capacity_set(sim_node_disk(s->brokers[broker].machine), DISK_BYTES);
    }
}

static const char *const settings[] = {"weir.fill.rate", "0", "weir.balancer.enable", "false",
                                       NULL};

SCENARIO(a_copy_pauses_before_the_disk_of_its_target_is_full, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {
        .run = run, .count = BROKERS, .settings = settings, .starting = limit_disk};
    struct script_client *c = script_client_begin(&s);
    struct script_topic moved = {"moved", 1, {0, 1, 2}, 3, {NULL}};

    script_create(c, &moved);
    script_create(c, &(struct script_topic){"resident", 1, {TARGET}, 1, {NULL}});
    for (int i = 0; i < BATCHES; i++) {
        produce(c, "moved", BATCH_BYTES);
    }
    fill_with_other_file(s.brokers[TARGET].machine);
    moved.brokers[2] = TARGET;
    script_reassign(c, &moved);
    check_paused(&s, c);
    restart(&s, script_leader(c, "moved", 0));
    check_paused(&s, c);
    restart(&s, TARGET);
    check_paused(&s, c);

    SCENARIO_CHECK(env_unlink(sim_node_env(s.brokers[TARGET].machine), "/other") == OK,
                   "cannot free the space");
    sim_run_for(run->sim, WAIT_US);
    SCENARIO_CHECK(script_replica(c, 2, "moved", 0) == NULL, "the move did not end");
    SCENARIO_CHECK(paused_copies(s.brokers[TARGET].node) == 0, "the metric still shows a pause");
    script_client_end(c);
}

/* Broker 2 holds up the change, while the target catches up and then pauses. Both become voters when broker 2 is back. */
SCENARIO(a_copy_that_has_become_a_voter_does_not_pause, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {
        .run = run, .count = BROKERS, .settings = settings, .starting = limit_disk};
    struct script_client *c = script_client_begin(&s);
    struct sim_disk *disk = sim_node_disk(s.brokers[TARGET].machine);

    script_create(c, &(struct script_topic){"moved", 1, {0, 1}, 2, {NULL}});
    script_create(c, &(struct script_topic){"resident", 1, {TARGET}, 1, {NULL}});
    sim_node_kill(s.brokers[2].machine);
    cluster_stage_down(&s, 2);
    sim_run_for(run->sim, WAIT_US);
    script_reassign(c, &(struct script_topic){"moved", 1, {2, TARGET}, 2, {NULL}});
    sim_run_for(run->sim, WAIT_US);
    fill_with_other_file(s.brokers[TARGET].machine);
    sim_disk_capacity_set(disk, sim_disk_used(disk) / 93 * 100);
    check_paused(&s, c);

    (void)sim_node_restart(s.brokers[2].machine);
    SCENARIO_CHECK(cluster_stage_up(&s, 2), "no startup");
    sim_run_for(run->sim, WAIT_US);
    produce(c, "moved", 1);
    SCENARIO_CHECK(script_replica(c, 0, "moved", 0) == NULL, "the move did not end");
    script_client_end(c);
}

/* tests/sim/rebuild_scenario.c: the metadata quorum is rebuilt from one node, although the other two are still a majority.
 *
 * TROUBLE  Power fails during the command, during the first start, and while the old voters resynchronise.
 * PROMISE  In the end all three vote in the new quorum and have the same topics: every topic that the source knew or the new quorum
 *          acknowledged, and none that only the old quorum created. No acknowledged record is lost.
 */
#include "broker/cluster/quorum_rebuild.h"
#include "broker/config/config.h"
#include "broker/controller/registration.h"
#include "broker/metadata/metadata_internal.h"
#include "broker/node_life.h"
#include "tests/sim/nemesis.h"
#include "tests/sim/node_clients.h"
#include "tests/sim/scenario.h"

#include <stdio.h>

enum {
    NODES = 3,
    NODES_MAX = 7,
    SOURCE = 0,
    PORT = 9092,
    VALUES = 60,
    TOPICS_MAX = 64,
    NAME_BYTES = 32,
    STEP_US = 50 * 1000,
    SECOND_US = 1000 * 1000,
    TROUBLE_STEPS = 160,
    PATIENCE_STEPS = 2400,
    CRASH_POINTS = 30,
};

struct place {
    struct world *world;
    struct sim_node *machine;
    struct config *config;
    struct node *node; /* NULL while the node is down */
    struct metadata_change change;
    int creating; /* the topic that is being created, or -1 */
};

struct world {
    struct scenario_run *run;
    struct sim_random *random;
    int count;
    struct node_voter voters[NODES_MAX];
    struct place places[NODES_MAX];
    struct node_writer *writer;
    struct node_reader *reader;
    bool is_rebuilt;
    int topic_count;
    enum topic_fate { MAY_EXIST, MUST_EXIST, MUST_NOT_EXIST } fates[TOPICS_MAX];
};

/* ---- processes ---- */

static struct place *place_of(struct world *w, const struct sim_node *machine)
{
    int i = 0;

    while (w->places[i].machine != machine) {
        i++;
        ASSERT(i < w->count);
    }
    return &w->places[i];
}

static void down(void *context, struct sim_node *machine)
{
    struct place *p = place_of(context, machine);

    node_free(p->node);
    p->node = NULL;
    p->creating = -1;
}

/* Returns false if the machine has lost power meanwhile. */
static bool start(struct world *w, struct sim_node *machine)
{
    struct place *p = place_of(w, machine);
    const struct node_options options = {.env = sim_node_env(machine),
                                         .config = p->config,
                                         .data_dir = BYTES("/data"),
                                         .core_count = (int)sim_random_range(w->random, 1, 2),
                                         .memory_bytes = 64 << 20,
                                         .voters = w->voters,
                                         .voter_count = w->count,
                                         .clustered = true};

    SCENARIO_CHECK(node_new(&options, &p->node) == OK, "node_new: %s", err_crumb());
    enum err e = node_start(p->node);
    SCENARIO_CHECK(e == OK || sim_node_crashed(machine), "%s does not start: %s",
                   sim_node_host(machine), err_crumb());
    return !sim_node_crashed(machine);
}

static void up(void *context, struct sim_node *machine)
{
    while (!start(context, machine)) {
        sim_node_fall(machine);
        down(context, machine);
        (void)sim_node_restart(machine);
    }
}

/* As broker/broker_main.c: a node that has stopped by itself is started again. */
static void supervise(struct world *w, struct place *p)
{
    if (p->node == NULL || !node_stopped(p->node)) {
        return;
    }
    SCENARIO_CHECK(p->node->rejoins || p->node->repairs, "a node stops without a reason");
    (void)node_stop(p->node); /* the disk may be full, or lose power */
    (sim_node_crashed(p->machine) ? sim_node_fall : sim_node_kill)(p->machine);
    down(w, p->machine);
    (void)sim_node_restart(p->machine);
    up(w, p->machine);
}

static void step(struct world *w)
{
    sim_run_for(w->run->sim, STEP_US);
    for (int i = 0; i < w->count; i++) {
        supervise(w, &w->places[i]);
    }
    SCENARIO_CHECK(w->writer == NULL || node_writer_wrong(w->writer) == NULL, "%s",
                   node_writer_wrong(w->writer));
}

/* Stalls of the network and the disks end half-way: no progress is promised while they last. */
static void wait_for(struct world *w, bool (*done)(const struct world *w), const char *what)
{
    for (int i = 0; !done(w); i++) {
        SCENARIO_CHECK(i < PATIENCE_STEPS, "%s", what);
        if (i == PATIENCE_STEPS / 2) {
            struct sim_profile calmer = *sim_profile_of(w->run->sim);

            calmer.tail_ppm = calmer.slow_ppm = 0;
            sim_profile_set(w->run->sim, &calmer);
        }
        step(w);
    }
}

/* ---- topics ---- */

static struct bytes topic_name(int number, char memory[NAME_BYTES])
{
    (void)snprintf(memory, NAME_BYTES, "topic-%d", number);
    return bytes_of(memory);
}

static bool has_topic(const struct place *p, int number)
{
    char name[NAME_BYTES];

    return image_topic_by_name(node_core(p->node, 0)->image, topic_name(number, name)) != NULL;
}

static void decide_topic(struct metadata *m, struct metadata_change *change)
{
    static const int32_t replicas[] = {1};
    const struct image_partition partition = {
        .leader = 1, .replicas = replicas, .replica_count = 1};
    char name[NAME_BYTES];

    (void)metadata_put_topic(
        m, &(struct metadata_new_topic){
               .name = topic_name(CONTAINER_OF(change, struct place, change)->creating, name),
               .partitions = &partition,
               .partition_count = 1});
}

static void topic_created(struct metadata_change *change)
{
    struct place *p = CONTAINER_OF(change, struct place, change);

    if (change->err == OK && p->node->quorum_term > 0) {
        p->world->fates[p->creating] = MUST_EXIST;
    }
    p->creating = -1;
}

/* Submits a topic creation on each node that considers itself the controller. */
static void create_topics(struct world *w)
{
    for (int i = 0; i < w->count && w->topic_count < TOPICS_MAX; i++) {
        struct place *p = &w->places[i];
        struct core *zero = p->node == NULL ? NULL : node_core(p->node, 0);

        if (zero == NULL || p->creating >= 0 || p->node->rejoins || !metadata_decides(zero)) {
            continue;
        }
        p->creating = w->topic_count++;
        w->fates[p->creating] =
            w->is_rebuilt && p->node->quorum_term == 0 ? MUST_NOT_EXIST : MAY_EXIST;
        p->change = (struct metadata_change){.decide = decide_topic, .done = topic_created};
        (void)core_act_as(zero);
        zero->now_us = env_now_us(zero->env);
        metadata_submit(zero, &p->change);
        (void)core_act_as(NULL);
        env_wake(zero->env, zero->poller);
    }
}

static void run_with_changes(struct world *w, uint64_t steps)
{
    for (uint64_t i = 0; i < steps; i++) {
        if (sim_random_below(w->random, 8) == 0) {
            create_topics(w);
        }
        step(w);
    }
}

/* ---- the rebuild ---- */

static bool rebuild_once(struct sim_node *machine)
{
    struct quorum_rebuild *r = NULL;
    enum err e = quorum_rebuild_open(sim_node_env(machine), "/data", &r);

    e = e == OK ? quorum_rebuild_commit(r) : e;
    SCENARIO_CHECK(e == OK || sim_node_crashed(machine), "no rebuild: %s", err_crumb());
    quorum_rebuild_close(r);
    return e == OK;
}

/* An operator whose command was interrupted runs it again. */
static void rebuild(struct world *w)
{
    struct place *p = &w->places[SOURCE];

    for (int i = 0; i < w->topic_count; i++) {
        w->fates[i] = has_topic(p, i) ? MUST_EXIST : MAY_EXIST;
    }
    (sim_random_below(w->random, 2) == 0 ? sim_node_kill : sim_node_power_off)(p->machine);
    down(w, p->machine);
    w->is_rebuilt = true;
    run_with_changes(w, sim_random_below(w->random, TROUBLE_STEPS / 2));
    (void)sim_node_restart(p->machine);
    sim_disk_crash_in(sim_node_disk(p->machine), sim_random_below(w->random, CRASH_POINTS));
    for (bool done = false; !done;) {
        done = rebuild_once(p->machine);
        sim_node_power_off(p->machine);
        (void)sim_node_restart(p->machine);
    }
    sim_disk_crash_in(sim_node_disk(p->machine),
                      sim_random_below(w->random, 2 * (uint64_t)CRASH_POINTS));
}

/* ---- what must hold ---- */

static bool is_whole(const struct world *w)
{
    for (int i = 0; i < w->count; i++) {
        const struct node *n = w->places[i].node;
        struct replica_member members[REPLICA_COUNT_MAX];
        bool settled = false;

        if (n == NULL || n->repairs || (n->quorum_term > 0) != w->is_rebuilt ||
            w->places[i].creating >= 0) {
            return false;
        }
        const struct core *zero = node_core(n, 0);
        int count = replica_members(&zero->metadata->replica, members, &settled);
        int voters = 0;

        for (int k = 0; k < count; k++) {
            voters += members[k].voter;
        }
        if (count != w->count || voters != count || !settled || !registration_is_active(zero) ||
            image_version(zero->image) != image_version(node_core(w->places[0].node, 0)->image)) {
            return false;
        }
    }
    return w->writer == NULL || node_writer_acked(w->writer) > 0;
}

static bool all_is_read(const struct world *w)
{
    SCENARIO_CHECK(node_reader_wrong(w->reader) == NULL, "%s", node_reader_wrong(w->reader));
    return node_writer_acked(w->writer) == VALUES && node_reader_end(w->reader) == VALUES;
}

static void check(struct world *w)
{
    wait_for(w, is_whole, "the nodes do not form one quorum again");
    for (int t = 0; t < w->topic_count; t++) {
        bool exists = has_topic(&w->places[0], t);

        SCENARIO_CHECK(w->fates[t] != (exists ? MUST_NOT_EXIST : MUST_EXIST), "topic %d: exists=%d",
                       t, exists);
        for (int i = 1; i < w->count; i++) {
            SCENARIO_CHECK(has_topic(&w->places[i], t) == exists, "node %d differs on topic %d", i,
                           t);
        }
    }
    w->reader = node_reader_new(sim_node_env(sim_node_add(w->run->sim, "10.0.2.1")),
                                &(struct node_reader_options){.server = w->voters[0].at.host,
                                                              .port = PORT,
                                                              .server_count = NODES,
                                                              .seed = w->run->seed});
    wait_for(w, all_is_read, "not all records are written and read");
    for (int32_t n = 0; n < VALUES; n++) {
        SCENARIO_CHECK(node_reader_value(w->reader, node_writer_offset(w->writer, n)).n == n,
                       "value %d is lost", n);
    }
}

/* ---- the world ---- */

static void set(struct config *c, const char *key, const char *value)
{
    SCENARIO_CHECK(config_set(c, bytes_of(key), bytes_of(value), CONFIG_FROM_SET) == OK, "%s: %s",
                   key, err_crumb());
}

static void set_up(struct world *w)
{
    for (int i = 0; i < w->count; i++) {
        w->voters[i] = (struct node_voter){.node = i, .at.port = PORT};
        (void)snprintf(w->voters[i].at.host, sizeof(w->voters[i].at.host), "10.0.0.%d", i + 1);
    }
    for (int i = 0; i < w->count; i++) {
        struct place *p = &w->places[i];
        char text[ENV_HOST_BYTES + NAME_BYTES];

        *p = (struct place){
            .world = w, .machine = sim_node_add(w->run->sim, w->voters[i].at.host), .creating = -1};
        SCENARIO_CHECK(config_new(&p->config) == OK, "config");
        (void)snprintf(text, sizeof(text), "PLAINTEXT://%s:%d", w->voters[i].at.host, PORT);
        set(p->config, "listeners", text);
        (void)snprintf(text, sizeof(text), "%d", i);
        set(p->config, "node.id", text);
        set(p->config, "metadata.log.max.record.bytes.between.snapshots",
            w->run->seed % 2 == 0 ? "500" : "1000000");
        up(w, p->machine);
    }
}

static void tear_down(struct world *w)
{
    for (int i = 0; i < w->count; i++) {
        sim_node_kill(w->places[i].machine);
        down(w, w->places[i].machine);
        config_free(w->places[i].config);
    }
}

static void start_writer(struct world *w)
{
    w->writer = node_writer_new(sim_node_env(sim_node_add(w->run->sim, "10.0.1.1")),
                                &(struct node_writer_options){.server = w->voters[0].at.host,
                                                              .port = PORT,
                                                              .server_count = NODES,
                                                              .replicas = NODES,
                                                              .value_count = VALUES,
                                                              .pause_us_max = SECOND_US,
                                                              .seed = w->run->seed});
}

SCENARIO(a_rebuilt_quorum_replaces_the_old_majority, SIM_WITH_NET_ERRORS | SIM_FEW_SEEDS)
{
    struct world w = {.run = run, .random = sim_random(run->sim), .count = NODES};
    struct sim_node *machines[NODES];

    set_up(&w);
    start_writer(&w);
    wait_for(&w, is_whole, "no cluster");
    run_with_changes(&w, sim_random_below(w.random, TROUBLE_STEPS / 4));
    rebuild(&w);
    for (int i = 0; i < NODES; i++) {
        machines[i] = w.places[i].machine;
    }
    struct nemesis *m = nemesis_new(run->sim, &(struct nemesis_config){.kinds = NEMESIS_ALL,
                                                                       .gap_us_max = SECOND_US / 2,
                                                                       .last_us_max = SECOND_US,
                                                                       .victims = machines,
                                                                       .victim_count = NODES,
                                                                       .down_max = NODES,
                                                                       .down = down,
                                                                       .up = up,
                                                                       .context = &w});
    up(&w, machines[SOURCE]);
    run_with_changes(&w, TROUBLE_STEPS);
    nemesis_calm(m);
    check(&w);
    nemesis_free(m);
    node_writer_free(w.writer);
    node_reader_free(w.reader);
    tear_down(&w);
}

/* More replicas are lost than one membership change may replace. */
SCENARIO(all_other_voters_return_to_a_rebuilt_quorum_with_empty_disks, SIM_FEW_SEEDS)
{
    struct world w = {
        .run = run, .random = sim_random(run->sim), .count = 5 + (int)(run->seed % 3)};

    set_up(&w);
    wait_for(&w, is_whole, "no cluster");
    for (int i = 0; i < w.count; i++) {
        struct sim_node *machine = w.places[i].machine;

        sim_node_kill(machine);
        down(&w, machine);
        if (i != SOURCE) {
            sim_disk_wipe(sim_node_disk(machine));
        }
        (void)sim_node_restart(machine);
    }
    (void)rebuild_once(w.places[SOURCE].machine);
    w.is_rebuilt = true;
    for (int i = 0; i < w.count; i++) {
        up(&w, w.places[i].machine);
        sim_run_for(run->sim, sim_random_below(w.random, 4 * (uint64_t)STEP_US));
    }
    wait_for(&w, is_whole, "the nodes do not form one quorum again");
    tear_down(&w);
}

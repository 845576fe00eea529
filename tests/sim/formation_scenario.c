/* tests/sim/formation_scenario.c: nodes form a new cluster under faults.
 *
 * PROMISE  Only one cluster forms. Nodes are killed, partitioned, lose power or get empty disks, and sometimes a duplicate node has
 *          the founder's node id. All metadata logs start with the same members, unless all of those members have lost their disks,
 *          or a majority has while the duplicate exists. A replica id is never reused for another disk.
 * FINALLY  After the faults end, a cluster exists. If disks were lost at the wrong moment, the nodes instead log that all disks
 *          must be wiped, and a cluster forms after that.
 */
#include "broker/config/config.h"
#include "broker/core/node.h"
#include "broker/metadata/metadata_internal.h"
#include "broker/metadata/metadata_members.h"
#include "broker/node_life.h"
#include "broker/replica/raft_wire.h"
#include "storage/plog_raft.h"
#include "tests/sim/nemesis.h"
#include "tests/sim/scenario.h"

#include <stdio.h>

enum {
    NODES = 3,
    PLACES = NODES + 1, /* the extra node duplicates the founder's node id */
    PORT = 9092,
    LIVES_MAX = 64,
    TROUBLE_US = 12 * 1000 * 1000,
    GAP_US_MAX = 800 * 1000,
    LAST_US_MAX = 1500 * 1000,
    CALM_US = 40 * 1000 * 1000,
};

struct place {
    struct sim_node *machine;
    struct config *config;
    struct node *node; /* NULL while the node is down */
    int disk;          /* number of the node's data directory */
    uint64_t name;     /* the replica id of that disk; 0: not known yet */
};

struct world {
    struct scenario_run *run;
    struct sim_random *random;
    struct node_voter voters[NODES];
    struct place places[PLACES];
    int count; /* places in use, including the duplicate if any */
    bool emptying;
    bool too_much; /* disks were lost while the duplicate existed, so two clusters may form */
    bool grown;    /* one node ran alone, and the others join it */
    uint64_t lost[LIVES_MAX]; /* replica ids of lost disks */
    int lost_count;
    uint64_t members[REPLICA_COUNT_MAX]; /* the cluster's initial members */
    int member_count;
};

/* ---- what must hold ---- */

static bool is_in(const uint64_t *names, int count, uint64_t name)
{
    for (int i = 0; i < count; i++) {
        if (names[i] == name) {
            return true;
        }
    }
    return false;
}

static int lost_members(const struct world *w)
{
    int lost = 0;

    for (int i = 0; i < w->member_count; i++) {
        lost += is_in(w->lost, w->lost_count, w->members[i]);
    }
    return lost;
}

/* In this case only the founder may know that a cluster existed, while the duplicate uses its node id. */
static bool is_too_much(const struct world *w)
{
    return w->count > NODES && lost_members(w) > w->member_count / 2;
}

/* Gets the metadata log's initial members. Returns 0 if the log is empty or has later entries. No other node learns of the
 * members before they are on disk. */
static int first_members(const struct core *zero, uint64_t out[REPLICA_COUNT_MAX])
{
    struct plog_entry_note newest[2];
    int count = plog_configurations(zero->metadata->replica.log, newest);
    struct raft_configuration c;

    if (count == 0 || newest[count - 1].index != 1 ||
        plog_durable_index(zero->metadata->replica.log) == 0) {
        return 0;
    }
    SCENARIO_CHECK(raft_wire_read_configuration(newest[count - 1].payload, &c) == OK, "members");
    for (uint32_t i = 0; i < c.count; i++) {
        out[i] = c.members[i].replica_id;
    }
    return (int)c.count;
}

static void look_at(struct world *w, struct place *p)
{
    uint64_t members[REPLICA_COUNT_MAX];
    const struct core *zero = node_core(p->node, 0);

    if (zero->metadata == NULL) {
        return;
    }
    int count = first_members(zero, members);
    p->name = metadata_replica_id(zero);
    SCENARIO_CHECK(!is_in(w->lost, w->lost_count, p->name), "a lost disk's name is given again");
    if (count == 0) {
        return;
    }
    w->too_much = w->too_much || is_too_much(w);
    if (w->too_much) {
        return;
    }
    if (lost_members(w) == w->member_count) {
        memcpy(w->members, members, sizeof(members));
        w->member_count = count;
    }
    SCENARIO_CHECK(count == w->member_count, "a cluster of %d and one of %d", count,
                   w->member_count);
    for (int i = 0; i < count; i++) {
        SCENARIO_CHECK(is_in(w->members, w->member_count, members[i]), "there are two clusters");
    }
}

static void look(void *context)
{
    struct world *w = context;

    for (int i = 0; i < w->count; i++) {
        if (w->places[i].node != NULL && sim_node_up(w->places[i].machine)) {
            look_at(w, &w->places[i]);
        }
    }
}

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
}

static void new_disk(struct world *w, struct place *p)
{
    if (p->name != 0) {
        ASSERT(w->lost_count < LIVES_MAX);
        w->lost[w->lost_count++] = p->name;
    }
    sim_note(w->run->sim, "%s gets an empty disk", sim_node_host(p->machine));
    p->name = 0;
    p->disk++;
}

static void start(struct world *w, struct place *p)
{
    char data[32];
    int len = snprintf(data, sizeof(data), "/data-%d", p->disk);
    struct node_options options = {
        .env = sim_node_env(p->machine),
        .config = p->config,
        .data_dir = {(const uint8_t *)data, (size_t)len},
        .core_count = (int)sim_random_range(w->random, 1, 3),
        .memory_bytes = 64 << 20,
    };

    if (!w->grown) {
        options.voters = w->voters;
        options.voter_count = NODES;
    } else if (p != &w->places[0]) {
        options.seeds = &w->voters[0].at;
        options.seed_count = 1;
    }
    options.clustered = !w->grown || p != &w->places[0];

    ASSERT(p->node == NULL);
    SCENARIO_CHECK(node_new(&options, &p->node) == OK, "node_new: %s", err_crumb());
    enum err e = node_start(p->node);
    SCENARIO_CHECK(e == OK || sim_node_crashed(p->machine), "%s does not start: %s: %s",
                   sim_node_host(p->machine), err_name(e), err_crumb());
    if (e != OK) {
        sim_node_fall(p->machine);
    }
}

/* True if the grown cluster cannot afford to lose this disk. */
static bool is_needed(const struct world *w, const struct place *p)
{
    struct replica_member members[REPLICA_COUNT_MAX];
    const struct node *first = w->places[0].node;
    int voters = 0;
    bool settled = false;

    if (!w->grown) {
        return false;
    }
    if (p == &w->places[0] || first == NULL || node_core(first, 0)->metadata == NULL) {
        return true;
    }
    int count = replica_members(&node_core(first, 0)->metadata->replica, members, &settled);
    for (int i = 0; i < count; i++) {
        voters += members[i].voter && !is_in(w->lost, w->lost_count, members[i].id);
    }
    return !settled || voters < NODES;
}

static void up(void *context, struct sim_node *machine)
{
    struct world *w = context;
    struct place *p = place_of(w, machine);

    if (w->emptying && !is_needed(w, p) && sim_random_range(w->random, 0, 3) == 0) {
        new_disk(w, p);
    }
    start(w, p);
}

static void set(struct config *c, const char *key, const char *value)
{
    SCENARIO_CHECK(config_set(c, bytes_of(key), bytes_of(value), CONFIG_FROM_SET) == OK,
                   "%s=%s: %s", key, value, err_crumb());
}

static void place_add(struct world *w, int at)
{
    struct place *p = &w->places[at];
    char host[24], id[16], listeners[64];

    (void)snprintf(host, sizeof(host), "10.0.0.%d", at + 1);
    (void)snprintf(id, sizeof(id), "%d", at % NODES);
    (void)snprintf(listeners, sizeof(listeners), "PLAINTEXT://%s:%d", host, PORT);
    p->machine = sim_node_add(w->run->sim, host);
    SCENARIO_CHECK(config_new(&p->config) == OK, "config");
    set(p->config, "listeners", listeners);
    set(p->config, "node.id", id);
    set(p->config, "cluster.id", "simulated");
    w->count++;
}

/* ---- final checks ---- */

/* True if there is one controller, and all nodes are voters with their current disks. */
static bool is_whole(void *context)
{
    struct world *w = context;
    struct replica_member members[REPLICA_COUNT_MAX];
    int controllers = 0, voters = 0;
    bool settled = false;

    for (int i = 0; i < NODES; i++) {
        const struct core *zero = node_core(w->places[i].node, 0);
        if (!metadata_decides(zero)) {
            continue;
        }
        controllers++;
        int count = replica_members(&zero->metadata->replica, members, &settled);
        for (int j = 0; j < count; j++) {
            int node = replica_node(members[j].id);
            voters += members[j].voter && w->places[node].name == members[j].id;
        }
    }
    return controllers == 1 && voters == NODES && settled;
}

static void all_anew(struct world *w)
{
    for (int i = 0; i < NODES; i++) {
        sim_node_kill(w->places[i].machine);
        down(w, w->places[i].machine);
        new_disk(w, &w->places[i]);
    }
    for (int i = 0; i < NODES; i++) {
        (void)sim_node_restart(w->places[i].machine);
        start(w, &w->places[i]);
    }
}

static void strike(struct world *w)
{
    sim_after_each(w->run->sim, NULL, NULL);
    for (int i = 0; i < w->count; i++) {
        if (w->places[i].node != NULL) {
            sim_node_kill(w->places[i].machine);
            down(w, w->places[i].machine);
        }
        config_free(w->places[i].config);
    }
}

static void set_up(struct world *w, bool doubled)
{
    w->random = sim_random(w->run->sim);
    for (int i = 0; i < NODES; i++) {
        w->voters[i] = (struct node_voter){.node = i, .at.port = PORT};
        (void)snprintf(w->voters[i].at.host, sizeof(w->voters[i].at.host), "10.0.0.%d", i + 1);
    }
    for (int i = 0; i < NODES + doubled; i++) {
        place_add(w, i);
    }
    sim_after_each(w->run->sim, look, w);
    for (int i = 0; i < w->count; i++) { /* in any order, at any time */
        struct place *p = &w->places[(i + (int)(w->run->seed % (uint64_t)w->count)) % w->count];
        start(w, p);
        sim_run_for(w->run->sim, sim_random_range(w->random, 0, 1000 * 1000));
    }
}

static struct nemesis *make_trouble(struct world *w, struct sim_node *machines[PLACES])
{
    for (int i = 0; i < w->count; i++) {
        machines[i] = w->places[i].machine;
    }
    struct nemesis *m =
        nemesis_new(w->run->sim, &(struct nemesis_config){.kinds = NEMESIS_ALL,
                                                          .gap_us_max = GAP_US_MAX,
                                                          .last_us_max = LAST_US_MAX,
                                                          .victims = machines,
                                                          .victim_count = (uint32_t)w->count,
                                                          .down_max = (uint32_t)w->count,
                                                          .down = down,
                                                          .up = up,
                                                          .context = w});
    sim_run_for(w->run->sim, TROUBLE_US);
    w->emptying = false;
    nemesis_calm(m);
    return m;
}

SCENARIO(a_cluster_begins_once, SIM_WITH_NET_ERRORS | SIM_FEW_SEEDS)
{
    struct world w = {.run = run, .emptying = run->seed % 2 == 0};
    struct sim_node *machines[PLACES];

    set_up(&w, run->seed % 3 == 0);
    struct nemesis *m = make_trouble(&w, machines);
    if (w.count > NODES) { /* the operator removes the duplicate */
        sim_node_kill(w.places[NODES].machine);
        down(&w, w.places[NODES].machine);
        new_disk(&w, &w.places[NODES]);
    }
    if (!sim_run_until(run->sim, is_whole, &w, CALM_US)) {
        SCENARIO_CHECK(w.lost_count > 0, "nothing was lost, and there is no cluster");
        sim_note(run->sim, "all begin anew");
        all_anew(&w);
        SCENARIO_CHECK(sim_run_until(run->sim, is_whole, &w, CALM_US),
                       "all disks are empty, and there is no cluster");
    }
    nemesis_free(m);
    strike(&w);
}

SCENARIO(a_node_alone_grows_into_a_cluster, SIM_WITH_NET_ERRORS)
{
    struct world w = {.run = run, .grown = true, .emptying = run->seed % 2 == 0};
    struct sim_node *machines[PLACES];

    set_up(&w, false);
    struct nemesis *m = make_trouble(&w, machines);
    SCENARIO_CHECK(sim_run_until(run->sim, is_whole, &w, CALM_US),
                   "not all nodes take part in the cluster");
    nemesis_free(m);
    strike(&w);
}

/* tests/sim/promotion_scenario.c: a reassignment adds several replicas, and one of them is down or throttled.
 *
 * PROMISE  The others become voters and enter the ISR. No broker ever lists the slow one there, and no fault, cancellation or new
 *          target loses a record or leaves a member behind. An original replica that fails meanwhile becomes a voter again.
 * ISR      It includes the leader and no learner, also after a restart, below feature level 8, and on a broker that misses two nodes.
 */
#include "broker/checkpoint/cut_ends.h"
#include "broker/core/node.h"
#include "broker/replica/replica_id.h"
#include "tests/sim/script_client.h"
#include "tests/sim/takeover_stage.h"

enum {
    BROKERS = 6,
    FULL = 1,
    FAST = 3,
    OTHER = 4,
    SLOW = 5,
    ORIGINALS = 07, /* sets of brokers are bit masks */
    PAIR = 03,
    WITH_FAST = ORIGINALS | 1 << FAST,
    ROUNDS = 4,
    POLLS = 600,
    POLL_US = 100 * 1000,
    PAUSE_US_MAX = 1000 * 1000,
    SETTLE_US = 5 * 1000 * 1000,
    DELAY_BITS_MAX = 18,
};

struct promoting {
    struct cluster_stage stage;
    struct script_client *client;
    const char *topic;
    const char *target; /* one digit per broker; empty to cancel */
    uint64_t configuration_index, demoted_by_us;
    bool is_slow, has_dedup;
};

static int below(struct promoting *m, int limit)
{
    return (int)sim_random_below(m->stage.random, (uint64_t)limit);
}

static const struct partition *leader(const struct promoting *m)
{
    const int broker = script_serving(m->client, m->topic, 0);

    return broker < 0 ? NULL : script_replica(m->client, broker, m->topic, 0);
}

static uint32_t voters(const struct promoting *m)
{
    const struct partition *p = leader(m);
    struct replica_member members[REPLICA_COUNT_MAX];
    bool is_settled;
    const int count = p == NULL ? 0 : replica_members(&p->replica, members, &is_settled);
    uint32_t set = 0;

    for (int i = 0; i < count; i++) {
        set |= (uint32_t)members[i].voter << replica_node(members[i].id);
    }
    return set;
}

/* Returns 0 if the broker does not respond. */
static uint32_t isr_on(struct promoting *m, int broker)
{
    struct metadata_request_topic topic = {.name = bytes_of(m->topic)};
    const struct metadata_request request = {.topics = {&topic, 1}};
    struct metadata_response response;
    uint32_t set = 0;

    if (!script_try(m->client, broker, API_METADATA, &request, &response) ||
        response.topics.len != 1 || response.topics.at[0].partitions.len < 1) {
        return 0;
    }
    const struct int32_array isr = response.topics.at[0].partitions.at[0].isr_nodes;

    for (int32_t i = 0; i < isr.len; i++) {
        set |= 1U << isr.at[i];
    }
    SCENARIO_CHECK(!m->is_slow || (set >> SLOW & 1) == 0, "broker %d has a learner in the ISR",
                   broker);
    return set;
}

/* Waits until these are the voters, and the ISR on every running broker. */
static void await(struct promoting *m, uint32_t set)
{
    int polls = 0;

    for (int i = 0; i < m->stage.count; i++) {
        while (m->stage.brokers[i].node != NULL && (isr_on(m, i) != set || voters(m) != set)) {
            SCENARIO_CHECK(++polls < POLLS,
                           "wanted %#x: the voters are %#x, the ISR on broker %d is %#x", set,
                           voters(m), i, isr_on(m, i));
            script_sleep(m->client, POLL_US);
        }
    }
}

/* ---- a replica that is down ---- */

static bool is_requested(void *context)
{
    struct promoting *m = context;
    int32_t brokers[BROKERS], count = 0;

    for (; m->target[count] != 0; count++) {
        brokers[count] = m->target[count] - '0';
    }
    return cluster_stage_try_move_first(&m->stage, count == 0 ? NULL : brokers, count);
}

static void move(struct promoting *m, const char *target)
{
    sim_note(m->stage.run->sim, "the target is '%s'", target);
    m->target = target;
    SCENARIO_CHECK(sim_run_until(m->stage.run->sim, is_requested, m, TAKEOVER_PATIENCE_US),
                   "no controller");
}

static bool has_new_configuration(void *context)
{
    struct promoting *m = context;
    const struct partition *p = leader(m);
    const uint64_t old = m->configuration_index;
    struct raft_view v;

    if (p != NULL && p->replica.group->raft != NULL) {
        raft_view(p->replica.group->raft, &v);
        m->configuration_index = v.configuration_index;
    }
    return m->configuration_index != old;
}

/* Starts a reassignment, and runs until any stage of the promotion, or beyond it. */
static void move_partly(struct promoting *m)
{
    enum { STAGES = 6 };
    static const char *const targets[] = {"035", "351", "01235", "53"};

    (void)has_new_configuration(m);
    move(m, targets[below(m, COUNT_OF(targets))]);
    for (int i = below(m, STAGES); i >= 0; i--) {
        (void)sim_run_until(m->stage.run->sim, has_new_configuration, m, SETTLE_US);
    }
    script_sleep(m->client, (uint64_t)below(m, 1 << below(m, DELAY_BITS_MAX)));
}

static void disturb(struct promoting *m)
{
    const int victim =
        below(m, 2) ? below(m, FAST) : MAX(script_serving(m->client, m->topic, 0), 0);

    switch (below(m, 5)) {
    case 0:
        takeover_power_off(&m->stage, victim);
        takeover_wait_written(&m->stage, 10);
        takeover_power_on(&m->stage, victim);
        break;
    case 1:
        takeover_power_off(&m->stage, FAST);
        await(m, ORIGINALS);
        script_sleep(m->client, (uint64_t)below(m, 3 * SETTLE_US));
        takeover_power_on(&m->stage, FAST);
        break;
    case 2:
        cluster_stage_empty(&m->stage, FAST);
        break;
    case 3:
        move(m, "543");
        await(m, WITH_FAST | 1 << OTHER);
        return;
    default:
        return;
    }
    script_sleep(m->client, SETTLE_US);
    await(m, WITH_FAST);
}

static const char *const top_level[] = {"weir.balancer.enable", "false", NULL};
static const char *const level_7[] = {"weir.balancer.enable", "false", "weir.feature.level.max",
                                      "7", NULL};

/* Forms a cluster, moves the partition to `originals`, and switches SLOW off. */
static void begin_with_settings(struct promoting *m, struct scenario_run *run,
                                const char *originals, const char *const *settings)
{
    struct sim_profile profile = *sim_profile_of(run->sim);
    int followers[CLUSTER_BROKERS_MAX];

    *m = (struct promoting){.stage = {.run = run,
                                      .count = BROKERS,
                                      .replicas = 3,
                                      .settings = settings,
                                      .pause_us_max = PAUSE_US_MAX},
                            .topic = NODE_TOPIC};
    profile.tail_ppm = profile.slow_ppm = 0;
    sim_profile_set(run->sim, &profile);
    cluster_stage_set(&m->stage);
    m->client = script_client_new(&m->stage, "10.0.9.1", NULL);
    (void)takeover_wait_whole(&m->stage, followers);
    script_sleep(m->client, SETTLE_US);
    move(m, originals);
    await(m, (1U << strlen(originals)) - 1);
    script_sleep(m->client, SETTLE_US);
    takeover_power_off(&m->stage, SLOW);
    m->is_slow = true;
}

static void begin_without_slow(struct promoting *m, struct scenario_run *run, const char *originals)
{
    begin_with_settings(m, run, originals, top_level);
}

static void end_with_slow(struct promoting *m)
{
    takeover_power_on(&m->stage, SLOW);
    SCENARIO_CHECK(cluster_stage_wait(&m->stage, cluster_stage_is_settled, TAKEOVER_PATIENCE_US),
                   "the reassignment does not finish");
    script_client_free(m->client);
    cluster_stage_read_again(&m->stage);
    cluster_stage_check(&m->stage);
    cluster_stage_teardown(&m->stage);
}

SCENARIO(promotion_survives_kills_cancellations_and_new_targets, SIM_FEW_SEEDS)
{
    struct promoting m;

    begin_without_slow(&m, run, "012");
    for (int i = 0; i < ROUNDS; i++) {
        move_partly(&m);
        disturb(&m);
        move(&m, "");
        script_sleep(m.client, SETTLE_US);
        await(&m, ORIGINALS);
        SCENARIO_CHECK(script_replica(m.client, FAST, m.topic, 0) == NULL,
                       "a cancelled replica remains");
    }
    move_partly(&m);
    end_with_slow(&m);
}

SCENARIO(a_replaced_disk_does_not_wait_for_a_stalled_reassignment, SIM_FEW_SEEDS)
{
    enum { REPLACED = 1 };
    static const struct {
        const char *originals, *target;
        uint32_t voters;
    } cases[] = {
        {"012", "015", ORIGINALS}, {"012", "135", WITH_FAST}, {"01", "15", 03}, {"01", "015", 03}};
    const size_t at = run->seed % COUNT_OF(cases);
    struct promoting m;

    begin_without_slow(&m, run, cases[at].originals);
    move(&m, cases[at].target);
    for (int i = below(&m, 2); i >= 0; i--) {
        script_sleep(m.client, (uint64_t)below(&m, SETTLE_US));
        cluster_stage_empty(&m.stage, REPLACED);
        script_sleep(m.client, SETTLE_US);
        await(&m, cases[at].voters);
    }
    script_sleep(m.client, SETTLE_US);
    takeover_power_off(&m.stage, 0);
    takeover_wait_written(&m.stage, 10);
    takeover_power_on(&m.stage, 0);
    if (below(&m, 2) == 0) {
        move(&m, "");
    }
    end_with_slow(&m);
}

SCENARIO(a_replica_of_two_rejoins_a_stalled_reassignment_that_removes_it, SIM_FEW_SEEDS)
{
    enum { LEAVING = 1 };
    static const char *const targets[] = {"05", "35", "035"};
    struct promoting m;

    begin_with_settings(&m, run, "01", run->seed % 2 == 0 ? top_level : level_7);
    move(&m, targets[run->seed % COUNT_OF(targets)]);
    for (int i = 0; i < 2; i++) {
        const int victim = i == 0 ? LEAVING : below(&m, 2);

        script_sleep(m.client, (uint64_t)below(&m, SETTLE_US));
        takeover_power_off(&m.stage, victim);
        await(&m, PAIR & ~(1U << victim));
        takeover_power_on(&m.stage, victim);
        await(&m, PAIR);
    }
    if (below(&m, 2) == 0) {
        move(&m, "");
    }
    end_with_slow(&m);
}

/* No broker could list it in the ISR. */
SCENARIO(a_replaced_disk_of_two_gets_no_early_vote_below_level_8, SIM_FEW_SEEDS)
{
    struct promoting m;

    begin_with_settings(&m, run, "01", level_7);
    move(&m, "15");
    cluster_stage_empty(&m.stage, 1);
    script_sleep(m.client, 4ULL * SETTLE_US);
    await(&m, 1U << 0);
    end_with_slow(&m);
}

SCENARIO(a_restarted_leader_lists_no_learner_in_the_isr, SIM_FEW_SEEDS)
{
    struct promoting m;

    begin_without_slow(&m, run, "01");
    takeover_power_on(&m.stage, SLOW);
    takeover_power_off(&m.stage, 1);
    await(&m, 1U << 0);
    sim_net_cut_both(m.stage.brokers[0].machine, m.stage.brokers[1].machine);
    takeover_power_on(&m.stage, 1);
    takeover_power_off(&m.stage, 0);
    script_sleep(m.client, SETTLE_US);
    takeover_power_on(&m.stage, 0);
    takeover_wait_leader(&m.stage, 0);
    const struct partition *p = leader(&m);

    SCENARIO_CHECK(p != NULL && p->behind == 1U << 1, "the leader reports a learner as in sync");
    sim_net_heal_all(run->sim);
    await(&m, PAIR);
    takeover_power_off(&m.stage, SLOW);
    end_with_slow(&m);
}

static bool has_left(void *context)
{
    const struct partition *p = leader(context);
    struct raft_view v = {.joint = true};

    if (p != NULL && p->replica.group->raft != NULL) {
        raft_view(p->replica.group->raft, &v);
    }
    return !v.joint && v.configuration_committed && (voters(context) & 1U << 0) == 0;
}

/* The other replica fails just before the reassignment is reported as complete. */
SCENARIO(a_new_replica_that_leads_is_in_sync, SIM_FEW_SEEDS)
{
    enum { STAYING = 1 };
    struct promoting m;

    begin_without_slow(&m, run, "01");
    move(&m, "31");
    SCENARIO_CHECK(sim_run_until(run->sim, has_left, &m, TAKEOVER_PATIENCE_US), "no reassignment");
    takeover_power_off(&m.stage, STAYING);
    await(&m, 1U << FAST);
    takeover_power_on(&m.stage, STAYING);
    end_with_slow(&m);
}

SCENARIO(new_replicas_are_in_sync_while_an_original_is_down, SIM_FEW_SEEDS)
{
    enum { STAYING = 1 };
    struct promoting m;

    begin_without_slow(&m, run, "01");
    takeover_power_off(&m.stage, STAYING);
    await(&m, 1U << 0);
    move(&m, "0134");
    await(&m, 1U << 0 | 1U << FAST | 1U << OTHER);
    takeover_power_on(&m.stage, STAYING);
    end_with_slow(&m);
}

/* Another program takes whatever the broker frees. */
static bool votes_while_full(void *context)
{
    enum { SCARCE_BYTES = 700 << 10 }; /* less than followers must leave free */
    const struct promoting *m = context;
    const struct sim *sim = m->stage.run->sim;
    struct sim_disk *disk = sim_node_disk(m->stage.brokers[FULL].machine);

    sim_disk_capacity_set(disk, sim_disk_used(disk) + SCARCE_BYTES);
    return sim_now(sim) >= m->demoted_by_us && (voters(m) >> FULL & 1) != 0;
}

SCENARIO(a_full_disk_of_two_gets_no_vote_during_a_stalled_reassignment, SIM_FEW_SEEDS)
{
    struct promoting m;

    begin_without_slow(&m, run, "01");
    move(&m, run->seed % 3 == 0 ? "05" : "015");
    struct sim_disk *disk = sim_node_disk(m.stage.brokers[FULL].machine);

    /* The broker now needs a new journal file and a new reserve. */
    cluster_stage_power_cut(&m.stage, FULL);
    sim_disk_fault_add(disk, &(struct sim_disk_fault){.op = SIM_DISK_ALLOCATE,
                                                      .path_part = "/reserve-",
                                                      .nth = 1,
                                                      .for_ever = true,
                                                      .err = ERR_NOSPACE});
    /* Until its first report of the full disk arrives, the replica may become a voter once more. */
    m.demoted_by_us = sim_now(run->sim) + 2ULL * SETTLE_US;
    SCENARIO_CHECK(!sim_run_until(run->sim, votes_while_full, &m, 8ULL * SETTLE_US),
                   "a replica with a full disk is the second of two voters");
    SCENARIO_CHECK(voters(&m) == 1, "the other replica does not lead alone");
    sim_disk_faults_clear(disk);
    sim_disk_capacity_set(disk, sim_profile_of(run->sim)->capacity_bytes);
    await(&m, PAIR);
    end_with_slow(&m);
}

/* script_client.c checks each response. */
static void poll_all(struct promoting *m, int rounds)
{
    enum { PAUSE_US = 2000 };

    for (int i = 0; i < rounds * BROKERS; i++) {
        if (m->stage.brokers[i % BROKERS].node != NULL) {
            (void)isr_on(m, i % BROKERS);
        }
        script_sleep(m->client, PAUSE_US);
    }
}

SCENARIO(the_isr_contains_the_leader_throughout_a_reassignment, SIM_FEW_SEEDS)
{
    struct promoting m;

    begin_without_slow(&m, run, "01");
    move(&m, "34");
    poll_all(&m, POLLS);
    end_with_slow(&m);
}

/* The broker reaches neither SLOW nor the leader, but most replicas. Only a pair depends on its leader for a majority. */
SCENARIO(a_broker_that_misses_two_nodes_names_a_leader_only_with_its_isr, SIM_FEW_SEEDS)
{
    const bool is_pair = run->seed % 2 == 0;
    struct promoting m;

    begin_without_slow(&m, run, is_pair ? "01" : "012");
    if (is_pair) {
        move(&m, "345");
    }
    script_sleep(m.client, SETTLE_US);
    const int serving = script_serving(m.client, m.topic, 0);

    sim_net_cut_both(m.stage.brokers[OTHER].machine, m.stage.brokers[serving].machine);
    script_sleep(m.client, SETTLE_US);
    const int32_t named = script_describe(m.client, OTHER, m.topic, 0).leader_id;

    SCENARIO_CHECK(named == (is_pair ? -1 : serving), "broker %d is named as the leader", named);
    SCENARIO_CHECK(is_pair || isr_on(&m, OTHER) == ORIGINALS, "the ISR is %#x", isr_on(&m, OTHER));
    sim_net_heal_all(run->sim);
    end_with_slow(&m);
}

/* ---- a replica that is throttled ---- */

static void reassign(struct promoting *m, const char *target)
{
    struct script_topic t = {.name = m->topic, .partitions = 1};

    for (; target[t.replicas] != 0; t.replicas++) {
        t.brokers[t.replicas] = target[t.replicas] - '0';
    }
    script_reassign(m->client, &t);
    for (int i = 0; i < 10 * BROKERS; i++) { /* while the reports are stale */
        (void)isr_on(m, i % BROKERS);
    }
}

static void begin_throttled(struct promoting *m)
{
    m->topic = "moved";
    m->is_slow = true;
    m->client = script_client_begin(&m->stage);
    script_sleep(m->client, SETTLE_US);
    script_set_broker_config(m->client, SLOW, "follower.replication.throttled.rate", "1");
    script_create(m->client, &(struct script_topic){"moved",
                                                    1,
                                                    {0, 1, 2},
                                                    3,
                                                    {"follower.replication.throttled.replicas",
                                                     "0:5", m->has_dedup ? "weir.queue" : NULL,
                                                     "true", "weir.queue.dedup.ms", "60000"}});
    for (int i = 0; i < 30; i++) {
        const struct script_batch b = {"moved", 0, -1, 100, 1};

        SCENARIO_CHECK(script_produce(m->client, 0, &b).error == KAFKA_NONE, "no record");
    }
}

SCENARIO(promotion_never_lists_a_throttled_replica, SIM_FEW_SEEDS)
{
    struct promoting m = {.stage = {.run = run, .count = BROKERS}};

    begin_throttled(&m);
    reassign(&m, "035");
    await(&m, WITH_FAST);
    reassign(&m, "053"); /* the learner takes the position of the voter */
    await(&m, WITH_FAST);
    reassign(&m, "012");
    await(&m, ORIGINALS);
    reassign(&m, "350");
    await(&m, WITH_FAST);
    cluster_stage_stop(&m.stage, 0);
    takeover_power_on(&m.stage, 0);
    await(&m, WITH_FAST);
    SCENARIO_CHECK(script_leader(m.client, "moved", 0) == FAST, "the new replica does not lead");
    reassign(&m, "045");
    await(&m, WITH_FAST | 1 << OTHER);
    m.is_slow = false;
    script_set_broker_config(m.client, SLOW, "follower.replication.throttled.rate", "1000000");
    await(&m, 1 | 1 << OTHER | 1 << SLOW);
    script_client_end(m.client);
}

SCENARIO(promotion_is_off_below_level_8_and_with_deduplication, SIM_FEW_SEEDS)
{
    static const char *const settings[] = {"weir.feature.level.max", "7", NULL};
    struct promoting m = {
        .stage = {.run = run, .count = BROKERS, .settings = run->seed % 2 ? settings : NULL},
        .has_dedup = run->seed % 2 == 0};

    begin_throttled(&m);
    reassign(&m, "035");
    script_sleep(m.client, 2 * SETTLE_US);
    await(&m, ORIGINALS);
    script_client_end(m.client);
}

SCENARIO(promotion_leaves_the_original_replicas_a_majority, SIM_FEW_SEEDS)
{
    struct promoting m = {.stage = {.run = run, .count = BROKERS + 1}};
    const uint32_t caught_up = WITH_FAST | 1 << OTHER | 1 << BROKERS;

    begin_throttled(&m);
    reassign(&m, "3456");
    script_sleep(m.client, 3 * SETTLE_US);
    const uint32_t set = voters(&m);

    SCENARIO_CHECK((set & ORIGINALS) == ORIGINALS && __builtin_popcount(set) == 5,
                   "the voters are %#x", set);
    await(&m, set);
    const int promoted = __builtin_ctz(set ^ ORIGINALS);

    takeover_power_off(&m.stage, promoted);
    await(&m, caught_up ^ 1U << promoted);
    script_client_end(m.client);
}

static bool has_learners(void *context)
{
    const struct partition *p = leader(context);
    struct replica_member members[REPLICA_COUNT_MAX];
    bool is_settled;

    return p != NULL &&
           replica_members(&p->replica, members, &is_settled) > __builtin_popcount(voters(context));
}

static bool has_no_learners(void *context)
{
    return !has_learners(context);
}

/* The first promotion begins by removing the learners. The chosen one fails just then, so its change can never finish. */
SCENARIO(promotion_of_a_failed_replica_times_out, SIM_FEW_SEEDS)
{
    struct promoting m = {.stage = {.run = run, .count = BROKERS}};

    begin_throttled(&m);
    takeover_power_off(&m.stage, OTHER);
    script_reassign(m.client, &(struct script_topic){"moved", 1, {FAST, OTHER, SLOW}, 3, {NULL}});
    SCENARIO_CHECK(sim_run_until(run->sim, has_learners, &m, TAKEOVER_PATIENCE_US) &&
                       sim_run_until(run->sim, has_no_learners, &m, TAKEOVER_PATIENCE_US),
                   "no promotion begins");
    takeover_power_off(&m.stage, FAST);
    takeover_power_on(&m.stage, OTHER);
    await(&m, ORIGINALS | 1 << OTHER);
    script_client_end(m.client);
}

/* The learner has every record, but its disk is so full that its copy pauses. */
SCENARIO(promotion_skips_a_learner_that_lacks_space, SIM_FEW_SEEDS)
{
    enum { OTHER_BYTES = 256 << 20 };
    static const char *const settings[] = {"weir.balancer.enable", "false", NULL};
    struct promoting m = {.stage = {.run = run, .count = BROKERS, .settings = settings}};
    int file;

    begin_throttled(&m);
    struct sim_disk *disk = sim_node_disk(m.stage.brokers[FAST].machine);
    struct env *env = sim_node_env(m.stage.brokers[FAST].machine);

    takeover_power_off(&m.stage, 2); /* holds the promotion back */
    script_sleep(m.client, SETTLE_US);
    reassign(&m, "035");
    script_sleep(m.client, SETTLE_US);
    SCENARIO_CHECK(voters(&m) == ORIGINALS, "a promotion while an original replica is down");
    SCENARIO_CHECK(env_open(env, "/other", ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file) == OK &&
                       env_allocate(env, file, 0, OTHER_BYTES) == OK && env_close(env, file) == OK,
                   "cannot fill the disk");
    sim_disk_capacity_set(disk, sim_disk_used(disk) / 93 * 100);
    script_sleep(m.client, 2 * SETTLE_US);
    takeover_power_on(&m.stage, 2);
    script_sleep(m.client, 2 * SETTLE_US);
    SCENARIO_CHECK(voters(&m) == ORIGINALS, "the voters are %#x", voters(&m));
    SCENARIO_CHECK(env_unlink(env, "/other") == OK, "cannot free the space");
    await(&m, WITH_FAST);
    script_client_end(m.client);
}

/* Brokers 0, 1 and 5 are a majority of the old and of the new replicas, but 2, 3 and 4 can elect another leader. */
SCENARIO(promotion_is_considered_by_a_checkpoint, SIM_FEW_SEEDS)
{
    struct promoting m = {.stage = {.run = run, .count = BROKERS}};

    begin_throttled(&m);
    reassign(&m, "01345");
    await(&m, WITH_FAST | 1 << OTHER);
    struct core *c = node_core(m.stage.brokers[0].node, 0);
    struct cut_checkpoint_response_replica leads = {.topic_id = script_topic_id(m.client, "moved")},
                                           follows = {.topic_id = leads.topic_id, .end_offset = -1};
    const struct cut_report reports[] = {{0, {.replicas = {&leads, 1}}},
                                         {1, {.replicas = {&follows, 1}}},
                                         {SLOW, {.replicas = {&follows, 1}}}};
    const enum err e = cut_ends_write(
        c, &(struct cut_ends){c->image, reports, COUNT_OF(reports), run->arena}, NULL);

    SCENARIO_CHECK(e == ERR_AGAIN && strstr(err_cause(e), " of moved ") != NULL, "%s",
                   err_cause(e));
    script_client_end(m.client);
}

/* tests/sim/promotion_scenario.c: a reassignment adds several replicas, and one of them is down or throttled.
 *
 * PROMISE  The others become voters and enter the ISR. No broker ever lists the slow one there, and no fault, cancellation or new
 *          target loses a record or leaves a member behind. An original replica that fails meanwhile becomes a voter again.
 */
#include "broker/checkpoint/cut_ends.h"
#include "broker/core/node.h"
#include "tests/sim/promotion_stage.h"

enum { WITH_FAST = ORIGINALS | 1 << FAST, ROUNDS = 4, DELAY_BITS_MAX = 18 };

/* ---- a replica that is down ---- */

static bool has_new_configuration(void *context)
{
    struct promoting *m = context;
    const struct partition *p = promotion_leader(m);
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
    promotion_move(m, targets[promotion_below(m, COUNT_OF(targets))]);
    for (int i = promotion_below(m, STAGES); i >= 0; i--) {
        (void)sim_run_until(m->stage.run->sim, has_new_configuration, m, SETTLE_US);
    }
    script_sleep(m->client, (uint64_t)promotion_below(m, 1 << promotion_below(m, DELAY_BITS_MAX)));
}

static void disturb(struct promoting *m)
{
    const int victim = promotion_below(m, 2) ? promotion_below(m, FAST)
                                             : MAX(script_serving(m->client, m->topic, 0), 0);

    switch (promotion_below(m, 5)) {
    case 0:
        takeover_power_off(&m->stage, victim);
        takeover_wait_written(&m->stage, 10);
        takeover_power_on(&m->stage, victim);
        break;
    case 1:
        takeover_power_off(&m->stage, FAST);
        promotion_await(m, ORIGINALS);
        script_sleep(m->client, (uint64_t)promotion_below(m, 3 * SETTLE_US));
        takeover_power_on(&m->stage, FAST);
        break;
    case 2:
        cluster_stage_empty(&m->stage, FAST);
        break;
    case 3:
        promotion_move(m, "543");
        promotion_await(m, WITH_FAST | 1 << OTHER);
        return;
    default:
        return;
    }
    script_sleep(m->client, SETTLE_US);
    promotion_await(m, WITH_FAST);
}

SCENARIO(promotion_survives_kills_cancellations_and_new_targets, SIM_FEW_SEEDS)
{
    struct promoting m;

    promotion_begin(&m, run, "012");
    for (int i = 0; i < ROUNDS; i++) {
        move_partly(&m);
        disturb(&m);
        promotion_move(&m, "");
        script_sleep(m.client, SETTLE_US);
        promotion_await(&m, ORIGINALS);
        SCENARIO_CHECK(script_replica(m.client, FAST, m.topic, 0) == NULL,
                       "a cancelled replica remains");
    }
    move_partly(&m);
    promotion_end(&m);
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

    promotion_begin(&m, run, cases[at].originals);
    promotion_move(&m, cases[at].target);
    for (int i = promotion_below(&m, 2); i >= 0; i--) {
        script_sleep(m.client, (uint64_t)promotion_below(&m, SETTLE_US));
        cluster_stage_empty(&m.stage, REPLACED);
        script_sleep(m.client, SETTLE_US);
        promotion_await(&m, cases[at].voters);
    }
    script_sleep(m.client, SETTLE_US);
    takeover_power_off(&m.stage, 0);
    takeover_wait_written(&m.stage, 10);
    takeover_power_on(&m.stage, 0);
    if (promotion_below(&m, 2) == 0) {
        promotion_move(&m, "");
    }
    promotion_end(&m);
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
        (void)promotion_isr(m, i % BROKERS);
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
    promotion_await(&m, WITH_FAST);
    reassign(&m, "053"); /* the learner takes the position of the voter */
    promotion_await(&m, WITH_FAST);
    reassign(&m, "012");
    promotion_await(&m, ORIGINALS);
    reassign(&m, "350");
    promotion_await(&m, WITH_FAST);
    cluster_stage_stop(&m.stage, 0);
    takeover_power_on(&m.stage, 0);
    promotion_await(&m, WITH_FAST);
    SCENARIO_CHECK(script_leader(m.client, "moved", 0) == FAST, "the new replica does not lead");
    reassign(&m, "045");
    promotion_await(&m, WITH_FAST | 1 << OTHER);
    m.is_slow = false;
    script_set_broker_config(m.client, SLOW, "follower.replication.throttled.rate", "1000000");
    promotion_await(&m, 1 | 1 << OTHER | 1 << SLOW);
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
    promotion_await(&m, ORIGINALS);
    script_client_end(m.client);
}

SCENARIO(promotion_leaves_the_original_replicas_a_majority, SIM_FEW_SEEDS)
{
    struct promoting m = {.stage = {.run = run, .count = BROKERS + 1}};
    const uint32_t caught_up = WITH_FAST | 1 << OTHER | 1 << BROKERS;

    begin_throttled(&m);
    reassign(&m, "3456");
    script_sleep(m.client, 3 * SETTLE_US);
    const uint32_t set = promotion_voters(&m);

    SCENARIO_CHECK((set & ORIGINALS) == ORIGINALS && __builtin_popcount(set) == 5,
                   "the voters are %#x", set);
    promotion_await(&m, set);
    const int promoted = __builtin_ctz(set ^ ORIGINALS);

    takeover_power_off(&m.stage, promoted);
    promotion_await(&m, caught_up ^ 1U << promoted);
    script_client_end(m.client);
}

static bool has_learners(void *context)
{
    const struct partition *p = promotion_leader(context);
    struct replica_member members[REPLICA_COUNT_MAX];
    bool is_settled;

    return p != NULL && replica_members(&p->replica, members, &is_settled) >
                            __builtin_popcount(promotion_voters(context));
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
    promotion_await(&m, ORIGINALS | 1 << OTHER);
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
    SCENARIO_CHECK(promotion_voters(&m) == ORIGINALS,
                   "a promotion while an original replica is down");
    SCENARIO_CHECK(env_open(env, "/other", ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file) == OK &&
                       env_allocate(env, file, 0, OTHER_BYTES) == OK && env_close(env, file) == OK,
                   "cannot fill the disk");
    sim_disk_capacity_set(disk, sim_disk_used(disk) / 93 * 100);
    script_sleep(m.client, 2 * SETTLE_US);
    takeover_power_on(&m.stage, 2);
    script_sleep(m.client, 2 * SETTLE_US);
    SCENARIO_CHECK(promotion_voters(&m) == ORIGINALS, "the voters are %#x", promotion_voters(&m));
    SCENARIO_CHECK(env_unlink(env, "/other") == OK, "cannot free the space");
    promotion_await(&m, WITH_FAST);
    script_client_end(m.client);
}

/* Brokers 0, 1 and 5 are a majority of the old and of the new replicas, but 2, 3 and 4 can elect another leader. */
SCENARIO(promotion_is_considered_by_a_checkpoint, SIM_FEW_SEEDS)
{
    struct promoting m = {.stage = {.run = run, .count = BROKERS}};

    begin_throttled(&m);
    reassign(&m, "01345");
    promotion_await(&m, WITH_FAST | 1 << OTHER);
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

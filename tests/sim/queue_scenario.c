/* tests/sim/queue_scenario.c: a share group works through a topic with dead letters, back-off and queue headers.
 *
 * PROMISE  tests/sim/queue_ledger.h. Each seed draws another set of queue features.
 */
#include "broker/coordinators/share/share_session.h"
#include "broker/core/node.h"
#include "broker/partition/partition.h"
#include "broker/queues/share_events.h"
#include "broker/queues/share_leader.h"
#include "schema/delete_records.h"
#include "tests/sim/expiry_model.h"
#include "tests/sim/nemesis.h"
#include "tests/sim/queue_stage.h"
#include "tests/sim/script_records.h"

enum {
    SECOND_US = 1000 * 1000,
    JOBS = 60,
    BACKOFF_MS = 300,
    TROUBLE_SECONDS = 20,
    OUTAGE_US = 40 * SECOND_US, /* longer than one attempt to write dead letters */
    FINISH_SECONDS = 240,
    GAP_US_MAX = 2 * SECOND_US,
    LAST_US_MAX = 4 * SECOND_US,
};

static const char *const broker_settings[] = {QUEUE_BROKER_SETTINGS, NULL};

static void watch(void *stage)
{
    queue_stage_watch(stage);
}

/* The caller may set the stage's ledger.is_calm, ledger.features and dead_replicas first. */
static void begin_with(struct queue_stage *q, struct scenario_run *run, int brokers,
                       const char *const *settings)
{
    const struct sim_profile drawn = *sim_profile_of(run->sim);
    const uint64_t bits = run->seed;

    q->cluster = ARENA_NEW(run->arena, struct cluster_stage);
    *q->cluster = (struct cluster_stage){.run = run, .count = brokers, .settings = settings};
    q->admin = q->owner = script_client_begin(q->cluster);
    q->replicas = brokers;
    q->pause_us_max = q->ledger.is_calm ? SECOND_US / 4 : 2 * SECOND_US;
    q->ledger.job_count = JOBS;
    q->ledger.producer_count = (q->ledger.features & QUEUE_TRANSACTIONS) != 0 ? 2 : 1;
    q->ledger.backoff_ms = (bits & 1) != 0 ? BACKOFF_MS : 0;
    q->ledger.features |= ((bits & 2) != 0 ? QUEUE_KEY_ORDER : 0) |
                          ((bits & 4) != 0 ? QUEUE_FILTER : 0) |
                          ((bits & 8) != 0 ? QUEUE_HEADERS : 0);
    q->is_queue_topic = (q->ledger.features & QUEUE_HEADERS) != 0 || q->deletes_finished;
    q->stores_locks = bits % 3 == 2;
    q->is_fair = bits % 5 < 2;
    queue_stage_set(q);
    sim_after_each(run->sim, watch, q);
    queue_stage_start(q, NULL);
    if (!q->ledger.is_calm) {
        sim_profile_set(run->sim, &drawn);
    }
}

static void begin(struct queue_stage *q, struct scenario_run *run, int brokers)
{
    begin_with(q, run, brokers, broker_settings);
}

static void wait_until_drained(struct queue_stage *q)
{
    const char *pending;

    for (int seconds = 0; (pending = queue_stage_pending(q)) != NULL; seconds++) {
        SCENARIO_CHECK(seconds < FINISH_SECONDS, "%s", pending);
        sim_run_for(q->ledger.sim, SECOND_US);
    }
}

/* A last restart shows what the brokers have stored: no job that has ended may come back. */
static void finish(struct queue_stage *q)
{
    const struct sim_profile calm = sim_profile_calm();

    sim_profile_set(q->ledger.sim, &calm);
    wait_until_drained(q);
    queue_stage_check(q);
    q->ledger.is_calm = false;
    cluster_stage_blackout(q->cluster);
    sim_run_for(q->ledger.sim, LAST_US_MAX);
    wait_until_drained(q);
    queue_stage_check(q);
    sim_after_each(q->ledger.sim, NULL, NULL);
    queue_stage_end(q);
    script_client_end(q->admin);
}

/* ---- scenarios ---- */

static int draw_brokers(struct scenario_run *run)
{
    return sim_random_below(sim_random(run->sim), 4) == 0 ? 1 : 3;
}

SCENARIO(a_queue_gives_each_job_to_one_worker, SIM_FEW_SEEDS)
{
    struct queue_stage *q = ARENA_NEW(run->arena, struct queue_stage);

    *q = (struct queue_stage){.ledger.is_calm = true};
    begin(q, run, draw_brokers(run));
    finish(q);
}

/* The state topic has one replica, so an isolated leader may still commit acknowledgements. Its successor would know stored locks. */
SCENARIO(a_queue_leader_without_a_majority_delivers_nothing, SIM_FEW_SEEDS)
{
    static const char *const settings[] = {QUEUE_BROKER_SETTINGS,
                                           "share.coordinator.state.topic.replication.factor",
                                           "1",
                                           "share.coordinator.state.topic.min.isr",
                                           "1",
                                           NULL};
    struct queue_stage *q = ARENA_NEW(run->arena, struct queue_stage);

    *q = (struct queue_stage){.ledger.is_calm = true};
    begin_with(q, run, 3, settings);
    q->ledger.is_calm = false;
    for (int round = 0; round < TROUBLE_SECONDS && !q->stores_locks; round++) {
        sim_run_for(run->sim, SECOND_US / 2);
        const uint64_t cut_us = sim_now(run->sim);

        for (int i = 0; i < 3; i++) {
            sim_net_cut_both(q->cluster->brokers[i].machine,
                             q->cluster->brokers[(i + 1) % 3].machine);
        }
        sim_run_for(run->sim, SECOND_US / 4);
        for (int i = 0; i < QUEUE_PARTITIONS * JOBS; i++) {
            SCENARIO_CHECK(q->ledger.jobs[i / JOBS][i % JOBS].fetch_sent_us <=
                               cut_us + SECOND_US / 50,
                           "an isolated leader has delivered job %d/%d", i / JOBS, i % JOBS);
        }
        sim_net_heal_all(run->sim);
    }
    finish(q);
}

static void count_delivery(void *context, const struct script_record *r)
{
    int *deliveries = context;

    (void)r;
    (*deliveries)++;
}

/* The broker is paused, so it sees the end of the old connection and the first fetch of the new one together. */
SCENARIO(a_closed_connection_releases_no_lock_of_a_later_session, SIM_FEW_SEEDS)
{
    enum { ROUNDS = 12, PAUSE_US = 50 * 1000 };
    const struct batch_builder_record job = {.value = BYTES("job")};
    struct cluster_stage s = {.run = run, .count = 1, .settings = broker_settings};
    struct script_client *c = script_client_begin(&s);

    script_create(c, &(struct script_topic){.name = QUEUE_TOPIC, .partitions = 1, .replicas = 1});
    for (int i = 0; script_try_join(c, 1, QUEUE_GROUP, QUEUE_TOPIC) != KAFKA_NONE; i++) {
        SCENARIO_CHECK(i < FINISH_SECONDS, "no coordinator accepts a member");
        sim_run_for(run->sim, SECOND_US);
    }
    sim_run_for(run->sim, SECOND_US);
    for (int round = 0; round < ROUNDS; round++) {
        const char *host = (const char *)arena_format(run->arena, "10.0.4.%d", round + 1).at;
        const char *topic = (const char *)arena_format(run->arena, "jobs-%d", round).at;
        struct script_client *old = script_client_new(&s, host, NULL);
        int deliveries = 0;
        struct script_reader reader = {
            .topic = topic, .take = count_delivery, .context = &deliveries};

        script_create(c, &(struct script_topic){.name = topic, .partitions = 1, .replicas = 1});
        SCENARIO_CHECK(script_try_share_fetch(old, QUEUE_GROUP, &reader) == KAFKA_NONE &&
                           script_try_produce(c, topic, 0, &job, 1).error == KAFKA_NONE,
                       "the queue does not work");
        sim_node_pause(s.brokers[0].machine, PAUSE_US);
        script_client_free(old);
        for (int i = 0; i < 2; i++) {
            SCENARIO_CHECK(script_try_share_fetch(c, QUEUE_GROUP, &reader) == KAFKA_NONE,
                           "a fetch fails");
            sim_run_for(run->sim, PAUSE_US);
        }
        SCENARIO_CHECK(deliveries == 1, "job %d is delivered %d times within its lock", round,
                       deliveries);
    }
    script_client_end(c);
}

/* Does nothing unless the broker has loaded the partition's groups. */
static void reload_state(struct script_client *c, int broker, int32_t partition)
{
    const struct partition *p = script_replica(c, broker, QUEUE_TOPIC, partition);
    struct share_leader *l = share_leader_active(p);

    if (l != NULL) {
        (void)core_act_as(p->core);
        share_leader_reload(l, "test");
        (void)core_act_as(NULL);
        env_wake(p->core->env, p->core->poller);
    }
}

/* Stands for a fetch that is slow to end, for example because it waits for a commit in another partition. */
struct slow_fetch {
    struct core *core;
    struct share_call call;
    struct share_session_fetch fetch;
};

static void slow_fetch_begin(struct slow_fetch *f, struct node *n)
{
    *f = (struct slow_fetch){.call.is_done = true};
    for (int i = 0; i < n->core_count && f->core == NULL; i++) {
        struct share_session *session =
            share_session_find(node_core(n, i), BYTES(QUEUE_GROUP), BYTES(SCRIPT_MEMBER_ID));

        if (session != NULL) {
            f->core = session->core;
            share_session_enter(session, &f->fetch, &f->call);
        }
    }
    SCENARIO_CHECK(f->core != NULL, "the member has no session");
}

static void slow_fetch_end(struct slow_fetch *f)
{
    (void)core_act_as(f->core);
    f->core->now_us = env_now_us(f->core->env);
    share_session_leave(&f->fetch);
    (void)core_act_as(NULL);
    env_wake(f->core->env, f->core->poller);
}

static int fetch_jobs(struct script_client *c)
{
    int deliveries = 0;
    struct script_reader reader = {
        .topic = QUEUE_TOPIC, .take = count_delivery, .context = &deliveries};

    SCENARIO_CHECK(script_try_share_fetch(c, QUEUE_GROUP, &reader) == KAFKA_NONE, "a fetch fails");
    return deliveries;
}

/* A lock that was loaded does not say which session it belongs to. */
SCENARIO(a_closed_connection_releases_no_reloaded_lock_of_a_later_session, SIM_FEW_SEEDS)
{
    static const char *const long_locks[] = {"weir.share.lock.ms", "600000", NULL};
    const struct batch_builder_record job = {.value = BYTES("job")};
    struct cluster_stage s = {.run = run, .count = 1, .settings = broker_settings};
    struct script_client *c = script_client_begin(&s);
    struct script_client *first = script_client_new(&s, "10.0.4.1", NULL);
    struct script_client *second = script_client_new(&s, "10.0.4.2", NULL);
    struct slow_fetch slow;

    script_create(c, &(struct script_topic){.name = QUEUE_TOPIC, .partitions = 1, .replicas = 1});
    SCENARIO_CHECK(script_try_set_group(c, 0, QUEUE_GROUP, long_locks) == KAFKA_NONE, "no setting");
    for (int i = 0; script_try_join(c, 1, QUEUE_GROUP, QUEUE_TOPIC) != KAFKA_NONE; i++) {
        SCENARIO_CHECK(i < FINISH_SECONDS, "no coordinator accepts a member");
        sim_run_for(run->sim, SECOND_US);
    }
    sim_run_for(run->sim, SECOND_US);
    (void)fetch_jobs(first);
    slow_fetch_begin(&slow, s.brokers[0].node);
    script_client_free(first);
    sim_run_for(run->sim, SECOND_US);
    SCENARIO_CHECK(script_try_produce(c, QUEUE_TOPIC, 0, &job, 1).error == KAFKA_NONE &&
                       fetch_jobs(second) == 1,
                   "the queue does not work");
    reload_state(c, 0, 0);
    slow_fetch_end(&slow);
    sim_run_for(run->sim, SECOND_US);
    SCENARIO_CHECK(fetch_jobs(second) == 0, "the job is delivered again within its lock");

    reload_state(c, 0, 0);
    script_client_free(second);
    sim_run_for(run->sim, SECOND_US);
    SCENARIO_CHECK(fetch_jobs(c) == 1, "the member's last session does not release its lock");
    script_client_end(c);
}

/* Due times are wall-clock times, so no clock faults are injected. */
static void make_trouble(struct queue_stage *q, bool moves)
{
    struct nemesis *m = cluster_stage_nemesis_of(
        q->cluster, NEMESIS_ALL & ~(1U << NEMESIS_WALL_JUMP), GAP_US_MAX, LAST_US_MAX);

    for (int i = 0; i < TROUBLE_SECONDS; i++) {
        if (moves && sim_random_below(q->cluster->random, 4) == 0) {
            cluster_stage_move(q->cluster);
        }
        sim_run_for(q->ledger.sim, SECOND_US);
    }
    nemesis_calm(m);
    nemesis_free(m);
}

SCENARIO(a_queue_loses_no_job_in_trouble, SIM_FEW_SEEDS)
{
    struct queue_stage *q = ARENA_NEW(run->arena, struct queue_stage);

    *q = (struct queue_stage){.ledger.is_calm = false};
    begin(q, run, draw_brokers(run));
    make_trouble(q, false);
    finish(q);
}

SCENARIO(a_queue_loses_no_job_while_its_partitions_move, SIM_FEW_SEEDS)
{
    struct queue_stage *q = ARENA_NEW(run->arena, struct queue_stage);

    *q = (struct queue_stage){.ledger.is_calm = false};
    begin(q, run, 3);
    make_trouble(q, true);
    finish(q);
}

SCENARIO(a_queue_deduplicates_transactions, SIM_FEW_SEEDS)
{
    struct queue_stage *q = ARENA_NEW(run->arena, struct queue_stage);
    const int brokers = draw_brokers(run);

    *q = (struct queue_stage){.deletes_finished = run->seed % 7 < 3,
                              .ledger.features = QUEUE_IDS | QUEUE_TRANSACTIONS |
                                                 QUEUE_TRANSACTION_IDS |
                                                 (run->seed % 3 == 0 ? QUEUE_READ_COMMITTED : 0)};
    begin(q, run, brokers);
    make_trouble(q, brokers > 1 && run->seed % 2 == 0);
    finish(q);
}

SCENARIO(dead_letters_wait_until_their_topic_is_back, SIM_FEW_SEEDS)
{
    struct queue_stage *q = ARENA_NEW(run->arena, struct queue_stage);

    *q = (struct queue_stage){.dead_replicas = 1};
    begin(q, run, 3);
    sim_node_power_off(q->cluster->brokers[0].machine);
    cluster_stage_down(q->cluster, 0);
    sim_run_for(run->sim, OUTAGE_US);
    (void)sim_node_restart(q->cluster->brokers[0].machine);
    (void)cluster_stage_up(q->cluster, 0);
    finish(q);
}

SCENARIO(a_limited_queue_deletes_only_finished_segments, SIM_FEW_SEEDS)
{
    struct queue_stage *q = ARENA_NEW(run->arena, struct queue_stage);
    const int32_t depth = 3 * (int32_t)sim_random_below(sim_random(run->sim), 3);

    *q = (struct queue_stage){
        .deletes_finished = true, .depth_max = depth, .ledger.overflow_depth = depth};
    begin(q, run, draw_brokers(run));
    make_trouble(q, false);
    finish(q);
}

/* A reload ends ordinary locks within one leader epoch. The depth limit may then give up a job that a worker is about to accept. */
SCENARIO(a_queue_loses_no_job_when_its_state_is_reloaded, SIM_FEW_SEEDS)
{
    struct queue_stage *q = ARENA_NEW(run->arena, struct queue_stage);
    const int32_t depth = (int32_t)sim_random_below(sim_random(run->sim), 3);

    *q = (struct queue_stage){
        .deletes_finished = true, .depth_max = depth, .ledger.overflow_depth = depth};
    begin(q, run, 1);
    for (int i = 0; i < 4 * TROUBLE_SECONDS; i++) {
        sim_run_for(run->sim, sim_random_below(q->cluster->random, SECOND_US));
        reload_state(q->admin, 0, i % QUEUE_PARTITIONS);
    }
    finish(q);
}

/* The group has passed the first job, and is not loaded when that job is deleted. */
SCENARIO(a_queue_counts_a_trimmed_delayed_job_after_a_reload, SIM_FEW_SEEDS)
{
    struct queue_stage *q = ARENA_NEW(run->arena, struct queue_stage);
    struct delete_records_request_partition first = {.offset = 1};
    struct delete_records_request_topic topic = {.name = BYTES(QUEUE_TOPIC),
                                                 .partitions = {&first, 1}};
    struct delete_records_request rq = {.topics = {&topic, 1}, .timeout_ms = 1000};
    struct delete_records_response rs;

    *q = (struct queue_stage){
        .cluster = ARENA_NEW(run->arena, struct cluster_stage),
        .replicas = 1,
        .is_queue_topic = true,
        .pause_us_max = SECOND_US / 4,
        .ledger = {.features = QUEUE_DELAYS | QUEUE_TRIMS, .job_count = JOBS, .producer_count = 1}};
    *q->cluster = (struct cluster_stage){.run = run, .count = 1, .settings = broker_settings};
    q->admin = q->owner = script_client_begin(q->cluster);
    queue_stage_set(q);
    q->ledger.jobs[0][0].delay_ms = FINISH_SECONDS * 1000;
    queue_stage_start(q, NULL);
    sim_run_for(run->sim, (uint64_t)TROUBLE_SECONDS * SECOND_US);
    reload_state(q->admin, 0, 0);
    q->ledger.trimmed[0] = first.offset;
    SCENARIO_CHECK(script_try(q->admin, 0, API_DELETE_RECORDS, &rq, &rs),
                   "the trim has no response");
    wait_until_drained(q);
    queue_stage_watch(q);
    finish(q);
}

static void use_for_a_while(struct expiry_model *m, struct sim *sim)
{
    const uint64_t end_us = sim_now(sim) + (uint64_t)TROUBLE_SECONDS * SECOND_US;

    while (sim_now(sim) < end_us) {
        expiry_model_act(m);
        sim_run_for(sim, US_PER_MS / 4);
    }
}

SCENARIO(a_queue_expires_only_when_it_is_unused, SIM_FEW_SEEDS)
{
    const struct sim_profile drawn = *sim_profile_of(run->sim), calm = sim_profile_calm();
    struct expiry_model m = {.cluster = ARENA_NEW(run->arena, struct cluster_stage),
                             .replicas = draw_brokers(run)};
    const char *pending;

    *m.cluster =
        (struct cluster_stage){.run = run, .count = m.replicas, .settings = broker_settings};
    m.client = script_client_begin(m.cluster);
    use_for_a_while(&m, run->sim);
    sim_profile_set(run->sim, &drawn);

    struct nemesis *nemesis =
        cluster_stage_nemesis_of(m.cluster, NEMESIS_ALL, 2 * GAP_US_MAX, LAST_US_MAX);

    use_for_a_while(&m, run->sim);
    nemesis_calm(nemesis);
    nemesis_free(nemesis);
    sim_profile_set(run->sim, &calm);
    for (int seconds = 0; (pending = expiry_model_pending(&m)) != NULL; seconds++) {
        SCENARIO_CHECK(seconds < FINISH_SECONDS, "%s", pending);
        sim_run_for(run->sim, SECOND_US);
    }
    SCENARIO_CHECK(m.topic.expiries > 0 && m.group.expiries > 0, "nothing was created");
    script_client_end(m.client);
}

struct letter_watch {
    const struct partition *partition;
    int64_t end;
};

static bool has_new_letter(void *context)
{
    const struct letter_watch *w = context;

    return partition_high_watermark(w->partition) > w->end;
}

/* The power fails when a letter is committed, and its record is not finished yet. */
SCENARIO(dead_letters_are_written_once_across_blackouts, SIM_FEW_SEEDS)
{
    struct queue_stage *q = ARENA_NEW(run->arena, struct queue_stage);

    *q = (struct queue_stage){.ledger.is_calm = true};
    begin(q, run, 1);
    q->ledger.is_calm = false;
    for (int round = 0; round < 3; round++) {
        struct node *node = q->cluster->brokers[0].node;
        const struct image_topic *topic =
            image_topic_by_name(node_core(node, 0)->image, BYTES(QUEUE_DEAD_TOPIC));

        ASSERT(topic != NULL);
        const struct partition *p =
            partition_find(node_core(node, core_of_partition(node, &topic->id, 0)), &topic->id, 0);

        ASSERT(p != NULL);
        (void)sim_run_until(run->sim, has_new_letter,
                            &(struct letter_watch){p, partition_high_watermark(p)}, LAST_US_MAX);
        cluster_stage_blackout(q->cluster);
        sim_run_for(run->sim, SECOND_US);
    }
    finish(q);
}

/* tests/sim/queue_scenario.c: a share group works through a topic with dead letters, back-off and queue headers.
 *
 * PROMISE  tests/sim/queue_ledger.h. Each seed draws another set of queue features.
 */
#include "broker/core/node.h"
#include "protocol/record.h"
#include "schema/fetch.h"
#include "schema/find_coordinator.h"
#include "schema/incremental_alter_configs.h"
#include "schema/share_group_heartbeat.h"
#include "tests/sim/nemesis.h"
#include "tests/sim/queue_clients.h"
#include "tests/sim/script_client.h"

enum {
    SECOND_US = 1000 * 1000,
    WORKERS = 2 * QUEUE_PARTITIONS,
    TROUBLE_SECONDS = 20,
    OUTAGE_US = 40 * SECOND_US, /* longer than one attempt to write dead letters */
    FINISH_SECONDS = 240,
    JOIN_TRIES = 100,
    GAP_US_MAX = 2 * SECOND_US,
    LAST_US_MAX = 4 * SECOND_US,
    FETCH_BYTES = 1 << 20,
};

static const char *const broker_settings[] = {"group.share.min.record.lock.duration.ms", "1000",
                                              "share.coordinator.state.topic.num.partitions", "2",
                                              NULL};

struct queue_stage {
    struct cluster_stage cluster;
    struct script_client *script;
    struct queue_ledger ledger;
    struct queue_producer *producers[QUEUE_PARTITIONS];
    struct queue_worker *workers[WORKERS];
    bool has_lone_dead_topic; /* its only replica is on broker 0 */
    int64_t dead_end;         /* dead letters were read up to this offset */
};

static struct uuid id_of(const struct queue_stage *q, const char *topic)
{
    const struct node *n = q->cluster.brokers[script_leader(q->script, topic, 0)].node;

    return image_topic_by_name(node_core(n, 0)->image, bytes_of(topic))->id;
}

/* ---- setting up ---- */

static void set_group(struct queue_stage *q, const char *name, struct bytes value)
{
    struct arena *arena = q->cluster.run->arena;
    struct incremental_alter_configs_request rq;
    struct incremental_alter_configs_response rs;

    incremental_alter_configs_request_init(&rq);
    rq.resources = incremental_alter_configs_request_resources_new(arena, 1);
    struct incremental_alter_configs_request_resource *to = &rq.resources.at[0];

    to->resource_type = RESOURCE_GROUP;
    to->resource_name = BYTES(QUEUE_GROUP);
    to->configs = incremental_alter_configs_request_configs_new(arena, 1);
    to->configs.at[0].name = bytes_of(name);
    to->configs.at[0].value = value;
    SCENARIO_CHECK(script_call(q->script, 0, API_INCREMENTAL_ALTER_CONFIGS, &rq, &rs) &&
                       rs.responses.at[0].error_code == KAFKA_NONE,
                   "%s is refused", name);
}

static void configure(struct queue_stage *q)
{
    struct arena *arena = q->cluster.run->arena;
    const uint32_t features = q->ledger.features;
    struct script_topic jobs = {QUEUE_TOPIC, QUEUE_PARTITIONS, {0, 1, 2}, q->cluster.count, {NULL}};
    struct script_topic dead = {QUEUE_DEAD_TOPIC,
                                1,
                                {0, 1, 2},
                                q->has_lone_dead_topic ? 1 : q->cluster.count,
                                {"errors.deadletterqueue.group.enable", "true"}};

    if ((features & QUEUE_HEADERS) != 0) {
        memcpy(jobs.settings,
               (const char *[]){"weir.queue", "true", "weir.queue.dedup.ms", "3600000"},
               sizeof(jobs.settings));
    }
    script_create(q->script, &jobs);
    script_create(q->script, &dead);
    set_group(q, "share.auto.offset.reset", BYTES("earliest"));
    set_group(q, "share.record.lock.duration.ms", arena_format(arena, "%d", QUEUE_LOCK_MS));
    set_group(q, "share.delivery.count.limit", arena_format(arena, "%d", QUEUE_DELIVERY_LIMIT));
    set_group(q, "errors.deadletterqueue.topic.name", BYTES(QUEUE_DEAD_TOPIC));
    set_group(q, "errors.deadletterqueue.copy.record.enable", BYTES("true"));
    if ((features & QUEUE_BACKOFF) != 0) {
        set_group(q, "weir.share.backoff.ms", arena_format(arena, "%d", QUEUE_BACKOFF_MS));
    }
    if ((features & QUEUE_KEY_ORDER) != 0) {
        set_group(q, "weir.share.order", BYTES("key"));
    }
    if ((features & QUEUE_FILTER) != 0) {
        set_group(q, "weir.share.filter", BYTES("header.route = 'here'"));
    }
}

static void join(struct queue_stage *q)
{
    struct bytes topic = BYTES(QUEUE_TOPIC);
    struct share_group_heartbeat_request rq;
    struct share_group_heartbeat_response rs = {0};
    struct find_coordinator_request find;
    struct find_coordinator_response found;
    struct bytes group = BYTES(QUEUE_GROUP);

    find_coordinator_request_init(&find); /* creates __consumer_offsets */
    find.coordinator_keys = (struct string_array){&group, 1};
    SCENARIO_CHECK(script_call(q->script, 0, API_FIND_COORDINATOR, &find, &found), "no answer");
    share_group_heartbeat_request_init(&rq);
    rq.group_id = BYTES(QUEUE_GROUP);
    rq.member_id = BYTES("first-member-AAAAAAAAA");
    rq.subscribed_topic_names = (struct string_array){&topic, 1};
    for (int i = 0; i < JOIN_TRIES; i++) {
        if (script_call(q->script, i % q->cluster.count, API_SHARE_GROUP_HEARTBEAT, &rq, &rs) &&
            rs.error_code == KAFKA_NONE) {
            return;
        }
        sim_run_for(q->ledger.sim, SECOND_US / 10);
    }
    SCENARIO_CHECK(false, "no coordinator accepts a member: error %d", rs.error_code);
}

static void begin(struct queue_stage *q, struct scenario_run *run, int brokers)
{
    const struct sim_profile drawn = *sim_profile_of(run->sim);

    q->cluster = (struct cluster_stage){.run = run, .count = brokers, .settings = broker_settings};
    q->ledger.sim = run->sim;
    q->ledger.features = (uint32_t)(run->seed % QUEUE_FEATURE_SETS);
    q->script = script_client_begin(&q->cluster);
    queue_ledger_fill(&q->ledger);
    configure(q);
    join(q);
    struct env *env = sim_node_env(sim_node_add(run->sim, "10.0.4.1"));
    struct queue_client_options o = {.ledger = &q->ledger,
                                     .topic_id = id_of(q, QUEUE_TOPIC),
                                     .server_count = brokers,
                                     .seed = run->seed};

    for (o.id = 0; o.id < WORKERS; o.id++) {
        o.partition = o.id % QUEUE_PARTITIONS;
        o.pause_us_max = SECOND_US / 2;
        q->workers[o.id] = queue_worker_new(env, &o);
        if (o.id < QUEUE_PARTITIONS) {
            o.pause_us_max = q->ledger.is_calm ? SECOND_US / 4 : 2 * SECOND_US;
            q->producers[o.id] = queue_producer_new(env, &o);
        }
    }
    if (!q->ledger.is_calm) {
        sim_profile_set(run->sim, &drawn);
    }
}

/* ---- the end ---- */

static int64_t number_in(const struct record *r, const char *name)
{
    struct bytes rest = r->headers;
    struct record_header h;
    int64_t number = -1;

    while (record_header_next(&rest, &h)) {
        if (bytes_equal(h.key, bytes_of(name))) {
            SCENARIO_CHECK(bytes_to_i64(h.value, &number) == OK, "%s is no number", name);
        }
    }
    return number;
}

static void note_dead_letters(struct queue_stage *q, struct bytes records)
{
    struct batch b;

    while (batch_next(&records, &b) == OK) {
        struct record_reader reader;
        struct record r;

        record_reader_init(&reader, batch_records(b.bytes), b.header.record_count);
        while (record_next(&reader, &r) == OK) {
            int64_t offset = number_in(&r, "__dlq.errors.offset"), value = -1;

            SCENARIO_CHECK(bytes_to_i64(r.value, &value) == OK && value == offset,
                           "the dead letter of job %" PRId64 " has another value", offset);
            queue_ledger_dead_letter(&q->ledger, number_in(&r, "__dlq.errors.partition"), offset);
        }
        q->dead_end = batch_next_offset(&b.header);
    }
}

static void read_dead_letters(struct queue_stage *q)
{
    struct arena *arena = q->cluster.run->arena;
    struct fetch_request rq;
    struct fetch_response rs;

    fetch_request_init(&rq);
    rq.topics = fetch_request_topics_new(arena, 1);
    rq.topics.at[0].topic_id = id_of(q, QUEUE_DEAD_TOPIC);
    rq.topics.at[0].partitions = fetch_request_partitions_new(arena, 1);
    rq.topics.at[0].partitions.at[0].fetch_offset = q->dead_end;
    rq.topics.at[0].partitions.at[0].partition_max_bytes = FETCH_BYTES;
    if (script_call(q->script, script_leader(q->script, QUEUE_DEAD_TOPIC, 0), API_FETCH, &rq,
                    &rs) &&
        rs.responses.len > 0) {
        note_dead_letters(q, rs.responses.at[0].partitions.at[0].records);
    }
}

/* A last restart shows what the brokers have stored: no job that has ended may come back. */
static void finish(struct queue_stage *q)
{
    const struct sim_profile calm = sim_profile_calm();
    const struct job *open = queue_ledger_unfinished(&q->ledger);

    sim_profile_set(q->ledger.sim, &calm);
    for (int seconds = 0; open != NULL; seconds++) {
        ptrdiff_t at = open - &q->ledger.jobs[0][0];

        SCENARIO_CHECK(seconds < FINISH_SECONDS, "job %td/%td of kind %d is lost after %d attempts",
                       at / QUEUE_JOBS, at % QUEUE_JOBS, open->kind, open->delivery_count);
        sim_run_for(q->ledger.sim, SECOND_US);
        read_dead_letters(q);
        open = queue_ledger_unfinished(&q->ledger);
    }
    q->ledger.is_calm = false;
    cluster_stage_blackout(&q->cluster);
    sim_run_for(q->ledger.sim, LAST_US_MAX);
    read_dead_letters(q);
    queue_ledger_close(&q->ledger);
    for (int i = 0; i < WORKERS; i++) {
        queue_worker_free(q->workers[i]);
    }
    for (int i = 0; i < QUEUE_PARTITIONS; i++) {
        queue_producer_free(q->producers[i]);
    }
    script_client_end(q->script);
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

/* Due times are wall-clock times, so the clocks stay right. */
static void make_trouble(struct queue_stage *q, bool moves)
{
    struct nemesis *m = cluster_stage_nemesis_of(
        &q->cluster, NEMESIS_ALL & ~(1U << NEMESIS_WALL_JUMP), GAP_US_MAX, LAST_US_MAX);

    for (int i = 0; i < TROUBLE_SECONDS; i++) {
        if (moves && sim_random_below(q->cluster.random, 4) == 0) {
            cluster_stage_move(&q->cluster);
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

SCENARIO(dead_letters_wait_until_their_topic_is_back, SIM_FEW_SEEDS)
{
    struct queue_stage *q = ARENA_NEW(run->arena, struct queue_stage);

    *q = (struct queue_stage){.has_lone_dead_topic = true};
    begin(q, run, 3);
    sim_node_power_off(q->cluster.brokers[0].machine);
    cluster_stage_down(&q->cluster, 0);
    sim_run_for(run->sim, OUTAGE_US);
    (void)sim_node_restart(q->cluster.brokers[0].machine);
    (void)cluster_stage_up(&q->cluster, 0);
    finish(q);
}

/* tests/sim/audit_scenario.c: the audit trail while nodes crash, the controller moves and the audit topic has no leader.
 *
 * PROMISE  A change is in the metadata if and only if the trail has a successful record of it, and every acknowledged change is in
 *          both. Records with the same id are equal. In the end no record is left in the metadata, and each node's last startup
 *          record reports its crash.
 */
#include "base/log.h"
#include "broker/calls/broker_call.h"
#include "broker/image/image_records.h"
#include "broker/image/internal_topics.h"
#include "broker/image/leaders.h"
#include "protocol/batch_builder.h"
#include "schema/alter_client_quotas.h"
#include "schema/apis.h"
#include "schema/fetch.h"
#include "tests/sim/cluster_stage.h"
#include "tests/sim/nemesis.h"

enum {
    NODES = 3,
    CHANGES_MAX = 1000,
    RECORDS_MAX = 4 * CHANGES_MAX,
    CHANGE_GAP_US_MAX = 200 * 1000,
    CALL_US = 3 * 1000 * 1000,
    OUTAGE_US = 8 * 1000 * 1000, /* longer than an attempt to write */
    TROUBLE_US = 10 * 1000 * 1000,
    NEMESIS_US_MAX = 3 * 1000 * 1000,
    CALM_US = 4 * 1000 * 1000,
    SETTLED_US = 120 * 1000 * 1000,
};

/* Each node makes one call at a time. */
struct asker {
    struct broker_call call;
    struct world *world;
    bool is_busy;
    enum err err;
    int change;
    struct alter_client_quotas_response out;
};

struct world {
    struct cluster_stage stage;
    struct asker askers[NODES];
    bool is_calm, has_new_acknowledgement;
    int changes;
    bool acknowledged[CHANGES_MAX];
    struct bytes records[RECORDS_MAX];
    int record_count;
};

static struct bytes user_of(const struct world *w, int change)
{
    return arena_format(w->stage.run->arena, "<%d>", change);
}

static struct core *core_of(const struct world *w, int node)
{
    return node_core(w->stage.brokers[node].node, 0);
}

/* ---- changes ---- */

static void answered(struct broker_call *call, enum err e)
{
    struct asker *a = CONTAINER_OF(call, struct asker, call);

    a->is_busy = false;
    a->err = e;
    if (e == OK && call->api == API_ALTER_CLIENT_QUOTAS &&
        a->out.entries.at[0].error_code == KAFKA_NONE) {
        a->world->acknowledged[a->change] = a->world->has_new_acknowledgement = true;
    }
}

static void start_call(struct world *w, int node, int32_t to, struct broker_call call)
{
    struct asker *a = &w->askers[node];
    struct core *c = core_of(w, node);

    a->call = call;
    a->call.arena = w->stage.run->arena;
    a->call.timeout_us = CALL_US;
    a->call.done = answered;
    a->world = w;
    a->is_busy = true;
    (void)core_act_as(c);
    c->now_us = env_now_us(c->env);
    broker_call_start(c, to, &a->call);
    (void)core_act_as(NULL);
    env_wake(c->env, c->poller);
}

/* Gives a new user a quota. */
static void change_something(void *context)
{
    static const struct caller admin = {.principal = BYTES("User:admin")};
    struct world *w = context;
    int node = (int)sim_random_below(w->stage.random, NODES);

    if (w->is_calm || w->changes == CHANGES_MAX) {
        return;
    }
    if (w->stage.brokers[node].node != NULL && !w->askers[node].is_busy) {
        struct alter_client_quotas_request_entity entity = {.entity_type = BYTES("user"),
                                                            .entity_name = user_of(w, w->changes)};
        struct alter_client_quotas_request_op op = {.key = BYTES("producer_byte_rate"), .value = 1};
        struct alter_client_quotas_request_entry entry = {.entity = {&entity, 1}, .ops = {&op, 1}};

        w->askers[node].change = w->changes++;
        start_call(w, node, BROKER_CALL_ANY,
                   (struct broker_call){
                       .caller = &admin,
                       .api = API_ALTER_CLIENT_QUOTAS,
                       .in = &(struct alter_client_quotas_request){.entries = {&entry, 1}},
                       .out = &w->askers[node].out});
    }
    (void)sim_after(w->stage.run->sim, 1 + sim_random_below(w->stage.random, CHANGE_GAP_US_MAX),
                    change_something, w);
}

/* ---- crashes ---- */

static void down(void *context, struct sim_node *machine)
{
    struct world *w = context;
    int node = cluster_stage_number(&w->stage, machine);

    if (w->askers[node].is_busy) {
        (void)core_act_as(core_of(w, node));
        broker_call_cancel(&w->askers[node].call);
        (void)core_act_as(NULL);
        w->askers[node].is_busy = false;
    }
    cluster_stage_down(&w->stage, node);
}

static void up(void *context, struct sim_node *machine)
{
    struct world *w = context;

    if (!cluster_stage_up(&w->stage, cluster_stage_number(&w->stage, machine))) {
        sim_node_fall(machine);
    }
}

static void power_off(struct world *w, int node)
{
    if (w->stage.brokers[node].node != NULL) {
        sim_node_power_off(w->stage.brokers[node].machine);
        down(w, w->stage.brokers[node].machine);
    }
}

static bool is_acknowledged(void *stage)
{
    return CONTAINER_OF(stage, struct world, stage)->has_new_acknowledgement;
}

static void blackout_after_a_change(struct world *w)
{
    w->has_new_acknowledgement = false;
    SCENARIO_CHECK(cluster_stage_wait(&w->stage, is_acknowledged, SETTLED_US),
                   "no change is acknowledged");
    for (int i = 0; i < NODES; i++) {
        power_off(w, i);
    }
    for (int i = 0; i < NODES; i++) {
        (void)sim_node_restart(w->stage.brokers[i].machine);
        up(w, w->stage.brokers[i].machine);
    }
}

static bool has_topic(void *stage)
{
    const struct world *w = CONTAINER_OF(stage, struct world, stage);

    return image_topic_by_name(core_of(w, 0)->image, AUDIT_TOPIC) != NULL;
}

static void lose_the_topic_for_a_while(struct world *w)
{
    SCENARIO_CHECK(cluster_stage_wait(&w->stage, has_topic, SETTLED_US), "there is no audit topic");
    power_off(w, image_topic_by_name(core_of(w, 0)->image, AUDIT_TOPIC)->partitions[0].replicas[0]);
    sim_run_for(w->stage.run->sim, OUTAGE_US);
}

static struct nemesis *trouble_for(struct world *w)
{
    for (int i = 0; i < NODES; i++) {
        w->stage.victims[i] = w->stage.brokers[i].machine;
    }
    return nemesis_new(w->stage.run->sim, &(struct nemesis_config){
                                              .kinds = 1 << NEMESIS_KILL | 1 << NEMESIS_POWER_OFF |
                                                       1 << NEMESIS_CRASH_POINT |
                                                       1 << NEMESIS_ISOLATE | 1 << NEMESIS_PAUSE,
                                              .gap_us_max = NEMESIS_US_MAX,
                                              .last_us_max = NEMESIS_US_MAX,
                                              .victims = w->stage.victims,
                                              .victim_count = NODES,
                                              .down_max = NODES,
                                              .down = down,
                                              .up = up,
                                              .context = w});
}

/* ---- checks ---- */

static bool is_copied(void *stage)
{
    const struct world *w = CONTAINER_OF(stage, struct world, stage);
    bool copied = true;

    for (int i = 0; i < NODES; i++) {
        const struct core *c = core_of(w, i);

        copied = copied && c->stats.audit_records_queued == 0 &&
                 image_record_count(c->image, RECORDS_AUDIT) == 0 &&
                 image_version(c->image) == image_version(core_of(w, 0)->image);
    }
    return copied;
}

static bool is_answered(void *asker)
{
    return !((const struct asker *)asker)->is_busy;
}

static void keep_records(struct world *w, struct bytes batches)
{
    struct batch_header h;

    for (; batch_header_read(batches, &h) == OK && batch_size(&h) <= batches.len;
         batches = bytes_slice(batches, batch_size(&h), batches.len)) {
        struct record_reader reader;
        struct record record;

        record_reader_init(&reader, batch_records(bytes_slice(batches, 0, batch_size(&h))),
                           h.record_count);
        while (record_next(&reader, &record) == OK) {
            SCENARIO_CHECK(w->record_count < RECORDS_MAX, "too many audit records");
            w->records[w->record_count++] = record.value;
        }
    }
}

/* Appends the next records of the topic. Returns true at the end of the topic. */
static bool read_more(struct world *w)
{
    const struct image_topic *topic = image_topic_by_name(core_of(w, 0)->image, AUDIT_TOPIC);
    struct fetch_request in;
    struct fetch_response out;

    SCENARIO_CHECK(topic != NULL, "there is no audit topic");
    fetch_request_init(&in);
    in.topics = fetch_request_topics_new(w->stage.run->arena, 1);
    in.topics.at[0].topic_id = topic->id;
    in.topics.at[0].partitions = fetch_request_partitions_new(w->stage.run->arena, 1);
    in.topics.at[0].partitions.at[0].fetch_offset = w->record_count;
    in.topics.at[0].partitions.at[0].partition_max_bytes = 1 << 20;
    start_call(w, 0, MAX(leader_of(topic, 0).broker, 0),
               (struct broker_call){.api = API_FETCH, .in = &in, .out = &out});
    SCENARIO_CHECK(sim_run_until(w->stage.run->sim, is_answered, &w->askers[0], SETTLED_US),
                   "a fetch does not end");
    if (w->askers[0].err != OK || out.responses.at[0].partitions.at[0].error_code != KAFKA_NONE) {
        sim_run_for(w->stage.run->sim, CALL_US);
        return false;
    }
    keep_records(w, out.responses.at[0].partitions.at[0].records);
    return w->record_count == out.responses.at[0].partitions.at[0].high_watermark;
}

static const uint8_t *find(struct bytes text, struct bytes part)
{
    return memmem(text.at, text.len, part.at, part.len);
}

static void check_change(const struct world *w, int change)
{
    struct client_quota_record_entity entity = {.entity_type = BYTES("user"),
                                                .entity_name = user_of(w, change)};
    struct client_quota_record probe = {.entity = {&entity, 1}, .key = BYTES("producer_byte_rate")};
    bool is_applied = image_record_find(core_of(w, 0)->image, RECORDS_QUOTA, &probe) != NULL;
    bool is_recorded = false;

    for (int i = 0; i < w->record_count && !is_recorded; i++) {
        is_recorded = find(w->records[i], entity.entity_name) != NULL &&
                      find(w->records[i], BYTES("\"errorCode\":\"NONE\"")) != NULL;
    }
    SCENARIO_CHECK(is_applied == is_recorded && (is_applied || !w->acknowledged[change]),
                   "change %d: acknowledged %d, applied %d, in the audit trail %d", change,
                   w->acknowledged[change], is_applied, is_recorded);
}

static void check_repeats(const struct world *w)
{
    const struct bytes name = BYTES("\"id\":\"");

    for (int i = 0; i < w->record_count; i++) {
        struct bytes id = {find(w->records[i], name), name.len + UUID_TEXT_BYTES};

        SCENARIO_CHECK(id.at != NULL || find(w->records[i], BYTES("\"change\"")) == NULL,
                       "record %d has no id", i);
        for (int k = 0; id.at != NULL && k < i; k++) {
            SCENARIO_CHECK(find(w->records[k], id) == NULL ||
                               bytes_equal(w->records[k], w->records[i]),
                           "records %d and %d differ but have one id", k, i);
        }
    }
}

static void check_startup(const struct world *w, int node, int since)
{
    struct bytes wanted =
        arena_format(w->stage.run->arena, "\"node\":%d,\"previous_shutdown\":\"unclean\"", node);
    bool found = false;

    for (int i = since; i < w->record_count; i++) {
        found = found || find(w->records[i], wanted) != NULL;
    }
    SCENARIO_CHECK(found, "no startup record reports the crash of node %d", node);
}

static void read_trail(struct world *w)
{
    sim_run_for(w->stage.run->sim, CALM_US);
    SCENARIO_CHECK(cluster_stage_wait(&w->stage, is_copied, SETTLED_US),
                   "audit records are not copied to their topic");
    for (int i = 0; !read_more(w); i++) {
        SCENARIO_CHECK(i < RECORDS_MAX, "the audit topic cannot be read");
    }
}

SCENARIO(no_change_is_missing_from_the_audit_trail, SIM_WITH_NET_ERRORS | SIM_FEW_SEEDS)
{
    /* With one replica the topic has no leader for a time while changes go on. */
    const char *const settings[] = {"weir.audit.enable", "true", "offsets.topic.replication.factor",
                                    run->seed % 2 == 0 ? "1" : "3", NULL};
    struct world *w = ARENA_NEW(run->arena, struct world);

    log_level_set(LOG_OFF);
    w->stage = (struct cluster_stage){.run = run, .count = NODES, .settings = settings};
    cluster_stage_set(&w->stage);
    cluster_stage_check(&w->stage);
    change_something(w);
    lose_the_topic_for_a_while(w);
    blackout_after_a_change(w);
    blackout_after_a_change(w);
    struct nemesis *m = trouble_for(w);
    sim_run_for(run->sim, TROUBLE_US);
    nemesis_calm(m);
    w->is_calm = true;
    read_trail(w);
    for (int i = 0; i < w->changes; i++) {
        check_change(w, i);
    }
    check_repeats(w);

    int before = w->record_count;
    cluster_stage_blackout(&w->stage);
    read_trail(w);
    for (int i = 0; i < NODES; i++) {
        check_startup(w, i, before);
    }
    nemesis_free(m);
    cluster_stage_teardown(&w->stage);
}

/* tests/sim/script_client.c: an actor that sends the one pending request and stores its response.
 *
 * HOW      The scenario sets the request, wakes the actor, and runs the simulation until the actor is idle again.
 */
#include "tests/sim/script_client.h"

#include "broker/core/node.h"
#include "broker/metadata/metadata.h"
#include "protocol/batch_builder.h"
#include "protocol/frame.h"
#include "schema/alter_partition_reassignments.h"
#include "schema/create_topics.h"
#include "schema/incremental_alter_configs.h"
#include "schema/produce.h"
#include "tests/sim/kafka_link.h"
#include "tools/admin/nodes.h"

enum {
    PORT = 9092,
    STEP_US = 50 * 1000,
    WAIT_US = 30 * 1000 * 1000,
    CONNECTED_US = 1000 * 1000, /* the time until every core is connected to every node */
    TIMEOUT_MS = 5000,
    PRODUCE_VERSION = 12, /* the last version with topic names */
    OLD_PRODUCE_VERSION = 11,
    OLD_TRANSACTION_API_VERSION = 3,
    TOPIC_RESOURCE = 2,
    BROKER_RESOURCE = 4,
    BATCH_BYTES_MAX = 1 << 20,
};

struct script_client {
    struct cluster_stage *stage;
    struct arena *arena;
    struct kafka_link link;
    struct env_thread *thread;
    bool stopping, uses_old_transactions;
    /* The call under way. */
    enum { IDLE, TO_CONNECT, TO_SEND, SENT, TO_DROP } state;
    const char *host;
    struct script_request request;
    struct bytes response; /* null if there is no response */
    bool tries_once;
    uint32_t drops; /* the link's disconnect count when the call began */
};

static void up(void *context)
{
    (void)context;
}

static void down(void *context)
{
    struct script_client *c = context;

    c->state = c->state == SENT ? IDLE : c->state;
}

static void answer(void *context, const struct kafka_link_waiting *asked, struct bytes body)
{
    struct script_client *c = context;

    (void)asked;
    c->response = arena_copy(c->arena, body);
    c->state = IDLE;
}

static bool step(void *context)
{
    struct script_client *c = context;

    if (c->state == TO_DROP) {
        kafka_link_drop(&c->link);
        c->state = IDLE;
    }
    if (c->state == TO_CONNECT) {
        kafka_link_go(&c->link, c->host);
        c->drops = c->link.drops;
        c->state = TO_SEND;
    }
    if (c->state == TO_SEND && c->link.connected) {
        c->state = SENT;
        kafka_link_send_bytes(&c->link, c->request.api, c->request.version, c->request.body, 0);
    }
    kafka_link_poll(&c->link, STEP_US);
    if (c->state == TO_SEND && c->tries_once && c->link.drops != c->drops) {
        c->state = IDLE;
    }
    if (c->state == TO_CONNECT || (c->state == TO_SEND && c->link.connected)) {
        env_wake(c->link.env, c->link.poller);
    }
    return !c->stopping;
}

static bool is_idle(void *context)
{
    return ((const struct script_client *)context)->state == IDLE;
}

/* Returns false on timeout. */
static bool exchange(struct script_client *c, int broker, struct script_request request)
{
    c->host = c->stage->voters[broker].at.host;
    c->request = request;
    c->response = BYTES_NULL;
    c->state = TO_CONNECT;
    env_wake(c->link.env, c->link.poller);
    return sim_run_until(c->stage->run->sim, is_idle, c, request.wait_us);
}

void script_client_set_extra_wait(struct script_client *c, uint64_t us)
{
    c->link.extra_wait_us = us;
}

void script_client_use_old_transactions(struct script_client *c)
{
    c->uses_old_transactions = true;
}

static int16_t version_of(const struct script_client *c, int16_t api)
{
    if (api == API_PRODUCE) {
        return c->uses_old_transactions ? OLD_PRODUCE_VERSION : PRODUCE_VERSION;
    }
    if (c->uses_old_transactions && (api == API_END_TXN || api == API_ADD_PARTITIONS_TO_TXN)) {
        return OLD_TRANSACTION_API_VERSION;
    }
    return api_find(api)->last_stable;
}

static struct script_request encode(struct script_client *c, int16_t api, const void *request,
                                    uint64_t wait_us)
{
    return (struct script_request){
        api, version_of(c, api),
        message_bytes(c->arena, api_find(api)->request, version_of(c, api), request), wait_us};
}

/* A leader whose disk has just failed is named until it steps down. Leaders are announced apart from the metadata, so a broker may also
 * name one that is not in its list of replicas. */
static void check_leaders_are_in_sync(const struct metadata_response *rs)
{
    for (int32_t i = 0; i < rs->topics.len; i++) {
        for (int32_t k = 0; k < rs->topics.at[i].partitions.len; k++) {
            const struct metadata_response_partition *p = &rs->topics.at[i].partitions.at[k];

            SCENARIO_CHECK(!numbers_have(&p->replica_nodes, p->leader_id) ||
                               numbers_have(&p->isr_nodes, p->leader_id) ||
                               numbers_have(&p->offline_replicas, p->leader_id),
                           "the ISR of %.*s[%d] lacks its leader, %d",
                           BYTES_ARG(rs->topics.at[i].name), p->partition_index, p->leader_id);
            SCENARIO_CHECK(p->error_code != KAFKA_LEADER_NOT_AVAILABLE || p->isr_nodes.len == 0,
                           "%.*s[%d] has an ISR, but no leader", BYTES_ARG(rs->topics.at[i].name),
                           p->partition_index);
        }
    }
}

static bool decode(struct script_client *c, int16_t api, struct bytes body, void *response)
{
    struct wire_reader r = wire_reader_of(body);

    SCENARIO_CHECK(body.at == NULL || message_read(&r, c->arena, api_find(api)->response,
                                                   version_of(c, api), response) == OK,
                   "the answer to API %d does not parse", api);
    if (body.at != NULL && api == API_METADATA) {
        check_leaders_are_in_sync(response);
    }
    return body.at != NULL;
}

void script_post(struct script_client *c, int broker, int16_t api, const void *request)
{
    (void)exchange(c, broker, encode(c, api, request, 0));
}

bool script_await(struct script_client *c, int16_t api, void *response)
{
    return sim_run_until(c->stage->run->sim, is_idle, c, WAIT_US) &&
           decode(c, api, c->response, response);
}

bool script_call(struct script_client *c, int broker, int16_t api, const void *request,
                 void *response)
{
    c->tries_once = false;
    SCENARIO_CHECK(exchange(c, broker, encode(c, api, request, WAIT_US)),
                   "broker %d accepts no connection", broker);
    return decode(c, api, c->response, response);
}

struct bytes script_try_bytes(struct script_client *c, int broker, struct script_request request)
{
    if (broker < 0) {
        return BYTES_NULL;
    }
    c->tries_once = true;
    if (!exchange(c, broker, request)) {
        c->state = TO_DROP;
        env_wake(c->link.env, c->link.poller);
        ASSERT(sim_run_until(c->stage->run->sim, is_idle, c, WAIT_US));
    }
    return c->response;
}

bool script_try(struct script_client *c, int broker, int16_t api, const void *request,
                void *response)
{
    return decode(c, api, script_try_bytes(c, broker, encode(c, api, request, SCRIPT_TRY_US)),
                  response);
}

/* ---- lifecycle ---- */

struct script_client *script_client_new(struct cluster_stage *s, const char *host, const char *user)
{
    struct script_client *c = ARENA_NEW(s->run->arena, struct script_client);
    struct sim_node *machine = sim_node_add(s->run->sim, host);
    struct env *env = sim_node_env(machine);

    if (user != NULL) {
        kafka_link_user_set(machine, user);
    }
    *c = (struct script_client){.stage = s, .arena = s->run->arena};
    kafka_link_init(&c->link, env, s->voters[0].at.host, PORT);
    c->link.up = up;
    c->link.down = down;
    c->link.answer = answer;
    c->link.context = c;
    SCENARIO_CHECK(env_thread_start(env, "script", step, c, &c->thread) == OK, "no thread");
    return c;
}

void script_client_free(struct script_client *c)
{
    c->stopping = true;
    env_wake(c->link.env, c->link.poller);
    env_thread_join(c->link.env, c->thread);
    kafka_link_deinit(&c->link);
}

void script_client_arena_set(struct script_client *c, struct arena *arena)
{
    c->arena = arena;
}

struct arena *script_client_arena(const struct script_client *c)
{
    return c->arena;
}

int64_t script_wall_ms(const struct script_client *c)
{
    return env_wall_ms(c->link.env);
}

void script_sleep(const struct script_client *c, uint64_t us)
{
    sim_run_for(c->stage->run->sim, us);
}

struct script_client *script_client_begin(struct cluster_stage *s)
{
    const struct sim_profile calm = sim_profile_calm();

    sim_profile_set(s->run->sim, &calm);
    cluster_stage_set(s);
    SCENARIO_CHECK(
        cluster_stage_wait(s, cluster_stage_is_settled, WAIT_US),
        "no cluster forms, or an authorizer keeps the writers from creating their topic");
    sim_run_for(s->run->sim, CONNECTED_US);
    return script_client_new(s, "10.0.5.1", s->user);
}

void script_client_end(struct script_client *c)
{
    script_client_free(c);
    cluster_stage_check_clients(c->stage);
    cluster_stage_teardown(c->stage);
}

/* ---- requests ---- */

static struct int32_array brokers_of(struct script_client *c, const struct script_topic *t,
                                     int32_t partition)
{
    struct int32_array brokers = int32_array_new(c->arena, t->replicas);

    for (int32_t i = 0; i < t->replicas; i++) {
        brokers.at[i] =
            t->brokers[0] == SCRIPT_SPREAD ? (partition + i) % c->stage->count : t->brokers[i];
    }
    return brokers;
}

static int32_t pair_count(const char *const *settings)
{
    int32_t count = 0;

    for (; *settings != NULL; settings += 2) {
        count++;
    }
    return count;
}

void script_create(struct script_client *c, const struct script_topic *t)
{
    struct create_topics_request rq;
    struct create_topics_response rs;
    int32_t setting_count = pair_count(t->settings);

    create_topics_request_init(&rq);
    rq.timeout_ms = TIMEOUT_MS;
    rq.topics = create_topics_request_topics_new(c->arena, 1);
    struct create_topics_request_topic *to = &rq.topics.at[0];

    to->name = bytes_of(t->name);
    to->num_partitions = to->replication_factor = -1;
    to->assignments = create_topics_request_assignments_new(c->arena, t->partitions);
    for (int32_t i = 0; i < t->partitions; i++) {
        to->assignments.at[i].partition_index = i;
        to->assignments.at[i].broker_ids = brokers_of(c, t, i);
    }
    to->configs = create_topics_request_configs_new(c->arena, setting_count);
    for (size_t i = 0; i < (size_t)setting_count; i++) {
        to->configs.at[i].name = bytes_of(t->settings[2 * i]);
        to->configs.at[i].value = bytes_of(t->settings[2 * i + 1]);
    }
    SCENARIO_CHECK(script_call(c, script_controller(c), API_CREATE_TOPICS, &rq, &rs) &&
                       rs.topics.at[0].error_code == KAFKA_NONE,
                   "topic %s is not created", t->name);
    for (int32_t i = 0; i < t->partitions; i++) {
        (void)script_leader(c, t->name, i);
    }
}

/* Changes a setting of the topic, or of the broker if `topic` is NULL. */
static void set_config(struct script_client *c, int broker, const char *topic, const char *name,
                       const char *value)
{
    enum { ATTEMPTS_MAX = 3 };
    struct incremental_alter_configs_request rq;
    struct incremental_alter_configs_response rs;

    incremental_alter_configs_request_init(&rq);
    rq.resources = incremental_alter_configs_request_resources_new(c->arena, 1);
    struct incremental_alter_configs_request_resource *to = &rq.resources.at[0];

    to->resource_type = topic != NULL ? TOPIC_RESOURCE : BROKER_RESOURCE;
    to->resource_name = topic != NULL ? bytes_of(topic) : arena_format(c->arena, "%d", broker);
    to->configs = incremental_alter_configs_request_configs_new(c->arena, 1);
    to->configs.at[0].name = bytes_of(name);
    to->configs.at[0].value = bytes_of(value);
    enum kafka_error error = KAFKA_NOT_CONTROLLER;

    /* An fsync that was delayed before the faults stopped can still cause a controller failover. */
    for (int i = 0; i < ATTEMPTS_MAX && error == KAFKA_NOT_CONTROLLER; i++) {
        error = script_call(c, broker, API_INCREMENTAL_ALTER_CONFIGS, &rq, &rs)
                    ? rs.responses.at[0].error_code
                    : KAFKA_NETWORK_EXCEPTION;
    }
    SCENARIO_CHECK(error == KAFKA_NONE, "%s is not set on broker %d: error %d", name, broker,
                   error);
}

void script_set_broker_config(struct script_client *c, int broker, const char *name,
                              const char *value)
{
    set_config(c, broker, NULL, name, value);
}

void script_set_topic_config(struct script_client *c, const char *topic, const char *name,
                             const char *value)
{
    set_config(c, script_controller(c), topic, name, value);
}

enum kafka_error script_try_set_group(struct script_client *c, int broker, const char *group,
                                      const char *const *settings)
{
    struct incremental_alter_configs_request rq;
    struct incremental_alter_configs_response rs;

    incremental_alter_configs_request_init(&rq);
    rq.resources = incremental_alter_configs_request_resources_new(c->arena, 1);
    struct incremental_alter_configs_request_resource *to = &rq.resources.at[0];

    to->resource_type = RESOURCE_GROUP;
    to->resource_name = bytes_of(group);
    to->configs = incremental_alter_configs_request_configs_new(c->arena, pair_count(settings));
    for (int32_t i = 0; i < to->configs.len; i++, settings += 2) {
        to->configs.at[i].name = bytes_of(settings[0]);
        to->configs.at[i].value = bytes_of(settings[1]);
    }
    return script_try(c, broker, API_INCREMENTAL_ALTER_CONFIGS, &rq, &rs)
               ? rs.responses.at[0].error_code
               : KAFKA_NETWORK_EXCEPTION;
}

void script_reassign(struct script_client *c, const struct script_topic *t)
{
    struct alter_partition_reassignments_request rq;
    struct alter_partition_reassignments_response rs;

    alter_partition_reassignments_request_init(&rq);
    rq.topics = alter_partition_reassignments_request_topics_new(c->arena, 1);
    struct alter_partition_reassignments_request_topic *to = &rq.topics.at[0];

    to->name = bytes_of(t->name);
    to->partitions = alter_partition_reassignments_request_partitions_new(c->arena, t->partitions);
    for (int32_t i = 0; i < t->partitions; i++) {
        to->partitions.at[i].partition_index = i;
        to->partitions.at[i].replicas = brokers_of(c, t, i);
    }
    SCENARIO_CHECK(
        script_call(c, script_controller(c), API_ALTER_PARTITION_REASSIGNMENTS, &rq, &rs) &&
            rs.error_code == KAFKA_NONE &&
            rs.responses.at[0].partitions.at[0].error_code == KAFKA_NONE,
        "topic %s is not reassigned", t->name);
}

static struct bytes batch_of(struct script_client *c, const struct script_batch *batch)
{
    const struct batch_builder_options options = batch_builder_options_default();
    const struct batch_builder_record record = {
        .timestamp_ms = 1, .value = arena_format(c->arena, "%*s", (int)batch->value_bytes, "")};
    struct batch_builder b;
    struct buf out;

    batch_builder_init(&b, BATCH_BYTES_MAX);
    buf_init(&out, BATCH_BYTES_MAX);
    for (int i = 0; i < batch->records; i++) {
        SCENARIO_CHECK(batch_builder_add(&b, &record) == OK, "no record");
    }
    SCENARIO_CHECK(batch_builder_finish(&b, &options, &out) == OK, "no batch");
    struct bytes copy = arena_copy(c->arena, buf_view(&out));

    buf_deinit(&out);
    batch_builder_deinit(&b);
    return copy;
}

struct script_ack script_produce(struct script_client *c, int broker, const struct script_batch *b)
{
    struct produce_request rq;
    struct produce_response rs;

    produce_request_init(&rq);
    rq.acks = b->acks;
    rq.timeout_ms = TIMEOUT_MS;
    rq.topic_data = produce_request_topics_new(c->arena, 1);
    struct produce_request_topic *to = &rq.topic_data.at[0];

    to->name = bytes_of(b->topic);
    to->partition_data = produce_request_partitions_new(c->arena, 1);
    to->partition_data.at[0].index = b->partition;
    to->partition_data.at[0].records = batch_of(c, b);
    if (!script_call(c, broker, API_PRODUCE, &rq, &rs)) {
        return (struct script_ack){KAFKA_NETWORK_EXCEPTION, -1};
    }
    const struct produce_response_partition *got = &rs.responses.at[0].partition_responses.at[0];

    return (struct script_ack){got->error_code, got->base_offset};
}

struct metadata_response_partition script_describe(struct script_client *c, int broker,
                                                   const char *topic, int32_t partition)
{
    struct metadata_request rq;
    struct metadata_response rs;

    metadata_request_init(&rq);
    rq.topics = metadata_request_topics_new(c->arena, 1);
    rq.topics.at[0].name = bytes_of(topic);
    /* A node that is cut off from most others responds only on a new connection. */
    bool answered = script_call(c, broker, API_METADATA, &rq, &rs);

    answered = answered || script_call(c, broker, API_METADATA, &rq, &rs);
    SCENARIO_CHECK(answered && rs.topics.at[0].partitions.len > partition,
                   "broker %d does not describe %s", broker, topic);
    return rs.topics.at[0].partitions.at[partition];
}

/* ---- inside the brokers ---- */

const struct partition *script_replica(const struct script_client *c, int broker, const char *topic,
                                       int32_t partition)
{
    struct node *n = c->stage->brokers[broker].node;
    const struct image_topic *t =
        n == NULL ? NULL : image_topic_by_name(node_core(n, 0)->image, bytes_of(topic));

    return t == NULL ? NULL
                     : partition_find(node_core(n, core_of_partition(n, &t->id, partition)), &t->id,
                                      partition);
}

int script_serving(const struct script_client *c, const char *topic, int32_t partition)
{
    int broker = -1;
    int32_t epoch = -1;

    for (int i = 0; i < c->stage->count; i++) {
        const struct partition *p = script_replica(c, i, topic, partition);

        if (p != NULL && p->replica.role.serving && p->replica.role.epoch > epoch) {
            broker = i;
            epoch = p->replica.role.epoch;
        }
    }
    return broker;
}

struct uuid script_topic_id(const struct script_client *c, const char *topic)
{
    for (int i = 0; i < c->stage->count; i++) {
        const struct node *n = c->stage->brokers[i].node;
        const struct image_topic *t =
            n == NULL ? NULL : image_topic_by_name(node_core(n, 0)->image, bytes_of(topic));

        if (t != NULL) {
            return t->id;
        }
    }
    return (struct uuid){0};
}

int script_leader(struct script_client *c, const char *topic, int32_t partition)
{
    for (uint64_t waited_us = 0; waited_us < WAIT_US; waited_us += STEP_US) {
        for (int i = 0; i < c->stage->count; i++) {
            const struct partition *p = script_replica(c, i, topic, partition);

            if (p != NULL && p->replica.role.serving) {
                return i;
            }
        }
        sim_run_for(c->stage->run->sim, STEP_US);
    }
    scenario_fail(__FILE__, __LINE__, "partition %d of %s has no leader", partition, topic);
}

int script_controller(const struct script_client *c)
{
    for (int i = 0; i < c->stage->count; i++) {
        struct node *n = c->stage->brokers[i].node;

        if (n != NULL && metadata_decides(node_core(n, 0))) {
            return i;
        }
    }
    scenario_fail(__FILE__, __LINE__, "there is no controller");
}

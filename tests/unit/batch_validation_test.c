/* tests/unit/batch_validation_test.c: schema validation in running brokers: settings, lagging nodes, order and shutdown. */
#include "broker/metadata/schema_records.h"
#include "broker/registry/validation/validation_core.h"
#include "schema/create_topics.h"
#include "schema/incremental_alter_configs.h"
#include "schema/produce.h"
#include "storage/store.h"
#include "tests/sim/sim_disk.h"
#include "tests/sim/trio_stage.h"
#include "tests/unit/validation_support.h"

#define TOPIC     BYTES("t")
#define DEPTH     "weir.schema.validation"
#define VALUES    "confluent.value.schema.validation"
#define STRATEGY  "confluent.value.subject.name.strategy"
#define LIST(...) ((const char *const[]){__VA_ARGS__, NULL})

enum { SETTINGS_MAX = 4, LAG_US = 200 * 1000, NO_PRODUCER = -1, COMPRESS_ABOVE_BYTES = 1 << 20 };

struct outcome {
    enum kafka_error error;
    struct bytes message;
};

struct registration {
    struct metadata_change change;
    struct arena *arena;
    struct test_schema schema;
    bool ended;
};

static void decide_registration(struct metadata *m, struct metadata_change *change)
{
    struct registration *r = CONTAINER_OF(change, struct registration, change);
    struct schema_change changes[2];
    union schema_records record;

    changes_of(r->schema, changes);
    for (size_t i = 0; i < COUNT_OF(changes); i++) {
        metadata_put_record(m, schema_change_to_record(&changes[i], r->arena, &record), &record);
    }
}

static void registered(struct metadata_change *change)
{
    CHECK_OK(change->err);
    CONTAINER_OF(change, struct registration, change)->ended = true;
}

static int controller_of(const struct trio *t)
{
    return image_controller_id(trio_image(t, 0));
}

static void put(struct trio *t, struct test_schema schema)
{
    struct registration r = {.change = {.decide = decide_registration, .done = registered},
                             .arena = t->arena,
                             .schema = schema};
    struct core *c = trio_enter(t, controller_of(t), 0);

    metadata_submit(c, &r.change);
    trio_leave(c);
    CHECK(sim_run_until(t->sim, trio_is_true, &r.ended, TRIO_PATIENCE_US));
}

/* The topic has one replica, on `node`. */
static struct outcome create(struct trio *t, const char *name, int32_t node,
                             const char *const *settings)
{
    struct create_topics_request_config configs[SETTINGS_MAX];
    struct create_topics_request_assignment assignment = {.broker_ids = {&node, 1}};
    struct create_topics_request_topic topic = {.name = bytes_of(name),
                                                .num_partitions = -1,
                                                .replication_factor = -1,
                                                .assignments = {&assignment, 1},
                                                .configs = {configs, 0}};
    struct create_topics_request in = {.topics = {&topic, 1}, .timeout_ms = 10000};
    struct create_topics_response out;

    for (; *settings != NULL; settings += 2) {
        configs[topic.configs.len++] = (struct create_topics_request_config){
            .name = bytes_of(settings[0]), .value = bytes_of(settings[1])};
    }
    CHECK_OK(trio_call(t, 0, controller_of(t),
                       (struct broker_call){.api = API_CREATE_TOPICS, .in = &in, .out = &out}));
    sim_run_for(t->sim, SECOND_US);
    return (struct outcome){out.topics.at[0].error_code, out.topics.at[0].error_message};
}

static struct outcome alter(struct trio *t, const char *name, const char *value)
{
    struct incremental_alter_configs_request_config config = {.name = bytes_of(name),
                                                              .value = bytes_of(value)};
    struct incremental_alter_configs_request_resource resource = {
        .resource_type = RESOURCE_TOPIC, .resource_name = TOPIC, .configs = {&config, 1}};
    struct incremental_alter_configs_request in = {.resources = {&resource, 1}};
    struct incremental_alter_configs_response out;

    CHECK_OK(trio_call(
        t, 0, controller_of(t),
        (struct broker_call){.api = API_INCREMENTAL_ALTER_CONFIGS, .in = &in, .out = &out}));
    return (struct outcome){out.responses.at[0].error_code, out.responses.at[0].error_message};
}

static void check_refused(struct outcome o, const char *reason)
{
    CHECK_EQ(o.error, KAFKA_INVALID_CONFIG);
    check_contains(o.message, reason);
}

/* Sends a batch of one record to the node, from that node. */
static struct trio_call *send_value(struct trio *t, int node, struct bytes value, int32_t sequence)
{
    struct batch_builder_options options = batch_builder_options_default();
    struct produce_request *in = ARENA_NEW(t->arena, struct produce_request);
    struct uuid id = image_topic_by_name(trio_image(t, node), TOPIC)->id;

    if (value.len > COMPRESS_ABOVE_BYTES) {
        options.codec = CODEC_LZ4;
    }
    if (sequence != NO_PRODUCER) {
        options.producer_id = 7;
        options.producer_epoch = 0;
        options.base_sequence = sequence;
    }
    *in = (struct produce_request){
        .acks = -1, .timeout_ms = 20000, .topic_data = produce_request_topics_new(t->arena, 1)};
    in->topic_data.at[0].topic_id = id;
    in->topic_data.at[0].partition_data = produce_request_partitions_new(t->arena, 1);
    in->topic_data.at[0].partition_data.at[0].records =
        batch_of(t->arena, &(struct batch_builder_record){.value = value}, 1, options);
    return trio_call_start(t, node, node,
                           (struct broker_call){.api = API_PRODUCE,
                                                .in = in,
                                                .out = ARENA_NEW(t->arena, struct produce_response),
                                                .topic_id = id,
                                                .timeout_us = TRIO_PATIENCE_US});
}

static struct produce_response_partition result_of(struct trio *t, struct trio_call *c)
{
    const struct produce_response *out = c->call.out;

    CHECK(sim_run_until(t->sim, trio_is_true, &c->ended, TRIO_PATIENCE_US));
    CHECK_OK(c->err);
    return out->responses.at[0].partition_responses.at[0];
}

static enum kafka_error produce(struct trio *t, int node, struct bytes value, int32_t sequence)
{
    return result_of(t, send_value(t, node, value, sequence)).error_code;
}

/* Returns the node that has the topic. It is not the controller. */
static int start_cluster(struct trio *t)
{
    trio_start(t);

    int node = (controller_of(t) + 1) % t->count;

    put(t, (struct test_schema){"t-value", 1, SCHEMA_TYPE_AVRO, ORDER_AVRO, NULL});
    CHECK_EQ(create(t, "t", node, LIST(DEPTH, "data")).error, KAFKA_NONE);
    return node;
}

TEST(validation_settings_are_honoured_or_refused)
{
    struct trio t = {.seed = 1, .count = 1, .arena = arena};

    trio_start(&t);
    check_refused(create(&t, "t", 0, LIST(DEPTH, "data", VALUES, "false")), "no effect");
    check_refused(create(&t, "t", 0, LIST(STRATEGY, "com.example.Own")), "TopicNameStrategy");
    check_refused(create(&t, "__consumer_offsets", 0, LIST(VALUES, "true")), "internal");
    CHECK_EQ(create(&t, "t", 0, LIST(DEPTH, "id")).error, KAFKA_NONE);
    CHECK_EQ(produce(&t, 0, BYTES("plain"), NO_PRODUCER), KAFKA_INVALID_RECORD);
    CHECK_EQ(alter(&t, VALUES, "false").error, KAFKA_NONE);
    CHECK_EQ(produce(&t, 0, BYTES("plain"), NO_PRODUCER), KAFKA_NONE);
    check_refused(alter(&t, DEPTH, "data"), "no effect");
    trio_free(&t);
}

TEST(validation_is_refused_while_an_older_node_may_be_in_the_cluster)
{
    struct trio t = {
        .seed = 1, .count = 1, .arena = arena, .settings = LIST("weir.feature.level.max", "1")};

    trio_start(&t);
    check_refused(create(&t, "t", 0, LIST(VALUES, "true")), "not available yet");
    CHECK_EQ(create(&t, "t", 0, LIST("retention.ms", "-1")).error, KAFKA_NONE);
    check_refused(alter(&t, DEPTH, "data"), "not available yet");
    trio_free(&t);
}

TEST(data_validation_is_refused_for_a_keyword_that_cannot_be_checked)
{
    struct trio t = {.seed = 1, .count = 1, .arena = arena};
    const char *by_both = "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy";

    trio_start(&t);
    put(&t, (struct test_schema){"t-value", 1, SCHEMA_TYPE_JSON, UNCHECKABLE_JSON, NULL});
    put(&t, (struct test_schema){"u-Link", 1, SCHEMA_TYPE_JSON, UNCHECKABLE_JSON, NULL});
    check_refused(create(&t, "t", 0, LIST(DEPTH, "data")), "version 1 of subject `t-value`");
    check_refused(create(&t, "u", 0, LIST(DEPTH, "data", STRATEGY, by_both)), "`u-Link`");
    CHECK_EQ(create(&t, "t", 0, LIST(VALUES, "true")).error, KAFKA_NONE);
    CHECK_EQ(create(&t, "t", 0, LIST(DEPTH, "data")).error, KAFKA_TOPIC_ALREADY_EXISTS);
    check_refused(alter(&t, DEPTH, "data"), "iri");
    CHECK_EQ(alter(&t, STRATEGY, by_both).error, KAFKA_NONE);
    CHECK_EQ(alter(&t, DEPTH, "data").error, KAFKA_NONE);
    check_refused(alter(&t, STRATEGY, "TopicNameStrategy"), "iri");

    /* A schema that comes later does not block other changes, and its records are rejected. */
    put(&t, (struct test_schema){"t-Link", 1, SCHEMA_TYPE_JSON, UNCHECKABLE_JSON, NULL});
    CHECK_EQ(alter(&t, DEPTH, "data").error, KAFKA_NONE);

    struct produce_response_partition r =
        result_of(&t, send_value(&t, 0, WITH_ID("\1", "1"), NO_PRODUCER));

    CHECK(r.error_code == KAFKA_INVALID_RECORD && r.record_errors.len == 1);
    check_contains(r.record_errors.at[0].batch_index_error_message, "iri");
    trio_free(&t);
}

TEST(a_lagging_node_catches_up_and_keeps_the_order_of_batches)
{
    for (uint64_t seed = 1; seed <= 3; seed++) {
        struct trio t = {.seed = seed, .count = 3, .arena = arena};
        int node = start_cluster(&t);
        const struct bytes values[] = {WITH_ID("\2", "\2"),       WITH_ID("\1", "\2a"),
                                       large_order(arena, 1, 19), WITH_ID("\1", "\2b"),
                                       WITH_ID("\3", "{}"),       BYTES_NULL};
        struct trio_call *calls[COUNT_OF(values)];
        struct stored_schema unused;

        put(&t, (struct test_schema){"t-value", 3, SCHEMA_TYPE_JSON, ORDER_JSON, NULL});
        sim_net_clog(t.at[controller_of(&t)].machine, t.at[node].machine, LAG_US);
        put(&t, (struct test_schema){"t-value", 2, SCHEMA_TYPE_AVRO, "\"int\"", NULL});
        CHECK(!schema_store_schema(image_schemas(trio_image(&t, node)), SCHEMA_DEFAULT_CONTEXT, 2,
                                   &unused));

        struct trio_call *unknown = send_value(&t, node, WITH_ID("\4", ""), NO_PRODUCER);

        for (size_t i = 0; i < COUNT_OF(values); i++) {
            calls[i] = send_value(&t, node, values[i], NO_PRODUCER);
        }
        CHECK_EQ(result_of(&t, unknown).error_code, KAFKA_INVALID_RECORD);
        for (size_t i = 0; i < COUNT_OF(values); i++) {
            CHECK_EQ(result_of(&t, calls[i]).base_offset, i);
        }
        trio_free(&t);
    }
}

TEST(without_a_controller_an_unknown_id_is_retried_and_not_overtaken)
{
    struct trio t = {.seed = 1, .count = 3, .arena = arena};
    int node = start_cluster(&t);

    sim_net_cut_both(t.at[node].machine, t.at[(node + 1) % 3].machine);
    sim_net_cut_both(t.at[node].machine, t.at[(node + 2) % 3].machine);
    CHECK_EQ(produce(&t, node, WITH_ID("\1", "\2a"), NO_PRODUCER), KAFKA_NONE);
    put(&t, (struct test_schema){"t-value", 2, SCHEMA_TYPE_AVRO, "\"int\"", NULL});

    struct trio_call *first = send_value(&t, node, WITH_ID("\2", "\2"), 0);
    struct trio_call *second = send_value(&t, node, WITH_ID("\1", "\2b"), 1);

    CHECK_EQ(result_of(&t, first).error_code, KAFKA_NOT_ENOUGH_REPLICAS);
    check_contains(result_of(&t, first).error_message, "controller");
    CHECK_EQ(result_of(&t, second).error_code, KAFKA_NOT_ENOUGH_REPLICAS);
    CHECK_EQ(produce(&t, node, WITH_ID("\1", "\2b"), 1), KAFKA_NOT_ENOUGH_REPLICAS);
    CHECK_EQ(produce(&t, node, WITH_ID("\1", "\4a"), NO_PRODUCER), KAFKA_INVALID_RECORD);
    sim_net_heal_all(t.sim);
    sim_run_for(t.sim, 20 * (uint64_t)SECOND_US);
    CHECK_EQ(produce(&t, node, WITH_ID("\2", "\2"), 0), KAFKA_NONE);

    /* A rejected batch does not use up its sequence number. */
    CHECK_EQ(produce(&t, node, WITH_ID("\2", ""), 1), KAFKA_INVALID_RECORD);
    CHECK_EQ(produce(&t, node, WITH_ID("\1", "\2b"), 1), KAFKA_NONE);
    trio_free(&t);
}

static bool has_job(void *node)
{
    for (int i = 0; i < TRIO_CORES; i++) {
        const struct validation_core *vc = node_core(node, i)->validation;

        if (vc != NULL && vc->running != NULL) {
            return true;
        }
    }
    return false;
}

TEST(a_node_can_end_while_batches_wait)
{
    for (int i = 0; i < 4; i++) {
        struct trio t = {.seed = 1, .count = 3, .arena = arena};
        int node = start_cluster(&t);
        bool is_in_job = i < 2;

        sim_net_clog(t.at[controller_of(&t)].machine, t.at[node].machine, LAG_US);
        (void)send_value(&t, node, is_in_job ? large_order(arena, 1, 19) : WITH_ID("\2", ""),
                         NO_PRODUCER);
        (void)send_value(&t, node, WITH_ID("\1", "\2a"), NO_PRODUCER);
        CHECK_EQ(sim_run_until(t.sim, has_job, t.at[node].node, LAG_US / 2), is_in_job);
        if (i % 2 == 0) {
            trio_down(&t, node);
        } else {
            trio_stop(&t, node);
        }
        trio_free(&t);
    }
}

struct named_job {
    struct validation_job job;
    char name, *order;
    int turns;
};

static void run_turn(struct validation_job *job, struct validation_workspace *w)
{
    struct named_job *j = CONTAINER_OF(job, struct named_job, job);

    (void)w;
    j->order[strlen(j->order)] = j->name;
    job->needs_turn = --j->turns > 0;
}

static void check_finished(struct validation_job *job)
{
    CHECK_EQ(CONTAINER_OF(job, struct named_job, job)->turns, 0);
}

TEST(connections_take_turns_however_many_jobs_they_have)
{
    const struct env_address clients[] = {{"10.0.0.9", 1}, {"10.0.0.9", 2}};
    struct trio t = {.seed = 1, .count = 1, .arena = arena};
    struct named_job jobs[5];
    char order[16] = "";

    trio_start(&t);
    struct core *c = trio_enter(&t, 0, 0);

    for (int i = 0; i < 5; i++) {
        jobs[i] =
            (struct named_job){{.run = run_turn, .done = check_finished, .client = &clients[i / 3]},
                               "abcxy"[i],
                               order,
                               i == 0 ? 3 : 1};
        validation_job_submit(validation_core_of(c), &jobs[i].job);
    }
    trio_leave(c);
    sim_run_for(t.sim, SECOND_US);
    CHECK_SAYS(strcmp(order, "axayabc") == 0, "%s", order);
    trio_free(&t);
}

TEST(the_limit_of_a_record_does_not_fall_with_more_cores)
{
    enum { NOTE_BYTES = 1 << 21, NUMBERS = 20000 };
    struct trio t = {.seed = 1, .count = 1, .cores = 16, .memory_bytes = 64 << 20, .arena = arena};
    uint8_t *value = arena_alloc(arena, 3 * NOTE_BYTES);
    const int node = start_cluster(&t);

    memcpy(value, "\0\0\0\0\1\x80\x80\x80\2", 9);
    CHECK_EQ(produce(&t, node, (struct bytes){value, 9 + NOTE_BYTES}, NO_PRODUCER), KAFKA_NONE);
    check_contains(
        result_of(&t, send_value(&t, node, (struct bytes){value, 3 * NOTE_BYTES}, NO_PRODUCER))
            .error_message,
        "too large");

    put(&t, (struct test_schema){"t-value", 2, SCHEMA_TYPE_JSON,
                                 "{\"items\":{\"type\":\"number\"}}", NULL});
    memcpy(value, "\0\0\0\0\2[", 6);
    for (int i = 0; i < NUMBERS; i++) {
        memcpy(value + 6 + 2 * i, i + 1 < NUMBERS ? "1," : "1]", 2);
    }
    CHECK_EQ(produce(&t, node, (struct bytes){value, 6 + 2 * NUMBERS}, NO_PRODUCER), KAFKA_NONE);
    CHECK(memory_budget_used(&t.at[node].node->memory, MEMORY_VALIDATION) < 1 << 20);
    trio_free(&t);
}

TEST(large_jobs_run_one_at_a_time_when_memory_is_full)
{
    const struct env_address clients[] = {{"10.0.0.9", 1}, {"10.0.0.9", 2}};
    struct trio t = {.seed = 1, .count = 1, .arena = arena};
    struct memory_account others;
    struct named_job jobs[3];
    char order[16] = "";

    trio_start(&t);
    memory_account_open(&others, &t.at[0].node->memory, MEMORY_VALIDATION);
    memory_charge(&others, memory_room(&others));
    for (int i = 0; i < 3; i++) {
        struct core *c = trio_enter(&t, 0, MIN(i, 1));

        jobs[i] = (struct named_job){{.run = run_turn,
                                      .done = check_finished,
                                      .client = &clients[i / 2],
                                      .work_bytes = i < 2 ? SIZE_MAX : 0},
                                     "ABc"[i],
                                     order,
                                     2};
        validation_job_submit(validation_core_of(c), &jobs[i].job);
        CHECK(c->validation->running == (i == 1 ? NULL : &jobs[i].job));
        trio_leave(c);
    }
    sim_run_for(t.sim, SECOND_US);
    CHECK_SAYS(strlen(order) == 6, "%s", order);
    memory_account_close(&others);
    trio_free(&t);
}

TEST(a_kernel_without_memory_is_not_a_full_disk)
{
    struct trio t = {.seed = 1, .count = 1, .arena = arena};
    const struct trio_node *n = &t.at[start_cluster(&t)];
    struct sim_disk *disk = sim_node_disk(n->machine);

    sim_disk_fault_add(disk,
                       &(struct sim_disk_fault){SIM_DISK_WRITE, ".journal", 1, true, ERR_NOMEM, 0});
    CHECK(kafka_error_info(produce(&t, 0, WITH_ID("\1", "\2a"), 0))->retriable);
    sim_run_for(t.sim, 10 * SECOND_US);
    for (int i = 0; i < TRIO_CORES; i++) {
        CHECK_STR_EQ(node_core(n->node, i)->disk_why, "");
        CHECK(!store_is_full(node_core(n->node, i)->store));
    }
    sim_disk_faults_clear(disk);
    sim_run_for(t.sim, 10 * SECOND_US);
    CHECK_EQ(produce(&t, 0, WITH_ID("\1", "\2a"), 0), KAFKA_NONE);
    trio_free(&t);
}

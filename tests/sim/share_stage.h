/* tests/sim/share_stage.h: one topic with one partition on simulated nodes, and the members of a share group as direct calls
 * (broker/queues/share_call.h). For unit tests. */
#pragma once

#include "broker/calls/broker_produce.h"
#include "broker/queues/share_admin.h"
#include "schema/incremental_alter_configs.h"
#include "schema/init_producer_id.h"
#include "tests/sim/trio_stage.h"

#define JOBS  BYTES("jobs")
#define GROUP BYTES("workers")

/* Names and values of settings, or of record headers. */
#define PAIRS(...) ((const char *const[]){__VA_ARGS__, NULL})

enum { STAGE_RECORDS_MAX = 2000, STAGE_HEADERS_MAX = 4 };

/* A call with one part, and the acquired records in its reply. */
struct stage_call {
    struct share_call call;
    struct share_part part;
    struct share_ack ack;
    int8_t type;
    bool ended;
    size_t bytes;
    int count;
    int64_t *offsets;
    int16_t delivery_count; /* the delivery count of the first record */
};

static inline void stage_run_ms(struct trio *t, int64_t ms)
{
    sim_run_for(t->sim, (uint64_t)ms * US_PER_MS);
}

static inline int stage_any_node(const struct trio *t)
{
    return t->at[0].node != NULL ? 0 : 1;
}

static inline const struct image_topic *stage_topic(const struct trio *t, struct bytes name)
{
    return image_topic_by_name(trio_image(t, stage_any_node(t)), name);
}

static inline int stage_leader(const struct trio *t)
{
    return leader_of(stage_topic(t, JOBS), 0).broker;
}

static inline int64_t stage_now_ms(struct trio *t)
{
    return env_wall_ms(sim_node_env(t->at[stage_any_node(t)].machine));
}

static inline void stage_configure(struct trio *t, enum image_resource_type type, struct bytes name,
                                   const char *const *pairs)
{
    for (; pairs != NULL && *pairs != NULL; pairs += 2) {
        struct incremental_alter_configs_request_config config = {.name = bytes_of(pairs[0]),
                                                                  .value = bytes_of(pairs[1])};
        struct incremental_alter_configs_request_resource resource = {
            .resource_type = (int8_t)type, .resource_name = name, .configs = {&config, 1}};
        struct incremental_alter_configs_request in = {.resources = {&resource, 1}};
        struct incremental_alter_configs_response out;

        CHECK_OK(trio_call(
            t, stage_any_node(t), BROKER_CALL_ANY,
            (struct broker_call){.api = API_INCREMENTAL_ALTER_CONFIGS, .in = &in, .out = &out}));
        CHECK_SAYS(out.responses.at[0].error_code == KAFKA_NONE, "%s: %.*s", pairs[0],
                   BYTES_ARG(out.responses.at[0].error_message));
    }
    stage_run_ms(t, 100);
}

static inline void stage_create(struct trio *t, struct bytes name, const char *const *settings)
{
    struct create_topics_request_topic topic = {
        .name = name, .num_partitions = 1, .replication_factor = (int16_t)t->count};
    struct create_topics_request in = {.topics = {&topic, 1}, .timeout_ms = 10000};
    struct create_topics_response out;

    CHECK_OK(trio_call(t, stage_any_node(t), BROKER_CALL_ANY,
                       (struct broker_call){.api = API_CREATE_TOPICS, .in = &in, .out = &out}));
    CHECK_EQ(out.topics.at[0].error_code, KAFKA_NONE);
    stage_run_ms(t, 1000);
    stage_configure(t, RESOURCE_TOPIC, name, settings);
}

/* The group starts at the earliest offset unless its settings say otherwise. Either list may be NULL. */
static inline void stage_start(struct trio *t, const char *const *topic, const char *const *group)
{
    trio_start(t);
    stage_create(t, JOBS, topic);
    stage_configure(t, RESOURCE_GROUP, GROUP, PAIRS("share.auto.offset.reset", "earliest"));
    stage_configure(t, RESOURCE_GROUP, GROUP, group);
}

/* ---- producing ---- */

struct stage_batch {
    int count; /* 0: one record */
    const char *key;
    int keys; /* more than 0: the keys are the numbers below this, in turn */
    size_t value_bytes;
    const char *const *headers;
    enum codec codec;
    int64_t age_ms;
    /* the producer of the transaction "t"; NULL for no transaction */
    const struct init_producer_id_response *producer;
};

static inline struct bytes stage_build(struct trio *t, struct stage_batch b)
{
    struct batch_builder_options options = batch_builder_options_default();
    struct record_header headers[STAGE_HEADERS_MAX];
    uint8_t *value = arena_alloc(t->arena, b.value_bytes + 1);
    struct batch_builder_record record = {.timestamp_ms = stage_now_ms(t) - b.age_ms,
                                          .key = b.key == NULL ? BYTES_NULL : bytes_of(b.key),
                                          .value = {value, b.value_bytes},
                                          .headers = headers};
    struct sim_random random = sim_random_of(1, 1);
    struct batch_builder builder;
    struct buf batch;

    for (const char *const *h = b.headers; h != NULL && *h != NULL; h += 2) {
        headers[record.header_count++] = (struct record_header){bytes_of(h[0]), bytes_of(h[1])};
    }
    batch_builder_init(&builder, 2 << 20);
    buf_init(&batch, 4 << 20);
    for (int i = 0; i < MAX(b.count, 1); i++) {
        for (size_t at = 0; at < b.value_bytes; at++) {
            value[at] = (uint8_t)sim_random_below(&random, 16);
        }
        record.key = b.keys > 0 ? arena_format(t->arena, "%d", i % b.keys) : record.key;
        CHECK_OK(batch_builder_add(&builder, &record));
    }
    if (b.producer != NULL) {
        options.attributes = BATCH_TRANSACTIONAL;
        options.producer_id = b.producer->producer_id;
        options.producer_epoch = b.producer->producer_epoch;
        options.base_sequence = 0;
    }
    options.codec = b.codec;
    options.level = codec_level_default(b.codec);
    CHECK_OK(compression_new(&options.compression));
    CHECK_OK(batch_builder_finish(&builder, &options, &batch));

    struct bytes copy = arena_copy(t->arena, buf_view(&batch));

    compression_free(options.compression);
    buf_deinit(&batch);
    batch_builder_deinit(&builder);
    return copy;
}

static inline struct produce_response_partition stage_send(struct trio *t, struct bytes batch)
{
    struct produce_request_partition partition = {.records = batch};
    struct produce_request_topic topic = {.topic_id = stage_topic(t, JOBS)->id,
                                          .partition_data = {&partition, 1}};
    struct produce_request in = {.acks = -1, .timeout_ms = 10000, .topic_data = {&topic, 1}};
    struct produce_response out;
    struct batch_header h;

    CHECK_OK(batch_header_read(batch, &h));
    in.transactional_id = batch_is_transactional(&h) ? BYTES("t") : BYTES_NULL;
    CHECK_OK(trio_call(t, stage_leader(t), stage_leader(t),
                       (struct broker_call){.api = API_PRODUCE, .in = &in, .out = &out}));
    return out.responses.at[0].partition_responses.at[0];
}

/* Returns the first offset. */
static inline int64_t stage_produce(struct trio *t, struct stage_batch b)
{
    struct produce_response_partition out = stage_send(t, stage_build(t, b));

    CHECK_EQ(out.error_code, KAFKA_NONE);
    return out.base_offset;
}

/* ---- members ---- */

/* As a client does: every acquired offset must be in the batches, in order. */
static inline void stage_check_records(const struct stage_call *c)
{
    struct bytes rest = c->part.result.records;
    struct batch batch;
    int found = 0;

    while (batch_next(&rest, &batch) == OK) {
        struct record_reader reader;
        struct record record;
        bool is_packed = batch_codec(&batch.header) != CODEC_NONE;

        CHECK(batch_crc_ok(batch.bytes));
        while (is_packed && found < c->count && c->offsets[found] >= batch.header.base_offset &&
               c->offsets[found] <= batch_last_offset(&batch.header)) {
            found++;
        }
        record_reader_init(&reader, batch_records(batch.bytes), batch.header.record_count);
        while (!is_packed && reader.left > 0) {
            CHECK_OK(record_next(&reader, &record));
            found += found < c->count &&
                     c->offsets[found] == batch.header.base_offset + record.offset_delta;
        }
    }
    CHECK_EQ(rest.len, 0);
    CHECK_EQ(found, c->count);
}

static inline void stage_call_ended(struct share_call *call)
{
    struct stage_call *c = CONTAINER_OF(call, struct stage_call, call);

    CHECK(!c->ended);
    c->ended = true;
    c->bytes = c->part.result.records.len;
    for (int32_t i = c->part.result.acquired_count - 1; i >= 0; i--) {
        c->delivery_count = c->part.result.acquired[i].delivery_count;
    }
    for (int32_t i = 0; i < c->part.result.acquired_count; i++) {
        for (int64_t at = c->part.result.acquired[i].first_offset;
             at <= c->part.result.acquired[i].last_offset; at++) {
            CHECK(c->count < STAGE_RECORDS_MAX && (c->count == 0 || at > c->offsets[c->count - 1]));
            c->offsets[c->count++] = at;
        }
    }
    stage_check_records(c);
    share_call_end(call);
}

/* Returns a call that has a record limit and does not wait. The test may change the call before
 * stage_begin(). */
static inline struct stage_call *stage_call(struct trio *t, const char *member, int records_max)
{
    struct stage_call *c = ARENA_NEW(t->arena, struct stage_call);

    c->offsets = ARENA_ARRAY(t->arena, int64_t, records_max == 0 ? 0 : STAGE_RECORDS_MAX);
    c->part = (struct share_part){
        .request = {.topic_id = stage_topic(t, JOBS)->id, .acquire = records_max > 0}};
    c->call = (struct share_call){.group = GROUP,
                                  .member = bytes_of(member),
                                  .client_id = arena_format(t->arena, "client %s", member),
                                  .parts = &c->part,
                                  .count = 1,
                                  .records_max = records_max,
                                  .bytes_max = 50 << 20,
                                  .record_limit = true,
                                  .may_create = true,
                                  .done = stage_call_ended};
    return c;
}

/* The member's name chooses the core, so that calls come from the partition's own core and from the other. */
static inline struct stage_call *stage_begin(struct trio *t, int node, struct stage_call *c)
{
    struct core *core = trio_enter(t, node, c->call.member.at[0] % TRIO_CORES);

    c->call.core = core;
    share_call_start(&c->call);
    trio_leave(core);
    return c;
}

static inline struct stage_call *stage_wait(struct trio *t, struct stage_call *c)
{
    CHECK(sim_run_until(t->sim, trio_is_true, &c->ended, 2 * (uint64_t)TRIO_PATIENCE_US));
    return c;
}

static inline struct stage_call *stage_do(struct trio *t, struct stage_call *c)
{
    return stage_wait(t, stage_begin(t, stage_leader(t), c));
}

static inline struct stage_call *stage_fetch(struct trio *t, const char *member, int records_max,
                                             int64_t wait_ms)
{
    struct stage_call *c = stage_call(t, member, records_max);

    c->call.wait_us = (uint64_t)wait_ms * US_PER_MS;
    CHECK_EQ(stage_do(t, c)->part.result.error, KAFKA_NONE);
    return c;
}

static inline enum kafka_error stage_ack(struct trio *t, const char *member, int64_t first,
                                         int64_t last, enum share_ack_type type)
{
    struct stage_call *c = stage_call(t, member, 0);

    c->type = (int8_t)type;
    c->ack = (struct share_ack){first, last, &c->type, 1};
    c->part.request.acks = &c->ack;
    c->part.request.ack_count = 1;
    return stage_do(t, c)->part.result.ack_error;
}

/* Acknowledges all that a fetch has acquired. */
static inline void stage_settle(struct trio *t, const struct stage_call *fetch,
                                enum share_ack_type type)
{
    struct stage_call *c = stage_call(t, (const char *)fetch->call.member.at, 0);
    struct share_ack *acks = ARENA_ARRAY(t->arena, struct share_ack, fetch->count);

    c->type = (int8_t)type;
    for (int i = 0; i < fetch->count; i++) {
        if (i == 0 || fetch->offsets[i] != fetch->offsets[i - 1] + 1) {
            acks[c->part.request.ack_count++] =
                (struct share_ack){fetch->offsets[i], 0, &c->type, 1};
        }
        acks[c->part.request.ack_count - 1].last_offset = fetch->offsets[i];
    }
    c->part.request.acks = acks;
    CHECK_EQ(stage_do(t, c)->part.result.ack_error, KAFKA_NONE);
}

/* Checks that the fetch has exactly these offsets. */
#define CHECK_ACQUIRED(fetch, ...)                       \
    do {                                                 \
        const struct stage_call *fetch_ = (fetch);       \
        const int64_t wanted_[] = {__VA_ARGS__};         \
        CHECK_EQ(fetch_->count, (int)COUNT_OF(wanted_)); \
        for (int i_ = 0; i_ < fetch_->count; i_++) {     \
            CHECK_EQ(fetch_->offsets[i_], wanted_[i_]);  \
        }                                                \
    } while (0)

/* ---- administration ---- */

struct stage_admin {
    struct share_admin admin;
    bool ended;
};

static inline void stage_admin_ended(struct share_admin *a)
{
    CONTAINER_OF(a, struct stage_admin, admin)->ended = true;
}

static inline struct share_admin stage_admin(struct trio *t, struct share_admin admin)
{
    struct stage_admin a = {.admin = admin};
    struct core *core = trio_enter(t, stage_leader(t), 0);

    a.admin.topic_id = stage_topic(t, JOBS)->id;
    a.admin.group = GROUP;
    a.admin.done = stage_admin_ended;
    share_admin_start(core, &a.admin);
    trio_leave(core);
    CHECK(sim_run_until(t->sim, trio_is_true, &a.ended, TRIO_PATIENCE_US));
    return a.admin;
}

/* Not inlined, because each copy would add its large structs to the frame of a test. */
__attribute__((noinline, unused)) static struct share_summary stage_describe(struct trio *t)
{
    struct share_admin a = stage_admin(t, (struct share_admin){.action = SHARE_ADMIN_DESCRIBE});

    CHECK_EQ(a.error, KAFKA_NONE);
    return a.summary;
}

/* tests/sim/operator/apps.c: one request at a time. After any failure a producer asks for a new id or epoch, and sends nothing again.
 *
 * A transaction stays open while the idempotent producer writes, so their records are interleaved.
 */
#include "tests/sim/operator/apps.h"

#include "schema/end_txn.h"
#include "schema/find_coordinator.h"
#include "schema/init_producer_id.h"
#include "schema/registry_request.h"
#include "tests/sim/command.h"
#include "tests/sim/operator/consumer.h"
#include "tests/sim/operator/model.h"
#include "tests/sim/operator/schemas.h"
#include "tests/sim/script_records.h"

enum {
    ROUND_MS = 400,
    BATCH_RECORDS_MAX = 3,
    TRANSACTION_TIMEOUT_MS = 3000,
    TRANSACTION_KEY_TYPE = 1,
    SCHEMA_PERCENT = 30,
    TOMBSTONE_PERCENT = 30,
    ABORT_PERCENT = 40,
    CONSUME_PERCENT = 60,
    ACTIVE_KEYS = 5,
    HTTP_OK = 200,
};

struct app_producer {
    struct script_producer as;
    bool is_ready;
    int coordinator;
    int32_t sequences[TOPIC_COUNT][PARTITIONS_MAX];
};

struct apps {
    struct app_producer idempotent, transactional;
    int32_t open_from, open_to; /* serial numbers of the open transaction */
    struct model_schema schema;
    bool has_consumed;
    bool was_acknowledged[TOPIC_COUNT][PARTITIONS_MAX];
};

void apps_restart(struct estate *e)
{
    e->apps = ARENA_NEW(e->run->arena, struct apps);
    *e->apps = (struct apps){
        .idempotent.as.id = -1,
        .transactional.as = {
            .transactional_id = arena_format(e->run->arena, "app-%d", e->model->count), .id = -1}};
}

/* Returns a running broker, or -1 if there is none. */
static int any_broker(struct estate *e)
{
    const struct cluster_stage *s = &e->primary->stage;
    const int first = estate_below(e, s->count);

    for (int i = first; i < first + s->count; i++) {
        if (s->brokers[i % s->count].node != NULL) {
            return i % s->count;
        }
    }
    return -1;
}

static void register_schema(struct estate *e)
{
    const uint64_t unique = sim_now(e->sim);
    const struct registry_request_request rq = {
        .method = BYTES("POST"),
        .target = arena_format(&e->scratch, "/subjects/s%" PRIu64 "/versions", unique),
        .body = arena_format(&e->scratch, "{\"schema\":\"" SCHEMA_FORMAT "\"}", unique)};
    struct registry_request_response rs;

    if (script_try(e->primary->client, any_broker(e), API_REGISTRY_REQUEST, &rq, &rs) &&
        rs.status == HTTP_OK) {
        e->apps->schema = (struct model_schema){(int32_t)command_number(rs.body, "id"), unique};
        sim_note(e->sim, "schema %" PRIu64 " has id %d", unique, e->apps->schema.id);
        model_new_schema_id(e, e->apps->schema.id);
    }
}

static bool prepare(struct estate *e, struct app_producer *p)
{
    const struct find_coordinator_request find = {.key_type = TRANSACTION_KEY_TYPE,
                                                  .coordinator_keys = {&p->as.transactional_id, 1}};
    struct find_coordinator_response found;
    struct init_producer_id_request rq;
    struct init_producer_id_response rs;
    int broker = any_broker(e);

    if (p->is_ready) {
        return true;
    }
    if (p->as.transactional_id.at != NULL) {
        broker = script_try(e->primary->client, broker, API_FIND_COORDINATOR, &find, &found)
                     ? found.coordinators.at[0].node_id
                     : -1;
    }
    init_producer_id_request_init(&rq);
    rq.transactional_id = p->as.transactional_id;
    rq.transaction_timeout_ms = TRANSACTION_TIMEOUT_MS;
    if (!script_try(e->primary->client, broker, API_INIT_PRODUCER_ID, &rq, &rs) ||
        rs.error_code != KAFKA_NONE) {
        return false;
    }
    if (rs.producer_id != p->as.id || rq.transactional_id.at == NULL) {
        model_new_producer_id(e, rs.producer_id);
    }
    *p = (struct app_producer){.as = {.transactional_id = rq.transactional_id,
                                      .id = rs.producer_id,
                                      .epoch = rs.producer_epoch},
                               .is_ready = true,
                               .coordinator = broker};
    return true;
}

/* The value has the registry's wire format: a zero, the schema id, and the data. */
static struct batch_builder_record encode(struct estate *e, const struct model_record *r)
{
    struct record_header *label = ARENA_NEW(&e->scratch, struct record_header);
    const uint32_t id = (uint32_t)r->schema.id;
    const uint8_t framed[] = {
        0, (uint8_t)(id >> 24), (uint8_t)(id >> 16), (uint8_t)(id >> 8), (uint8_t)id, 'v'};
    const struct bytes value =
        id == 0 ? BYTES("v") : arena_copy(&e->scratch, (struct bytes){framed, sizeof(framed)});

    label->key = BYTES(MODEL_HEADER);
    label->value = arena_format(&e->scratch, MODEL_LABEL "%d.", r->serial);
    return (struct batch_builder_record){.key = arena_format(&e->scratch, "key%d", r->key),
                                         .value = r->is_tombstone ? BYTES_NULL : value,
                                         .headers = label,
                                         .header_count = 1};
}

static void acknowledge(struct estate *e, struct model_record *r)
{
    e->apps->was_acknowledged[r->topic][r->partition] = true;
    model_acknowledge(e, r);
}

/* The range of keys moves, so that old keys keep their last value or stay deleted. */
static int32_t any_key(struct estate *e)
{
    return (int32_t)(sim_now(e->sim) / SECOND_US) + estate_below(e, ACTIVE_KEYS);
}

static void write_batch(struct estate *e, struct app_producer *p, enum topic topic,
                        int32_t partition)
{
    const bool is_transaction = p->as.transactional_id.at != NULL;
    const int32_t count = 1 + estate_below(e, BATCH_RECORDS_MAX);
    struct model_record *first = &e->model->records[e->model->count];
    struct batch_builder_record batch[BATCH_RECORDS_MAX] = {0};

    if (script_serving(e->primary->client, topic_names[topic], partition) < 0) {
        return;
    }
    for (int32_t i = 0; i < count; i++) {
        struct model_record *r = model_add(e, topic, partition);

        r->key = any_key(e);
        r->is_tombstone = topic == COMPACTED && estate_chance(e, TOMBSTONE_PERCENT);
        r->schema = r->is_tombstone ? (struct model_schema){0} : e->apps->schema;
        r->producer_id = p->as.id;
        batch[i] = encode(e, r);
        if (!is_transaction) {
            model_reveal(e, r);
        }
    }
    p->as.topic = topic_names[topic];
    p->as.partition = partition;
    p->as.sequence = p->sequences[topic][partition];
    p->sequences[topic][partition] += count;
    const struct script_ack ack = script_try_produce_as(e->primary->client, &p->as, batch, count);

    sim_note(e->sim, "%d records from %d to %s[%d]: %s, offset %" PRId64, count, first->serial,
             topic_names[topic], partition, kafka_error_info(ack.error)->name, ack.offset);
    p->is_ready = ack.error == KAFKA_NONE;
    for (int32_t i = 0; p->is_ready && i < count; i++) {
        first[i].offset = ack.offset + i;
        if (!is_transaction) {
            acknowledge(e, &first[i]);
        }
    }
}

static void end_transaction(struct estate *e)
{
    struct apps *a = e->apps;
    struct app_producer *p = &a->transactional;
    const int32_t from = a->open_from;
    const struct end_txn_request rq = {.transactional_id = p->as.transactional_id,
                                       .producer_id = p->as.id,
                                       .producer_epoch = p->as.epoch,
                                       .committed = !estate_chance(e, ABORT_PERCENT)};
    struct end_txn_response rs;

    a->open_from = a->open_to;
    if (from == a->open_to || !p->is_ready) {
        return;
    }
    for (int32_t i = from; rq.committed && i < a->open_to; i++) {
        model_reveal(e, &e->model->records[i]);
    }
    p->is_ready = script_try(e->primary->client, p->coordinator, API_END_TXN, &rq, &rs) &&
                  rs.error_code == KAFKA_NONE;
    if (!p->is_ready) {
        return;
    }
    for (int32_t i = from; rq.committed && i < a->open_to; i++) {
        acknowledge(e, &e->model->records[i]);
    }
    p->as.id = rs.producer_id;
    p->as.epoch = rs.producer_epoch;
    memset(p->sequences, 0, sizeof(p->sequences));
}

void apps_begin_transaction(struct estate *e)
{
    struct app_producer *p = &e->apps->transactional;

    if (!e->has_topic[TRANSACTIONAL] || e->apps->open_from < e->apps->open_to || !prepare(e, p)) {
        return;
    }
    e->apps->open_from = e->model->count;
    for (enum topic t = COMPACTED; t <= TRANSACTIONAL; t++) {
        for (int32_t i = 0; e->has_topic[t] && p->is_ready && i < e->partition_count; i++) {
            write_batch(e, p, t, i);
        }
    }
    e->apps->open_to = e->model->count;
}

static void work_once(struct estate *e)
{
    if (e->has_schemas && (e->apps->schema.id == 0 || estate_chance(e, SCHEMA_PERCENT))) {
        register_schema(e);
    }
    apps_begin_transaction(e);
    for (enum topic t = 0; t < TOPIC_COUNT; t++) {
        for (int32_t i = 0; e->has_topic[t] && t != TRANSACTIONAL && i < e->partition_count; i++) {
            if (prepare(e, &e->apps->idempotent)) {
                write_batch(e, &e->apps->idempotent, t, i);
            }
        }
    }
    end_transaction(e);
    if (e->has_group && estate_chance(e, CONSUME_PERCENT)) {
        e->apps->has_consumed |= consumer_work(e);
    }
}

void apps_work(struct estate *e, int ms)
{
    const uint64_t end_us = sim_now(e->sim) + (uint64_t)ms * US_PER_MS;

    work_once(e);
    while (sim_now(e->sim) < end_us) {
        estate_sleep(e, ROUND_MS);
        work_once(e);
    }
}

/* Returns NULL if everything has acknowledged a write. */
static const char *unwritten(const struct estate *e)
{
    for (enum topic t = 0; t < TOPIC_COUNT; t++) {
        for (int32_t i = 0; e->has_topic[t] && i < e->partition_count; i++) {
            if (!e->apps->was_acknowledged[t][i]) {
                return topic_names[t];
            }
        }
    }
    if (!e->apps->has_consumed) {
        return "the consumer group";
    }
    return e->has_schemas && e->apps->schema.id == 0 ? "the registry" : NULL;
}

static void work_until_done(struct estate *e, bool must_consume)
{
    const uint64_t end_us = sim_now(e->sim) + PATIENCE_US;

    memset(e->apps->was_acknowledged, 0, sizeof(e->apps->was_acknowledged));
    e->apps->has_consumed = !must_consume;
    for (work_once(e); unwritten(e) != NULL; work_once(e)) {
        SCENARIO_CHECK(sim_now(e->sim) < end_us, "%s on the primary accepts no writes",
                       unwritten(e));
        estate_sleep(e, ROUND_MS);
    }
}

void apps_must_write(struct estate *e)
{
    work_until_done(e, false);
}

void apps_must_work(struct estate *e)
{
    work_until_done(e, e->has_group);
}

const struct model_record *apps_write_with(struct estate *e, struct model_schema schema)
{
    const uint64_t end_us = sim_now(e->sim) + PATIENCE_US;
    struct apps *a = e->apps;
    const struct model_schema usual = a->schema;

    a->schema = schema;
    for (a->was_acknowledged[PLAIN][0] = false; !a->was_acknowledged[PLAIN][0];) {
        SCENARIO_CHECK(sim_now(e->sim) < end_us, "the primary accepts no writes");
        if (prepare(e, &a->idempotent)) {
            write_batch(e, &a->idempotent, PLAIN, 0);
        }
        estate_sleep(e, a->was_acknowledged[PLAIN][0] ? 0 : ROUND_MS);
    }
    a->schema = usual;
    return &e->model->records[e->model->count - 1];
}

void apps_write_to_drill(struct estate *e, const struct site *drill)
{
    for (enum topic t = 0; t < TOPIC_COUNT; t++) {
        for (int32_t i = 0; e->has_topic[t] && i < e->partition_count; i++) {
            const struct batch_builder_record record = encode(e, model_add(e, t, i));

            (void)script_try_produce(drill->client, topic_names[t], i, &record, 1);
        }
    }
}

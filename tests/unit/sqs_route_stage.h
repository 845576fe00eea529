/* tests/unit/sqs_route_stage.h: the operations of broker/sqs/route/queue_ops.h on simulated nodes, for unit tests. */
#pragma once

#include "broker/sqs/route/queue_ops.h"
#include "schema/alter_sqs_queue.h"
#include "schema/create_partitions.h"
#include "tests/sim/share_stage.h"

/* Who starts an operation, and where. The zero value is the first core of node 0, as the node, for the topic JOBS. */
struct route_client {
    int node, core;
    const struct caller *caller;
    const char *topic;
};

static inline struct queue_target route_target(struct trio *t, struct route_client from)
{
    struct bytes name = from.topic == NULL ? JOBS : bytes_of(from.topic);
    const struct image_topic *topic = image_topic_by_name(trio_image(t, from.node), name);

    return (struct queue_target){from.caller, topic == NULL ? (struct uuid){{1}} : topic->id};
}

static inline void route_await(struct trio *t, bool *ended)
{
    CHECK(*ended || sim_run_until(t->sim, trio_is_true, ended, TRIO_PATIENCE_US));
}

/* `attributes` is name, value, ..., NULL, or NULL. Returns when the queue has a leader. */
static inline void route_alter(struct trio *t, const char *operation, const char *name,
                               const char *const *attributes)
{
    struct alter_sqs_queue_request in;
    struct alter_sqs_queue_response out;
    int32_t count = 0;

    while (attributes != NULL && attributes[(size_t)2 * (size_t)count] != NULL) {
        count++;
    }
    alter_sqs_queue_request_init(&in);
    in.operation = bytes_of(operation);
    in.name = bytes_of(name);
    in.queue_id.at[0] = strcmp(operation, "CreateQueue") == 0;
    in.attributes = alter_sqs_queue_request_attributes_new(t->arena, count);
    for (int32_t i = 0; i < count; i++, attributes += 2) {
        in.attributes.at[i].name = bytes_of(attributes[0]);
        in.attributes.at[i].text = bytes_of(attributes[1]);
    }
    CHECK_OK(trio_call(t, stage_any_node(t), BROKER_CALL_ANY,
                       (struct broker_call){.api = API_ALTER_SQS_QUEUE, .in = &in, .out = &out}));
    CHECK_SAYS(out.error_code == KAFKA_NONE, "%.*s", BYTES_ARG(out.error_message));
    stage_run_ms(t, t->count > 1 ? 1000 : 10);
}

/* Starts the nodes, and creates the queue JOBS. */
static inline void route_start(struct trio *t)
{
    trio_start(t);
    route_alter(t, "CreateQueue", "jobs", NULL);
}

static inline void route_add_partitions(struct trio *t, int32_t count)
{
    struct create_partitions_request_topic topic = {
        .name = JOBS, .count = count, .assignments.len = -1};
    const struct create_partitions_request in = {.topics = {&topic, 1}, .timeout_ms = 10000};
    struct create_partitions_response out;

    CHECK_OK(trio_call(t, 0, BROKER_CALL_ANY,
                       (struct broker_call){.api = API_CREATE_PARTITIONS, .in = &in, .out = &out}));
    CHECK_EQ(out.results.at[0].error_code, KAFKA_NONE);
    stage_run_ms(t, 1000);
}

static inline const char *route_number(struct trio *t, int n)
{
    return (const char *)arena_format(t->arena, "%d%c", n, 0).at;
}

struct route_message {
    const char *body;
    size_t body_bytes; /* if set, the body is this many zeros instead of `body` */
    const char *key;
    const char *const *headers;
};

struct route_send {
    struct queue_send op;
    struct queue_send_entry entries[QUEUE_SETTLE_ENTRIES_MAX];
    bool ended;
};

static inline void route_sent(struct queue_send *op)
{
    struct route_send *s = CONTAINER_OF(op, struct route_send, op);

    CHECK(!s->ended);
    s->ended = true;
    queue_send_end(op);
}

static inline struct route_send *route_send_start(struct trio *t, struct route_client from,
                                                  const struct route_message *messages, int count)
{
    struct route_send *s = ARENA_NEW(t->arena, struct route_send);

    for (int i = 0; i < count; i++) {
        const struct route_message *m = &messages[i];
        struct record_header *headers =
            ARENA_ARRAY(t->arena, struct record_header, STAGE_HEADERS_MAX);
        struct batch_builder_record *record = &s->entries[i].record;

        record->timestamp_ms = env_wall_ms(sim_node_env(t->at[from.node].machine));
        record->key = m->key == NULL ? BYTES_NULL : bytes_of(m->key);
        record->value = m->body != NULL
                            ? bytes_of(m->body)
                            : (struct bytes){arena_alloc(t->arena, m->body_bytes), m->body_bytes};
        record->headers = headers;
        for (const char *const *h = m->headers; h != NULL && *h != NULL; h += 2) {
            headers[record->header_count++] =
                (struct record_header){bytes_of(h[0]), bytes_of(h[1])};
        }
    }
    s->op = (struct queue_send){
        .target = route_target(t, from), .entries = s->entries, .count = count, .done = route_sent};

    struct core *c = trio_enter(t, from.node, from.core);

    queue_send_start(c, &s->op);
    CHECK(!s->ended);
    trio_leave(c);
    return s;
}

static inline const struct queue_send_entry *route_send(struct trio *t, struct route_client from,
                                                        struct route_message message)
{
    struct route_send *s = route_send_start(t, from, &message, 1);

    route_await(t, &s->ended);
    return &s->entries[0];
}

struct route_wish {
    int32_t max;       /* 0: one message */
    int32_t hidden_ms; /* 0 means one minute; -1 leaves the message visible */
    int64_t wait_ms;
    const char *attempt_id;
};

/* The messages are copies, so that the receive can be ended in its callback. */
struct route_receive {
    struct queue_receive op;
    struct arena *arena;
    struct queue_message *messages;
    bool ended;
};

static inline void route_received(struct queue_receive *op)
{
    struct route_receive *r = CONTAINER_OF(op, struct route_receive, op);

    CHECK(!r->ended);
    r->ended = true;
    r->messages = ARENA_ARRAY(r->arena, struct queue_message, op->count);
    for (int32_t i = 0; i < op->count; i++) {
        struct record *record = &r->messages[i].record;

        r->messages[i] = op->messages[i];
        record->key = arena_copy(r->arena, record->key);
        record->value = arena_copy(r->arena, record->value);
        record->headers = arena_copy(r->arena, record->headers);
    }
    queue_receive_end(op);
}

static inline struct route_receive *route_receive_start(struct trio *t, struct route_client from,
                                                        struct route_wish wish)
{
    struct route_receive *r = ARENA_NEW(t->arena, struct route_receive);

    r->arena = t->arena;
    r->op = (struct queue_receive){
        .target = route_target(t, from),
        .messages_max = MAX(wish.max, 1),
        .visibility_ms = wish.hidden_ms == 0 ? 60 * 1000 : MAX(wish.hidden_ms, 0),
        .wait_us = (uint64_t)wish.wait_ms * US_PER_MS,
        .attempt_id = wish.attempt_id == NULL ? BYTES_NULL : bytes_of(wish.attempt_id),
        .done = route_received};

    struct core *c = trio_enter(t, from.node, from.core);

    queue_receive_start(c, &r->op);
    CHECK(!r->ended);
    trio_leave(c);
    return r;
}

static inline struct route_receive *route_receive(struct trio *t, struct route_client from,
                                                  struct route_wish wish)
{
    struct route_receive *r = route_receive_start(t, from, wish);

    route_await(t, &r->ended);
    return r;
}

static inline void route_cancel(struct trio *t, struct route_client from, struct route_receive *r)
{
    struct core *c = trio_enter(t, from.node, from.core);

    queue_receive_end(&r->op);
    trio_leave(c);
}

/* Returns the only message of a receive, and checks its body. */
static inline const struct queue_message *route_only(const struct route_receive *r,
                                                     const char *body)
{
    CHECK(r->ended);
    CHECK_EQ(r->op.error, KAFKA_NONE);
    CHECK_EQ(r->op.count, 1);
    CHECK_SAYS(bytes_equal(r->messages[0].record.value, bytes_of(body)), "got %.*s",
               BYTES_ARG(r->messages[0].record.value));
    return &r->messages[0];
}

struct route_settle {
    struct queue_settle op;
    bool ended;
};

static inline void route_settled(struct queue_settle *op)
{
    CONTAINER_OF(op, struct route_settle, op)->ended = true;
    queue_settle_end(op);
}

static inline void route_settle(struct trio *t, struct route_client from,
                                enum queue_settle_action action, struct queue_settle_entry *entries,
                                int32_t count)
{
    struct route_settle s = {.op = {.target = route_target(t, from),
                                    .action = action,
                                    .entries = entries,
                                    .count = count,
                                    .done = route_settled}};
    struct core *c = trio_enter(t, from.node, from.core);

    queue_settle_start(c, &s.op);
    CHECK(!s.ended);
    trio_leave(c);
    route_await(t, &s.ended);
}

struct route_admin {
    struct queue_admin op;
    bool ended;
};

static inline void route_administered(struct queue_admin *op)
{
    CONTAINER_OF(op, struct route_admin, op)->ended = true;
    queue_admin_end(op);
}

static inline const struct queue_admin *route_admin(struct trio *t, struct route_client from,
                                                    enum queue_admin_action action)
{
    struct route_admin *a = ARENA_NEW(t->arena, struct route_admin);

    a->op = (struct queue_admin){
        .target = route_target(t, from), .action = action, .done = route_administered};

    struct core *c = trio_enter(t, from.node, from.core);

    queue_admin_start(c, &a->op);
    CHECK(!a->ended);
    trio_leave(c);
    route_await(t, &a->ended);
    return &a->op;
}

static inline void route_check_counts(struct trio *t, struct route_client from,
                                      struct queue_counts expected)
{
    const struct queue_admin *op = route_admin(t, from, QUEUE_COUNT);

    CHECK_EQ(op->error, KAFKA_NONE);
    CHECK_EQ(op->counts.visible, expected.visible);
    CHECK_EQ(op->counts.in_flight, expected.in_flight);
    CHECK_EQ(op->counts.delayed, expected.delayed);
}

/* tests/unit/sqs_route_stage.h: the operations of broker/sqs/route/queue_ops.h on simulated nodes, for unit tests. */
#pragma once

#include "broker/sqs/route/queue_ops.h"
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

struct route_message {
    const char *body;
    size_t body_bytes; /* instead of `body`: so many zeros */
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

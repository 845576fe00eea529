/* tests/sim/link_stage.h: a unit test fixture: two simulated clusters, and the requests that manage a link between them. */
#pragma once

#include "broker/image/cluster_links.h"
#include "schema/alter_link.h"
#include "schema/alter_mirrors.h"
#include "schema/create_link.h"
#include "schema/create_partitions.h"
#include "schema/delete_link.h"
#include "schema/delete_topics.h"
#include "schema/describe_links.h"
#include "tests/sim/share_stage.h"

#define LINK           BYTES("old")
#define SOURCE_ADDRESS BYTES("10.0.0.1:9092")
#define TARGET_ADDRESS BYTES("10.0.1.1:9092")

/* Runs the world until the condition holds, for at most two minutes. */
#define AWAIT(trio_, condition_)                                        \
    for (int tries_ = 0; !(condition_); tries_++) {                     \
        CHECK_SAYS(tries_ < 600, "waited in vain for %s", #condition_); \
        stage_run_ms((trio_), 200);                                     \
    }

struct link_stage {
    struct trio source, target;
};

/* `settings` are the target's, and may be NULL. */
static inline void link_stage_start(struct link_stage *s, struct arena *arena, int target_count,
                                    const char *const *settings)
{
    s->source = (struct trio){.count = 1, .arena = arena};
    s->target = (struct trio){
        .count = target_count, .settings = settings, .arena = arena, .beside = &s->source};
    trio_start(&s->source);
    trio_start(&s->target);
}

static inline void link_stage_free(struct link_stage *s)
{
    trio_free(&s->target);
    trio_free(&s->source);
}

/* If `caller` is NULL, the node itself makes the call. */
static inline void link_call(struct trio *t, const struct caller *caller, int16_t api,
                             const void *in, void *out)
{
    CHECK_OK(trio_call(t, stage_any_node(t), BROKER_CALL_ANY,
                       (struct broker_call){.caller = caller, .api = api, .in = in, .out = out}));
    stage_run_ms(t, 50);
}

static inline struct create_link_request link_request(struct bytes address)
{
    struct create_link_request in;

    create_link_request_init(&in);
    in.name = LINK;
    in.link_id = uuid_random(1, 2);
    in.bootstrap_servers = address;
    return in;
}

static inline struct create_link_response link_create(struct trio *t, const struct caller *caller,
                                                      struct create_link_request in)
{
    struct create_link_response out;

    link_call(t, caller, API_CREATE_LINK, &in, &out);
    return out;
}

static inline struct alter_link_request link_alteration(void)
{
    struct alter_link_request in;

    alter_link_request_init(&in);
    in.name = LINK;
    return in;
}

static inline enum kafka_error link_alter(struct trio *t, const struct caller *caller,
                                          struct alter_link_request in)
{
    struct alter_link_response out;

    link_call(t, caller, API_ALTER_LINK, &in, &out);
    return out.error_code;
}

/* If `topic` is NULL, the action applies to all topics. */
static inline struct alter_mirrors_request link_action(struct trio *t, const char *action,
                                                       const char *topic)
{
    struct alter_mirrors_request in;

    alter_mirrors_request_init(&in);
    in.name = LINK;
    in.action = bytes_of(action);
    in.quiet_ms = 1000;
    if (topic != NULL) {
        in.topics = alter_mirrors_request_topics_new(t->arena, 1);
        in.topics.at[0].name = bytes_of(topic);
    }
    return in;
}

/* Returns the first error of the response. */
static inline enum kafka_error link_send(struct trio *t, struct alter_mirrors_request in)
{
    struct alter_mirrors_response out;

    link_call(t, NULL, API_ALTER_MIRRORS, &in, &out);
    for (int32_t i = 0; out.error_code == KAFKA_NONE && i < out.topics.len; i++) {
        out.error_code = out.topics.at[i].error_code;
    }
    return out.error_code;
}

static inline enum kafka_error link_act(struct trio *t, const char *action, const char *topic)
{
    return link_send(t, link_action(t, action, topic));
}

static inline struct describe_links_response_link link_describe(struct trio *t)
{
    const struct describe_links_request in = {.name = LINK, .include_status = true};
    struct describe_links_response out;

    link_call(t, NULL, API_DESCRIBE_LINKS, &in, &out);
    CHECK_EQ(out.error_code, KAFKA_NONE);
    return out.links.at[0];
}

/* Returns the topic's mirror, or a zeroed struct if the link has no such mirror. */
static inline struct describe_links_response_mirror link_mirror(struct trio *t, const char *topic)
{
    const struct describe_links_response_link link = link_describe(t);

    for (int32_t i = 0; i < link.mirrors.len; i++) {
        if (bytes_equal(link.mirrors.at[i].name, bytes_of(topic))) {
            return link.mirrors.at[i];
        }
    }
    return (struct describe_links_response_mirror){0};
}

static inline bool link_is(struct trio *t, const char *state)
{
    return bytes_equal(link_describe(t).state, bytes_of(state));
}

static inline bool mirror_is(struct trio *t, const char *topic, const char *state)
{
    return bytes_equal(link_mirror(t, topic).state, bytes_of(state));
}

/* The end of partition 0, or -1. */
static inline int64_t mirror_end(struct trio *t, const char *topic)
{
    const struct describe_links_response_mirror m = link_mirror(t, topic);

    return m.partitions.len == 0 ? -1 : m.partitions.at[0].end_offset;
}

static inline bool text_has(struct bytes text, const char *part)
{
    return text.len > 0 && memmem(text.at, text.len, part, strlen(part)) != NULL;
}

static inline enum kafka_error link_grow(struct trio *t, struct bytes name, int32_t count)
{
    struct create_partitions_request_topic topic = {
        .name = name, .count = count, .assignments.len = -1};
    const struct create_partitions_request in = {.topics = {&topic, 1}, .timeout_ms = 5000};
    struct create_partitions_response out;

    link_call(t, NULL, API_CREATE_PARTITIONS, &in, &out);
    return out.results.at[0].error_code;
}

static inline void link_delete_topic(struct trio *t, struct bytes name)
{
    struct delete_topics_request_topic topic = {.name = name};
    const struct delete_topics_request in = {.topics = {&topic, 1}, .timeout_ms = 5000};
    struct delete_topics_response out;

    link_call(t, NULL, API_DELETE_TOPICS, &in, &out);
    CHECK_EQ(out.responses.at[0].error_code, KAFKA_NONE);
}

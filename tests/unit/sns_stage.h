/* tests/unit/sns_stage.h: serves SNS operations on a simulated node, without HTTP. Forms use the quotes of sqs_catalog_stage.h. */
#pragma once

#include "broker/queues/share_events.h"
#include "broker/queues/share_leader.h"
#include "broker/queues/share_stop.h"
#include "schema/delete_acls.h"
#include "tests/unit/sqs_catalog_stage.h"

#define TOPIC_ARN "arn:aws:sns:eu-west-1:123456789012:"
#define NEWS      "&TopicArn=" TOPIC_ARN "news"
#define ATTRIBUTE(n, key, value) \
    "&Attributes.entry." #n ".key=" key "&Attributes.entry." #n ".value=" value
#define RAW ATTRIBUTE(9, "RawMessageDelivery", "true")

/* The call uses `arena`. */
static inline struct catalog_call *sns_start_in(struct arena *arena, struct catalog_client client,
                                                struct bytes form)
{
    struct trio *t = client.trio;
    struct catalog_call *c = ARENA_NEW(t->arena, struct catalog_call);
    struct core *core = trio_enter(t, client.node, TRIO_CORES - 1);

    c->node = client.node;
    c->call = (struct sqs_call){
        .core = core,
        .arena = arena,
        .protocol = SQS_PROTOCOL_QUERY,
        .caller.principal = client.principal == NULL ? BYTES_NULL : bytes_of(client.principal),
        .region = BYTES("eu-west-1"),
        .account = BYTES("123456789012"),
        .base_url = BYTES("http://weir"),
        .body = catalog_json(t->arena, arena_format(t->arena, "Action=%.*s", BYTES_ARG(form))),
        .respond = catalog_responded};
    sqs_call_init(&c->call);
    access_classify(core->config, &c->call.caller);
    sqs_serve(&c->call);
    trio_leave(core);
    return c;
}

static inline struct catalog_call *sns_start(struct catalog_client client, struct bytes form)
{
    return sns_start_in(client.trio->arena, client, form);
}

/* `form` begins with the action's name. Checks the error, and that the response contains `part`. Returns the response. */
static inline struct bytes sns_expect(struct catalog_client client, struct bytes form,
                                      enum sqs_error error, const char *part)
{
    struct catalog_call *c = catalog_wait(client.trio, sns_start(client, form));

    CHECK_SAYS(c->error == error && text_has(c->response, part),
               "%.*s: expected error %d and %s, got %.*s", BYTES_ARG(bytes_slice(form, 0, 300)),
               error, part, BYTES_ARG(bytes_slice(c->response, 0, 2000)));
    return c->response;
}

#define SNS_FAILS(client_, error_, part_, ...) \
    sns_expect((client_), arena_format((client_).trio->arena, __VA_ARGS__), (error_), (part_))
#define SNS_WORKS(client_, part_, ...) SNS_FAILS(client_, SQS_OK, part_, __VA_ARGS__)
#define SNS_INVALID(client_, part_, ...) \
    SNS_FAILS(client_, SNS_INVALID_PARAMETER, part_, __VA_ARGS__)

/* The text between the first `before` and the next `end`. */
static inline const char *text_between(struct trio *t, struct bytes text, const char *before,
                                       uint8_t end)
{
    const uint8_t *at = memmem(text.at, text.len, before, strlen(before));

    CHECK_SAYS(at != NULL, "no %s in %.*s", before, BYTES_ARG(text));
    text = bytes_slice(text, (size_t)(at - text.at) + strlen(before), text.len);
    return (const char *)arena_format(t->arena, "%.*s", (int)bytes_find(text, end),
                                      (const char *)text.at)
        .at;
}

static inline void queue_create(struct catalog_client client, const char *name,
                                const char *attributes)
{
    (void)catalog_expect(
        client, "CreateQueue",
        arena_format(client.trio->arena, "{'QueueName':'%s','Attributes':{%s}}", name, attributes),
        SQS_OK, name);
}

/* Returns the subscription's ARN. */
static inline const char *sns_subscribe_queue(struct catalog_client client, const char *queue,
                                              const char *parameters)
{
    return text_between(client.trio,
                        SNS_WORKS(client, "", "Subscribe&Protocol=sqs&Endpoint=" QUEUE_ARN "%s%s",
                                  queue, parameters),
                        "<SubscriptionArn>", '<');
}

/* The values of all records of a queue's topic, joined by blanks. */
static inline struct bytes queue_log(struct trio *t, const char *queue)
{
    enum { VALUES_MAX = 4096 };
    struct bytes *values = ARENA_ARRAY(t->arena, struct bytes, VALUES_MAX);
    struct bytes all = BYTES("");
    int count = trio_read(t, stage_any_node(t), bytes_of(queue), values, VALUES_MAX);

    for (int i = 0; i < count; i++) {
        all = arena_format(t->arena, "%.*s%s%.*s", BYTES_ARG(all), i > 0 ? " " : "",
                           BYTES_ARG(values[i]));
    }
    return all;
}

/* The sum of a metric over all running cores; `offset` is that of its field in struct core_stats. */
static inline uint64_t stat_sum(const struct trio *t, size_t offset)
{
    uint64_t sum = 0, value = 0;

    for (int i = 0; i < t->count * TRIO_CORES; i++) {
        struct node *node = t->at[i / TRIO_CORES].node;

        if (node != NULL) {
            memcpy(&value, (const char *)&node_core(node, i % TRIO_CORES)->stats + offset,
                   sizeof(value));
            sum += value;
        }
    }
    return sum;
}

#define STAT(t_, name_) stat_sum((t_), offsetof(struct core_stats, name_))

struct leader_facts {
    size_t groups;
    bool is_forwarding_paused, validates_dead_letters; /* as cluster health sees them */
};

static inline struct leader_facts leader_facts_of(struct trio *t, const char *name)
{
    const struct image_topic *topic = stage_topic(t, bytes_of(name));
    int node = leader_of(topic, 0).broker;
    struct core *c = trio_enter(t, node, core_of_partition(t->at[node].node, &topic->id, 0));
    const struct partition *p = partition_find(c, &topic->id, 0);
    const struct share_leader *l = share_leader_active(p);

    CHECK(l != NULL);
    const struct leader_facts facts = {l->groups.len,
                                       (share_stops_of(p) & 1U << QUEUE_STOP_FORWARDING) != 0,
                                       (share_stops_of(p) & 1U << SHARE_VALIDATED_BIT) != 0};

    trio_leave(c);
    return facts;
}

static inline void acl_revoke(struct trio *t, const char *principal, enum acl_operation operation,
                              enum acl_resource type, const char *name)
{
    struct delete_acls_request_filter filter = {.resource_type_filter = (int8_t)type,
                                                .resource_name_filter = bytes_of(name),
                                                .pattern_type_filter = ACL_LITERAL,
                                                .principal_filter = bytes_of(principal),
                                                .operation = (int8_t)operation,
                                                .permission_type = ACL_ALLOW};
    struct delete_acls_response out;

    link_call(t, NULL, API_DELETE_ACLS, &(struct delete_acls_request){.filters = {&filter, 1}},
              &out);
    CHECK_EQ(out.filter_results.at[0].matching_acls.len, 1);
    stage_run_ms(t, 100);
}

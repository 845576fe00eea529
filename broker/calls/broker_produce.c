/* broker/calls/broker_produce.c: the retry loop of an internal write. Each attempt uses the core's latest image.
 *
 * An attempt sends CreateTopics if the topic is missing, waits if the partition has no known leader, and otherwise sends Produce.
 * It is limited to ATTEMPT_US, so that a hung leader does not use up the whole timeout.
 */
#include "broker/calls/broker_produce.h"

#include "broker/core/request.h"
#include "broker/image/leaders.h"
#include "schema/apis.h"

enum { RETRY_US = 100 * 1000, ATTEMPT_US = 10 * 1000 * 1000, ARENA_SPARE_BYTES = 1 << 20 };

void broker_produce_cancel(struct broker_produce *p)
{
    if (p->core != NULL) {
        broker_call_cancel(&p->call);
        timer_wheel_cancel(&p->core->timers, &p->timer);
        arena_deinit(&p->arena);
        p->core = NULL;
    }
}

static void end(struct broker_produce *p, enum kafka_error error)
{
    broker_produce_cancel(p);
    p->done(p, error);
}

static void retry_or_end(struct broker_produce *p, enum kafka_error error)
{
    if (p->core->now_us + RETRY_US >= p->until_us) {
        end(p, error);
    } else {
        core_timer(p->core, &p->timer, RETRY_US);
    }
}

static void settle(struct broker_produce *p, enum kafka_error error)
{
    if (error != KAFKA_NONE && kafka_error_info(error)->retriable) {
        retry_or_end(p, error);
    } else {
        end(p, error);
    }
}

static void produced(struct broker_call *call, enum err e)
{
    struct broker_produce *p = CONTAINER_OF(call, struct broker_produce, call);
    const struct produce_response *out = &p->produced;

    if (e != OK || out->responses.len != 1 || out->responses.at[0].partition_responses.len != 1) {
        settle(p, e == OK ? KAFKA_UNKNOWN_SERVER_ERROR : kafka_error_of(e));
        return;
    }
    p->base_offset = out->responses.at[0].partition_responses.at[0].base_offset;
    settle(p, out->responses.at[0].partition_responses.at[0].error_code);
}

static void created(struct broker_call *call, enum err e)
{
    struct broker_produce *p = CONTAINER_OF(call, struct broker_produce, call);

    if (e != OK || p->created.topics.len != 1) {
        settle(p, e == OK ? KAFKA_UNKNOWN_SERVER_ERROR : kafka_error_of(e));
        return;
    }
    enum kafka_error error = p->created.topics.at[0].error_code;
    bool exists = error == KAFKA_NONE || error == KAFKA_TOPIC_ALREADY_EXISTS;
    settle(p, exists ? KAFKA_LEADER_NOT_AVAILABLE : error);
}

static struct broker_call call_of(struct broker_produce *p, int16_t api, const void *in)
{
    uint64_t left_us = p->until_us - MIN(p->core->now_us, p->until_us);

    return (struct broker_call){.caller = p->caller,
                                .api = api,
                                .in = in,
                                .arena = &p->arena,
                                .timeout_us = MIN(left_us + 1, (uint64_t)ATTEMPT_US)};
}

static void create_topic(struct broker_produce *p)
{
    struct create_topics_request_topic topic = {
        .name = p->topic,
        .num_partitions = p->create->partitions,
        .replication_factor = p->create->replication_factor,
        .configs = create_topics_request_configs_new(&p->arena, p->create->config_count)};
    const struct create_topics_request in = {.topics = {&topic, 1}};

    for (int32_t i = 0; i < topic.configs.len; i++) {
        topic.configs.at[i].name = p->create->configs[i].key;
        topic.configs.at[i].value = p->create->configs[i].value;
    }
    p->call = call_of(p, API_CREATE_TOPICS, &in);
    p->call.out = &p->created;
    p->call.done = created;
    broker_call_start(p->core, BROKER_CALL_ANY, &p->call);
}

static void produce(struct broker_produce *p, const struct image_topic *topic)
{
    int32_t index = (int32_t)(p->partition % (uint32_t)topic->partition_count);
    struct produce_request_partition partition = {.index = index, .records = p->batch};
    struct produce_request_topic data = {.topic_id = topic->id, .partition_data = {&partition, 1}};
    struct produce_request in = {.acks = -1, .topic_data = {&data, 1}};
    int32_t leader = leader_of(topic, index).broker;

    if (leader < 0) {
        retry_or_end(p, KAFKA_LEADER_NOT_AVAILABLE);
        return;
    }
    p->call = call_of(p, API_PRODUCE, &in);
    p->call.out = &p->produced;
    p->call.done = produced;
    p->call.topic_id = topic->id;
    p->call.partition = index;
    in.timeout_ms = (int32_t)(p->call.timeout_us / US_PER_MS);
    broker_call_start(p->core, leader, &p->call);
}

static void attempt(struct timer *t)
{
    struct broker_produce *p = CONTAINER_OF(t, struct broker_produce, timer);
    const struct image *image = p->core->image;
    const struct image_topic *topic = image == NULL ? NULL : image_topic_by_name(image, p->topic);

    arena_reset(&p->arena);
    if (topic != NULL && topic->partition_count > 0) {
        produce(p, topic);
    } else if (p->create != NULL && image != NULL) {
        create_topic(p);
    } else {
        end(p, KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
    }
}

void broker_produce_start(struct core *c, struct broker_produce *p)
{
    ASSERT_ON_CORE(c);
    ASSERT(p->done != NULL);
    p->core = c;
    p->base_offset = -1;
    p->until_us = c->now_us + (p->timeout_us == 0 ? BROKER_CALL_US : p->timeout_us);
    p->call = (struct broker_call){0};
    arena_init(&p->arena, 2 * p->batch.len + ARENA_SPARE_BYTES);
    p->timer = (struct timer){.fire = attempt};
    core_timer(c, &p->timer, 0);
}

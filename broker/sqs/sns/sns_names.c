/* broker/sqs/sns/sns_names.c: validates names, and builds and parses ARNs.
 *
 * An SNS name has no dot before its suffix, so a shortened topic name never equals that of another SNS topic.
 */
#include "broker/sqs/sns/sns_names.h"

#include "broker/image/sqs_catalog.h"
#include "broker/sqs/catalog/queue_names.h"
#include "protocol/sigv4.h"

enum {
    KAFKA_TOPIC_BYTES_MAX = 249,
    HASH_DIGITS = 32,
    TOPIC_ARN_FIELDS = 6,
};

bool sns_name_is_valid(struct bytes name)
{
    return sqs_name_is_valid(name, SNS_NAME_BYTES_MAX);
}

struct bytes sns_kafka_topic(struct arena *arena, struct bytes name)
{
    struct bytes hash = BYTES_NULL;

    if (sizeof(SNS_TOPIC_PREFIX) - 1 + name.len <= KAFKA_TOPIC_BYTES_MAX) {
        return arena_format(arena, SNS_TOPIC_PREFIX "%.*s", BYTES_ARG(name));
    }
    if (sigv4_hash(arena, name, &hash) != OK) {
        arena->exhausted = true;
        return BYTES_NULL;
    }
    return arena_format(arena, SNS_TOPIC_PREFIX "%.*s.%.*s",
                        BYTES_ARG(bytes_slice(name, 0, SNS_SHORTENED_BYTES)),
                        BYTES_ARG(bytes_slice(hash, 0, HASH_DIGITS)));
}

bool sns_arn_parse(struct bytes arn, struct bytes *name, struct uuid *id)
{
    struct bytes rest = arn;

    if (arn.len > SNS_ARN_BYTES_MAX || !bytes_starts_with(arn, BYTES("arn:"))) {
        return false;
    }
    for (int i = 1; i < TOPIC_ARN_FIELDS; i++) {
        if (bytes_find(rest, ':') < 0) {
            return false;
        }
        (void)bytes_take_until(&rest, ':');
    }
    const bool has_id = bytes_find(rest, ':') >= 0;

    *name = bytes_take_until(&rest, ':');
    if (id != NULL && !uuid_dashed_parse(rest, id)) {
        *id = (struct uuid){0};
    }
    return has_id == (id != NULL);
}

struct bytes sns_topic_arn(const struct sqs_call *call, struct bytes name)
{
    return arena_format(call->arena, "arn:%s:sns:%.*s:%.*s:%.*s", sqs_arn_partition(call->region),
                        BYTES_ARG(call->region), BYTES_ARG(call->account), BYTES_ARG(name));
}

struct bytes sns_subscription_arn(const struct sqs_call *call, struct bytes name, struct uuid id)
{
    struct bytes topic = sns_topic_arn(call, name);
    char text[UUID_DASHED_BYTES + 1];

    uuid_dashed_text(id, text);
    return arena_format(call->arena, "%.*s:%s", BYTES_ARG(topic), text);
}

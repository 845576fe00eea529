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
    size_t len = name.len - (sqs_name_is_fifo(name) ? sizeof(SQS_FIFO_SUFFIX) - 1 : 0);

    for (size_t i = 0; i < len; i++) {
        uint8_t c = name.at[i];

        if ((c < '0' || c > '9') && ((c | 0x20) < 'a' || (c | 0x20) > 'z') && c != '-' &&
            c != '_') {
            return false;
        }
    }
    return len > 0 && name.len <= SNS_NAME_BYTES_MAX;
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
        ptrdiff_t colon = bytes_find(rest, ':');

        if (colon < 0) {
            return false;
        }
        rest = bytes_slice(rest, (size_t)colon + 1, rest.len);
    }
    ptrdiff_t colon = bytes_find(rest, ':');

    *name = bytes_slice(rest, 0, colon < 0 ? rest.len : (size_t)colon);
    if (id != NULL && !sqs_uuid_parse(bytes_slice(rest, name->len + 1, rest.len), id)) {
        *id = (struct uuid){0};
    }
    return (colon >= 0) == (id != NULL);
}

struct bytes sns_topic_arn(const struct sqs_call *call, struct bytes name)
{
    return arena_format(call->arena, "arn:%s:sns:%.*s:%.*s:%.*s", sqs_arn_partition(call->region),
                        BYTES_ARG(call->region), BYTES_ARG(call->account), BYTES_ARG(name));
}

struct bytes sns_subscription_arn(const struct sqs_call *call, struct bytes name, struct uuid id)
{
    struct bytes topic = sns_topic_arn(call, name);
    char text[SQS_UUID_TEXT_BYTES + 1];

    sqs_uuid_text(id, text);
    return arena_format(call->arena, "%.*s:%s", BYTES_ARG(topic), text);
}

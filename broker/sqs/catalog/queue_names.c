/* broker/sqs/catalog/queue_names.c: validates names, and converts between names, URLs and ARNs.
 *
 * Every valid queue name is also a valid topic name, so a queue's topic needs no encoding.
 */
#include "broker/sqs/catalog/queue_names.h"

#include "broker/image/sqs_catalog.h"
#include "broker/sqs/sqs_message.h"

enum { ARN_FIELDS_BEFORE_NAME = 5, ARN_SERVICE_FIELD = 2 };

bool sqs_name_is_fifo(struct bytes name)
{
    return name.len > strlen(SQS_FIFO_SUFFIX) && bytes_ends_with(name, BYTES(SQS_FIFO_SUFFIX));
}

bool sqs_name_is_valid(struct bytes name, size_t bytes_max)
{
    size_t len = name.len - (sqs_name_is_fifo(name) ? strlen(SQS_FIFO_SUFFIX) : 0);

    return name.len <= bytes_max && sqs_has_name_characters((struct bytes){name.at, len}, false);
}

bool sqs_queue_name_is_valid(struct bytes name)
{
    return sqs_name_is_valid(name, SQS_QUEUE_NAME_BYTES_MAX);
}

struct bytes sqs_queue_name_of_url(struct bytes url)
{
    size_t end = url.len;

    while (end > 0 && url.at[end - 1] == '/') {
        end--;
    }
    size_t start = end;
    while (start > 0 && url.at[start - 1] != '/') {
        start--;
    }
    /* What follows "//" is a host. */
    bool is_host = start >= 3 && url.at[start - 2] == '/' && url.at[start - 3] == ':';

    return is_host ? BYTES("") : bytes_slice(url, start, end - start);
}

struct bytes sqs_queue_name_of_arn(struct bytes arn)
{
    if (!bytes_starts_with(arn, BYTES("arn:"))) {
        return BYTES_NULL;
    }
    for (int field = 0; field < ARN_FIELDS_BEFORE_NAME; field++) {
        struct bytes text = bytes_take_until(&arn, ':');

        if (field == ARN_SERVICE_FIELD && !bytes_equal(text, BYTES("sqs"))) {
            return BYTES_NULL;
        }
    }
    return sqs_queue_name_is_valid(arn) ? arn : BYTES_NULL;
}

struct bytes sqs_queue_url(const struct sqs_call *call, struct bytes name)
{
    return arena_format(call->arena, "%.*s/%.*s/%.*s", BYTES_ARG(call->base_url),
                        BYTES_ARG(call->account), BYTES_ARG(name));
}

const char *sqs_arn_partition(struct bytes region)
{
    if (bytes_starts_with(region, BYTES("cn-"))) {
        return "aws-cn";
    }
    return bytes_starts_with(region, BYTES("us-gov-")) ? "aws-us-gov" : "aws";
}

struct bytes sqs_queue_arn(const struct sqs_call *call, struct bytes name)
{
    return arena_format(call->arena, "arn:%s:sqs:%.*s:%.*s:%.*s", sqs_arn_partition(call->region),
                        BYTES_ARG(call->region), BYTES_ARG(call->account), BYTES_ARG(name));
}

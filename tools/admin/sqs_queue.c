/* tools/admin/sqs_queue.c: sends DescribeSqsQueue and AlterSqsQueue.
 *
 * Kafka and older versions of Weir close the connection on these requests, so only a group with the prefix is asked about.
 */
#include "tools/admin/sqs_queue.h"

#include "schema/alter_sqs_queue.h"

enum { SQS_FEATURE_LEVEL = 4 };

int sqs_queue_of_group(struct cli *c, struct bytes group, struct describe_sqs_queue_response *out)
{
    const struct describe_sqs_queue_request rq = {.group_id = group};
    struct client_call call = {.broker = CLIENT_ANY_BROKER,
                               .api = API_DESCRIBE_SQS_QUEUE,
                               .request = &rq,
                               .response = out};

    *out = (struct describe_sqs_queue_response){0};
    if (!bytes_starts_with(group, BYTES(SQS_QUEUE_GROUP_PREFIX))) {
        return CLI_OK;
    }
    enum err e = client_do(c->client, &call, c->arena);

    if (e != OK) {
        *out = (struct describe_sqs_queue_response){0};
        return client_was_dropped_below(c->client, SQS_FEATURE_LEVEL)
                   ? CLI_OK
                   : cli_fail_err(c, e, cli_cstr(c->arena, group));
    }
    return out->error_code == KAFKA_NONE ? CLI_OK
                                         : cli_fail_kafka(c, group, out->error_code, BYTES_NULL);
}

int sqs_queue_delete(struct cli *c, const struct describe_sqs_queue_response *queue,
                     bool keeps_topic)
{
    struct alter_sqs_queue_request rq;
    struct alter_sqs_queue_response rs;
    struct client_call call = {
        .broker = CLIENT_ANY_BROKER, .api = API_ALTER_SQS_QUEUE, .request = &rq, .response = &rs};

    alter_sqs_queue_request_init(&rq);
    rq.operation = BYTES("DeleteQueue");
    rq.name = queue->name;
    rq.queue_id = queue->queue_id;
    rq.keeps_topic = keeps_topic;
    enum err e = client_do(c->client, &call, c->arena);

    if (e != OK) {
        return cli_fail_err(c, e, cli_cstr(c->arena, queue->name));
    }
    return rs.error_code == KAFKA_NONE
               ? CLI_OK
               : cli_fail_kafka(c, queue->name, rs.error_code, rs.error_message);
}

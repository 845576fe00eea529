/* broker/sqs/sns/sns_publish.c: Publish and PublishBatch.
 *
 * A message is safe once it is committed to the topic. The response still waits up to a second for the subscriptions, so that a receive
 * which follows it normally finds the message. That wait also slows publishers down to the speed of the queues.
 */
#include "broker/sqs/sns/sns_operations.h"

#include "broker/partition/mirror_access.h"
#include "broker/sqs/catalog/queue_names.h"
#include "broker/sqs/sns/sns_attributes.h"
#include "broker/sqs/sns/sns_message.h"
#include "broker/sqs/sns/sns_request.h"

enum { FORWARDING_WAIT_US = US_PER_S };

struct publication_entry {
    const struct sns_form *form;
    struct uuid message_id;
    struct sqs_failure failure;
    const struct queue_send_entry *sent; /* NULL if the entry is invalid */
};

struct sns_publication {
    bool is_batch, has_caught_up;
    int32_t count;
    struct publication_entry entries[SQS_BATCH_ENTRIES_MAX];
};

/* ---- the response ---- */

static void write_success(struct sns_request *r, const struct publication_entry *e)
{
    char id[UUID_DASHED_BYTES + 1];

    ASSERT(e->sent != NULL);
    sns_xml_text(r->call, "MessageId", uuid_dashed_text(e->message_id, id));
    if (sqs_name_is_fifo(r->change.name)) {
        sns_xml_text(r->call, "SequenceNumber",
                     sqs_sequence_number(r->call->arena, e->sent->offset));
    }
}

static void write_failure(struct sns_request *r, struct sqs_failure f)
{
    sns_xml_text(r->call, "Code", bytes_of(sqs_error_code(SQS_PROTOCOL_QUERY, f.error)));
    sns_xml_text(r->call, "Message", f.message);
    sns_xml_text(r->call, "SenderFault",
                 sqs_error_is_senders(f.error) ? BYTES("true") : BYTES("false"));
}

static void write_entries(struct sns_request *r, const char *list, bool are_failed)
{
    sns_xml_open(r->call, list);
    for (int32_t i = 0; i < r->publication->count; i++) {
        const struct publication_entry *e = &r->publication->entries[i];

        if ((e->failure.error != SQS_OK) != are_failed) {
            continue;
        }
        sns_xml_open(r->call, "member");
        sns_xml_text(r->call, "Id", sns_form_get(e->form, "Id"));
        if (are_failed) {
            write_failure(r, e->failure);
        } else {
            write_success(r, e);
        }
        sns_xml_close(r->call, "member");
    }
    sns_xml_close(r->call, list);
}

static void respond(struct sqs_call *call)
{
    struct sns_request *r = call->state;
    const struct sns_publication *p = r->publication;

    if (p->is_batch) {
        write_entries(r, "Successful", false);
        write_entries(r, "Failed", true);
    } else if (p->entries[0].failure.error == SQS_OK) {
        write_success(r, &p->entries[0]);
    } else {
        sqs_fail_with(call, p->entries[0].failure);
        return;
    }
    sns_respond(call);
}

/* ---- writing ---- */

static void send_messages(struct sqs_call *call);

/* Looks the topic up again, because this node's image may be outdated. */
static void catch_up_and_send(struct sns_request *r)
{
    r->publication->has_caught_up = true;
    sns_find_topic(r, send_messages);
}

static void sent(struct queue_send *send)
{
    struct sns_request *r = CONTAINER_OF(send, struct sns_request, send);
    struct sns_publication *p = r->publication;
    struct core *c = r->call->core;
    struct forwarding_wait wait = {
        .topic_id = send->target.topic_id, .offset = -1, .timeout_us = FORWARDING_WAIT_US};
    struct sqs_failure failure = SQS_NO_FAILURE;

    if (send->entries[0].error == KAFKA_UNKNOWN_TOPIC_ID && !p->has_caught_up) {
        catch_up_and_send(r);
        return;
    }
    for (int32_t i = 0; i < p->count; i++) {
        struct publication_entry *e = &p->entries[i];

        if (e->sent != NULL && e->sent->error == KAFKA_NONE) {
            c->stats.sns_published++;
            wait.partition = e->sent->partition;
            wait.offset = e->sent->offset;
        } else if (e->sent != NULL) {
            failure = e->failure = sqs_failure(
                r->call->arena, sqs_error_of_forwarding(r->call->protocol, e->sent->error),
                "The message could not be written: %s",
                e->sent->error == KAFKA_POLICY_VIOLATION ? MIRROR_READ_ONLY_MESSAGE
                                                         : kafka_error_info(e->sent->error)->text);
        }
    }
    /* SDKs retry a request that fails, but not its entries. */
    if (wait.offset < 0 && failure.error != SNS_INVALID_PARAMETER) {
        sqs_fail_with(r->call, failure);
    } else if (wait.offset < 0 || image_forwarding_at(c->image, wait.topic_id, 0) == NULL) {
        respond(r->call);
    } else {
        r->wait = wait;
        forwarding_await(r->call, &r->wait, respond);
    }
}

static bool check_ids(struct sns_request *r, const struct sns_topic_record *topic)
{
    const struct sns_publication *p = r->publication;

    for (int32_t i = 0; i < p->count; i++) {
        struct sqs_failure f =
            sns_message_check_ids(r->call, topic, p->entries[i].form, p->is_batch);

        if (f.error != SQS_OK && !p->has_caught_up) {
            catch_up_and_send(r); /* ContentBasedDeduplication may just have been set */
            return false;
        }
        if (f.error != SQS_OK) {
            return sqs_fail_with(r->call, f);
        }
    }
    return true;
}

static void send_messages(struct sqs_call *call)
{
    struct sns_request *r = call->state;
    struct sns_publication *p = r->publication;
    const struct sns_topic_record *topic = sns_topic_of(r);
    struct queue_send_entry *entries = ARENA_ARRAY(call->arena, struct queue_send_entry, p->count);
    int32_t count = 0;
    size_t bytes = 0;

    if (!check_ids(r, topic)) {
        return;
    }
    for (int32_t i = 0; i < p->count && entries != NULL; i++) {
        struct publication_entry *e = &p->entries[i];
        struct sns_message message;

        e->failure = sns_message_read(call, topic, e->form, &message);
        e->message_id = message.id;
        e->sent = e->failure.error == SQS_OK ? &entries[count] : NULL;
        bytes += message.bytes;
        if (e->sent != NULL) {
            entries[count++].record = message.record;
        }
    }
    if (call->arena->exhausted) {
        sqs_fail_with(call, SQS_NO_MEMORY);
    } else if (p->is_batch && bytes > sns_message_bytes_max(topic)) {
        sqs_fail(call, SQS_BATCH_REQUEST_TOO_LONG,
                 "The length of all the messages put together is more than the limit.");
    } else if (count == 0) {
        respond(call);
    } else {
        queue_send_end(&r->send);
        r->send = (struct queue_send){.target = {&call->caller, topic->topic_id},
                                      .entries = entries,
                                      .count = count,
                                      .done = sent};
        queue_send_start(call->core, &r->send);
    }
}

static void publish(struct sns_request *r, const struct sns_form *forms, int32_t count,
                    bool is_batch)
{
    struct sns_publication *p = sqs_alloc(r->call, sizeof(*p));

    if (p == NULL || !sns_authorize(r, ACL_WRITE)) {
        return;
    }
    r->publication = p;
    p->is_batch = is_batch;
    for (; p->count < count; p->count++) {
        p->entries[p->count].form = &forms[p->count];
    }
    if (sns_topic_of(r) == NULL) {
        catch_up_and_send(r);
    } else {
        send_messages(r->call);
    }
}

/* ---- the operations ---- */

void sns_publish(struct sns_request *r)
{
    bool has_target = sns_form_get(&r->form, "TargetArn").len > 0;

    if (sns_form_get(&r->form, "PhoneNumber").len > 0) {
        SNS_FAIL_INVALID(r, "PhoneNumber Reason: This server does not support the protocol sms");
    } else if (sns_read_topic_arn(r, has_target ? "TargetArn" : "TopicArn")) {
        publish(r, &r->form, 1, false);
    }
}

static bool check_batch(struct sns_request *r, const struct sns_form *entries, int32_t count)
{
    if (count == 0) {
        return sqs_fail(r->call, SQS_EMPTY_BATCH_REQUEST,
                        "The batch request doesn't contain any entries.");
    }
    if (count > SQS_BATCH_ENTRIES_MAX) {
        return sqs_fail(r->call, SQS_TOO_MANY_ENTRIES_IN_BATCH_REQUEST,
                        "The batch request contains more entries than permissible.");
    }
    for (int32_t i = 0; i < count; i++) {
        struct bytes id = sns_form_get(&entries[i], "Id");

        if (!sqs_is_batch_id(id)) {
            return sqs_fail(r->call, SQS_INVALID_BATCH_ENTRY_ID,
                            "The Id of a batch entry must have 1 to 80 letters, digits, hyphens "
                            "and underscores.");
        }
        for (int32_t k = 0; k < i; k++) {
            if (bytes_equal(id, sns_form_get(&entries[k], "Id"))) {
                return sqs_fail(r->call, SQS_BATCH_ENTRY_IDS_NOT_DISTINCT,
                                "Two or more batch entries in the request have the same Id.");
            }
        }
    }
    return true;
}

void sns_publish_batch(struct sns_request *r)
{
    int32_t count = 0;
    const struct sns_form *entries =
        sns_form_list(r->call->arena, &r->form, "PublishBatchRequestEntries.member", &count);

    if (sns_read_topic_arn(r, "TopicArn") && check_batch(r, entries, count)) {
        publish(r, entries, count, true);
    }
}

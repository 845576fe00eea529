/* broker/sqs/catalog/queue_reads.c: the operations that describe and list queues.
 *
 * PAGES    A NextToken is the last name of its page in base64, so it works on any node and whatever is created or deleted meanwhile.
 *          As at Amazon, a list without MaxResults ends after PAGE_QUEUES_MAX queues and has no token.
 */
#include "broker/sqs/catalog/queue_api.h"

#include "base/base64.h"
#include "broker/security/authorizer.h"
#include "broker/sqs/catalog/queue_attributes.h"
#include "broker/sqs/catalog/queue_names.h"
#include "broker/sqs/catalog/queue_request.h"
#include "broker/sqs/sqs_json.h"

#define COUNT_ATTRIBUTES                                         \
    (QUEUE_ATTRIBUTE_BIT(QUEUE_ATTRIBUTE_MESSAGES) |             \
     QUEUE_ATTRIBUTE_BIT(QUEUE_ATTRIBUTE_MESSAGES_NOT_VISIBLE) | \
     QUEUE_ATTRIBUTE_BIT(QUEUE_ATTRIBUTE_MESSAGES_DELAYED))
#define ALL_ATTRIBUTES (QUEUE_ATTRIBUTE_BIT(QUEUE_ATTRIBUTE_COUNT) - 1)

enum { PAGE_QUEUES_MAX = 1000, TOKEN_BYTES_MAX = 2 * SQS_QUEUE_NAME_BYTES_MAX };

/* ---- GetQueueUrl ---- */

static void send_url(struct queue_request *r)
{
    sqs_output_string(r->call, "QueueUrl", sqs_queue_url(r->call, r->name));
    sqs_respond(r->call);
}

void sqs_get_queue_url(struct sqs_call *call)
{
    struct bytes name = BYTES_NULL;

    if (!sqs_input_required(call, call->input, "QueueName", &name)) {
        return;
    }
    if (!sqs_queue_name_is_valid(name)) {
        (void)sqs_fail_missing_queue(call);
        return;
    }
    struct queue_request *r = queue_request_new(call, name);
    if (r != NULL) {
        queue_request_find(r, send_url);
    }
}

/* ---- lists of queues ---- */

struct page {
    const char *member;             /* of the response */
    struct bytes prefix, after;     /* of the names */
    struct bytes dead_letter_queue; /* null: any queue */
    int64_t limit;
    bool has_token;
};

static bool read_page(struct sqs_call *call, struct page *page)
{
    struct bytes token = BYTES_NULL;

    page->limit = INT64_MIN;
    if (!sqs_input_integer(call, call->input, "MaxResults", &page->limit) ||
        !sqs_input_string(call, call->input, "NextToken", &token)) {
        return false;
    }
    page->has_token = page->limit != INT64_MIN;
    page->limit = page->has_token ? page->limit : PAGE_QUEUES_MAX;
    if (page->limit < 1 || page->limit > PAGE_QUEUES_MAX) {
        return sqs_fail(call, SQS_INVALID_PARAMETER_VALUE,
                        "Value for parameter MaxResults is invalid. Reason: MaxResults must be an "
                        "integer between 1 and %d.",
                        PAGE_QUEUES_MAX);
    }
    if (token.len > 0 &&
        (token.len > TOKEN_BYTES_MAX || base64_decode(call->arena, token, &page->after) != OK ||
         !sqs_queue_name_is_valid(page->after))) {
        return sqs_fail(call, SQS_INVALID_PARAMETER_VALUE, "Invalid NextToken value.");
    }
    return true;
}

static bool is_listed(const struct sqs_call *call, const struct page *page,
                      const struct sqs_queue_record *queue)
{
    return !bytes_equal(queue->name, page->after) &&
           (page->dead_letter_queue.at == NULL ||
            bytes_equal(queue->dead_letter_queue, page->dead_letter_queue)) &&
           caller_allowed(&call->caller, call->core->image, ACL_DESCRIBE, ACL_TOPIC, queue->name);
}

/* An empty list is left out of the response of ListQueues, but not of ListDeadLetterSourceQueues. */
static void send_page(struct sqs_call *call, const struct page *page)
{
    const struct image *image = call->core->image;
    const struct sqs_queue_record first = {
        .name = bytes_compare(page->after, page->prefix) > 0 ? page->after : page->prefix};
    bool is_open = page->dead_letter_queue.at != NULL, has_more = false;
    struct bytes last = BYTES_NULL;
    int64_t count = 0;

    if (is_open) {
        sqs_output_open(call, page->member, '[');
    }
    for (int32_t at = image_record_lower_bound(image, RECORDS_SQS_QUEUE, &first);
         at < image_record_count(image, RECORDS_SQS_QUEUE) && !has_more; at++) {
        const struct sqs_queue_record *queue = image_record_at(image, RECORDS_SQS_QUEUE, at);

        if (!bytes_starts_with(queue->name, page->prefix)) {
            break;
        }
        if (!is_listed(call, page, queue)) {
            continue;
        }
        if (!is_open) {
            sqs_output_open(call, page->member, '[');
            is_open = true;
        }
        has_more = count++ == page->limit;
        if (!has_more) {
            sqs_output_string(call, NULL, sqs_queue_url(call, queue->name));
            last = queue->name;
        }
    }
    if (is_open) {
        sqs_output_close(call, ']');
    }
    if (has_more && page->has_token) {
        sqs_output_string(call, "NextToken", base64_encode(call->arena, last));
    }
    sqs_respond(call);
}

static void list_queues(struct queue_request *r)
{
    struct page page = {.member = "QueueUrls", .prefix = BYTES(""), .after = BYTES("")};

    if (sqs_input_string(r->call, r->call->input, "QueueNamePrefix", &page.prefix) &&
        read_page(r->call, &page)) {
        send_page(r->call, &page);
    }
}

void sqs_list_queues(struct sqs_call *call)
{
    struct queue_request *r = queue_request_new(call, BYTES_NULL);

    if (r != NULL) {
        queue_request_catch_up(r, list_queues);
    }
}

static void list_sources(struct queue_request *r)
{
    struct page page = {.member = "queueUrls",
                        .prefix = BYTES(""),
                        .after = BYTES(""),
                        .dead_letter_queue = r->name};

    if (read_page(r->call, &page)) {
        send_page(r->call, &page);
    }
}

void sqs_list_dead_letter_source_queues(struct sqs_call *call)
{
    struct queue_request *r = queue_request_of_url(call);

    if (r != NULL) {
        queue_request_find(r, list_sources);
    }
}

/* ---- GetQueueAttributes ---- */

static struct bytes attribute_text(struct queue_request *r, enum queue_attribute attribute)
{
    struct arena *arena = r->call->arena;

    switch ((int)attribute) {
    case QUEUE_ATTRIBUTE_ARN:
        return sqs_queue_arn(r->call, r->name);
    case QUEUE_ATTRIBUTE_MESSAGES:
        return arena_format(arena, "%" PRId64, r->admin.counts.visible);
    case QUEUE_ATTRIBUTE_MESSAGES_NOT_VISIBLE:
        return arena_format(arena, "%" PRId64, r->admin.counts.in_flight);
    case QUEUE_ATTRIBUTE_MESSAGES_DELAYED:
        return arena_format(arena, "%" PRId64, r->admin.counts.delayed);
    default:
        return queue_attribute_text(arena, r->queue, attribute);
    }
}

static void send_attributes(struct queue_request *r)
{
    bool is_open = false;

    if (r->admin.error != KAFKA_NONE) {
        queue_request_fail(r, r->admin.error, BYTES_NULL);
        return;
    }
    for (enum queue_attribute attribute = 0; attribute < QUEUE_ATTRIBUTE_COUNT; attribute++) {
        bool is_wanted = (r->attributes & QUEUE_ATTRIBUTE_BIT(attribute)) != 0;
        struct bytes text = is_wanted ? attribute_text(r, attribute) : BYTES_NULL;

        if (text.at == NULL) {
            continue;
        }
        if (!is_open) {
            sqs_output_open(r->call, "Attributes", '{');
            is_open = true;
        }
        sqs_output_string(r->call, queue_attribute_name(attribute), text);
    }
    if (is_open) {
        sqs_output_close(r->call, '}');
    }
    sqs_respond(r->call);
}

/* "All" includes the counts only if the caller may describe the group, so that it also works for a user who can only send. */
static bool read_attribute_names(struct queue_request *r)
{
    struct sqs_call *call = r->call;
    const struct json_node *names = NULL;

    if (!sqs_input_list(call, call->input, "AttributeNames", JSON_KIND_STRING, &names)) {
        return false;
    }
    bool may_count =
        caller_allowed(&call->caller, call->core->image, ACL_DESCRIBE, ACL_GROUP, r->group);

    for (int32_t i = 0; names != NULL && i < names->count; i++) {
        struct bytes name = names->items[i].text;
        enum queue_attribute attribute = queue_attribute_find(name);

        if (bytes_equal(name, BYTES("All"))) {
            r->attributes |= may_count ? ALL_ATTRIBUTES : ALL_ATTRIBUTES & ~COUNT_ATTRIBUTES;
        } else if (attribute < QUEUE_ATTRIBUTE_COUNT) {
            r->attributes |= QUEUE_ATTRIBUTE_BIT(attribute);
        } else {
            return sqs_fail(call, SQS_INVALID_ATTRIBUTE_NAME, "Unknown Attribute %.*s.",
                            BYTES_ARG(name));
        }
    }
    return true;
}

static void get_attributes(struct queue_request *r)
{
    if (!read_attribute_names(r)) {
        return;
    }
    if ((r->attributes & COUNT_ATTRIBUTES) == 0) {
        send_attributes(r);
    } else if (sqs_authorize(r->call, ACL_DESCRIBE, ACL_GROUP, r->group)) {
        queue_request_admin(r, (struct queue_target){&r->call->caller, r->queue->topic_id},
                            QUEUE_COUNT, send_attributes);
    }
}

void sqs_get_queue_attributes(struct sqs_call *call)
{
    struct queue_request *r = queue_request_of_url(call);

    if (r != NULL) {
        queue_request_find(r, get_attributes);
    }
}

/* ---- ListQueueTags ---- */

static void send_tags(struct queue_request *r)
{
    const struct sqs_queue_record_tags tags = r->queue->tags;

    if (tags.len > 0) {
        sqs_output_open(r->call, "Tags", '{');
        for (int32_t i = 0; i < tags.len; i++) {
            sqs_output_name(r->call, tags.at[i].name);
            sqs_output_string(r->call, NULL, tags.at[i].value);
        }
        sqs_output_close(r->call, '}');
    }
    sqs_respond(r->call);
}

void sqs_list_queue_tags(struct sqs_call *call)
{
    struct queue_request *r = queue_request_of_url(call);

    if (r != NULL) {
        queue_request_find(r, send_tags);
    }
}

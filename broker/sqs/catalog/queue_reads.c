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
#include "broker/sqs/sqs_input.h"
#include "broker/sqs/sqs_steps.h"

#define COUNT_ATTRIBUTES                                         \
    (QUEUE_ATTRIBUTE_BIT(QUEUE_ATTRIBUTE_MESSAGES) |             \
     QUEUE_ATTRIBUTE_BIT(QUEUE_ATTRIBUTE_MESSAGES_NOT_VISIBLE) | \
     QUEUE_ATTRIBUTE_BIT(QUEUE_ATTRIBUTE_MESSAGES_DELAYED))
#define ALL_ATTRIBUTES (QUEUE_ATTRIBUTE_BIT(QUEUE_ATTRIBUTE_COUNT) - 1)

enum { PAGE_QUEUES_MAX = 1000, TOKEN_BYTES_MAX = 2 * SQS_QUEUE_NAME_BYTES_MAX };

static void find_visible_queue(struct sqs_call *call, sqs_step *then)
{
    if (sqs_authorize(call, ACL_DESCRIBE, ACL_TOPIC, call->queue_name)) {
        sqs_find_queue(call, then);
    }
}

/* ---- GetQueueUrl ---- */

static void send_url(struct sqs_call *call)
{
    json_out_string_member(sqs_output(call), "QueueUrl", sqs_queue_url(call, call->queue_name));
    sqs_respond(call);
}

void sqs_get_queue_url(struct sqs_call *call)
{
    if (sqs_input_required(call, call->input, "QueueName", &call->queue_name) &&
        (sqs_queue_name_is_valid(call->queue_name) || sqs_fail_with(call, SQS_NO_SUCH_QUEUE))) {
        find_visible_queue(call, send_url);
    }
}

/* ---- lists of queues ---- */

struct page {
    const char *member;             /* the list's name in the response */
    struct bytes prefix, after;     /* listed names begin with `prefix` and sort after `after` */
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
    struct json_out *o = sqs_output(call);

    if (is_open) {
        json_out_open(o, page->member, '[');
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
            json_out_open(o, page->member, '[');
            is_open = true;
        }
        has_more = count++ == page->limit;
        if (!has_more) {
            json_out_string_member(o, NULL, sqs_queue_url(call, queue->name));
            last = queue->name;
        }
    }
    if (is_open) {
        json_out_close(o, ']');
    }
    if (has_more && page->has_token) {
        json_out_string_member(o, "NextToken", base64_encode(call->arena, last));
    }
    sqs_respond(call);
}

static void list_queues(struct sqs_call *call)
{
    struct page page = {.member = "QueueUrls", .prefix = BYTES(""), .after = BYTES("")};

    if (sqs_input_string(call, call->input, "QueueNamePrefix", &page.prefix) &&
        read_page(call, &page)) {
        send_page(call, &page);
    }
}

void sqs_list_queues(struct sqs_call *call)
{
    sqs_catch_up(call, false, list_queues);
}

static void list_sources(struct sqs_call *call)
{
    struct page page = {.member = "queueUrls",
                        .prefix = BYTES(""),
                        .after = BYTES(""),
                        .dead_letter_queue = call->queue_name};

    if (read_page(call, &page)) {
        send_page(call, &page);
    }
}

void sqs_list_dead_letter_source_queues(struct sqs_call *call)
{
    if (sqs_input_queue_url(call)) {
        find_visible_queue(call, list_sources);
    }
}

/* ---- GetQueueAttributes ---- */

/* "All" includes the counts only if the caller may describe the group, so that it also works for a user who can only send. */
static bool read_attribute_names(struct sqs_call *call, struct bytes group, uint32_t *wanted)
{
    const struct json_node *names = NULL;

    if (!sqs_input_list(call, call->input, "AttributeNames", JSON_KIND_STRING, &names)) {
        return false;
    }
    bool may_count =
        caller_allowed(&call->caller, call->core->image, ACL_DESCRIBE, ACL_GROUP, group);

    for (int32_t i = 0; names != NULL && i < names->count; i++) {
        struct bytes name = names->items[i].text;
        enum queue_attribute attribute = queue_attribute_find(name);

        if (bytes_equal(name, BYTES("All"))) {
            *wanted |= may_count ? ALL_ATTRIBUTES : ALL_ATTRIBUTES & ~COUNT_ATTRIBUTES;
        } else if (attribute < QUEUE_ATTRIBUTE_COUNT) {
            *wanted |= QUEUE_ATTRIBUTE_BIT(attribute);
        } else {
            return sqs_fail(call, SQS_INVALID_ATTRIBUTE_NAME, "Unknown Attribute %.*s.",
                            BYTES_ARG(name));
        }
    }
    return true;
}

/* The requested attributes. The texts are copies, because the image may change while the messages are counted. */
struct attribute_texts {
    uint32_t wanted;
    struct bytes at[QUEUE_ATTRIBUTE_COUNT];
};

static void send_attributes(struct sqs_call *call)
{
    const struct attribute_texts *texts = call->state;
    struct json_out *o = sqs_output(call);
    bool is_open = false;

    for (enum queue_attribute a = 0; a < QUEUE_ATTRIBUTE_COUNT; a++) {
        if ((texts->wanted & QUEUE_ATTRIBUTE_BIT(a)) == 0 || texts->at[a].at == NULL) {
            continue;
        }
        if (!is_open) {
            json_out_open(o, "Attributes", '{');
            is_open = true;
        }
        json_out_string_member(o, queue_attribute_name(a), texts->at[a]);
    }
    if (is_open) {
        json_out_close(o, '}');
    }
    sqs_respond(call);
}

static void counted(struct sqs_call *call, const struct queue_admin *result)
{
    struct attribute_texts *texts = call->state;
    const struct queue_counts *n = &result->counts;
    struct arena *a = call->arena;

    if (result->error != KAFKA_NONE) {
        sqs_fail_with(call, sqs_failure_of_queue(result->error));
        return;
    }
    texts->at[QUEUE_ATTRIBUTE_MESSAGES] = arena_format(a, "%" PRId64, n->visible);
    texts->at[QUEUE_ATTRIBUTE_MESSAGES_NOT_VISIBLE] = arena_format(a, "%" PRId64, n->in_flight);
    texts->at[QUEUE_ATTRIBUTE_MESSAGES_DELAYED] = arena_format(a, "%" PRId64, n->delayed);
    send_attributes(call);
}

static void get_attributes(struct sqs_call *call)
{
    const struct sqs_queue_record *queue = sqs_queue_of(call);
    struct attribute_texts *texts = call->state = sqs_alloc(call, sizeof(*texts));
    struct sqs_group_name room;
    const struct bytes group = sqs_group_of(queue->name, &room);

    if (texts == NULL || !read_attribute_names(call, group, &texts->wanted)) {
        return;
    }
    for (enum queue_attribute a = 0; a < QUEUE_ATTRIBUTE_COUNT; a++) {
        if ((texts->wanted & QUEUE_ATTRIBUTE_BIT(a)) != 0) {
            texts->at[a] = arena_copy(call->arena, queue_attribute_text(call->arena, queue, a));
        }
    }
    texts->at[QUEUE_ATTRIBUTE_ARN] = sqs_queue_arn(call, queue->name);
    if ((texts->wanted & COUNT_ATTRIBUTES) == 0) {
        send_attributes(call);
    } else if (sqs_authorize(call, ACL_DESCRIBE, ACL_GROUP, group)) {
        sqs_run_admin(call, (struct queue_target){&call->caller, queue->topic_id}, QUEUE_COUNT,
                      counted);
    }
}

void sqs_get_queue_attributes(struct sqs_call *call)
{
    if (sqs_input_queue_url(call)) {
        find_visible_queue(call, get_attributes);
    }
}

/* ---- ListQueueTags ---- */

static void send_tags(struct sqs_call *call)
{
    const struct sqs_queue_record_tags tags = sqs_queue_of(call)->tags;
    struct json_out *o = sqs_output(call);

    if (tags.len > 0) {
        json_out_open(o, "Tags", '{');
        for (int32_t i = 0; i < tags.len; i++) {
            json_out_escaped_key(o, tags.at[i].name);
            json_out_string_member(o, NULL, tags.at[i].value);
        }
        json_out_close(o, '}');
    }
    sqs_respond(call);
}

void sqs_list_queue_tags(struct sqs_call *call)
{
    if (sqs_input_queue_url(call)) {
        find_visible_queue(call, send_tags);
    }
}

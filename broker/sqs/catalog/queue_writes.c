/* broker/sqs/catalog/queue_writes.c: the operations that create, change, purge and delete queues.
 *
 * They turn the JSON parameters into an AlterSqsQueue request. The controller validates the values and the caller's rights, so only what
 * that request could not carry, and what depends on this node's settings, is checked here.
 */
#include "broker/sqs/catalog/queue_api.h"

#include "base/json/json_text.h"
#include "broker/controller/auto_create.h"
#include "broker/image/internal_topics.h"
#include "broker/sqs/catalog/queue_attributes.h"
#include "broker/sqs/catalog/queue_change.h"
#include "broker/sqs/catalog/queue_names.h"
#include "broker/sqs/catalog/queue_policies.h"
#include "broker/sqs/catalog/queue_request.h"
#include "broker/sqs/catalog/unenforced.h"
#include "broker/sqs/sqs_json.h"
#include "broker/sqs/sqs_message.h"

enum {
    TEXT_BYTES_MAX = INT16_MAX, /* of a string in a Kafka request */
    PAIRS_MAX = 2 * QUEUE_TAGS_MAX,
    PAIRS_BYTES_MAX = 128 << 10,
    ACTIONS_MAX = 7,
    PRINCIPALS_MAX = 50,
    ACCOUNT_ID_DIGITS = 12,
};

static void respond(struct queue_request *r)
{
    sqs_respond(r->call);
}

static bool fail_missing(struct sqs_call *call, const char *parameter)
{
    return sqs_fail(call, SQS_MISSING_PARAMETER, "The request must contain the parameter %s.",
                    parameter);
}

/* ---- attributes and tags ---- */

/* Checks the size of a map of strings, or of a list of strings. `node` may be NULL. */
static bool check_size(struct sqs_call *call, const struct json_node *node, const char *parameter)
{
    size_t total = 0, longest = 0;

    for (int32_t i = 0; node != NULL && i < node->count; i++) {
        bool is_map = node->kind == JSON_KIND_OBJECT;
        size_t name = is_map ? node->members[i].name.len : node->items[i].text.len;
        size_t text = is_map ? node->members[i].value.text.len : 0;

        total += name + text;
        longest = MAX(longest, MAX(name, text));
    }
    return node == NULL ||
           (node->count <= PAIRS_MAX && longest <= TEXT_BYTES_MAX && total <= PAIRS_BYTES_MAX) ||
           sqs_fail(call, SQS_INVALID_PARAMETER_VALUE, "The parameter %s is too large.", parameter);
}

static bool check_enforced(struct sqs_call *call, enum sqs_error error, struct bytes attribute)
{
    struct bytes refusal =
        sqs_unenforced_refusal(call->core->config, &call->caller, call->arena, attribute);

    return refusal.at == NULL || sqs_fail_with(call, (struct sqs_failure){error, refusal});
}

static bool read_attributes(struct queue_request *r)
{
    struct sqs_call *call = r->call;
    const struct json_node *map = NULL;

    if (!sqs_input_map(call, call->input, "Attributes", JSON_KIND_STRING, &map) ||
        !check_size(call, map, "Attributes")) {
        return false;
    }
    r->change.attributes =
        alter_sqs_queue_request_attributes_new(call->arena, map == NULL ? 0 : map->count);
    for (int32_t i = 0; map != NULL && i < r->change.attributes.len; i++) {
        struct bytes name = map->members[i].name, text = map->members[i].value.text;

        if (queue_attribute_is_unenforced(queue_attribute_find(name), text) &&
            !check_enforced(call, SQS_INVALID_ATTRIBUTE_VALUE, name)) {
            return false;
        }
        r->change.attributes.at[i].name = name;
        r->change.attributes.at[i].text = text;
    }
    return true;
}

static bool read_tags(struct queue_request *r, const char *parameter)
{
    struct sqs_call *call = r->call;
    const struct json_node *map = NULL;

    if (!sqs_input_map(call, call->input, parameter, JSON_KIND_STRING, &map) ||
        !check_size(call, map, parameter)) {
        return false;
    }
    r->change.tags = alter_sqs_queue_request_tags_new(call->arena, map == NULL ? 0 : map->count);
    for (int32_t i = 0; map != NULL && i < r->change.tags.len; i++) {
        r->change.tags.at[i].name = map->members[i].name;
        r->change.tags.at[i].text = map->members[i].value.text;
    }
    return true;
}

void sqs_set_queue_attributes(struct sqs_call *call)
{
    struct queue_request *r = queue_request_of_url(call);

    if (r != NULL && read_attributes(r) &&
        (r->change.attributes.len > 0 || fail_missing(call, "Attributes"))) {
        queue_request_change(r, respond);
    }
}

void sqs_tag_queue(struct sqs_call *call)
{
    struct queue_request *r = queue_request_of_url(call);

    if (r != NULL && read_tags(r, "Tags") &&
        (r->change.tags.len > 0 || fail_missing(call, "Tags"))) {
        queue_request_change(r, respond);
    }
}

void sqs_untag_queue(struct sqs_call *call)
{
    struct queue_request *r = queue_request_of_url(call);
    const struct json_node *keys = NULL;

    if (r == NULL || !sqs_input_list(call, call->input, "TagKeys", JSON_KIND_STRING, &keys) ||
        !check_size(call, keys, "TagKeys")) {
        return;
    }
    if (keys == NULL || keys->count == 0) {
        (void)sqs_fail(call, SQS_INVALID_PARAMETER_VALUE,
                       "Tag keys must be between 1 and %d characters in length.",
                       QUEUE_TAG_NAME_CHARACTERS_MAX);
        return;
    }
    r->change.tags = alter_sqs_queue_request_tags_new(call->arena, keys->count);
    for (int32_t i = 0; i < r->change.tags.len; i++) {
        r->change.tags.at[i].name = keys->items[i].text;
    }
    queue_request_change(r, respond);
}

/* ---- CreateQueue ---- */

static void send_url(struct queue_request *r)
{
    sqs_output_string(r->call, "QueueUrl", sqs_queue_url(r->call, r->name));
    sqs_respond(r->call);
}

/* Counting a new queue waits for its leader and creates the group's state there, so the queue has metrics and expires messages before
 * its first receive. If that fails, the first receive does the same. */
static void start_queue(struct queue_request *r)
{
    struct core *c = r->call->core;
    const struct sqs_queue_record *queue = image_sqs_queue(c->image, r->name);

    internal_topic_create(c, OFFSETS_TOPIC);
    if (r->changed.created && queue != NULL) {
        queue_request_admin(r, (struct queue_target){.topic_id = queue->topic_id}, QUEUE_COUNT,
                            send_url);
    } else {
        send_url(r);
    }
}

void sqs_create_queue(struct sqs_call *call)
{
    const struct config *config = call->core->config;
    struct bytes name = BYTES_NULL;

    if (!sqs_input_string(call, call->input, "QueueName", &name)) {
        return;
    }
    if (!sqs_queue_name_is_valid(name)) {
        (void)(name.at == NULL ? fail_missing(call, "QueueName")
                               : sqs_fail(call, SQS_INVALID_PARAMETER_VALUE, QUEUE_NAME_MESSAGE));
        return;
    }
    struct queue_request *r = queue_request_new(call, name);
    if (r == NULL || !read_attributes(r) || !read_tags(r, "tags")) {
        return;
    }
    if (config_is_set(config, CONFIG_DEFAULT_REPLICATION_FACTOR)) {
        r->change.replication_factor =
            (int16_t)MIN(config_i64(config, CONFIG_DEFAULT_REPLICATION_FACTOR), (int64_t)INT16_MAX);
    }
    r->change.queue_id = sqs_uuid_random(call->core);
    queue_request_change(r, start_queue);
}

/* ---- DeleteQueue and PurgeQueue ---- */

/* If the topic is deleted, the coordinator removes the group by itself. */
static void queue_deleted(struct queue_request *r)
{
    if (r->queue->adopted && image_sqs_queue(r->call->core->image, r->name) == NULL) {
        queue_request_delete_group(r, respond);
    } else {
        respond(r);
    }
}

static void delete_queue(struct queue_request *r)
{
    r->change.queue_id = r->queue->queue_id;
    queue_request_change(r, queue_deleted);
}

void sqs_delete_queue(struct sqs_call *call)
{
    struct queue_request *r = queue_request_of_url(call);

    if (r != NULL) {
        queue_request_find(r, delete_queue);
    }
}

static void purged(struct queue_request *r)
{
    if (r->admin.error != KAFKA_NONE) {
        queue_request_fail(r, r->admin.error, BYTES_NULL);
    } else {
        respond(r);
    }
}

static void purge_queue(struct queue_request *r)
{
    queue_request_admin(r, (struct queue_target){&r->call->caller, r->queue->topic_id}, QUEUE_PURGE,
                        purged);
}

void sqs_purge_queue(struct sqs_call *call)
{
    struct queue_request *r = queue_request_of_url(call);

    if (r != NULL && sqs_authorize(call, ACL_READ, ACL_TOPIC, r->name) &&
        sqs_authorize(call, ACL_READ, ACL_GROUP, r->group)) {
        queue_request_find(r, purge_queue);
    }
}

/* ---- AddPermission and RemovePermission ---- */

static bool read_label(struct queue_request *r)
{
    struct sqs_call *call = r->call;

    return sqs_input_required(call, call->input, "Label", &r->change.label) &&
           (sqs_is_batch_id(r->change.label) ||
            sqs_fail(call, SQS_INVALID_PARAMETER_VALUE,
                     "Value for parameter Label is invalid. Reason: " QUEUE_NAME_MESSAGE "."));
}

static bool is_grantable(struct bytes action)
{
    static const char *const actions[] = {
        "*",           "ChangeMessageVisibility",    "DeleteMessage", "GetQueueAttributes",
        "GetQueueUrl", "ListDeadLetterSourceQueues", "PurgeQueue",    "ReceiveMessage",
        "SendMessage"};

    for (size_t i = 0; i < COUNT_OF(actions); i++) {
        if (bytes_equal(action, bytes_of(actions[i]))) {
            return true;
        }
    }
    return false;
}

static bool check_actions(struct sqs_call *call, const struct json_node *actions)
{
    if (actions->count > ACTIONS_MAX) {
        return sqs_fail(call, SQS_OVER_LIMIT, "%d Actions were found, maximum allowed is %d.",
                        actions->count, ACTIONS_MAX);
    }
    for (int32_t i = 0; i < actions->count; i++) {
        if (!is_grantable(actions->items[i].text)) {
            return sqs_fail(call, SQS_INVALID_PARAMETER_VALUE,
                            "Value SQS:%.*s for parameter ActionName is invalid. Reason: Only the "
                            "queue owner is allowed to invoke this action.",
                            BYTES_ARG(actions->items[i].text));
        }
    }
    return actions->count > 0 || fail_missing(call, "Actions");
}

static bool fail_principal(struct sqs_call *call, struct bytes id)
{
    return sqs_fail(call, SQS_INVALID_PARAMETER_VALUE,
                    "Value [%.*s] for parameter PrincipalId is invalid. Reason: Unable to verify.",
                    BYTES_ARG(id));
}

static bool check_accounts(struct sqs_call *call, const struct json_node *accounts)
{
    if (accounts->count > PRINCIPALS_MAX) {
        return sqs_fail(call, SQS_OVER_LIMIT, "%d Principals were found, maximum allowed is %d.",
                        accounts->count, PRINCIPALS_MAX);
    }
    for (int32_t i = 0; i < accounts->count; i++) {
        struct bytes id = accounts->items[i].text;
        int64_t number;

        if (id.len != ACCOUNT_ID_DIGITS || id.at[0] < '0' || bytes_to_i64(id, &number) != OK) {
            return fail_principal(call, id);
        }
    }
    return accounts->count > 0 || fail_principal(call, BYTES(""));
}

/* Writes a single value, or an array of several. The texts need no escaping. */
static enum err write_values(struct buf *out, const struct json_node *list, struct bytes before,
                             const char *after)
{
    TRY(buf_add(out, list->count > 1 ? BYTES("[") : BYTES("")));
    for (int32_t i = 0; i < list->count; i++) {
        TRY(buf_add_format(out, "%s\"%.*s%.*s%s\"", i == 0 ? "" : ",", BYTES_ARG(before),
                           BYTES_ARG(list->items[i].text), after));
    }
    return buf_add(out, list->count > 1 ? BYTES("]") : BYTES(""));
}

static enum err write_statement(struct buf *out, const struct queue_request *r,
                                const struct json_node *accounts, const struct json_node *actions)
{
    struct sqs_call *call = r->call;
    struct bytes iam = arena_format(call->arena, "arn:%s:iam::", sqs_arn_partition(call->region));

    TRY(buf_add_format(out, "{\"Sid\":\"%.*s\",\"Effect\":\"Allow\",\"Principal\":{\"AWS\":",
                       BYTES_ARG(r->change.label)));
    TRY(write_values(out, accounts, iam, ":root"));
    TRY(buf_add(out, BYTES("},\"Action\":")));
    TRY(write_values(out, actions, BYTES("SQS:"), ""));
    TRY(buf_add(out, BYTES(",\"Resource\":")));
    TRY(json_text_add_string(out, sqs_queue_arn(call, r->name)));
    return buf_add_u8(out, '}');
}

void sqs_add_permission(struct sqs_call *call)
{
    static const struct json_node none = {.kind = JSON_KIND_ARRAY};
    const struct json_node *accounts = &none, *actions = &none;
    struct queue_request *r = queue_request_of_url(call);
    struct buf statement;

    if (r == NULL || !read_label(r) ||
        !sqs_input_list(call, call->input, "Actions", JSON_KIND_STRING, &actions) ||
        !sqs_input_list(call, call->input, "AWSAccountIds", JSON_KIND_STRING, &accounts) ||
        !check_actions(call, actions) || !check_accounts(call, accounts) ||
        !check_enforced(call, SQS_UNSUPPORTED_OPERATION, QUEUE_PERMISSION)) {
        return;
    }
    buf_init(&statement, QUEUE_POLICY_BYTES_MAX);
    enum err e = write_statement(&statement, r, accounts, actions);
    struct bytes arn = sqs_queue_arn(call, r->name);

    r->change.statement = arena_copy(call->arena, buf_view(&statement));
    r->change.policy_id = arena_format(call->arena, "%.*s/SQSDefaultPolicy", BYTES_ARG(arn));
    buf_deinit(&statement);
    if (e != OK || call->arena->exhausted) {
        (void)sqs_fail(call, SQS_UNAVAILABLE, "The broker is out of memory.");
        return;
    }
    queue_request_change(r, respond);
}

void sqs_remove_permission(struct sqs_call *call)
{
    struct queue_request *r = queue_request_of_url(call);

    if (r != NULL && read_label(r)) {
        queue_request_change(r, respond);
    }
}

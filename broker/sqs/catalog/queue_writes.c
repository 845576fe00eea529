/* broker/sqs/catalog/queue_writes.c: the operations that create, change, purge and delete queues.
 *
 * They turn the JSON parameters into an AlterSqsQueue request. The controller validates the values and the caller's rights, so only what
 * that request could not carry, and what depends on this node's settings, is checked here.
 */
#include "broker/sqs/catalog/queue_api.h"

#include "broker/controller/auto_create.h"
#include "broker/image/internal_topics.h"
#include "broker/sqs/catalog/queue_attributes.h"
#include "broker/sqs/catalog/queue_change.h"
#include "broker/sqs/catalog/queue_names.h"
#include "broker/sqs/catalog/queue_policies.h"
#include "broker/sqs/catalog/unenforced.h"
#include "broker/sqs/sqs_input.h"
#include "broker/sqs/sqs_message.h"
#include "broker/sqs/sqs_steps.h"
#include "schema/apis.h"
#include "schema/delete_groups.h"

enum {
    TEXT_BYTES_MAX = INT16_MAX, /* the longest string in a Kafka request */
    PAIRS_MAX = 2 * QUEUE_TAGS_MAX,
    PAIRS_BYTES_MAX = 128 << 10,
    ACTIONS_MAX = 7,
    PRINCIPALS_MAX = 50,
    ACCOUNT_ID_DIGITS = 12,
    GROUP_DELETION_US = 3 * US_PER_S,
    GROUP_RETRY_US = 100 * US_PER_MS,
};

struct queue_request {
    struct sqs_call *call;
    struct alter_sqs_queue_request change;
    struct alter_sqs_queue_response changed;
};

/* Starts a change of the queue call->queue_name. Returns NULL if it has failed the call. */
static struct queue_request *request_new(struct sqs_call *call)
{
    struct queue_request *r = call->state = sqs_alloc(call, sizeof(*r));

    if (r != NULL) {
        r->call = call;
        alter_sqs_queue_request_init(&r->change);
        r->change.operation = call->action;
        r->change.name = call->queue_name;
    }
    return r;
}

static struct queue_request *request_of_url(struct sqs_call *call)
{
    return sqs_input_queue_url(call) ? request_new(call) : NULL;
}

static void refused(struct sqs_call *call, enum kafka_error error, struct bytes message)
{
    const struct sqs_failure failure = {sqs_failure_of_queue(error).error, message};

    sqs_fail_with(call, error == KAFKA_UNKNOWN_TOPIC_OR_PARTITION ? SQS_NO_SUCH_QUEUE : failure);
}

static void send_change(struct queue_request *r, sqs_step *then)
{
    sqs_send_change(r->call,
                    (struct sqs_change){.api = API_ALTER_SQS_QUEUE,
                                        .in = &r->change,
                                        SQS_CHANGE_OUT(&r->changed),
                                        .refused = refused},
                    then);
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
    struct queue_request *r = request_of_url(call);

    if (r != NULL && read_attributes(r) &&
        (r->change.attributes.len > 0 || fail_missing(call, "Attributes"))) {
        send_change(r, sqs_respond);
    }
}

void sqs_tag_queue(struct sqs_call *call)
{
    struct queue_request *r = request_of_url(call);

    if (r != NULL && read_tags(r, "Tags") &&
        (r->change.tags.len > 0 || fail_missing(call, "Tags"))) {
        send_change(r, sqs_respond);
    }
}

void sqs_untag_queue(struct sqs_call *call)
{
    struct queue_request *r = request_of_url(call);
    const struct json_node *keys = NULL;

    if (r == NULL || !sqs_input_list(call, call->input, "TagKeys", JSON_KIND_STRING, &keys) ||
        !check_size(call, keys, "TagKeys")) {
        return;
    }
    if (keys == NULL || keys->count == 0) {
        sqs_fail(call, SQS_INVALID_PARAMETER_VALUE,
                 "Tag keys must be between 1 and %d characters in length.",
                 QUEUE_TAG_NAME_CHARACTERS_MAX);
        return;
    }
    r->change.tags = alter_sqs_queue_request_tags_new(call->arena, keys->count);
    for (int32_t i = 0; i < r->change.tags.len; i++) {
        r->change.tags.at[i].name = keys->items[i].text;
    }
    send_change(r, sqs_respond);
}

/* ---- CreateQueue ---- */

static void send_url(struct sqs_call *call, const struct queue_admin *count)
{
    (void)count;
    json_out_string_member(sqs_output(call), "QueueUrl", sqs_queue_url(call, call->queue_name));
    sqs_respond(call);
}

/* Counting a new queue waits for its leader and creates the group's state there, so the queue has metrics and expires messages before
 * its first receive. If the count fails, the first receive creates the state. */
static void start_queue(struct sqs_call *call)
{
    const struct queue_request *r = call->state;
    const struct sqs_queue_record *queue = sqs_queue_of(call);

    internal_topic_create(call->core, OFFSETS_TOPIC);
    if (r->changed.created && queue != NULL) {
        sqs_run_admin(call, (struct queue_target){.topic_id = queue->topic_id}, QUEUE_COUNT,
                      send_url);
    } else {
        send_url(call, NULL);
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
    call->queue_name = name;
    struct queue_request *r = request_new(call);
    if (r == NULL || !read_attributes(r) || !read_tags(r, "tags")) {
        return;
    }
    if (config_is_set(config, CONFIG_DEFAULT_REPLICATION_FACTOR)) {
        r->change.replication_factor =
            (int16_t)MIN(config_i64(config, CONFIG_DEFAULT_REPLICATION_FACTOR), (int64_t)INT16_MAX);
    }
    r->change.queue_id = uuid_dashed_random(call->core);
    send_change(r, start_queue);
}

/* ---- DeleteQueue ---- */

struct group_deletion {
    struct sqs_task base;
    struct delete_groups_response out;
};

static void delete_queue(struct sqs_call *call);
static void adopted_queue_deleted(struct sqs_call *call);
static void delete_group(struct task *t);
static void group_deleted(struct task *t);

void sqs_delete_queue(struct sqs_call *call)
{
    if (request_of_url(call) != NULL &&
        sqs_authorize(call, ACL_DESCRIBE, ACL_TOPIC, call->queue_name)) {
        sqs_find_queue(call, delete_queue);
    }
}

static void delete_queue(struct sqs_call *call)
{
    struct queue_request *r = call->state;
    const struct sqs_queue_record *queue = sqs_queue_of(call);

    r->change.queue_id = queue->queue_id;
    send_change(r, queue->adopted ? adopted_queue_deleted : sqs_respond);
}

/* The coordinator removes the group of a deleted topic by itself. An adopted topic stays, so its group is deleted here, if possible. */
static void adopted_queue_deleted(struct sqs_call *call)
{
    if (sqs_queue_of(call) != NULL ||
        image_topic_by_name(call->core->image, OFFSETS_TOPIC) == NULL) {
        sqs_respond(call);
    } else if (sqs_task_new(call, sizeof(struct group_deletion), sqs_respond) != NULL) {
        task_set_timeout(call->task, GROUP_DELETION_US);
        delete_group(call->task);
    }
}

static void delete_group(struct task *t)
{
    struct group_deletion *d = CONTAINER_OF(t, struct group_deletion, base.task);
    struct sqs_group_name room;
    struct bytes group = sqs_group_of(d->base.call->queue_name, &room);
    const struct delete_groups_request in = {.groups_names = {&group, 1}};

    task_call(t,
              (struct task_call){.to = task_coordinator(group),
                                 .api = API_DELETE_GROUPS,
                                 .in = &in,
                                 .out = &d->out,
                                 .timeout_us = MAX(task_time_left_us(t), (uint64_t)GROUP_RETRY_US)},
              group_deleted);
}

/* The coordinator refuses with NON_EMPTY_GROUP until its own image lacks the queue. */
static void group_deleted(struct task *t)
{
    const struct group_deletion *d = CONTAINER_OF(t, struct group_deletion, base.task);
    enum kafka_error error = t->err == OK && d->out.results.len == 1
                                 ? d->out.results.at[0].error_code
                                 : KAFKA_NOT_COORDINATOR;

    if (error == KAFKA_NONE || error == KAFKA_GROUP_ID_NOT_FOUND ||
        !task_retry(t, GROUP_RETRY_US, delete_group)) {
        sqs_task_finish(t);
    }
}

/* ---- PurgeQueue ---- */

static void purged(struct sqs_call *call, const struct queue_admin *result)
{
    if (result->error != KAFKA_NONE) {
        sqs_fail_with(call, sqs_failure_of_queue(result->error));
    } else {
        sqs_respond(call);
    }
}

static void purge_queue(struct sqs_call *call)
{
    sqs_run_admin(call, (struct queue_target){&call->caller, sqs_queue_of(call)->topic_id},
                  QUEUE_PURGE, purged);
}

void sqs_purge_queue(struct sqs_call *call)
{
    if (sqs_input_queue_url(call) && sqs_authorize_consumer(call) &&
        sqs_authorize(call, ACL_DESCRIBE, ACL_TOPIC, call->queue_name)) {
        sqs_find_queue(call, purge_queue);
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

static struct string_array strings_of(struct arena *arena, const struct json_node *list)
{
    struct string_array strings = {ARENA_ARRAY(arena, struct bytes, list->count), 0};

    for (; strings.at != NULL && strings.len < list->count; strings.len++) {
        strings.at[strings.len] = list->items[strings.len].text;
    }
    return strings;
}

void sqs_add_permission(struct sqs_call *call)
{
    static const struct json_node none = {.kind = JSON_KIND_ARRAY};
    const struct json_node *accounts = &none, *actions = &none;
    struct queue_request *r = request_of_url(call);

    if (r == NULL || !read_label(r) ||
        !sqs_input_list(call, call->input, "Actions", JSON_KIND_STRING, &actions) ||
        !sqs_input_list(call, call->input, "AWSAccountIds", JSON_KIND_STRING, &accounts) ||
        !check_actions(call, actions) || !check_accounts(call, accounts) ||
        !check_enforced(call, SQS_UNSUPPORTED_OPERATION, QUEUE_PERMISSION)) {
        return;
    }
    const struct policy_grant grant = {.label = r->change.label,
                                       .accounts = strings_of(call->arena, accounts),
                                       .actions = strings_of(call->arena, actions),
                                       .action_prefix = BYTES("SQS:"),
                                       .arn = sqs_queue_arn(call, call->queue_name)};

    r->change.statement = queue_policy_statement(call->arena, call->region, &grant);
    r->change.policy_id = arena_format(call->arena, "%.*s/SQSDefaultPolicy", BYTES_ARG(grant.arn));
    send_change(r, sqs_respond);
}

void sqs_remove_permission(struct sqs_call *call)
{
    struct queue_request *r = request_of_url(call);

    if (r != NULL && read_label(r)) {
        send_change(r, sqs_respond);
    }
}

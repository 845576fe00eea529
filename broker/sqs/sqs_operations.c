/* broker/sqs/sqs_operations.c: the table of operations, and the checks that run before each one.
 *
 * The parsed JSON of a request has its own arena, so that a long poll can free it.
 */
#include "broker/sqs/sqs_operations.h"

#include "broker/image/backup_restore.h"
#include "broker/image/features.h"
#include "broker/sqs/catalog/queue_api.h"
#include "broker/sqs/forward/move_operations.h"
#include "broker/sqs/messages/message_operations.h"
#include "broker/sqs/sns/sns_operations.h"
#include "broker/sqs/sqs_input.h"
#include "broker/sqs/sqs_query.h"

enum {
    INPUT_DEPTH_MAX = 8,
    /* Memory for the parsed JSON of a valid request, not counting its strings. */
    INPUT_TREE_BYTES = 256 << 10,
};

struct operation {
    const char *name;
    void (*serve)(struct sqs_call *call);
};

static const struct operation operations[] = {
    {"SendMessage", sqs_send_message},
    {"ReceiveMessage", sqs_receive_message},
    {"DeleteMessage", sqs_delete_message},
    {"SendMessageBatch", sqs_send_message_batch},
    {"DeleteMessageBatch", sqs_delete_message_batch},
    {"ChangeMessageVisibility", sqs_change_message_visibility},
    {"ChangeMessageVisibilityBatch", sqs_change_message_visibility_batch},
    {"CreateQueue", sqs_create_queue},
    {"GetQueueUrl", sqs_get_queue_url},
    {"ListQueues", sqs_list_queues},
    {"ListDeadLetterSourceQueues", sqs_list_dead_letter_source_queues},
    {"GetQueueAttributes", sqs_get_queue_attributes},
    {"SetQueueAttributes", sqs_set_queue_attributes},
    {"TagQueue", sqs_tag_queue},
    {"UntagQueue", sqs_untag_queue},
    {"ListQueueTags", sqs_list_queue_tags},
    {"AddPermission", sqs_add_permission},
    {"RemovePermission", sqs_remove_permission},
    {"PurgeQueue", sqs_purge_queue},
    {"DeleteQueue", sqs_delete_queue},
    {"StartMessageMoveTask", sqs_start_message_move_task},
    {"CancelMessageMoveTask", sqs_cancel_message_move_task},
    {"ListMessageMoveTasks", sqs_list_message_move_tasks},
    {NULL, NULL},
};

static const struct operation *find_operation(struct bytes name)
{
    for (const struct operation *o = operations; o->name != NULL; o++) {
        if (bytes_equal(name, bytes_of(o->name))) {
            return o;
        }
    }
    return NULL;
}

static bool parse_input(struct sqs_call *call)
{
    const bool is_translated = call->protocol == SQS_PROTOCOL_SQS_QUERY;
    const struct json_tree_options options = {.bytes_max = SQS_REQUEST_BYTES_MAX,
                                              .depth_max = INPUT_DEPTH_MAX,
                                              .rejects_duplicates = is_translated,
                                              .borrows_text = !is_translated};

    arena_init(&call->input_arena, (is_translated ? 3 : 2) * call->body.len + INPUT_TREE_BYTES);
    enum err e = json_tree_parse(&call->input_arena, call->body.len == 0 ? BYTES("{}") : call->body,
                                 &options, &call->input);
    if (e != OK) {
        return sqs_fail(call, SQS_MALFORMED_INPUT, "The request cannot be read: %s.", err_reason());
    }
    return call->input->kind == JSON_KIND_OBJECT ||
           sqs_fail(call, SQS_MALFORMED_INPUT, "The request must be a JSON object.");
}

/* Returns NULL if it has failed the call. */
static const struct operation *prepare(struct sqs_call *call)
{
    const struct operation *o = find_operation(call->action);

    if (o == NULL) {
        sqs_fail(call, SQS_INVALID_ACTION, "The action %.*s is not valid for this endpoint.",
                 BYTES_ARG(call->action));
    } else if (sqs_check_service(call, "sqs") && parse_input(call)) {
        call->action = bytes_of(o->name);
        return o;
    }
    return NULL;
}

static const struct operation *prepare_query(struct sqs_call *call)
{
    const struct operation *o = NULL;
    struct sns_form form;
    struct arena arena;
    struct buf json;

    arena_init(&arena, 2 * (call->body.len + INPUT_TREE_BYTES));
    buf_init(&json, SQS_REQUEST_BYTES_MAX);
    enum err e = sns_form_parse(&arena, call->body, &form);

    e = e == OK ? sqs_query_to_json(&form, call->path, &json) : e;
    if (e == ERR_NOMEM) {
        sqs_fail_with(call, SQS_NO_MEMORY);
    } else if (e == ERR_LIMIT) {
        sqs_fail(call, SQS_REQUEST_TOO_LARGE,
                 "The request has too many parameters, or they are too long.");
    } else if (e != OK) {
        sqs_fail(call, SQS_MALFORMED_QUERY_STRING, "%s.", err_reason());
    } else if (sns_form_get(&form, "Action").len == 0) {
        sqs_fail(call, SQS_MISSING_ACTION, "The request must contain the parameter Action.");
    } else {
        call->action = sns_form_get(&form, "Action");
        call->body = buf_view(&json);
        o = prepare(call);
        call->action = o == NULL ? BYTES("") : call->action;
        call->body = BYTES_NULL;
    }
    buf_deinit(&json);
    arena_deinit(&arena);
    return o;
}

enum sqs_protocol sqs_protocol_of_form(struct bytes form)
{
    struct bytes action = BYTES("");
    bool has_topic = false; /* both services have AddPermission and RemovePermission */

    for (int i = 0; form.len > 0 && i < SNS_FORM_FIELDS_MAX; i++) {
        struct bytes value = bytes_take_until(&form, '&');
        const struct bytes name = bytes_take_until(&value, '=');

        if (bytes_equal(name, BYTES("Version"))) {
            return bytes_equal(value, BYTES("2012-11-05")) ? SQS_PROTOCOL_SQS_QUERY
                                                           : SQS_PROTOCOL_QUERY;
        }
        action = bytes_equal(name, BYTES("Action")) ? value : action;
        has_topic = has_topic || bytes_equal(name, BYTES("TopicArn"));
    }
    return !has_topic && find_operation(action) != NULL ? SQS_PROTOCOL_SQS_QUERY
                                                        : SQS_PROTOCOL_QUERY;
}

/* A new cluster is at level 0 until all its nodes have registered. SDKs retry status 503, so they can wait for that. */
struct sqs_failure sqs_level_failure(const struct core *c)
{
    if (image_is_restoring_cluster(c->image)) {
        return (struct sqs_failure){
            SQS_UNAVAILABLE,
            BYTES("The cluster is being restored from a backup. Try again later.")};
    }
    if (c->feature_level >= FEATURE_LEVEL_4) {
        return SQS_NO_FAILURE;
    }
    if (feature_level_supported(c->config) < FEATURE_LEVEL_4) {
        return (struct sqs_failure){
            SQS_UNSUPPORTED_OPERATION,
            BYTES("The SQS and SNS APIs are off because " FEATURE_LEVEL_ADVICE ".")};
    }
    return (struct sqs_failure){
        SQS_UNAVAILABLE,
        BYTES("The SQS and SNS APIs are not available yet, because " FEATURE_LEVEL_ADVICE ".")};
}

void sqs_serve(struct sqs_call *call)
{
    const struct sqs_failure level = sqs_level_failure(call->core);

    if (level.error != SQS_OK) {
        sqs_fail_with(call, level);
    } else if (call->protocol == SQS_PROTOCOL_QUERY) {
        sns_serve(call);
    } else {
        const struct operation *o =
            call->protocol == SQS_PROTOCOL_JSON ? prepare(call) : prepare_query(call);

        if (o != NULL) {
            o->serve(call);
        }
    }
}

/* broker/sqs/sqs_operations.c: the table of operations, and the checks that run before each one.
 *
 * The parsed JSON of a request has its own arena, so that a long poll can free it.
 */
#include "broker/sqs/sqs_operations.h"

#include "broker/image/features.h"
#include "broker/sqs/catalog/queue_api.h"
#include "broker/sqs/forward/move_operations.h"
#include "broker/sqs/messages/message_operations.h"
#include "broker/sqs/sns/sns_operations.h"
#include "broker/sqs/sqs_input.h"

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
    const struct json_tree_options options = {
        .bytes_max = SQS_REQUEST_BYTES_MAX, .depth_max = INPUT_DEPTH_MAX, .borrows_text = true};

    arena_init(&call->input_arena, 2 * call->body.len + INPUT_TREE_BYTES);
    enum err e = json_tree_parse(&call->input_arena, call->body.len == 0 ? BYTES("{}") : call->body,
                                 &options, &call->input);
    if (e != OK) {
        return sqs_fail(call, SQS_MALFORMED_INPUT, "The request cannot be read: %s.", err_reason());
    }
    return call->input->kind == JSON_KIND_OBJECT ||
           sqs_fail(call, SQS_MALFORMED_INPUT, "The request must be a JSON object.");
}

static void serve_json(struct sqs_call *call)
{
    const struct operation *o = find_operation(call->action);

    if (o == NULL) {
        sqs_fail(call, SQS_INVALID_ACTION, "The action %.*s is not valid for this endpoint.",
                 BYTES_ARG(call->action));
    } else if (sqs_check_service(call, "sqs") && parse_input(call)) {
        call->action = bytes_of(o->name);
        o->serve(call);
    }
}

/* True for the form of SQS's query protocol, which SDKs from before 2024 send. */
static bool has_sqs_version(struct bytes form)
{
    const struct bytes version = BYTES("Version=2012-11-05");

    while (form.len > 0 && !bytes_starts_with(form, version)) {
        (void)bytes_take_until(&form, '&');
    }
    return form.len > 0;
}

/* A new cluster is at level 0 until all its nodes have registered. SDKs retry status 503, so they can wait for that. */
struct sqs_failure sqs_level_failure(const struct core *c)
{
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
        BYTES("The SQS and SNS APIs are not available yet. If the cluster is new, try again when "
              "all its nodes have started. Otherwise " FEATURE_LEVEL_ADVICE ".")};
}

void sqs_serve(struct sqs_call *call)
{
    const struct sqs_failure level = sqs_level_failure(call->core);

    if (level.error != SQS_OK) {
        sqs_fail_with(call, level);
    } else if (call->protocol == SQS_PROTOCOL_JSON) {
        serve_json(call);
    } else if (has_sqs_version(call->body)) {
        sqs_fail(call, SQS_INVALID_ACTION,
                 "This endpoint has SQS's JSON protocol, but not its older query protocol. Upgrade "
                 "the AWS SDK to a release from 2024 or later.");
    } else {
        sns_serve(call);
    }
}

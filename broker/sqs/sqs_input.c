/* broker/sqs/sqs_input.c: typed access to a request's JSON.
 *
 * The readers accept the few wrong types that real SDKs send.
 */
#include "broker/sqs/sqs_input.h"

#include "broker/sqs/catalog/queue_names.h"

/* Sets *out to NULL if the member is absent or null. */
static bool find(struct sqs_call *call, const struct json_node *object, const char *name,
                 enum json_kind kind, const struct json_node **out)
{
    const struct json_node *node = json_tree_get(object, name);

    *out = node == NULL || node->kind == JSON_KIND_NULL ? NULL : node;
    return *out == NULL || node->kind == kind ||
           sqs_fail(call, SQS_MALFORMED_INPUT, "%s must be %s, not %s.", name,
                    json_tree_kind_name(kind), json_tree_kind_name(node->kind));
}

bool sqs_input_string(struct sqs_call *call, const struct json_node *object, const char *name,
                      struct bytes *out)
{
    const struct json_node *node;

    if (!find(call, object, name, JSON_KIND_STRING, &node)) {
        return false;
    }
    *out = node == NULL ? *out : node->text;
    return true;
}

bool sqs_input_required(struct sqs_call *call, const struct json_node *object, const char *name,
                        struct bytes *out)
{
    *out = BYTES_NULL;
    return sqs_input_string(call, object, name, out) &&
           (out->len > 0 || sqs_fail(call, SQS_MISSING_PARAMETER,
                                     "The request must contain the parameter %s.", name));
}

bool sqs_input_integer(struct sqs_call *call, const struct json_node *object, const char *name,
                       int64_t *out)
{
    const struct json_node *node = json_tree_get(object, name);

    /* SDKs for untyped languages pass on numbers that the application gave as strings. */
    if (node == NULL || node->kind == JSON_KIND_NULL ||
        (node->kind == JSON_KIND_STRING ? bytes_to_i64(node->text, out) == OK
                                        : json_tree_to_i64(node, out))) {
        return true;
    }
    return sqs_fail(call, SQS_MALFORMED_INPUT, "%s must be an integer.", name);
}

static bool collection(struct sqs_call *call, const struct json_node *node, const char *name,
                       enum json_kind of, const struct json_node **out)
{
    if (node == NULL) {
        return true;
    }
    for (int32_t i = 0; i < node->count; i++) {
        enum json_kind kind =
            node->kind == JSON_KIND_ARRAY ? node->items[i].kind : node->members[i].value.kind;

        if (kind != of) {
            return sqs_fail(call, SQS_MALFORMED_INPUT, "Each value in %s must be %s, not %s.", name,
                            json_tree_kind_name(of), json_tree_kind_name(kind));
        }
    }
    *out = node;
    return true;
}

bool sqs_input_list(struct sqs_call *call, const struct json_node *object, const char *name,
                    enum json_kind of, const struct json_node **out)
{
    const struct json_node *node;

    return find(call, object, name, JSON_KIND_ARRAY, &node) &&
           collection(call, node, name, of, out);
}

bool sqs_input_map(struct sqs_call *call, const struct json_node *object, const char *name,
                   enum json_kind of, const struct json_node **out)
{
    const struct json_node *node = json_tree_get(object, name);

    /* PHP encodes an empty map as an empty array. */
    if (node != NULL && node->kind == JSON_KIND_ARRAY && node->count == 0) {
        return true;
    }
    return find(call, object, name, JSON_KIND_OBJECT, &node) &&
           collection(call, node, name, of, out);
}

bool sqs_input_queue_url(struct sqs_call *call)
{
    struct bytes url = BYTES_NULL;

    if (!sqs_input_required(call, call->input, "QueueUrl", &url)) {
        return false;
    }
    if (!sqs_queue_name_is_valid(sqs_queue_name_of_url(url))) {
        return sqs_fail_with(call, SQS_NO_SUCH_QUEUE);
    }
    call->queue_name = arena_copy(call->arena, sqs_queue_name_of_url(url));
    return call->queue_name.at != NULL || sqs_fail_with(call, SQS_NO_MEMORY);
}

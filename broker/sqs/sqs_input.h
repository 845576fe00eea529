/* broker/sqs/sqs_input.h: reads the parameters of an SQS request.
 *
 * A reader fails the call and returns false if the member has the wrong type. A member that is absent or null leaves *out unchanged,
 * so set the default first.
 */
#pragma once

#include "base/json/json_tree.h"
#include "broker/sqs/sqs_call.h"

bool sqs_input_string(struct sqs_call *call, const struct json_node *object, const char *name,
                      struct bytes *out);
/* Also fails, with SQS_MISSING_PARAMETER, if the member is absent or empty. */
bool sqs_input_required(struct sqs_call *call, const struct json_node *object, const char *name,
                        struct bytes *out);
bool sqs_input_integer(struct sqs_call *call, const struct json_node *object, const char *name,
                       int64_t *out);
/* An array, or an object, all of whose values have the kind `of`. */
bool sqs_input_list(struct sqs_call *call, const struct json_node *object, const char *name,
                    enum json_kind of, const struct json_node **out);
bool sqs_input_map(struct sqs_call *call, const struct json_node *object, const char *name,
                   enum json_kind of, const struct json_node **out);
/* Reads the parameter QueueUrl, and sets call->queue_name to a valid name in the call's arena. */
bool sqs_input_queue_url(struct sqs_call *call);

/* broker/sqs/sqs_json.h: reads the parameters of an SQS request, and writes its response.
 *
 * A reader fails the call and returns false if the member has the wrong type. A member that is absent or null leaves *out unchanged,
 * so set the default first. Writers cannot fail: sqs_respond() reports a lack of memory.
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

/* The outermost object is implied, and commas are added as needed. `name` is NULL inside an array, and after sqs_output_name(). */
void sqs_output_string(struct sqs_call *call, const char *name, struct bytes value);
void sqs_output_integer(struct sqs_call *call, const char *name, int64_t value);
/* A number as a string, which is the form of all attribute values. */
void sqs_output_decimal(struct sqs_call *call, const char *name, int64_t value);
void sqs_output_boolean(struct sqs_call *call, const char *name, bool value);
/* `bracket` is one of { [ and one of } ]. */
void sqs_output_open(struct sqs_call *call, const char *name, char bracket);
void sqs_output_close(struct sqs_call *call, char bracket);
/* Writes a member's name that may need escaping. */
void sqs_output_name(struct sqs_call *call, struct bytes name);

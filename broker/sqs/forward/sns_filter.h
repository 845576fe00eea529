/* broker/sqs/forward/sns_filter.h: the filter policy of an SNS subscription.
 *
 * A policy is a JSON object. All its keys must match, and a key matches if one of its values does:
 *
 *     {"store": ["north", {"prefix": "east-"}], "$or": [{"price": [{"numeric": [">", 5]}]}, {"gift": [{"exists": true}]}]}
 *
 * The operators are prefix, suffix, wildcard, equals-ignore-case, anything-but, numeric, cidr and exists. Any other is refused.
 * Numbers are compared to six decimal places. A compiled policy is immutable, so any thread may use it.
 */
#pragma once

#include "base/arena.h"
#include "broker/sqs/sqs_message.h"

enum {
    SNS_FILTER_BYTES_MAX = 30 << 10,
};

enum sns_filter_scope { SNS_FILTER_ATTRIBUTES, SNS_FILTER_BODY };

struct sns_filter;

/* Compiles a policy into the arena; `text` is not needed afterwards. Fails with ERR_NOMEM, or with ERR_MALFORMED, and then
 * err_reason() has the text that follows "Invalid parameter: " in the response. */
enum err sns_filter_compile(struct arena *arena, struct bytes text, enum sns_filter_scope scope,
                            const struct sns_filter **out);

/* Applies the policy to a message. A body that is not a JSON object matches only the empty policy, and binary attributes count as
 * absent. So that no message stalls the core, the keys that are undecided after about four million comparisons count as matching.
 * `scratch` needs about 32 bytes per byte of the message. Fails only with ERR_NOMEM. */
enum err sns_filter_apply(const struct sns_filter *filter, struct arena *scratch,
                          const struct sqs_message *message, bool *matches);

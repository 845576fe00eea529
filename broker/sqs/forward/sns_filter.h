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
    SNS_FILTER_TESTS_MAX = 500, /* including those inside anything-but */
};

enum sns_filter_scope { SNS_FILTER_ATTRIBUTES, SNS_FILTER_BODY };

struct json_node;
struct sns_filter;

/* Compiles a policy into the arena; `text` is not needed afterwards. Fails with ERR_NOMEM, or with ERR_MALFORMED, and then
 * err_reason() has the text that follows "Invalid parameter: " in the response. */
enum err sns_filter_compile(struct arena *arena, struct bytes text, enum sns_filter_scope scope,
                            const struct sns_filter **out);

/* Returns the size of a copy without the compiler's leftovers. If `to` is not NULL, the copy is made there. */
size_t sns_filter_copy(const struct sns_filter *filter, struct sns_filter *to);

/* A message as policies see it. Each scope is parsed once, when a policy first needs it. */
struct sns_document {
    const struct sqs_message *message;
    struct arena *arena; /* needs about 32 bytes per byte of the message */
    const struct json_node *scopes[SNS_FILTER_BODY + 1]; /* NULL at first */
};

enum sns_verdict {
    SNS_MATCH,
    SNS_UNDECIDED, /* for the dead-letter queue: the keys left after about four million comparisons were not tested */
    SNS_NO_MATCH,
    SNS_UNPARSED, /* no match, because the body is not a JSON object */
};

static inline bool sns_verdict_may_match(enum sns_verdict verdict)
{
    return verdict <= SNS_UNDECIDED;
}

/* The empty policy matches every message. Binary attributes count as absent. Fails only with ERR_NOMEM. */
enum err sns_filter_apply(const struct sns_filter *filter, struct sns_document *document,
                          enum sns_verdict *out);

/* The test at which a policy has paused. All zero at the start; private to sns_filter_match.c. */
struct sns_progress {
    int64_t steps;
    int32_t key, scalar, test, excluded;
    uint8_t held[SNS_FILTER_TESTS_MAX / 8 + 1]; /* a bit for each earlier key */
};

/* Like sns_filter_apply(), but returns ERR_AGAIN after about `work` units (at least 1), each of which takes some tens of nanoseconds
 * at most. Then call it again with the same policy, message and progress. Pauses do not change the verdict. */
enum err sns_filter_continue(const struct sns_filter *filter, struct sns_document *document,
                             struct sns_progress *progress, int64_t work, enum sns_verdict *out);

/* broker/sqs/messages/message_request.h: what the operations on messages share: rights, finding the queue, errors and batches.
 *
 * An operation first uses the queue that this node knows, which costs no request. If there are signs that this knowledge is out of date,
 * it catches up with the controller and runs once more.
 *
 * OWNER    The call's core.
 */
#pragma once

#include "broker/sqs/route/queue_ops.h"
#include "broker/sqs/sqs_input.h"
#include "broker/sqs/sqs_steps.h"

enum { SQS_VISIBILITY_SECONDS_MAX = 12 * 60 * 60, SQS_MS_PER_SECOND = 1000 };

struct message_request;

struct message_operation {
    /* the size of the operation's struct, which begins with struct message_request */
    size_t state_bytes;
    bool consumes; /* needs Read on the topic and the group, instead of Write on the topic */
    const char
        *entry_name; /* of a batch operation, such as "SendMessageBatchRequestEntry"; else NULL */
    /* `queue` is valid only until run() returns. */
    void (*run)(struct message_request *r, const struct sqs_queue_record *queue);
    void (*end)(struct message_request *r); /* ends the queue operation, if one was started */
};

struct message_request {
    struct sqs_call *call;
    const struct message_operation *operation;
    bool has_caught_up;
};

/* Allocates the operation's state, checks the caller's rights, finds the queue, and calls run(). */
void message_request_start(struct sqs_call *call, const struct message_operation *operation);
/* Ends the queue operation, catches up, and calls run() again. Returns false, and does nothing, if the request has caught up before. */
bool message_request_retry(struct message_request *r);
/* Describes an error of broker/sqs/route/queue_ops.h. */
struct sqs_failure message_request_failure(const struct message_request *r, enum kafka_error error);

/* Reads the entries of a batch and checks their number and ids. Without a batch, the request itself is the only entry. */
bool message_request_entries(const struct message_request *r, const struct json_node **entries,
                             int32_t *count);
/* Ends the call with the results of its entries. write_success() may be NULL. If all entries of a batch failed for one reason that is
 * not about the entries, such as a missing leader, the call fails instead, so that SDKs retry it. */
void message_request_respond(struct message_request *r, const struct json_node *entries,
                             const struct sqs_failure *failures, int32_t count,
                             void (*write_success)(struct message_request *r, int32_t entry));

/* Returns a failure unless `value` is in the range. */
struct sqs_failure message_check_range(struct arena *a, const char *parameter, int64_t value,
                                       int64_t min, int64_t max);
/* Returns a failure unless `value` is null or passes sqs_is_token(). */
struct sqs_failure message_check_token(struct arena *a, const char *parameter, struct bytes value);

/* broker/sqs/sqs_call.h: one request of the SQS or SNS API, from an identified client to its response.
 *
 * An operation is a function `void serve(struct sqs_call *call)` in the table of sqs_operations.c. It ends the call exactly once, at
 * once or later, with sqs_respond() or sqs_fail(). An operation that waits sets `cancel`.
 *
 *     if (!sqs_input_string(call, call->input, "QueueName", &name)) { return; }    // has failed the call
 *     sqs_output_string(call, "QueueUrl", url);                                    // sqs_json.h
 *     sqs_respond(call);
 *
 * MEMORY   The call and its arena stay valid until the operation returns to the event loop after ending the call.
 * OWNER    The core of the client's connection.
 */
#pragma once

#include "base/arena.h"
#include "base/uuid.h"
#include "broker/core/caller.h"
#include "broker/core/core.h"
#include "protocol/acl.h"
#include "protocol/sqs_record.h"

struct json_node;

enum {
    SQS_BATCH_ENTRIES_MAX = 10,
    SQS_BATCH_ID_BYTES_MAX = 80,
    /* A message of 1 MiB grows sixfold if every character is escaped. */
    SQS_REQUEST_BYTES_MAX = 7 << 20,
    SQS_RESPONSE_BYTES_MAX = 128 << 20,
};

/* Amazon's errors. sqs_call.c has their codes and HTTP statuses, which differ between SQS and SNS. */
enum sqs_error {
    SQS_OK,
    /* Both services. */
    SQS_ACCESS_DENIED, /* SNS: AuthorizationError */
    SQS_INCOMPLETE_SIGNATURE,
    SQS_INTERNAL_ERROR,
    SQS_INVALID_ACTION,
    SQS_INVALID_CLIENT_TOKEN_ID,
    SQS_INVALID_PARAMETER_VALUE, /* SNS: ParameterValueInvalid */
    SQS_MALFORMED_INPUT,
    SQS_MISSING_AUTHENTICATION_TOKEN,
    SQS_MISSING_PARAMETER,
    SQS_REQUEST_TOO_LARGE,
    SQS_RESOURCE_NOT_FOUND,
    SQS_SIGNATURE_DOES_NOT_MATCH,
    SQS_THROTTLED,   /* SDKs retry this */
    SQS_UNAVAILABLE, /* and this; the request may have taken effect */
    SQS_UNSUPPORTED_OPERATION,
    SQS_BATCH_ENTRY_IDS_NOT_DISTINCT,
    SQS_BATCH_REQUEST_TOO_LONG,
    SQS_EMPTY_BATCH_REQUEST,
    SQS_INVALID_BATCH_ENTRY_ID,
    SQS_TOO_MANY_ENTRIES_IN_BATCH_REQUEST,
    /* SQS. */
    SQS_INVALID_ADDRESS,
    SQS_INVALID_ATTRIBUTE_NAME,
    SQS_INVALID_ATTRIBUTE_VALUE,
    SQS_INVALID_MESSAGE_CONTENTS,
    SQS_MESSAGE_NOT_INFLIGHT,
    SQS_OVER_LIMIT,
    SQS_PURGE_QUEUE_IN_PROGRESS,
    SQS_QUEUE_DELETED_RECENTLY,
    SQS_QUEUE_DOES_NOT_EXIST,
    SQS_QUEUE_NAME_EXISTS,
    SQS_RECEIPT_HANDLE_IS_INVALID,
    /* SNS. */
    SNS_FILTER_POLICY_LIMIT_EXCEEDED,
    SNS_INVALID_PARAMETER,
    SNS_NOT_FOUND,
    SNS_SUBSCRIPTION_LIMIT_EXCEEDED,
    SNS_TAG_LIMIT_EXCEEDED,
    SNS_TOPIC_LIMIT_EXCEEDED,
    SNS_VALIDATION_ERROR,
    SQS_ERROR_COUNT,
};

enum sqs_protocol {
    SQS_PROTOCOL_JSON,  /* SQS */
    SQS_PROTOCOL_QUERY, /* SNS: a form, and a response in XML */
};

/* An error that has not been sent yet, or that concerns one entry of a batch. */
struct sqs_failure {
    enum sqs_error error;
    struct bytes message;
};

struct sqs_call {
    struct core *core;
    struct arena *arena;
    enum sqs_protocol protocol;
    struct caller caller;  /* classified, so caller_allowed() takes it */
    struct bytes sender;   /* the user's name, for SenderId; the account id if anonymous */
    struct bytes key_id;   /* of the access key that signed the request; null if none was checked */
    struct bytes service;  /* that the signature names; null if none was checked */
    struct bytes region;   /* of the signature, or else weir.sqs.region */
    struct bytes account;  /* weir.sqs.account.id */
    struct bytes base_url; /* such as http://host:9324, without a final slash */
    struct bytes trace;    /* the header X-Amzn-Trace-Id, or null */
    struct bytes action;   /* the operation's name; for SNS, whoever reads the form sets it */
    struct bytes body;     /* JSON text, or the form, which a GET has in its query */
    const struct json_node *input; /* JSON: the parsed body, an object */
    char request_id[SQS_UUID_TEXT_BYTES + 1];
    bool is_over_limit; /* other clients cannot connect until this call ends */

    /* The response's body. JSON operations use sqs_json.h; SNS appends XML. Set `out_failed` if an append fails. */
    struct buf out;
    bool out_failed;

    /* Set by an operation that waits. Called once when the request is released, whether or not the call has ended: the client may
     * have gone, or the node stops. It must cancel what is pending and free what is not in the arena. */
    void (*cancel)(struct sqs_call *call);
    void *state;

    /* Set by the transport. respond() sends `out`. forget_request() frees the request's bytes. */
    void (*respond)(struct sqs_call *call, enum sqs_error error);
    void (*forget_request)(struct sqs_call *call);

    struct arena input_arena; /* private */
};

/* For the transport. Call sqs_call_init() when `core`, `arena` and `protocol` are set. sqs_call_deinit() calls cancel(). */
void sqs_call_init(struct sqs_call *call);
void sqs_call_deinit(struct sqs_call *call);
/* Before a long wait: frees `trace`, `body` and `input`, and every string that was read from them. */
void sqs_call_forget_request(struct sqs_call *call);

/* Ends the call with status 200 and call->out. For JSON it closes the outermost object. */
void sqs_respond(struct sqs_call *call);
/* Ends the call with an error in its protocol's format, and discards call->out. Returns false. The message may quote any bytes. */
bool sqs_fail(struct sqs_call *call, enum sqs_error error, const char *format, ...)
    PRINTF_LIKE(3, 4);
bool sqs_fail_with(struct sqs_call *call, struct sqs_failure failure);
/* Formats a failure into the arena. */
struct sqs_failure sqs_failure(struct arena *a, enum sqs_error error, const char *format, ...)
    PRINTF_LIKE(3, 4);
#define SQS_NO_FAILURE ((struct sqs_failure){SQS_OK, {NULL, 0}})

/* Returns true if the caller may do this. Otherwise audits the denial and fails the call with SQS_ACCESS_DENIED. */
bool sqs_authorize(struct sqs_call *call, enum acl_operation operation, enum acl_resource type,
                   struct bytes name);

/* Returns true unless the request was signed for another service. Then it fails the call. */
static inline bool sqs_check_service(struct sqs_call *call, const char *service)
{
    return call->service.at == NULL || bytes_equal(call->service, bytes_of(service)) ||
           sqs_fail(call, SQS_SIGNATURE_DOES_NOT_MATCH,
                    "The request is signed for the service '%.*s'. Sign it for '%s'.",
                    BYTES_ARG(call->service), service);
}

/* The error's code in the query protocol, which is also the Code of a failed batch entry. */
const char *sqs_error_code(enum sqs_protocol protocol, enum sqs_error error);
int sqs_error_status(enum sqs_protocol protocol, enum sqs_error error);
/* The error's __type in the JSON protocol. */
const char *sqs_error_type(enum sqs_error error);
bool sqs_error_is_senders(enum sqs_error error);

struct uuid sqs_uuid_random(struct core *c);
/* Returns the length of the first character if XML allows it, or else 0. `text` must not be empty. */
size_t sqs_xml_character(struct bytes text);
/* Appends text with XML's escapes. Bytes that XML cannot carry become U+FFFD. Fails only as buf_add() does. */
enum err sqs_xml_add_text(struct buf *out, struct bytes text);

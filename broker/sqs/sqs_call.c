/* broker/sqs/sqs_call.c: ends calls, and has the table of Amazon's errors.
 *
 * ERRORS   An error of SQS has two names. Some SDKs choose the exception by the body's __type, and others by the older code of the
 *          query protocol, which the transport sends in a header.
 */
#include "broker/sqs/sqs_call.h"

#include "base/json/json_text.h"
#include "base/text.h"
#include "broker/calls/broker_call.h"
#include "broker/security/audit.h"
#include "broker/security/authorizer.h"

#include <stdarg.h>
#include <stdio.h>

#define MODELED(name) "com.amazonaws.sqs#" name
#define COMMON(name)  "com.amazon.coral.service#" name
#define OLD(name)     "AWS.SimpleQueueService." name

enum { MESSAGE_BYTES_MAX = 2048, FIRST_SERVER_STATUS = 500 };

static const struct {
    const char *type, *code;
    int status;
    const char *sns_code; /* NULL: the same code and status */
    int sns_status;
} errors[SQS_ERROR_COUNT] = {
    [SQS_OK] = {"", "", 200, NULL, 0},
    [SQS_ACCESS_DENIED] = {COMMON("AccessDeniedException"), "AccessDenied", 403,
                           "AuthorizationError", 403},
    [SQS_INCOMPLETE_SIGNATURE] = {COMMON("IncompleteSignatureException"), "IncompleteSignature",
                                  400, NULL, 0},
    [SQS_INTERNAL_ERROR] = {COMMON("InternalFailure"), "InternalError", 500, NULL, 0},
    [SQS_INVALID_ACTION] = {COMMON("UnknownOperationException"), "InvalidAction", 400, NULL, 0},
    [SQS_INVALID_CLIENT_TOKEN_ID] = {COMMON("UnrecognizedClientException"), "InvalidClientTokenId",
                                     403, NULL, 0},
    [SQS_INVALID_PARAMETER_VALUE] = {COMMON("InvalidParameterValueException"),
                                     "InvalidParameterValue", 400, "ParameterValueInvalid", 400},
    [SQS_MALFORMED_INPUT] = {COMMON("SerializationException"), "MalformedInput", 400, NULL, 0},
    [SQS_MISSING_AUTHENTICATION_TOKEN] = {COMMON("MissingAuthenticationTokenException"),
                                          "MissingAuthenticationToken", 403, NULL, 0},
    [SQS_MISSING_PARAMETER] = {COMMON("MissingRequiredParameterException"), "MissingParameter", 400,
                               NULL, 0},
    [SQS_REQUEST_TOO_LARGE] = {COMMON("RequestEntityTooLargeException"), "RequestEntityTooLarge",
                               413, NULL, 0},
    [SQS_RESOURCE_NOT_FOUND] = {MODELED("ResourceNotFoundException"), "ResourceNotFoundException",
                                404, "ResourceNotFound", 404},
    [SQS_SIGNATURE_DOES_NOT_MATCH] = {COMMON("InvalidSignatureException"), "SignatureDoesNotMatch",
                                      403, NULL, 0},
    [SQS_THROTTLED] = {MODELED("RequestThrottled"), "RequestThrottled", 403, "Throttling", 400},
    [SQS_UNAVAILABLE] = {COMMON("ServiceUnavailableException"), "ServiceUnavailable", 503, NULL, 0},
    [SQS_UNSUPPORTED_OPERATION] = {MODELED("UnsupportedOperation"), OLD("UnsupportedOperation"),
                                   400, "UnsupportedOperation", 400},
    [SQS_BATCH_ENTRY_IDS_NOT_DISTINCT] = {MODELED("BatchEntryIdsNotDistinct"),
                                          OLD("BatchEntryIdsNotDistinct"), 400,
                                          "BatchEntryIdsNotDistinct", 400},
    [SQS_BATCH_REQUEST_TOO_LONG] = {MODELED("BatchRequestTooLong"), OLD("BatchRequestTooLong"), 400,
                                    "BatchRequestTooLong", 400},
    [SQS_EMPTY_BATCH_REQUEST] = {MODELED("EmptyBatchRequest"), OLD("EmptyBatchRequest"), 400,
                                 "EmptyBatchRequest", 400},
    [SQS_INVALID_BATCH_ENTRY_ID] = {MODELED("InvalidBatchEntryId"), OLD("InvalidBatchEntryId"), 400,
                                    "InvalidBatchEntryId", 400},
    [SQS_TOO_MANY_ENTRIES_IN_BATCH_REQUEST] = {MODELED("TooManyEntriesInBatchRequest"),
                                               OLD("TooManyEntriesInBatchRequest"), 400,
                                               "TooManyEntriesInBatchRequest", 400},
    [SQS_INVALID_ADDRESS] = {MODELED("InvalidAddress"), "InvalidAddress", 404, NULL, 0},
    [SQS_INVALID_ATTRIBUTE_NAME] = {MODELED("InvalidAttributeName"), "InvalidAttributeName", 400,
                                    NULL, 0},
    [SQS_INVALID_ATTRIBUTE_VALUE] = {MODELED("InvalidAttributeValue"), "InvalidAttributeValue", 400,
                                     NULL, 0},
    [SQS_INVALID_MESSAGE_CONTENTS] = {MODELED("InvalidMessageContents"), "InvalidMessageContents",
                                      400, NULL, 0},
    [SQS_MESSAGE_NOT_INFLIGHT] = {MODELED("MessageNotInflight"), OLD("MessageNotInflight"), 400,
                                  NULL, 0},
    [SQS_OVER_LIMIT] = {MODELED("OverLimit"), "OverLimit", 403, NULL, 0},
    [SQS_PURGE_QUEUE_IN_PROGRESS] = {MODELED("PurgeQueueInProgress"), OLD("PurgeQueueInProgress"),
                                     403, NULL, 0},
    [SQS_QUEUE_DELETED_RECENTLY] = {MODELED("QueueDeletedRecently"), OLD("QueueDeletedRecently"),
                                    400, NULL, 0},
    [SQS_QUEUE_DOES_NOT_EXIST] = {MODELED("QueueDoesNotExist"), OLD("NonExistentQueue"), 400, NULL,
                                  0},
    [SQS_QUEUE_NAME_EXISTS] = {MODELED("QueueNameExists"), "QueueAlreadyExists", 400, NULL, 0},
    [SQS_RECEIPT_HANDLE_IS_INVALID] = {MODELED("ReceiptHandleIsInvalid"), "ReceiptHandleIsInvalid",
                                       404, NULL, 0},
    [SNS_FILTER_POLICY_LIMIT_EXCEEDED] = {"", "FilterPolicyLimitExceeded", 403, NULL, 0},
    [SNS_INVALID_PARAMETER] = {"", "InvalidParameter", 400, NULL, 0},
    [SNS_NOT_FOUND] = {"", "NotFound", 404, NULL, 0},
    [SNS_SUBSCRIPTION_LIMIT_EXCEEDED] = {"", "SubscriptionLimitExceeded", 403, NULL, 0},
    [SNS_TAG_LIMIT_EXCEEDED] = {"", "TagLimitExceeded", 400, NULL, 0},
    [SNS_TOPIC_LIMIT_EXCEEDED] = {"", "TopicLimitExceeded", 403, NULL, 0},
    [SNS_VALIDATION_ERROR] = {"", "ValidationError", 400, NULL, 0},
};

static bool has_sns_form(enum sqs_protocol protocol, enum sqs_error error)
{
    return protocol == SQS_PROTOCOL_QUERY && errors[error].sns_code != NULL;
}

const char *sqs_error_code(enum sqs_protocol protocol, enum sqs_error error)
{
    return has_sns_form(protocol, error) ? errors[error].sns_code : errors[error].code;
}

int sqs_error_status(enum sqs_protocol protocol, enum sqs_error error)
{
    return has_sns_form(protocol, error) ? errors[error].sns_status : errors[error].status;
}

const char *sqs_error_type(enum sqs_error error)
{
    return errors[error].type;
}

bool sqs_error_is_senders(enum sqs_error error)
{
    return errors[error].status < FIRST_SERVER_STATUS;
}

/* ---- text ---- */

struct uuid sqs_uuid_random(struct core *c)
{
    uint64_t high = env_random(c->env);

    return uuid_random(high, env_random(c->env));
}

size_t sqs_xml_character(struct bytes text)
{
    uint8_t c = text.at[0];

    if (c <= INT8_MAX) {
        return c >= ' ' || c == '\t' || c == '\n' || c == '\r';
    }
    size_t len = text_character(text);
    bool is_fffe_or_ffff = len == 3 && c == 0xef && text.at[1] == 0xbf && text.at[2] >= 0xbe;
    return is_fffe_or_ffff ? 0 : len;
}

static const char *xml_escape(uint8_t c)
{
    switch (c) {
    case '&':
        return "&amp;";
    case '<':
        return "&lt;";
    case '>':
        return "&gt;";
    case '"':
        return "&quot;";
    case '\r':
        return "&#xD;";
    default:
        return NULL;
    }
}

enum err sqs_xml_add_text(struct buf *out, struct bytes text)
{
    while (text.len > 0) {
        size_t len = sqs_xml_character(text);
        const char *escape = len == 0 ? "\xef\xbf\xbd" : xml_escape(text.at[0]);

        TRY(buf_add(out, escape != NULL ? bytes_of(escape) : (struct bytes){text.at, len}));
        text = bytes_slice(text, MAX(len, (size_t)1), text.len);
    }
    return OK;
}

/* ---- calls ---- */

void sqs_call_init(struct sqs_call *call)
{
    buf_init(&call->out, SQS_RESPONSE_BYTES_MAX);
    sqs_uuid_text(sqs_uuid_random(call->core), call->request_id);
}

void sqs_call_deinit(struct sqs_call *call)
{
    if (call->cancel != NULL) {
        call->cancel(call);
    }
    buf_deinit(&call->out);
    arena_deinit(&call->input_arena);
}

void sqs_call_forget_request(struct sqs_call *call)
{
    call->trace = call->body = BYTES_NULL;
    call->input = NULL;
    arena_deinit(&call->input_arena);
    call->forget_request(call);
}

void sqs_respond(struct sqs_call *call)
{
    if (call->protocol == SQS_PROTOCOL_JSON &&
        buf_add(&call->out, call->out.len == 0 ? BYTES("{}") : BYTES("}")) != OK) {
        call->out_failed = true;
    }
    if (call->out_failed || call->arena->exhausted) {
        sqs_fail(call, SQS_UNAVAILABLE, "The broker has no memory for the response.");
    } else {
        call->respond(call, SQS_OK);
    }
}

static enum err add_json_error(struct sqs_call *call, struct sqs_failure f)
{
    TRY(buf_add_format(&call->out, "{\"__type\":\"%s\",\"message\":", errors[f.error].type));
    TRY(json_text_add_string(&call->out, f.message));
    return buf_add_u8(&call->out, '}');
}

static enum err add_xml_error(struct sqs_call *call, struct sqs_failure f)
{
    TRY(buf_add_format(&call->out,
                       "<ErrorResponse xmlns=\"http://sns.amazonaws.com/doc/2010-03-31/\">"
                       "<Error><Type>%s</Type><Code>%s</Code><Message>",
                       sqs_error_is_senders(f.error) ? "Sender" : "Receiver",
                       sqs_error_code(call->protocol, f.error)));
    TRY(sqs_xml_add_text(&call->out, f.message));
    return buf_add_format(&call->out, "</Message></Error><RequestId>%s</RequestId></ErrorResponse>",
                          call->request_id);
}

bool sqs_fail_with(struct sqs_call *call, struct sqs_failure failure)
{
    ASSERT(failure.error != SQS_OK);
    buf_reset(&call->out);
    if ((call->protocol == SQS_PROTOCOL_JSON ? add_json_error : add_xml_error)(call, failure) !=
        OK) {
        buf_reset(&call->out); /* the status still reports the error */
    }
    call->respond(call, failure.error);
    return false;
}

bool sqs_fail(struct sqs_call *call, enum sqs_error error, const char *format, ...)
{
    char text[MESSAGE_BYTES_MAX];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    return sqs_fail_with(call, (struct sqs_failure){error, bytes_of(text)});
}

struct sqs_failure sqs_failure(struct arena *a, enum sqs_error error, const char *format, ...)
{
    char text[MESSAGE_BYTES_MAX];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    return (struct sqs_failure){error, arena_copy(a, bytes_of(text))};
}

bool sqs_authorize(struct sqs_call *call, enum acl_operation operation, enum acl_resource type,
                   struct bytes name)
{
    const struct caller *caller = &call->caller;

    if (caller_allowed(caller, call->core->image, operation, type, name)) {
        return true;
    }
    const char *right = acl_operation_name((int)operation), *kind = acl_resource_name((int)type);
    audit_record(call->core, &(struct audit_event){.kind = AUDIT_DENIED,
                                                   .principal = caller_principal(caller),
                                                   .listener = caller->listener,
                                                   .peer = &caller->peer,
                                                   .client_id = BROKER_CALL_CLIENT_ID,
                                                   .api = call->action,
                                                   .operation = bytes_of(right),
                                                   .resource_type = bytes_of(kind),
                                                   .resource = name});
    return sqs_fail(call, SQS_ACCESS_DENIED,
                    "%.*s is not authorized to perform %.*s: it needs %s on the %s %.*s.",
                    BYTES_ARG(caller_principal(caller)), BYTES_ARG(call->action), right, kind,
                    BYTES_ARG(name));
}

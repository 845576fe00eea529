/* broker/sqs/sqs_message.h: a message of SQS or SNS, Amazon's rules for it, and its form as a record.
 *
 *     value                     the body
 *     key                       MessageGroupId
 *     NAME                      the value of the attribute NAME
 *     sqs-attribute.NAME        the same, if NAME begins with weir-, sqs- or __dlq
 *     sqs-type.NAME             the attribute's DataType, unless that is String
 *     sqs-id                    MessageId
 *     sqs-sender, sqs-trace     SenderId, AWSTraceHeader
 *     sqs-deduplication-id      MessageDeduplicationId
 *     sqs-sent-ms               SentTimestamp, if it is not the record's timestamp
 *     weir-id, weir-delay-ms    see protocol/queue_headers.h
 *
 * Every record is a valid message. A value that is not text is delivered in base64, and a null value as an empty body; the attribute
 * SQS_ENCODING_ATTRIBUTE then says "base64" or "null". A key that is not text is also in base64. A header that is not text is a Binary
 * attribute. Headers that are empty or whose name no attribute can have are left out, and of equal names the last counts.
 *
 * Any thread; no state.
 */
#pragma once

#include "broker/sqs/sqs_call.h"
#include "protocol/batch_builder.h"

#define SQS_HEADER_PREFIX           "sqs-"
#define SQS_HEADER_TRACE            "sqs-trace"
#define SQS_HEADER_DEDUPLICATION_ID "sqs-deduplication-id"
#define SQS_ENCODING_ATTRIBUTE      "weir.encoding"

enum {
    SQS_MESSAGE_BYTES_MAX = 1 << 20,
    SQS_ATTRIBUTES_MAX = 10,            /* per message that a client sends */
    SQS_RECORD_ATTRIBUTES_MAX = 100,    /* per stored record; further headers are ignored */
    SQS_ATTRIBUTE_NAME_BYTES_MAX = 256, /* also limits an attribute's type */
    SQS_TOKEN_BYTES_MAX = 128,          /* the longest group, deduplication or attempt id */
    SQS_TRACE_BYTES_MAX = 4096,
    /* A batch with one message is at most this much larger than sqs_message_bytes(). */
    SQS_RECORD_OVERHEAD_BYTES = 16 << 10,
    SQS_MD5_TEXT_BYTES = 32,
};

struct sqs_attribute {
    struct bytes name;
    struct bytes type;  /* String, Number or Binary, and optionally a dot and a label */
    struct bytes value; /* for Binary, the bytes themselves */
};

/* All fields are borrowed. Those that do not apply are null or 0. */
struct sqs_message {
    struct uuid id;
    struct bytes body;
    const struct sqs_attribute *attributes; /* sorted by name */
    int32_t attribute_count;
    struct bytes group_id, deduplication_id, sender, trace;
    int64_t sent_ms;

    /* Used only by sqs_message_to_record(). */
    int64_t delay_ms;
    bool deduplicates;       /* write weir-id: the queue is FIFO */
    bool deduplicates_group; /* the queue's DeduplicationScope is messageGroup */

    /* Set only by sqs_message_from_record(): the topic that a dead letter came from. */
    struct bytes dead_letter_source;
};

/* Fills `out` with views of `m` and of the arena. The record's timestamp is `now_ms`. Fails only with ERR_NOMEM. */
enum err sqs_message_to_record(struct arena *a, const struct sqs_message *m, int64_t now_ms,
                               struct batch_builder_record *out);

/* Fills `out` with views of the record and of the arena. Fails only with ERR_NOMEM. */
enum err sqs_message_from_record(struct arena *a, const struct record *r,
                                 const struct sqs_record_place *place, struct sqs_message *out);

/* The size that Amazon's limits apply to: the body, and the names, types and values of the attributes. */
size_t sqs_message_bytes(const struct sqs_message *m);
/* Returns the length of the first character in bytes if XML allows it, or else 0. `text` must not be empty. */
size_t sqs_xml_character(struct bytes text);
size_t sqs_character_count(struct bytes utf8);
/* True for one or more letters, digits, hyphens and underscores, and optionally dots. */
bool sqs_has_name_characters(struct bytes text, bool allows_dots);
/* True for UTF-8 with only the characters that XML allows. */
bool sqs_is_text(struct bytes text);
/* True for 1 to SQS_TOKEN_BYTES_MAX letters, digits and punctuation characters. */
bool sqs_is_token(struct bytes text);
/* True for 1 to SQS_BATCH_ID_BYTES_MAX letters, digits, hyphens and underscores. */
bool sqs_is_batch_id(struct bytes text);
bool sqs_attribute_is_binary(const struct sqs_attribute *attribute);
/* Checks the name, the type and the value by SQS's rules. */
struct sqs_failure sqs_attribute_check(struct arena *a, const struct sqs_attribute *attribute);
void sqs_attributes_sort(struct sqs_attribute *attributes, int32_t count);

/* Amazon's checksums, in hexadecimal with a final NUL. They fail as crypto_md5() does. The attributes must be sorted. */
enum err sqs_md5_of_body(struct bytes body, char out[SQS_MD5_TEXT_BYTES + 1]);
enum err sqs_md5_of_attributes(struct arena *a, const struct sqs_attribute *attributes,
                               int32_t count, char out[SQS_MD5_TEXT_BYTES + 1]);
/* The deduplication id of ContentBasedDeduplication: the body's SHA-256. Fails only with ERR_NOMEM. */
enum err sqs_content_id(struct arena *a, struct bytes body, struct bytes *out);
/* SequenceNumber: 20 digits that grow with the offset. */
struct bytes sqs_sequence_number(struct arena *a, int64_t offset);

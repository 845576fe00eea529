/* broker/sqs/forward/forward_record.c: builds notifications, and the headers of forwarded records.
 *
 * For a FIFO queue, `weir-id` names the record in its source, not the MessageDeduplicationId. The queue then drops a record
 * that is forwarded twice after a failover, but never a different message that a delay has brought into the same five minutes.
 */
#include "broker/sqs/forward/forward_record.h"

#include "base/base64.h"
#include "base/json/json_text.h"
#include "base/text.h"
#include "protocol/queue_headers.h"

#include <time.h>

#define LETTER_PREFIX BYTES("__dlq.")
#define LETTER_ORIGIN BYTES("__dlq.errors.topic")

enum { QUEUE_HEADERS_MAX = 2, NOTIFICATION_BYTES_MAX = 16 << 20, MS_PER_S = 1000 };

#define LAST_MS INT64_C(253402300799999) /* the end of the year 9999 */

static enum err checked(const struct arena *arena)
{
    return arena->exhausted ? fail(ERR_NOMEM, "out of memory for a forwarded message") : OK;
}

static struct bytes last_header(const struct record *r, struct bytes key)
{
    struct bytes rest = r->headers, value = BYTES_NULL;

    for (struct record_header h; record_header_next(&rest, &h);) {
        value = bytes_equal(h.key, key) ? h.value : value;
    }
    return value;
}

struct bytes forward_id_prefix(struct arena *arena, struct uuid forwarding_id, int32_t partition)
{
    char id[UUID_TEXT_BYTES + 1];

    uuid_text(forwarding_id, id);
    return arena_format(arena, "%s.%" PRId32 ".", id, partition);
}

static bool shares_ids(const struct forwarding_record *r)
{
    return r->kind == FORWARDING_MOVE_TASK &&
           name_values_get(NAME_VALUES(r->attributes), MOVE_SINCE).len > 0;
}

struct uuid forward_id_of(const struct forwarding_record *forwarding)
{
    return shares_ids(forwarding) ? forwarding->source_topic_id : forwarding->id;
}

/* Between two tasks, a forced recovery may give an offset to another message, and a reset of the group may ask for a repeat. */
int64_t forward_id_number(const struct forward_source *source)
{
    if (!shares_ids(source->forwarding)) {
        return source->place.offset;
    }
    const int64_t parts[] = {source->place.offset, source->place.timestamp_ms, source->state_epoch};

    return (int64_t)(bytes_hash((struct bytes){(const uint8_t *)parts, sizeof(parts)}, 0) >> 1);
}

/* `headers` has room for QUEUE_HEADERS_MAX more. */
static void add_queue_headers(struct arena *arena, const struct forward_source *source,
                              const struct sqs_queue_record *queue, struct record_header *headers,
                              int32_t *count)
{
    if (queue->fifo) {
        const struct bytes prefix =
            forward_id_prefix(arena, forward_id_of(source->forwarding), source->place.partition);

        headers[(*count)++] = (struct record_header){
            BYTES(QUEUE_HEADER_ID),
            arena_format(arena, "%.*s%" PRId64, BYTES_ARG(prefix), forward_id_number(source))};
    }
    if (queue->delay_seconds > 0) {
        headers[(*count)++] = (struct record_header){
            BYTES(QUEUE_HEADER_DELAY),
            arena_format(arena, "%" PRId64, (int64_t)queue->delay_seconds * MS_PER_S)};
    }
}

/* ---- subscriptions ---- */

enum err forward_read_message(struct arena *arena, const struct forward_source *source,
                              struct sqs_message *out)
{
    struct record record = source->record;
    bool keeps_value = source->is_raw || (record.value.at != NULL && text_is_utf8(record.value));

    record.value = keeps_value ? BYTES("") : record.value;
    TRY(sqs_message_from_record(arena, &record, &source->place, out));
    out->body = keeps_value ? source->record.value : out->body;
    return OK;
}

static struct bytes timestamp_text(struct arena *arena, int64_t ms)
{
    time_t seconds = (time_t)(MIN(ms, LAST_MS) / MS_PER_S);
    struct tm t = {0};

    (void)gmtime_r(&seconds, &t);
    return arena_format(arena, "%04d-%02d-%02dT%02d:%02d:%02d.%03dZ", t.tm_year + 1900,
                        t.tm_mon + 1, t.tm_mday, t.tm_hour, t.tm_min, t.tm_sec,
                        (int)(ms % MS_PER_S));
}

/* Adds nothing if the value is null. */
static enum err add_member(struct buf *out, const char *name, struct bytes value)
{
    if (value.at == NULL) {
        return OK;
    }
    TRY(buf_add_format(out, ",\n  \"%s\" : ", name));
    return json_text_add_string(out, value);
}

static enum err add_attributes(struct arena *arena, struct buf *out, const struct sqs_message *m)
{
    for (int32_t i = 0; i < m->attribute_count; i++) {
        const struct sqs_attribute *a = &m->attributes[i];

        TRY(buf_add(out,
                    i == 0 ? BYTES(",\n  \"MessageAttributes\" : {\n    ") : BYTES(",\n    ")));
        TRY(json_text_add_string(out, a->name));
        TRY(buf_add(out, BYTES(" : {\"Type\":")));
        TRY(json_text_add_string(out, a->type));
        TRY(buf_add(out, BYTES(",\"Value\":")));
        TRY(json_text_add_string(out, sqs_attribute_is_binary(a) ? base64_encode(arena, a->value)
                                                                 : a->value));
        TRY(buf_add_u8(out, '}'));
    }
    return m->attribute_count > 0 ? buf_add(out, BYTES("\n  }")) : OK;
}

/* Notifications are not signed, so the signature is empty. Some parsers require all three members, and a URL in the last one. */
static enum err add_signature(struct arena *arena, struct buf *out, struct bytes base_url)
{
    TRY(add_member(out, "SignatureVersion", BYTES("1")));
    TRY(add_member(out, "Signature", BYTES("")));
    return add_member(out, "SigningCertURL",
                      arena_format(arena, "%.*s/unsigned.pem", BYTES_ARG(base_url)));
}

static enum err add_notification(struct arena *arena, struct buf *out,
                                 const struct forward_source *source, const struct sqs_message *m)
{
    const struct name_values attributes = NAME_VALUES(source->forwarding->attributes);
    struct bytes topic_arn = name_values_get(attributes, SUBSCRIPTION_TOPIC_ARN);
    struct bytes base_url = name_values_get(attributes, SUBSCRIPTION_BASE_URL);
    bool is_fifo = m->deduplication_id.len > 0;
    char id[SQS_UUID_TEXT_BYTES + 1];

    sqs_uuid_text(m->id, id);
    TRY(buf_add(out, BYTES("{\n  \"Type\" : \"Notification\"")));
    TRY(add_member(out, "MessageId", bytes_of(id)));
    TRY(add_member(out, "SequenceNumber",
                   is_fifo ? sqs_sequence_number(arena, source->place.offset) : BYTES_NULL));
    TRY(add_member(out, "TopicArn", topic_arn));
    TRY(add_member(out, "Subject", last_header(&source->record, BYTES(SNS_HEADER_SUBJECT))));
    TRY(add_member(out, "Message", m->body));
    TRY(add_member(out, "Timestamp", timestamp_text(arena, m->sent_ms)));
    TRY(is_fifo ? OK : add_signature(arena, out, base_url));
    sqs_uuid_text(source->forwarding->id, id);
    TRY(add_member(out, "UnsubscribeURL",
                   arena_format(arena, "%.*s/?Action=Unsubscribe&SubscriptionArn=%.*s:%s",
                                BYTES_ARG(base_url), BYTES_ARG(topic_arn), id)));
    TRY(add_attributes(arena, out, m));
    return buf_add(out, BYTES("\n}"));
}

enum err forward_wrap_message(struct arena *arena, const struct forward_source *source,
                              struct sqs_message *message)
{
    struct buf text;

    if (source->is_raw) {
        return OK;
    }
    buf_init(&text, NOTIFICATION_BYTES_MAX);
    enum err e = add_notification(arena, &text, source, message);

    message->body = arena_copy(arena, buf_view(&text));
    message->attribute_count = 0;
    buf_deinit(&text);
    if (e == ERR_LIMIT) {
        return fail(e,
                    "the record at offset %" PRId64
                    " is too large for a notification; save it with 'weir consume', and remove it "
                    "with 'weir topic trim'",
                    source->place.offset);
    }
    return e == OK ? checked(arena) : fail(ERR_NOMEM, "out of memory for a notification");
}

enum err forward_message_record(struct arena *arena, const struct forward_source *source,
                                const struct sqs_message *message,
                                const struct sqs_queue_record *queue,
                                struct batch_builder_record *out)
{
    struct sqs_message m = *message;

    m.sender = source->has_checked_sender ? m.sender : BYTES_NULL;
    m.sent_ms = source->now_ms;
    m.deduplication_id = queue->fifo ? m.deduplication_id : BYTES_NULL;
    TRY(sqs_message_to_record(arena, &m, source->now_ms, out));

    struct record_header *headers =
        ARENA_ARRAY(arena, struct record_header, out->header_count + QUEUE_HEADERS_MAX);

    if (headers != NULL) {
        memcpy(headers, out->headers, (size_t)out->header_count * sizeof(*headers));
        add_queue_headers(arena, source, queue, headers, &out->header_count);
        out->headers = headers;
        out->key = source->record.key;
    }
    return checked(arena);
}

/* ---- move tasks ---- */

struct bytes forward_letter_origin(const struct record *letter)
{
    return last_header(letter, LETTER_ORIGIN);
}

/* As at Amazon, a moved message has a new id and time. */
static bool is_kept(struct bytes key)
{
    return bytes_equal(key, BYTES(QUEUE_HEADER_PRIORITY)) ||
           (!bytes_starts_with(key, BYTES(QUEUE_HEADER_PREFIX)) &&
            !bytes_starts_with(key, LETTER_PREFIX) && !bytes_equal(key, BYTES(SQS_HEADER_ID)) &&
            !bytes_equal(key, BYTES(SQS_HEADER_SENT)));
}

enum err forward_letter_record(struct arena *arena, const struct forward_source *source,
                               const struct sqs_queue_record *queue,
                               struct batch_builder_record *out)
{
    const struct record *letter = &source->record;
    struct record_header *headers =
        ARENA_ARRAY(arena, struct record_header, (size_t)letter->header_count + QUEUE_HEADERS_MAX);
    struct bytes rest = letter->headers;

    *out = (struct batch_builder_record){.timestamp_ms = source->now_ms,
                                         .key = letter->key,
                                         .value = letter->value,
                                         .headers = headers};
    if (headers != NULL) {
        for (struct record_header h; record_header_next(&rest, &h);) {
            if (is_kept(h.key) &&
                (source->has_checked_sender || !bytes_equal(h.key, BYTES(SQS_HEADER_SENDER)))) {
                headers[out->header_count++] = h;
            }
        }
        add_queue_headers(arena, source, queue, headers, &out->header_count);
    }
    return checked(arena);
}

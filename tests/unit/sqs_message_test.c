/* tests/unit/sqs_message_test.c: messages as records, Amazon's rules and checksums, and receipt handles. */
#include "broker/sqs/messages/receipt_handle.h"
#include "broker/sqs/sqs_message.h"
#include "protocol/queue_headers.h"
#include "tests/harness/test.h"

#define ATTRIBUTE(name, type, value) \
    ((struct sqs_attribute){BYTES(name), BYTES(type), BYTES(value)})
#define HEADER(key, value) ((struct record_header){BYTES(key), BYTES(value)})

enum { NOW_MS = 1000000 };

static const struct sqs_record_place somewhere = {{{1}}, 2, 3, NOW_MS};

static struct record record_of(struct arena *a, const struct batch_builder_record *r)
{
    struct buf headers;

    buf_init(&headers, 1 << 20);
    CHECK_OK(record_headers_write(&headers, r->headers, r->header_count));
    struct record out = {.key = r->key,
                         .value = r->value,
                         .header_count = r->header_count,
                         .headers = arena_copy(a, buf_view(&headers))};
    buf_deinit(&headers);
    return out;
}

static struct sqs_message message_of(struct arena *a, struct batch_builder_record r)
{
    const struct record record = record_of(a, &r);
    struct sqs_message m;

    CHECK_OK(sqs_message_from_record(a, &record, &somewhere, &m));
    return m;
}

static void check_attributes(const struct sqs_message *m, const struct sqs_attribute *expected,
                             int32_t count)
{
    CHECK_EQ(m->attribute_count, count);
    for (int32_t i = 0; i < count; i++) {
        CHECK_BYTES_EQ(m->attributes[i].name, expected[i].name);
        CHECK_BYTES_EQ(m->attributes[i].type, expected[i].type);
        CHECK_BYTES_EQ(m->attributes[i].value, expected[i].value);
    }
}

TEST(a_message_survives_as_a_record_and_its_attributes_steer_nothing)
{
    const struct sqs_attribute attributes[] = {ATTRIBUTE("__dlq.errors.topic", "String", "other"),
                                               ATTRIBUTE("n", "Number.java.lang.Long", "7"),
                                               ATTRIBUTE("sqs-id", "String", "x"),
                                               ATTRIBUTE("sqs-type.n", "String", "Binary"),
                                               ATTRIBUTE("text", "Binary", "plain"),
                                               ATTRIBUTE("weir-priority", "Number", "9"),
                                               ATTRIBUTE("z", "Binary.gz", "\0\xff")};
    const struct sqs_message sent = {.id = {{9}},
                                     .body = BYTES("body"),
                                     .attributes = attributes,
                                     .attribute_count = COUNT_OF(attributes),
                                     .group_id = BYTES("g"),
                                     .deduplication_id = BYTES("d"),
                                     .sender = BYTES("ann"),
                                     .trace = BYTES("Root=1"),
                                     .sent_ms = 5,
                                     .delay_ms = 2000,
                                     .deduplicates = true,
                                     .deduplicates_group = true};
    struct batch_builder_record written;
    struct queue_headers steering;

    CHECK_OK(sqs_message_to_record(arena, &sent, NOW_MS, &written));
    const struct record record = record_of(arena, &written);
    CHECK_OK(queue_headers_parse(&record, NOW_MS, &steering));
    CHECK(steering.priority == 0 && steering.due_ms == NOW_MS + 2000);
    CHECK_BYTES_EQ(steering.id, BYTES("g d"));

    const struct sqs_message m = message_of(arena, written);
    check_attributes(&m, attributes, COUNT_OF(attributes));
    CHECK(uuid_equal(m.id, sent.id) && m.sent_ms == 5 && m.dead_letter_source.at == NULL);
    CHECK(bytes_equal(m.body, sent.body) && bytes_equal(m.group_id, sent.group_id));
    CHECK(bytes_equal(m.sender, sent.sender) && bytes_equal(m.trace, sent.trace));
    CHECK_BYTES_EQ(m.deduplication_id, BYTES("d"));
}

TEST(any_record_is_a_message)
{
    const struct record_header headers[] = {HEADER("b", "first"),
                                            HEADER("a", "\xff"),
                                            HEADER("sqs-type.a", "String"),
                                            HEADER("b", "last"),
                                            HEADER("sqs-type.b", "Nonsense"),
                                            HEADER("has space", "x"),
                                            HEADER("empty", ""),
                                            {BYTES("null"), BYTES_NULL},
                                            HEADER("sqs-id", "no uuid"),
                                            HEADER("sqs-sent-ms", "soon"),
                                            HEADER("weir-id", "job-1"),
                                            HEADER("__dlq.errors.topic", "jobs")};
    const struct sqs_attribute expected[] = {ATTRIBUTE("a", "Binary", "\xff"),
                                             ATTRIBUTE("b", "String", "last"),
                                             ATTRIBUTE(SQS_ENCODING_ATTRIBUTE, "String", "base64")};
    struct sqs_message m =
        message_of(arena, (struct batch_builder_record){.key = BYTES("\x01"),
                                                        .value = BYTES("\0ab"),
                                                        .headers = headers,
                                                        .header_count = COUNT_OF(headers)});

    check_attributes(&m, expected, COUNT_OF(expected));
    CHECK(bytes_equal(m.body, BYTES("AGFi")) && bytes_equal(m.group_id, BYTES("AQ==")));
    CHECK(bytes_equal(m.deduplication_id, BYTES("job-1")) &&
          bytes_equal(m.dead_letter_source, BYTES("jobs")));
    CHECK_EQ(m.sent_ms, NOW_MS);

    const struct sqs_message tombstone = message_of(arena, (struct batch_builder_record){0});
    check_attributes(&tombstone, &ATTRIBUTE(SQS_ENCODING_ATTRIBUTE, "String", "null"), 1);
    CHECK(tombstone.body.len == 0 && uuid_equal(tombstone.id, m.id));

    CHECK_OK(sqs_message_from_record(arena, &(struct record){.value = BYTES("")},
                                     &(struct sqs_record_place){{{1}}, 3, 2, -1}, &m));
    CHECK(!uuid_equal(tombstone.id, m.id) && m.attribute_count == 0 && m.sent_ms == 0);
}

TEST(a_record_gives_a_bounded_number_of_attributes)
{
    enum { COUNT = 3 * SQS_RECORD_ATTRIBUTES_MAX };
    struct record_header *headers = ARENA_ARRAY(arena, struct record_header, COUNT);

    for (int i = 0; i < COUNT; i++) {
        headers[i] = (struct record_header){arena_format(arena, "h%d", i), BYTES("v")};
    }
    const struct sqs_message m =
        message_of(arena, (struct batch_builder_record){.headers = headers, .header_count = COUNT});
    CHECK_EQ(m.attribute_count, SQS_RECORD_ATTRIBUTES_MAX + 1);
}

TEST(the_largest_headers_fit_the_overhead)
{
    uint8_t *filler = arena_alloc(arena, SQS_TRACE_BYTES_MAX);
    struct sqs_attribute attributes[SQS_ATTRIBUTES_MAX];
    struct batch_builder_record written;

    memset(filler, 'x', SQS_TRACE_BYTES_MAX);
    const struct bytes token = {filler, SQS_TOKEN_BYTES_MAX};
    for (int i = 0; i < SQS_ATTRIBUTES_MAX; i++) {
        attributes[i] = (struct sqs_attribute){arena_format(arena, "sqs-%0252d", i),
                                               BYTES("Number"), BYTES("1")};
    }
    const struct sqs_message m = {.body = token,
                                  .attributes = attributes,
                                  .attribute_count = SQS_ATTRIBUTES_MAX,
                                  .group_id = token,
                                  .deduplication_id = token,
                                  .sender = {filler, 1024},
                                  .trace = {filler, SQS_TRACE_BYTES_MAX},
                                  .delay_ms = 1,
                                  .deduplicates = true,
                                  .deduplicates_group = true};
    CHECK_OK(sqs_message_to_record(arena, &m, NOW_MS, &written));
    const struct record record = record_of(arena, &written);
    CHECK(record_size(&record) + 1024 < sqs_message_bytes(&m) + SQS_RECORD_OVERHEAD_BYTES);
}

TEST(attributes_follow_amazons_rules)
{
    const struct sqs_attribute good[] = {
        ATTRIBUTE("A-b_c.9", "String.any thing", "\t\xf0\x9f\x98\x80"),
        ATTRIBUTE("AWSx", "Number", "-1.5E+10"), ATTRIBUTE("n", "Number.float", ".5"),
        ATTRIBUTE("b", "Binary", "\0")};
    const struct sqs_attribute bad[] = {
        ATTRIBUTE("", "String", "v"),
        ATTRIBUTE("a b", "String", "v"),
        ATTRIBUTE(".a", "String", "v"),
        ATTRIBUTE("a.", "String", "v"),
        ATTRIBUTE("a..b", "String", "v"),
        ATTRIBUTE("aws.a", "String", "v"),
        ATTRIBUTE("Amazon.a", "String", "v"),
        {arena_format(arena, "%0257d", 0), BYTES("String"), BYTES("v")},
        ATTRIBUTE("a", "", "v"),
        ATTRIBUTE("a", "Strings", "v"),
        ATTRIBUTE("a", "String", ""),
        ATTRIBUTE("a", "Number", "1e"),
        ATTRIBUTE("a", "Number", "."),
        ATTRIBUTE("a", "Number", "1 "),
        ATTRIBUTE("a", "String", "\x01"),
        ATTRIBUTE("a", "String", "\xef\xbf\xbe")};

    for (size_t i = 0; i < COUNT_OF(good); i++) {
        CHECK_SAYS(sqs_attribute_check(arena, &good[i]).error == SQS_OK, "good %zu", i);
    }
    for (size_t i = 0; i < COUNT_OF(bad); i++) {
        CHECK_SAYS(sqs_attribute_check(arena, &bad[i]).error == SQS_INVALID_PARAMETER_VALUE,
                   "bad %zu", i);
    }
}

TEST(every_error_has_a_code_and_a_status)
{
    for (enum sqs_error e = SQS_ACCESS_DENIED; e < SQS_ERROR_COUNT; e++) {
        CHECK(sqs_error_type(e) != NULL && sqs_error_code(SQS_PROTOCOL_JSON, e) != NULL);
        CHECK(sqs_error_status(SQS_PROTOCOL_JSON, e) >= 400 &&
              sqs_error_status(SQS_PROTOCOL_QUERY, e) >= 400);
    }
}

TEST(a_damaged_handle_is_refused)
{
    const struct receipt_handle handle = {
        {{7}}, {.partition = 1, .state_epoch = 2, .offset = INT64_MAX, .receive_count = 4}};
    const struct bytes text = receipt_handle_text(arena, &handle);
    struct receipt_handle read;

    CHECK(receipt_handle_parse(arena, text, &read) && uuid_equal(read.queue_id, handle.queue_id));
    CHECK(read.receipt.partition == 1 && read.receipt.state_epoch == 2 &&
          read.receipt.offset == INT64_MAX && read.receipt.receive_count == 4);
    for (size_t i = 0; i < text.len; i++) {
        uint8_t *copy = arena_alloc(arena, text.len);

        memcpy(copy, text.at, text.len);
        copy[i] = copy[i] == 'A' ? 'w' : 'A';
        CHECK(!receipt_handle_parse(arena, (struct bytes){copy, text.len}, &read));
        CHECK(!receipt_handle_parse(arena, bytes_slice(text, 0, i), &read));
    }
}

TEST(a_byte_that_is_not_text_is_found_at_any_position)
{
    uint8_t text[19];

    for (size_t at = 0; at < sizeof(text); at++) {
        for (int c = 0; c <= UINT8_MAX; c++) {
            bool is_text = (c >= ' ' && c <= INT8_MAX) || c == '\t' || c == '\n' || c == '\r';

            memset(text, ' ', sizeof(text));
            text[at] = (uint8_t)c;
            CHECK(sqs_is_text((struct bytes){text, sizeof(text)}) == is_text);
        }
    }
}

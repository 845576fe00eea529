/* tests/fuzz/sqs_message_fuzz.c: records as SQS messages, and receipt handles.
 *
 * PASSES   Every record is a message whose text is valid and whose attributes are sorted. Writing it and reading it again changes
 *          nothing.
 */
#include "broker/sqs/messages/receipt_handle.h"
#include "broker/sqs/sqs_message.h"

enum { HEADERS_MAX = 16, FIELD_BYTES_MAX = 12, MEMORY_BYTES = 16 << 20 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The first byte chooses a known word, or the length of a field that follows. */
static struct bytes take(struct bytes *input)
{
    static const char *const words[] = {"a",
                                        "b",
                                        "sqs-type.a",
                                        "sqs-type.weir-id",
                                        "sqs-attribute.weir-id",
                                        "sqs-attribute.",
                                        "sqs-id",
                                        "sqs-sent-ms",
                                        "sqs-sender",
                                        "weir-id",
                                        "weir.encoding",
                                        "__dlq.errors.topic",
                                        "String",
                                        "Number.x",
                                        "Binary",
                                        "7",
                                        "01234567-89ab-cdef-0123-456789abcdef"};
    size_t choice = input->len == 0 ? 0 : input->at[0] % (COUNT_OF(words) + FIELD_BYTES_MAX);
    size_t len = choice < COUNT_OF(words) ? 0 : choice - COUNT_OF(words);
    struct bytes field = bytes_slice(*input, 1, len);

    *input = bytes_slice(*input, 1 + len, input->len);
    return choice < COUNT_OF(words) ? bytes_of(words[choice]) : field;
}

static struct sqs_message read_back(struct arena *a, const struct batch_builder_record *r)
{
    struct buf headers;
    struct sqs_message m;

    buf_init(&headers, MEMORY_BYTES);
    ASSERT(record_headers_write(&headers, r->headers, r->header_count) == OK);
    const struct record record = {.key = r->key,
                                  .value = r->value,
                                  .header_count = r->header_count,
                                  .headers = arena_copy(a, buf_view(&headers))};
    buf_deinit(&headers);
    ASSERT(sqs_message_from_record(a, &record, &(struct sqs_record_place){.timestamp_ms = 1}, &m) ==
           OK);
    return m;
}

static void play_record(struct arena *a, struct bytes input)
{
    struct record_header headers[HEADERS_MAX];
    struct batch_builder_record r = {.headers = headers};

    r.key = take(&input);
    r.value = take(&input);
    for (; input.len > 0 && r.header_count < HEADERS_MAX; r.header_count++) {
        headers[r.header_count].key = take(&input);
        headers[r.header_count].value = take(&input);
    }
    const struct sqs_message m = read_back(a, &r);
    ASSERT(sqs_message_to_record(a, &m, 1, &r) == OK);
    const struct sqs_message again = read_back(a, &r);

    ASSERT(sqs_is_text(m.body) && sqs_is_text(m.group_id) && sqs_is_text(m.sender));
    ASSERT(uuid_equal(m.id, again.id) && m.sent_ms == again.sent_ms &&
           bytes_equal(m.body, again.body));
    ASSERT(m.attribute_count == again.attribute_count);
    for (int32_t i = 0; i < m.attribute_count; i++) {
        const struct sqs_attribute *x = &m.attributes[i], *y = &again.attributes[i];

        ASSERT(i == 0 || bytes_compare(m.attributes[i - 1].name, x->name) < 0);
        ASSERT(sqs_attribute_is_binary(x) || sqs_is_text(x->value));
        ASSERT(bytes_equal(x->name, y->name) && bytes_equal(x->type, y->type) &&
               bytes_equal(x->value, y->value));
        (void)sqs_attribute_check(a, x);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes input = {data, size};
    struct receipt_handle handle;
    struct arena a;

    arena_init(&a, MEMORY_BYTES);
    play_record(&a, input);
    if (receipt_handle_parse(&a, input, &handle)) {
        ASSERT(receipt_handle_text(&a, &handle).len == input.len);
    }
    arena_deinit(&a);
    return 0;
}

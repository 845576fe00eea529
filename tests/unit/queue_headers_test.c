/* tests/unit/queue_headers_test.c: how a queue topic validates the `weir-` headers of a batch, and which ids are duplicates. */
#include "protocol/queue_headers.h"

#include "broker/queues/bands/band_ids.h"
#include "protocol/batch_builder.h"
#include "protocol/batch_validate.h"
#include "tests/harness/test.h"

#include <stdio.h>

#define NOW INT64_C(1700000000000)

enum { BYTES_MAX = 1 << 20, DELAY_MAX_MS = 5000 };

struct example {
    const char *headers[4]; /* name, value, name, value */
    const char *refusal;    /* a part of the message; NULL: accepted */
};

static const struct example examples[] = {
    {{"weir-priority", "9", "weir-delay-ms", "5000"}, NULL},
    {{"weir-due", "1700000005000", "weir-expires", "0"}, NULL},
    {{"weir-id", "a", "weir-only-group", "workers"}, NULL},
    {{"weir-history", "", "weir-history", "again"}, NULL},
    {{"weirdo", "x", "Weir-priority", "high"}, NULL},
    {{"weir-priority", "10"}, "weir-priority must be a number from 0 to 9"},
    {{"weir-priority", "-0"}, "weir-priority must be a number"},
    {{"weir-priority", NULL}, "weir-priority must be a number"},
    {{"weir-due", "soon"}, "weir-due must be a number"},
    {{"weir-expires", "99999999999999999999"}, "weir-expires must be a number"},
    {{"weir-delay-ms", "5001"}, "weir.queue.delay.max.ms of the topic is 5000"},
    {{"weir-due", "1700000005001"}, "asks for a delay of 5001 ms"},
    {{"weir-delay-ms", "1", "weir-due", "1"}, "cannot be combined"},
    {{"weir-id", ""}, "weir-id must have 1 to 1024 bytes"},
    {{"weir-only-group", NULL}, "weir-only-group must have"},
    {{"weir-id", "a", "weir-id", "a"}, "weir-id appears twice"},
    {{"weir-prio\xff", "1"}, "weir-prio? is unknown"},
};

/* A batch whose second record has the headers. */
static struct batch_verdict validate(const struct example *x, enum codec codec,
                                     const struct batch_rules *rules, struct arena *arena)
{
    struct record_header headers[2];
    struct batch_builder_record r = {.timestamp_ms = NOW, .headers = headers};
    struct batch_builder_options o = batch_builder_options_default();
    struct batch_builder b;
    struct batch_verdict verdict;
    struct buf batch;

    batch_builder_init(&b, BYTES_MAX);
    buf_init(&batch, BYTES_MAX);
    CHECK_OK(batch_builder_add(&b, &r));
    for (int i = 0; i < 4 && x->headers[i] != NULL; i += 2) {
        headers[r.header_count++] = (struct record_header){
            bytes_of(x->headers[i]),
            x->headers[i + 1] == NULL ? BYTES_NULL : bytes_of(x->headers[i + 1])};
    }
    CHECK_OK(batch_builder_add(&b, &r));
    o.codec = codec;
    o.level = codec_level_default(codec);
    CHECK_OK(compression_new(&o.compression));
    CHECK_OK(batch_builder_finish(&b, &o, &batch));
    CHECK_OK(batch_validate(&(struct batch_submission){.records = buf_view(&batch),
                                                       .produce_version = 13,
                                                       .now_ms = NOW,
                                                       .rules = rules,
                                                       .compression = o.compression,
                                                       .arena = arena},
                            &verdict));
    compression_free(o.compression);
    buf_deinit(&batch);
    batch_builder_deinit(&b);
    return verdict;
}

static void check_example(const struct example *x, enum codec codec, int topic_codec,
                          struct arena *arena)
{
    struct batch_rules rules = batch_rules_default();
    char message[256];

    rules.compression = topic_codec;
    CHECK_EQ(validate(x, codec, &rules, arena).error, KAFKA_NONE);
    rules.queue = true;
    rules.queue_delay_max_ms = DELAY_MAX_MS;
    struct batch_verdict v = validate(x, codec, &rules, arena);
    if (x->refusal == NULL) {
        CHECK_SAYS(v.error == KAFKA_NONE, "%.*s", BYTES_ARG(v.message));
        return;
    }
    CHECK_EQ(v.error, KAFKA_INVALID_RECORD);
    CHECK_OK(bytes_to_cstr(v.message, message, sizeof(message)));
    CHECK_SAYS(bytes_starts_with(v.message, BYTES("The header")) &&
                   strstr(message, x->refusal) != NULL && message[v.message.len - 1] == '.',
               "%s", message);
    CHECK(v.record_error_count == 1 && v.record_errors[0].index == 1);
}

TEST(only_a_queue_topic_refuses_an_invalid_weir_header_and_names_it)
{
    for (size_t i = 0; i < COUNT_OF(examples); i++) {
        check_example(&examples[i], CODEC_NONE, BATCH_CODEC_PRODUCER, arena);
        check_example(&examples[i], CODEC_LZ4, BATCH_CODEC_PRODUCER, arena);
        check_example(&examples[i], CODEC_GZIP, CODEC_SNAPPY, arena);
    }
}

/* A batch of `count` records that is `excess` bytes larger than the topic allows. */
static enum kafka_error validate_oversized(struct bytes group, int count, int excess, bool is_queue,
                                           struct arena *arena)
{
    const struct record_header header = {BYTES("weir-only-group"), group};
    const struct batch_builder_record r = {.timestamp_ms = NOW,
                                           .value = BYTES("job"),
                                           .headers = &header,
                                           .header_count = group.len > 0};
    const struct batch_builder_options o = batch_builder_options_default();
    struct batch_rules rules = batch_rules_default();
    struct batch_verdict verdict;
    struct batch_builder b;
    struct buf batch;

    batch_builder_init(&b, BYTES_MAX);
    buf_init(&batch, BYTES_MAX);
    for (int i = 0; i < count; i++) {
        CHECK_OK(batch_builder_add(&b, &r));
    }
    CHECK_OK(batch_builder_finish(&b, &o, &batch));
    rules.queue = is_queue;
    rules.batch_bytes_max = (int64_t)batch.len - excess;
    CHECK_OK(batch_validate(&(struct batch_submission){.records = buf_view(&batch),
                                                       .produce_version = 13,
                                                       .now_ms = NOW,
                                                       .rules = &rules,
                                                       .arena = arena},
                            &verdict));
    buf_deinit(&batch);
    batch_builder_deinit(&b);
    return verdict.error;
}

TEST(the_header_of_a_redriven_record_does_not_count_toward_the_size_limit)
{
    struct bytes group = BYTES("workers"), long_group = arena_format(arena, "%05000d", 0);

    CHECK_EQ(validate_oversized(group, 1, 26, true, arena), KAFKA_NONE);
    CHECK_EQ(validate_oversized(group, 1, 40, true, arena), KAFKA_MESSAGE_TOO_LARGE);
    CHECK_EQ(validate_oversized(group, 1, 1, false, arena), KAFKA_MESSAGE_TOO_LARGE);
    CHECK_EQ(validate_oversized(group, 2, 1, true, arena), KAFKA_MESSAGE_TOO_LARGE);
    CHECK_EQ(validate_oversized(BYTES_NULL, 1, 1, true, arena), KAFKA_MESSAGE_TOO_LARGE);
    CHECK_EQ(validate_oversized(BYTES_NULL, 1, 0, true, arena), KAFKA_NONE);
    CHECK_EQ(validate_oversized(long_group, 1, 1025, true, arena), KAFKA_MESSAGE_TOO_LARGE);
}

TEST(a_stored_record_keeps_its_valid_weir_headers_beside_an_invalid_one)
{
    const struct record_header headers[] = {{BYTES("weir-priority"), BYTES("high")},
                                            {BYTES("weir-delay-ms"), BYTES("7")},
                                            {BYTES("weir-expires"), BYTES("0")}};
    struct queue_headers parsed;
    struct buf bytes;

    (void)arena;
    buf_init(&bytes, BYTES_MAX);
    CHECK_OK(record_headers_write(&bytes, headers, COUNT_OF(headers)));
    const struct record record = {.headers = buf_view(&bytes)};
    CHECK_EQ(queue_headers_parse(&record, NOW, &parsed), ERR_MALFORMED);
    CHECK(parsed.priority == 0 && parsed.due_ms == NOW + 7 && parsed.expires_ms == 1);
    CHECK_EQ(queue_headers_parse(&record, -1, &parsed), ERR_MALFORMED);
    CHECK_EQ(parsed.due_ms, 0);
    buf_deinit(&bytes);
}

static struct band_id id_of(int n, int64_t timestamp_ms)
{
    char text[16];

    (void)snprintf(text, sizeof(text), "%d", n);
    return band_id_of(bytes_of(text), timestamp_ms);
}

static bool repeats(const struct band_ids *ids, int n, int64_t timestamp_ms)
{
    struct band_id id = id_of(n, timestamp_ms);

    const struct band_id *earlier = band_ids_find(ids, &id);

    return earlier != NULL && band_id_is_near(earlier->timestamp_ms, timestamp_ms, 100);
}

static void remember(struct band_ids *ids, int n, int64_t timestamp_ms)
{
    struct band_id id = id_of(n, timestamp_ms);

    const struct band_id_rules rules = {100, 1000, NOW + 1000, false};

    CHECK_OK(band_ids_reserve(ids, 1, &rules));
    band_ids_add(ids, &id, &rules);
}

TEST(a_weir_id_repeats_within_the_window_and_the_oldest_is_forgotten_first)
{
    struct band_ids ids = {0};

    (void)arena;
    for (int n = 0; n < 2500; n++) {
        CHECK(!repeats(&ids, n, NOW));
        remember(&ids, n, NOW);
    }
    for (int n = 0; n < 2500; n++) {
        CHECK_EQ(repeats(&ids, n, NOW + 99), n >= 1500);
    }
    CHECK(repeats(&ids, 2000, NOW - 99));
    CHECK(!repeats(&ids, 2000, NOW - 100) && !repeats(&ids, 2000, NOW + 100));
    remember(&ids, 2000, NOW + 150);
    remember(&ids, 1, NOW + 202); /* the first entry for id 2000 expires with its time bucket */
    CHECK(ids.count == 2 && repeats(&ids, 2000, NOW + 200));
    remember(&ids, 2, NOW + 900);
    remember(&ids, 3, NOW + 3600000);
    CHECK(repeats(&ids, 2, NOW + 950));
    band_ids_deinit(&ids);
}

/* tests/unit/remote_compare_test.c: a random log gives the same answers before and after its records move to the object store. */
#include "tests/sim/bucket.h"
#include "tests/unit/remote_stage.h"

enum { PRODUCERS = 4, TIME_BASE = 1000000, QUESTIONS = 25, EPOCHS = 3, ANSWER_BYTES_MAX = 4 * MIB };

/* ---- a random history ---- */

struct history {
    struct remote_stage *stage;
    struct compression *compression;
    int32_t sequences[PRODUCERS];
    bool is_open[PRODUCERS];
    int64_t time_ms;
};

static void append_marker(struct history *h, int producer)
{
    struct batch_end_transaction end = {
        .commit = test_random_below(2) == 0, .producer_id = producer, .timestamp_ms = h->time_ms};
    struct buf batch;

    buf_init(&batch, KIB);
    CHECK_OK(batch_end_transaction_build(&batch, &end));
    remote_append(h->stage, buf_view(&batch));
    buf_deinit(&batch);
    h->is_open[producer] = false;
}

/* Timestamps mostly rise. Now and then one is far ahead. If `producer` is PRODUCERS, the records are not transactional. */
static void append_records(struct history *h, int producer)
{
    static const uint8_t value[40 * KIB];
    struct batch_builder_options options = batch_builder_options_default();
    int count = 1 + (int)test_random_below(5);
    struct batch_builder builder;
    struct buf batch;

    batch_builder_init(&builder, MIB);
    buf_init(&batch, MIB);
    for (int i = 0; i < count; i++) {
        h->time_ms += (int64_t)test_random_below(30) - 10;
        struct batch_builder_record record = {
            .timestamp_ms = h->time_ms + (test_random_below(150) == 0 ? 9000 : 0),
            .value = {value, test_random_below(test_random_below(20) == 0 ? sizeof(value) : KIB)}};

        CHECK_OK(batch_builder_add(&builder, &record));
    }
    if (producer < PRODUCERS) {
        options.attributes = BATCH_TRANSACTIONAL;
        options.producer_id = producer;
        options.producer_epoch = 0;
        options.base_sequence = h->sequences[producer];
        h->sequences[producer] += count;
        h->is_open[producer] = true;
    }
    options.codec = test_random_below(4) == 0 ? CODEC_LZ4 : CODEC_NONE;
    options.level = codec_level_default(options.codec);
    options.compression = h->compression;
    CHECK_OK(batch_builder_finish(&builder, &options, &batch));
    remote_append(h->stage, buf_view(&batch));
    buf_deinit(&batch);
    batch_builder_deinit(&builder);
}

/* An empty batch, as compaction and cluster links leave them. */
static void append_gap(struct remote_stage *s, int32_t offsets)
{
    uint8_t at[BATCH_HEADER_BYTES];
    struct batch_header h = {.length = BATCH_HEADER_BYTES - BATCH_OVERHEAD_BYTES,
                             .magic = BATCH_MAGIC,
                             .last_offset_delta = offsets - 1,
                             .base_timestamp = -1,
                             .max_timestamp = -1,
                             .producer_id = -1,
                             .producer_epoch = -1,
                             .base_sequence = -1};

    batch_header_write(at, &h);
    h.crc = batch_crc((struct bytes){at, sizeof(at)});
    batch_header_write(at, &h);
    remote_append(s, (struct bytes){at, sizeof(at)});
}

static void write_history(struct remote_stage *s)
{
    struct history h = {.stage = s, .time_ms = TIME_BASE};

    CHECK_OK(compression_new(&h.compression));
    for (int i = 1; i < EPOCHS * 100; i++) {
        int producer = (int)test_random_below(PRODUCERS + 1);

        if (i % 100 == 0) {
            remote_fail_over(s);
        }
        if (test_random_below(12) == 0) {
            append_gap(s, 1 + (int32_t)test_random_below(9));
        }
        /* The first producer's transactions are long, and span objects. */
        if (producer < PRODUCERS && h.is_open[producer] &&
            test_random_below(producer == 0 ? 15 : 2) == 0) {
            append_marker(&h, producer);
        } else {
            append_records(&h, producer);
        }
    }
    for (int producer = 0; producer < PRODUCERS; producer++) {
        append_records(&h, producer);
        append_marker(&h, producer);
    }
    compression_free(h.compression);
    stage_run_ms(&s->trio, 1000);
}

/* ---- what a client sees, as text ---- */

static bool is_aborted(const struct fetch_response_partition *out, const struct batch_header *h,
                       const int64_t *last_marker)
{
    for (int32_t i = 0; batch_is_transactional(h) && i < out->aborted_transactions.len; i++) {
        struct fetch_response_aborted_transaction a = out->aborted_transactions.at[i];

        if (a.producer_id == h->producer_id && a.first_offset <= h->base_offset &&
            a.first_offset > last_marker[h->producer_id]) {
            return true;
        }
    }
    return false;
}

/* Reads about 150 offsets, however many responses that takes. Storage errors are retried. */
static void describe_fetches(struct remote_stage *s, int64_t offset, struct sim_random *random,
                             struct buf *text)
{
    int8_t isolation = (int8_t)sim_random_below(random, 2);
    int32_t bytes_max = (int32_t)sim_random_below(random, 200 * KIB);
    int64_t end = MIN(offset + 150, remote_end(s));

    for (int tries = 0; offset < end; tries++) {
        struct fetch_request in = remote_fetch_request(s, offset);
        int64_t last_marker[PRODUCERS] = {-1, -1, -1, -1};
        struct batch b;

        CHECK(tries < 1000);
        in.isolation_level = isolation;
        in.topics.at[0].partitions.at[0].partition_max_bytes = bytes_max;
        struct fetch_response_partition out = remote_send(s, stage_leader(&s->trio), &in);

        if (out.error_code == KAFKA_STORAGE_ERROR) {
            stage_run_ms(&s->trio, 200);
        } else if (out.error_code != KAFKA_NONE) {
            CHECK_OK(buf_add_format(text, "fetch %" PRId64 ": error %d\n", offset, out.error_code));
            return;
        }
        CHECK(isolation == READ_COMMITTED || out.aborted_transactions.len <= 0);
        for (struct bytes rest = out.records; offset < end && batch_next(&rest, &b) == OK;) {
            CHECK(batch_crc_ok(b.bytes) &&
                  (b.header.record_count > 0 || b.bytes.at != out.records.at));
            if (b.header.record_count > 0 && b.header.base_offset < end) {
                CHECK_OK(buf_add_format(
                    text, "batch %" PRId64 " epoch %d crc %u aborted %d start %" PRId64 "\n",
                    b.header.base_offset, b.header.leader_epoch, b.header.crc,
                    is_aborted(&out, &b.header, last_marker), out.log_start_offset));
            }
            if (batch_is_control(&b.header)) {
                last_marker[b.header.producer_id] = b.header.base_offset;
            }
            offset = batch_next_offset(&b.header);
        }
    }
}

static void describe_listing(struct remote_stage *s, int64_t timestamp, struct buf *text)
{
    struct list_offsets_response_partition out = remote_list(s, timestamp);

    for (int tries = 0; tries < 100 && (out.error_code == KAFKA_STORAGE_ERROR ||
                                        out.error_code == KAFKA_REQUEST_TIMED_OUT);
         tries++) {
        stage_run_ms(&s->trio, 200);
        out = remote_list(s, timestamp);
    }
    CHECK_EQ(out.error_code, KAFKA_NONE);
    CHECK_OK(buf_add_format(text,
                            "time %" PRId64 ": offset %" PRId64 " time %" PRId64 " epoch %d\n",
                            timestamp, out.offset, out.timestamp, out.leader_epoch));
}

/* Sends the same requests for the same seed. */
static struct bytes describe(struct remote_stage *s, uint64_t seed)
{
    struct sim_random random = sim_random_of(seed, 1);
    int64_t end = remote_end(s);
    struct buf text;

    buf_init(&text, ANSWER_BYTES_MAX);
    describe_listing(s, EARLIEST, &text);
    describe_listing(s, MAX_TIMESTAMP, &text);
    describe_listing(s, 0, &text);
    describe_fetches(s, s->start, &random, &text);
    for (int i = 0; i < QUESTIONS; i++) {
        describe_fetches(s, (int64_t)sim_random_below(&random, (uint64_t)end), &random, &text);
        describe_listing(
            s, TIME_BASE + (int64_t)sim_random_below(&random, i % 2 == 0 ? 4000 : 14000), &text);
    }
    for (size_t i = 0; i < s->object_count; i++) {
        int32_t epoch = s->objects[i].leader_epoch;

        if (epoch >= 0 && s->objects[i].end_offset > s->start) {
            struct offset_for_leader_epoch_response_partition out = remote_epoch_end(s, epoch);

            CHECK_EQ(out.error_code, KAFKA_NONE);
            CHECK_EQ(out.leader_epoch, epoch);
            /* An epoch may end anywhere in a gap. */
            CHECK(out.end_offset >= s->objects[i].end_offset - 20);
            for (size_t k = i; k < s->object_count; k++) {
                CHECK(s->objects[k].leader_epoch <= epoch ||
                      out.end_offset <= s->objects[k].base_offset + 20);
            }
        }
    }
    struct bytes copy = arena_copy(s->trio.arena, buf_view(&text));

    buf_deinit(&text);
    return copy;
}

static void check_same(struct bytes got, struct bytes wanted)
{
    size_t line = 0;

    for (size_t i = 0; i < MIN(got.len, wanted.len) && got.at[i] == wanted.at[i]; i++) {
        line = got.at[i] == '\n' ? i + 1 : line;
    }
    CHECK_SAYS(bytes_equal(got, wanted), "tiered:\n%.*s\nlocal:\n%.*s",
               BYTES_ARG(bytes_slice(got, line, 200)), BYTES_ARG(bytes_slice(wanted, line, 200)));
}

static void compare_tiers(struct arena *arena, size_t object_bytes, bool is_trimmed,
                          struct bucket_faults faults)
{
    struct remote_stage *s =
        remote_start((struct trio){.count = TRIO_NODES,
                                   .arena = arena,
                                   .seed = test_random(),
                                   .settings = PAIRS("auto.leader.rebalance.enable", "false")},
                     NULL);
    uint64_t seed = test_random();

    write_history(s);
    int64_t end = remote_end(s);

    remote_upload(s, object_bytes);
    CHECK(s->objects[0].leader_epoch < s->objects[s->object_count - 1].leader_epoch);
    if (is_trimmed) {
        s->start = 1 + (int64_t)test_random_below((uint64_t)end / 3);
        remote_move_local_start(s, s->start);
    }
    struct bytes local = describe(s, seed);

    remote_observe(remote_enter(s), &s->observer);
    bucket_faults_set(s->bucket, faults);
    remote_move_local_start(s, end / 2 + (int64_t)test_random_below((uint64_t)end / 3));
    check_same(describe(s, seed), local);
    stage_run_ms(&s->trio, 11000); /* empties the cache */
    remote_move_local_start(s, end);
    check_same(describe(s, seed), local);
    CHECK(bucket_counts(s->bucket).requests[OBJECT_GET] > 0);
    remote_free(s);
}

TEST(remote_answers_equal_local_ones_with_small_objects)
{
    compare_tiers(arena, 4 * KIB, false, BUCKET_CALM);
}

TEST(remote_answers_equal_local_ones_when_the_log_starts_inside_an_object)
{
    compare_tiers(arena, 16 * MIB, true, BUCKET_CALM);
}

TEST(remote_answers_equal_local_ones_with_a_faulty_store)
{
    struct bucket_faults faults = BUCKET_FAULTY;

    faults.corrupt_ppm = 300000;
    compare_tiers(arena, 150 * KIB, true, faults);
}

TEST(remote_records_reach_share_groups_without_the_aborted_ones)
{
    struct remote_stage *s = remote_start((struct trio){.count = 1, .arena = arena},
                                          PAIRS("share.isolation.level", "read_committed"));
    struct history h = {.stage = s, .time_ms = TIME_BASE};
    struct bytes answers[2];

    CHECK_OK(compression_new(&h.compression));
    for (int i = 0; i < 60; i++) {
        append_records(&h, i % 2);
        if (i % 5 == 4 || i >= 58) {
            append_marker(&h, i % 2);
        }
    }
    compression_free(h.compression);
    stage_run_ms(&s->trio, 1000);
    for (size_t round = 0; round < COUNT_OF(answers); round++) {
        struct stage_call *c;

        answers[round] = BYTES("");
        while ((c = stage_fetch(&s->trio, "a", 7, 3000))->count > 0) {
            for (int i = 0; i < c->count; i++) {
                answers[round] = arena_format(arena, "%.*s%" PRId64 "\n", BYTES_ARG(answers[round]),
                                              c->offsets[i]);
            }
            stage_settle(&s->trio, c, SHARE_ACK_ACCEPT);
        }
        CHECK_EQ(stage_admin(&s->trio, (struct share_admin){.action = SHARE_ADMIN_DELETE,
                                                            .state_epoch = -1,
                                                            .begun_ms = stage_now_ms(&s->trio)})
                     .error,
                 KAFKA_NONE);
        if (round == 0) {
            remote_move_all(s, 8 * KIB);
        }
    }
    CHECK(answers[0].len > 0);
    check_same(answers[1], answers[0]);
    remote_free(s);
}

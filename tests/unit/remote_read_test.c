/* tests/unit/remote_read_test.c: a partition gives the same answers whichever tier has its records, or else an error. */
#include "broker/metrics/lag_time.h"
#include "schema/delete_topics.h"
#include "schema/offset_for_leader_epoch.h"
#include "tests/sim/bucket.h"
#include "tests/unit/remote_stage.h"

enum { PRODUCERS = 4, TIME_BASE = 1000000, QUESTIONS = 25, EPOCHS = 3, ANSWER_BYTES_MAX = 4 * MIB };
enum {
    EARLIEST = -2,
    MAX_TIMESTAMP = -3,
    EARLIEST_LOCAL = -4,
    LATEST_TIERED = -5,
    PENDING_UPLOAD = -6
};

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

/* Timestamps mostly rise. Now and then one is far ahead. `producer` PRODUCERS: outside of transactions. */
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

static void fail_over(struct remote_stage *s)
{
    int leader = stage_leader(&s->trio);

    stage_run_ms(&s->trio, 1000);
    trio_down(&s->trio, leader);
    stage_run_ms(&s->trio, 5000);
    trio_up(&s->trio, leader);
    stage_run_ms(&s->trio, 5000);
}

static void write_history(struct remote_stage *s)
{
    struct history h = {.stage = s, .time_ms = TIME_BASE};

    CHECK_OK(compression_new(&h.compression));
    for (int i = 1; i < EPOCHS * 100; i++) {
        int producer = (int)test_random_below(PRODUCERS + 1);

        if (i % 100 == 0) {
            fail_over(s);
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

static struct offset_for_leader_epoch_response_partition epoch_end(struct remote_stage *s,
                                                                   int32_t epoch)
{
    struct offset_for_leader_epoch_request_partition partition = {.current_leader_epoch = -1,
                                                                  .leader_epoch = epoch};
    struct offset_for_leader_epoch_request_topic topic = {.topic = JOBS,
                                                          .partitions = {&partition, 1}};
    struct offset_for_leader_epoch_request in = {.replica_id = -1, .topics = {&topic, 1}};
    struct offset_for_leader_epoch_response out;
    int node = stage_leader(&s->trio);

    CHECK_OK(trio_call(
        &s->trio, node, node,
        (struct broker_call){.api = API_OFFSET_FOR_LEADER_EPOCH, .in = &in, .out = &out}));
    return out.topics.at[0].partitions.at[0];
}

/* Asks the same questions for the same seed. */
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
            struct offset_for_leader_epoch_response_partition out = epoch_end(s, epoch);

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

/* ---- single cases ---- */

/* Ten objects of ten records of 20 KiB, all remote. */
static struct remote_stage *ten_objects(struct arena *arena, int nodes)
{
    struct remote_stage *s = remote_start((struct trio){.count = nodes, .arena = arena}, NULL);

    remote_fill(s, 100, 20 * KIB);
    remote_move_all(s, 205 * KIB);
    CHECK_EQ(s->object_count, 10);
    return s;
}

TEST(remote_borders_are_listed_without_a_download)
{
    struct remote_stage *s = ten_objects(arena, 1);

    stage_produce(&s->trio, (struct stage_batch){.count = 5});
    s->start = 7;
    CHECK_EQ(remote_list(s, EARLIEST).offset, 7);
    CHECK_EQ(remote_list(s, EARLIEST_LOCAL).offset, 100);
    CHECK_EQ(remote_list(s, LATEST_TIERED).offset, 99);
    CHECK_EQ(remote_list(s, LATEST_TIERED).leader_epoch, s->objects[9].leader_epoch);
    CHECK_EQ(remote_list(s, PENDING_UPLOAD).offset, 100);
    CHECK_EQ(remote_list(s, MAX_TIMESTAMP).offset, 100);
    CHECK_EQ(stage_send(&s->trio, stage_build(&s->trio, (struct stage_batch){0})).log_start_offset,
             7);
    CHECK_EQ(remote_fetch(s, 6).error_code, KAFKA_OFFSET_OUT_OF_RANGE);
    CHECK_EQ(bucket_counts(s->bucket).requests[OBJECT_GET], 0);

    struct partition *p = remote_enter(s);
    int reads_left = 1;

    CHECK_EQ(lag_time_ms(p, 50, &reads_left), p->core->wall_ms - s->objects[5].max_timestamp);
    trio_leave(p->core);
    remote_free(s);
}

TEST(remote_log_that_is_unknown_never_moves_a_client_to_the_local_start)
{
    struct remote_stage *s = ten_objects(arena, TRIO_NODES);

    fail_over(s);
    remote_observe(remote_enter(s), &s->observer);
    remote_fill(s, 1, 1);
    remote_set_known(s, false);
    struct fetch_response_partition out = remote_fetch(s, 0);

    CHECK(out.error_code == KAFKA_NONE && out.records.len == 0 && out.log_start_offset == -1);
    CHECK(remote_fetch(s, 100).records.len > 0);
    CHECK_EQ(remote_fetch(s, -1).error_code, KAFKA_OFFSET_OUT_OF_RANGE);
    CHECK_EQ(epoch_end(s, s->objects[0].leader_epoch).error_code, KAFKA_LEADER_NOT_AVAILABLE);
    CHECK_EQ(remote_listed(s, remote_list_start(s, EARLIEST, 300)).error_code,
             KAFKA_REQUEST_TIMED_OUT);
    CHECK_EQ(stage_do(&s->trio, stage_call(&s->trio, "a", 1))->count, 0);

    struct trio_call *earliest = remote_list_start(s, EARLIEST, 0),
                     *by_time = remote_list_start(s, 0, 0);

    stage_run_ms(&s->trio, 2000);
    remote_set_known(s, true);
    CHECK_EQ(remote_listed(s, earliest).offset, 0);
    CHECK_EQ(remote_listed(s, by_time).offset, 0);
    CHECK_EQ(epoch_end(s, s->objects[0].leader_epoch).end_offset, 100);
    CHECK_ACQUIRED(stage_fetch(&s->trio, "a", 1, 5000), 0);
    remote_free(s);
}

TEST(remote_setting_that_an_older_release_only_stored_hides_no_log_start)
{
    struct remote_stage *s = remote_start((struct trio){.count = 1, .arena = arena}, NULL);

    remote_fill(s, 10, 1);
    remote_move_local_start(s, 5);
    struct partition *p = remote_enter(s);

    p->settings.remote.enabled = true;
    trio_leave(p->core);
    CHECK_EQ(remote_list(s, EARLIEST).offset, 5);
    CHECK_EQ(remote_list(s, PENDING_UPLOAD).offset, -1);
    CHECK_EQ(remote_fetch(s, 0).error_code, KAFKA_OFFSET_OUT_OF_RANGE);
    remote_free(s);
}

TEST(remote_records_are_read_from_the_leader_only)
{
    struct remote_stage *s = remote_start((struct trio){.count = TRIO_NODES, .arena = arena}, NULL);
    struct remote_stage *unknown = ARENA_NEW(arena, struct remote_stage);
    int follower = (stage_leader(&s->trio) + 1) % TRIO_NODES;

    remote_fill(s, 10, 1);
    remote_move_all(s, MIB);
    remote_fill(s, 1, 1);
    unknown->is_unknown = true;
    unknown->object_count = 1;
    remote_observe(remote_enter_at(s, follower), &unknown->observer);

    struct fetch_request in = remote_fetch_request(s, 0);

    CHECK_EQ(remote_send(s, follower, &in).error_code, KAFKA_NOT_LEADER_OR_FOLLOWER);
    in = remote_fetch_request(s, 10);
    struct fetch_response_partition out = remote_send(s, follower, &in);

    CHECK(out.records.len > 0 && out.log_start_offset == -1);
    remote_free(s);
}

TEST(remote_objects_that_are_missing_or_wrong_give_an_error_and_no_gap)
{
    struct remote_stage *s = ten_objects(arena, 1);
    struct bucket *bucket = s->bucket;
    struct bytes lost = arena_copy(arena, bucket_read(bucket, remote_key(s, 0)));

    bucket_lose(bucket, remote_key(s, 0));
    bucket_write(bucket, remote_key(s, 1), lost);
    bucket_write(bucket, remote_key(s, 2), bytes_slice(lost, 0, 1000));
    bucket_flip_bit(bucket, remote_key(s, 3),
                    7); /* the base offset is outside of the batch's checksum */
    bucket_flip_bit(bucket, remote_key(s, 4), s->objects[4].data_bytes + 1);
    bucket_flip_bit(bucket, remote_key(s, 5), s->objects[5].data_bytes - 1);
    s->objects[6].end_offset = 65; /* a hole in the list */
    for (const int64_t *at = (const int64_t[]){0, 10, 20, 30, 40, 59, 65, -1}; *at >= 0; at++) {
        CHECK_EQ(remote_fetch(s, *at).error_code, KAFKA_STORAGE_ERROR);
    }
    CHECK_EQ(remote_list(s, 0).error_code, KAFKA_STORAGE_ERROR);
    CHECK_EQ(stage_do(&s->trio, stage_call(&s->trio, "a", 1))->count, 0);

    /* The blocks before and after a corrupt one stay readable. */
    stage_run_ms(&s->trio, 11000);
    CHECK(remote_fetch(s, 50).records.len > 0);
    CHECK(remote_fetch(s, 33).records.len > 0);

    bucket_write(bucket, remote_key(s, 0), lost);
    CHECK(remote_fetch(s, 0).records.len > 0);
    CHECK_ACQUIRED(stage_fetch(&s->trio, "a", 1, 5000), 0);
    remote_free(s);
}

TEST(remote_downloads_outlast_the_fetch_that_started_them)
{
    struct remote_stage *s = ten_objects(arena, 1);
    struct fetch_request in = remote_fetch_request(s, 0);
    int fetches = 1;

    in.max_wait_ms = in.min_bytes = 0;
    CHECK(remote_send(s, 0, &in).records.len > 0); /* remote.fetch.max.wait.ms applies */
    stage_run_ms(&s->trio, 11000);

    uint64_t before = bucket_counts(s->bucket).requests[OBJECT_GET];

    bucket_faults_set(s->bucket, (struct bucket_faults){.latency_us_min = 4 * SECOND_US,
                                                        .latency_us_max = 4 * SECOND_US});
    for (; remote_fetch(s, 90).records.len == 0; fetches++) {
        CHECK(fetches < 10);
    }
    CHECK(fetches > 5);
    CHECK_EQ(bucket_counts(s->bucket).requests[OBJECT_GET], before + 1);
    remote_free(s);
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

TEST(remote_share_group_keeps_its_position_when_the_local_start_passes_it)
{
    struct remote_stage *s = remote_start((struct trio){.count = 1, .arena = arena}, NULL);

    remote_fill(s, 10, 1);
    stage_settle(&s->trio, stage_fetch(&s->trio, "a", 2, 5000), SHARE_ACK_ACCEPT);
    remote_move_all(s, KIB);
    CHECK_EQ(stage_describe(&s->trio).lag, 8);
    remote_set_known(s, false);
    CHECK_EQ(stage_describe(&s->trio).start_offset, 2);
    CHECK_EQ(stage_describe(&s->trio).lag, -1);
    CHECK_EQ(stage_fetch(&s->trio, "a", 2, 100)->count, 0);
    s->start = 3;
    remote_set_known(s, true);
    CHECK_ACQUIRED(stage_fetch(&s->trio, "a", 2, 5000), 3, 4);
    remote_free(s);
}

TEST(remote_reads_end_with_their_topic_or_their_node)
{
    for (int how = 0; how < 3; how++) {
        struct remote_stage *s = ten_objects(arena, 1);
        struct fetch_request in = remote_fetch_request(s, 50);
        struct fetch_response out;

        bucket_faults_set(s->bucket, (struct bucket_faults){.stall_ppm = 1000000});
        in.max_wait_ms = 20000;
        CHECK_EQ(stage_fetch(&s->trio, "a", 1, 2000)->count, 0);
        struct trio_call *fetch = trio_call_start(
            &s->trio, 0, 0, (struct broker_call){.api = API_FETCH, .in = &in, .out = &out});
        struct trio_call *listing = remote_list_start(s, 0, 0);

        stage_run_ms(&s->trio, 100);
        if (how == 0) {
            struct delete_topics_request_topic topic = {.name = JOBS};
            struct delete_topics_request deletion = {.topics = {&topic, 1}, .timeout_ms = 1000};
            struct delete_topics_response deleted;

            CHECK_OK(trio_call(
                &s->trio, 0, 0,
                (struct broker_call){.api = API_DELETE_TOPICS, .in = &deletion, .out = &deleted}));
            CHECK_EQ(remote_listed(s, listing).error_code, KAFKA_NOT_LEADER_OR_FOLLOWER);
            CHECK(fetch->ended);
            stage_run_ms(&s->trio, 60000);
        } else {
            struct core *c = trio_enter(&s->trio, 0, TRIO_CORES - 1);

            broker_call_cancel(&fetch->call);
            broker_call_cancel(&listing->call);
            trio_leave(c);
            (how == 1 ? trio_stop : trio_down)(&s->trio, 0);
        }
        remote_free(s);
    }
}

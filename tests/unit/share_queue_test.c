/* tests/unit/share_queue_test.c: back-off, dead letters, order per key, bands, filters, expiry and the depth limit. */
#include "broker/queues/share_metrics.h"
#include "tests/sim/share_stage.h"

#define LETTERS     BYTES("dlq.jobs")
#define ENABLE      "errors.deadletterqueue.group.enable"
#define WITH_TARGET "errors.deadletterqueue.topic.name", "dlq.jobs"
#define WITH_COPY   "errors.deadletterqueue.copy.record.enable", "true"

static void note_metrics(void *out, const struct share_metrics *m)
{
    *(struct share_metrics *)out = *m;
}

static struct share_metrics metrics(struct trio *t)
{
    struct uuid id = stage_topic(t, JOBS)->id;
    struct core *c = trio_enter(t, 0, core_of_partition(t->at[0].node, &id, 0));
    struct share_metrics m = {0};

    share_metrics_of(partition_find(c, &id, 0), note_metrics, &m);
    trio_leave(c);
    return m;
}

static void restart(struct trio *t)
{
    trio_down(t, 0);
    trio_up(t, 0);
    stage_run_ms(t, 100);
}

static struct bytes unpack(struct trio *t, const struct batch *batch)
{
    struct compression *compression = NULL;
    struct buf records;

    buf_init(&records, 4 << 20);
    CHECK_OK(compression_new(&compression));
    CHECK_OK(compression_unpack(compression, (enum codec)batch_codec(&batch->header),
                                batch_records(batch->bytes), &records));

    struct bytes copy = arena_copy(t->arena, buf_view(&records));

    compression_free(compression);
    buf_deinit(&records);
    return copy;
}

static const char *advice(struct trio *t)
{
    struct share_admin a = stage_admin(t, (struct share_admin){.action = SHARE_ADMIN_DESCRIBE});

    return (const char *)arena_format(t->arena, "%s%c", a.status.advice, 0).at;
}

/* Returns the number of dead letters, of which `out` gets the first `room`. */
static int read_letters(struct trio *t, struct record *out, int room)
{
    struct fetch_request in = trio_fetch_request(t, stage_topic(t, LETTERS)->id, 0);
    struct fetch_response response;
    struct batch batch;
    int count = 0;

    CHECK_OK(
        trio_call(t, 0, 0, (struct broker_call){.api = API_FETCH, .in = &in, .out = &response}));
    for (struct bytes rest = response.responses.at[0].partitions.at[0].records;
         batch_next(&rest, &batch) == OK;) {
        struct record_reader reader;

        record_reader_init(&reader, unpack(t, &batch), batch.header.record_count);
        for (int i = count; i < room && reader.left > 0; i++) {
            CHECK_OK(record_next(&reader, &out[i]));
        }
        count += batch.header.record_count;
    }
    return count;
}

static const char *header(struct trio *t, const struct record *record, const char *name)
{
    struct record_header h;

    for (struct bytes rest = record->headers; record_header_next(&rest, &h);) {
        if (bytes_equal(h.key, bytes_of(name))) {
            return (const char *)arena_format(t->arena, "%.*s%c", BYTES_ARG(h.value), 0).at;
        }
    }
    return "(none)";
}

#define CHECK_HEADER(t, record, name, text) \
    CHECK_SAYS(strstr(header(t, record, name), text) != NULL, "%s", header(t, record, name))

TEST(share_retries_back_off_also_across_a_restart)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, NULL,
                PAIRS("weir.share.backoff.ms", "1000", "weir.share.backoff.max.ms", "3000"));
    stage_produce(&t, (struct stage_batch){0});
    CHECK_ACQUIRED(stage_fetch(&t, "a", 1, 5000), 0);
    for (int64_t attempt = 1; attempt <= 3; attempt++) {
        int64_t released_ms = stage_now_ms(&t), wait_ms = MIN(500 << attempt, 3000);

        CHECK_EQ(stage_ack(&t, "a", 0, 0, SHARE_ACK_RELEASE), KAFKA_NONE);
        if (attempt == 2) {
            restart(&t);
        }
        CHECK_EQ(stage_describe(&t).depth.waiting, 1);
        CHECK_EQ(stage_fetch(&t, "a", 1, 5000)->delivery_count, attempt + 1);
        CHECK(stage_now_ms(&t) - released_ms >= wait_ms);
        CHECK(stage_now_ms(&t) - released_ms <= wait_ms + wait_ms / 5 + 50);
    }
    trio_free(&t);
}

TEST(share_dead_letters_wait_for_a_target_that_is_enabled)
{
    struct trio t = {.count = 1, .arena = arena};
    struct record letters[3];

    stage_start(&t, NULL, PAIRS(WITH_TARGET, WITH_COPY, "share.delivery.count.limit", "2"));
    stage_produce(&t, (struct stage_batch){.count = 2,
                                           .key = "k",
                                           .value_bytes = 10,
                                           .headers = PAIRS("trace", "t1"),
                                           .codec = CODEC_LZ4});
    stage_produce(&t, (struct stage_batch){.value_bytes = 5000});
    CHECK_EQ(stage_fetch(&t, "a", 3, 5000)->count, 3);
    CHECK_EQ(stage_ack(&t, "a", 0, 0, SHARE_ACK_RELEASE), KAFKA_NONE);
    CHECK_EQ(stage_ack(&t, "a", 1, 2, SHARE_ACK_REJECT), KAFKA_NONE);
    CHECK_ACQUIRED(stage_fetch(&t, "b", 3, 0), 0);
    stage_run_ms(&t, 60000);
    restart(&t);
    stage_create(&t, LETTERS, PAIRS("max.message.bytes", "2000"));
    CHECK_EQ(stage_describe(&t).depth.dead_letters_pending, 3);
    stage_run_ms(&t, 10000);
    CHECK_EQ(read_letters(&t, letters, 3), 0);
    CHECK(metrics(&t).dead_letter_failures > 0);

    stage_configure(&t, RESOURCE_TOPIC, LETTERS, PAIRS(ENABLE, "true"));
    stage_run_ms(&t, 10000);
    CHECK_EQ(read_letters(&t, letters, 3), 3);
    CHECK_EQ(stage_describe(&t).lag, 0);
    CHECK_BYTES_EQ(letters[0].key, BYTES("k"));
    CHECK_EQ(letters[0].value.len, 10);
    CHECK_HEADER(&t, &letters[0], "trace", "t1");
    CHECK_HEADER(&t, &letters[0], "__dlq.errors.topic", "jobs");
    CHECK_HEADER(&t, &letters[0], "__dlq.errors.group", "workers");
    CHECK_HEADER(&t, &letters[0], "__dlq.errors.delivery.count", "2");
    CHECK_HEADER(&t, &letters[0], "__dlq.errors.message", "exceeded");
    CHECK_HEADER(&t, &letters[0], "weir-history", " client_a released, ");
    CHECK_HEADER(&t, &letters[0], "weir-history", " client_b timed-out");
    CHECK_HEADER(&t, &letters[1], "__dlq.errors.message", "rejected");
    CHECK_HEADER(&t, &letters[2], "__dlq.errors.offset", "2");
    CHECK(letters[2].value.at == NULL); /* too large to be copied */
    trio_free(&t);
}

TEST(share_records_outlast_their_retention_time_until_their_dead_letter_is_written)
{
    struct trio t = {
        .count = 1, .arena = arena, .settings = PAIRS("log.retention.check.interval.ms", "1000")};
    struct record letter;

    stage_start(&t, PAIRS("retention.ms", "10000"), PAIRS(WITH_TARGET, WITH_COPY));
    stage_produce(&t, (struct stage_batch){.count = 3, .value_bytes = 7});
    stage_settle(&t, stage_fetch(&t, "a", 1, 5000), SHARE_ACK_REJECT);
    stage_run_ms(&t, 60000);
    stage_create(&t, LETTERS, PAIRS(ENABLE, "true"));
    stage_run_ms(&t, 20000);
    CHECK_EQ(read_letters(&t, &letter, 1), 1);
    CHECK_EQ(letter.value.len, 7);
    CHECK_EQ(stage_describe(&t).start_offset, 3);
    CHECK_EQ(metrics(&t).outcomes[SHARE_REMOVED], 2);
    trio_free(&t);
}

TEST(share_dead_letters_that_the_target_refuses_are_kept)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, NULL, PAIRS(WITH_TARGET));
    stage_create(&t, LETTERS,
                 PAIRS(ENABLE, "true", "weir.dead.letters.protect", "false", "cleanup.policy",
                       "compact")); /* a compacted topic needs keys */
    stage_produce(&t, (struct stage_batch){0});
    CHECK_ACQUIRED(stage_fetch(&t, "a", 1, 5000), 0);
    CHECK(strstr(advice(&t), "dlq.jobs -c cleanup.policy=delete") != NULL);
    CHECK_EQ(stage_ack(&t, "a", 0, 0, SHARE_ACK_REJECT), KAFKA_NONE);
    stage_run_ms(&t, 20000);
    CHECK_EQ(stage_describe(&t).depth.dead_letters_pending, 1);
    CHECK(strstr(advice(&t), "without a key; set cleanup.policy=delete") != NULL);
    stage_configure(&t, RESOURCE_TOPIC, LETTERS, PAIRS("cleanup.policy", "delete"));
    stage_run_ms(&t, 10000);
    CHECK_EQ(read_letters(&t, NULL, 0), 1);
    CHECK_EQ(stage_describe(&t).lag, 0);
    CHECK(strstr(advice(&t), "cleanup.policy") == NULL);
    trio_free(&t);
}

TEST(share_dead_letters_are_compressed_if_their_copy_fits_only_so)
{
    static const struct {
        const char *setting, *value;
        size_t copied;
    } targets[] = {{"compression.type", "producer", 5000},
                   {"compression.type", "gzip", 5000},
                   {"compression.type", "snappy", 0},
                   {"compression.type", "uncompressed", 0},
                   {"max.decompressed.message.bytes", "4500", 0}};

    for (size_t i = 0; i < COUNT_OF(targets); i++) {
        struct trio t = {.count = 1, .arena = arena};
        struct record letters[4];

        stage_start(&t, NULL, PAIRS(WITH_TARGET, WITH_COPY));
        stage_create(&t, LETTERS,
                     PAIRS(ENABLE, "true", "max.message.bytes", "4000", targets[i].setting,
                           targets[i].value));
        stage_produce(&t, (struct stage_batch){.value_bytes = 10});
        stage_produce(&t,
                      (struct stage_batch){.count = 2, .value_bytes = 5000, .codec = CODEC_ZSTD});
        stage_produce(&t, (struct stage_batch){.value_bytes = 10});
        stage_settle(&t, stage_fetch(&t, "a", 4, 5000), SHARE_ACK_REJECT);
        stage_run_ms(&t, 3000);
        CHECK_EQ(read_letters(&t, letters, 4), 4);
        for (int k = 0; k < 4; k++) {
            CHECK_EQ(letters[k].value.len, k == 1 || k == 2 ? targets[i].copied : 10);
        }
        CHECK_EQ(stage_describe(&t).lag, 0);
        trio_free(&t);
    }
}

TEST(share_dead_letter_topics_are_created_if_the_broker_allows_it)
{
    struct trio t = {.count = 1,
                     .arena = arena,
                     .settings = PAIRS("errors.deadletterqueue.auto.create.topics.enable", "true")};
    struct record letter;

    stage_start(&t, NULL, PAIRS(WITH_TARGET));
    stage_produce(&t, (struct stage_batch){.count = 1500, .key = "k"});
    stage_settle(&t, stage_fetch(&t, "a", 1500, 5000), SHARE_ACK_REJECT);
    stage_run_ms(&t, 3000);
    CHECK_EQ(read_letters(&t, &letter, 1), 1500);
    CHECK(letter.key.at == NULL && letter.header_count == 7);
    CHECK_EQ(metrics(&t).outcomes[SHARE_DEAD_LETTERED], 1500);
    trio_free(&t);
}

static void reject_one(struct trio *t)
{
    stage_produce(t, (struct stage_batch){.key = "k"});
    stage_settle(t, stage_fetch(t, "a", 1, 5000), SHARE_ACK_REJECT);
    stage_run_ms(t, 3000);
}

TEST(share_dead_letter_topics_do_not_inherit_compaction_from_a_file)
{
    for (int exists = 0; exists < 2; exists++) {
        struct trio t = {.count = 1,
                         .arena = arena,
                         .settings =
                             PAIRS("errors.deadletterqueue.auto.create.topics.enable", "true")};

        stage_start(&t, NULL, PAIRS(WITH_TARGET));
        if (exists) {
            stage_create(&t, LETTERS, PAIRS(ENABLE, "true"));
        }
        CHECK_OK(config_set(t.at[0].config, BYTES("log.cleanup.policy"), BYTES("compact"),
                            CONFIG_FROM_SET));
        restart(&t);
        reject_one(&t);
        CHECK_EQ(stage_topic(&t, JOBS)->settings.cleanup, CLEANUP_COMPACT);
        CHECK_EQ(stage_topic(&t, LETTERS)->settings.cleanup, exists ? 0 : CLEANUP_DELETE);
        CHECK_EQ(read_letters(&t, NULL, 0), 1);
        trio_free(&t);
    }
}

/* Writes the setting as a restore does, bypassing the controller's checks. */
static void put_compacted_letters(struct metadata *m, struct metadata_change *change)
{
    static const int32_t replicas[] = {0};
    const struct image_partition partition = {.replicas = replicas, .replica_count = 1};
    const struct image_config configs[] = {{BYTES("cleanup.policy"), BYTES("compact")},
                                           {BYTES(ENABLE), BYTES("true")}};

    (void)change;
    (void)metadata_put_topic(m, &(struct metadata_new_topic){.name = LETTERS,
                                                             .partitions = &partition,
                                                             .partition_count = 1,
                                                             .configs = configs,
                                                             .config_count = COUNT_OF(configs)});
}

static void check_changed(struct metadata_change *change)
{
    CHECK_OK(change->err);
}

TEST(share_dead_letter_topics_ignore_their_own_compaction_until_it_is_accepted)
{
    struct trio t = {.count = 1, .arena = arena};
    struct metadata_change change = {.decide = put_compacted_letters, .done = check_changed};
    struct incremental_alter_configs_request_config off = {.name = BYTES(ENABLE),
                                                           .value = BYTES("false")};
    struct incremental_alter_configs_request_resource topic = {
        .resource_type = RESOURCE_TOPIC, .resource_name = LETTERS, .configs = {&off, 1}};
    struct incremental_alter_configs_request in = {.resources = {&topic, 1}};
    struct incremental_alter_configs_response out;

    stage_start(&t, NULL, PAIRS(WITH_TARGET, WITH_COPY));
    struct core *zero = trio_enter(&t, 0, 0);

    metadata_submit(zero, &change);
    trio_leave(zero);
    stage_run_ms(&t, 1000);
    restart(&t);
    CHECK_EQ(stage_topic(&t, LETTERS)->settings.cleanup, 0);
    reject_one(&t);
    CHECK_EQ(read_letters(&t, NULL, 0), 1);
    CHECK_OK(trio_call(
        &t, 0, BROKER_CALL_ANY,
        (struct broker_call){.api = API_INCREMENTAL_ALTER_CONFIGS, .in = &in, .out = &out}));
    CHECK_EQ(out.responses.at[0].error_code, KAFKA_INVALID_CONFIG);
    stage_configure(&t, RESOURCE_TOPIC, LETTERS, PAIRS("weir.dead.letters.protect", "false"));
    CHECK_EQ(stage_topic(&t, LETTERS)->settings.cleanup, CLEANUP_COMPACT);
    trio_free(&t);
}

TEST(share_groups_take_no_new_records_at_their_waiting_limit)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, NULL, PAIRS(WITH_TARGET, "weir.share.waiting.max", "100"));
    stage_produce(&t, (struct stage_batch){.count = 101});
    stage_settle(&t, stage_fetch(&t, "a", 100, 5000), SHARE_ACK_REJECT);
    CHECK_EQ(stage_fetch(&t, "a", 1, 1000)->count, 0);
    stage_configure(&t, RESOURCE_GROUP, GROUP, PAIRS("errors.deadletterqueue.topic.name", ""));
    CHECK_ACQUIRED(stage_fetch(&t, "a", 1, 10000), 100);
    trio_free(&t);
}

static void play_key_order(struct trio *t, const char *const *topic_settings)
{
    enum { HOT = 60000, KEYS = 50, ROUNDS = 40 };
    int64_t next[KEYS] = {0};
    int delivered = 0;

    stage_start(t, topic_settings, PAIRS("weir.share.order", "key"));
    for (int i = 0; i < HOT / 10000; i++) {
        stage_produce(t, (struct stage_batch){.count = 10000, .key = "hot"});
    }
    stage_produce(t, (struct stage_batch){.count = KEYS * ROUNDS, .keys = KEYS});
    CHECK_ACQUIRED(stage_fetch(t, "a", 1, 5000), 0);
    for (int fetches = 0; delivered < KEYS * ROUNDS; fetches++) {
        struct stage_call *c = stage_fetch(t, "b", 30 + fetches % 40, 1000);

        CHECK(c->count > 0);
        for (int i = 0; i < c->count; i++) {
            CHECK(c->offsets[i] >= HOT);
            CHECK_EQ((c->offsets[i] - HOT) / KEYS, next[(c->offsets[i] - HOT) % KEYS]++);
        }
        delivered += c->count;
        stage_settle(t, c, SHARE_ACK_ACCEPT);
        if (fetches == 10) {
            restart(t);
            CHECK_ACQUIRED(stage_fetch(t, "a", 1, 5000), 0);
        }
    }
    CHECK_EQ(stage_describe(t).lag, HOT);
    for (int i = 0; i < 40; i++) {
        CHECK_EQ(stage_ack(t, "a", i, i, SHARE_ACK_ACCEPT), KAFKA_NONE);
        CHECK_ACQUIRED(stage_fetch(t, "a", 9, 1000), i + 1);
    }
    trio_free(t);
}

TEST(share_key_order_lets_other_keys_pass_a_blocked_one)
{
    play_key_order(&(struct trio){.count = 1, .arena = arena}, NULL);
    play_key_order(&(struct trio){.count = 1, .arena = arena}, PAIRS("weir.queue", "true"));
}

TEST(share_key_order_holds_a_key_back_for_a_delay_and_skips_duplicates)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, PAIRS("weir.queue", "true", "weir.queue.dedup.ms", "60000"),
                PAIRS("weir.share.order", "key"));
    stage_produce(&t, (struct stage_batch){.key = "k", .headers = PAIRS("weir-delay-ms", "9000")});
    stage_produce(&t,
                  (struct stage_batch){.count = 2, .key = "k", .headers = PAIRS("weir-id", "x")});
    stage_produce(&t, (struct stage_batch){.key = "k", .headers = PAIRS("weir-priority", "9")});
    stage_produce(&t, (struct stage_batch){.count = 2});
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 5000), 4, 5);
    CHECK_EQ(stage_ack(&t, "a", 4, 5, SHARE_ACK_ACCEPT), KAFKA_NONE);
    restart(&t);
    CHECK_EQ(stage_fetch(&t, "a", 9, 1000)->count, 0);
    for (int64_t i = 0; i < 3; i++) {
        struct stage_call *c = stage_fetch(&t, "a", 9, 10000);

        CHECK_ACQUIRED(c, i == 2 ? 3 : i);
        stage_settle(&t, c, SHARE_ACK_ACCEPT);
    }
    CHECK_EQ(stage_describe(&t).lag, 0);
    trio_free(&t);
}

TEST(share_fetches_take_the_highest_priority_and_nothing_before_it_is_due)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, PAIRS("weir.queue", "true"), NULL);
    stage_produce(&t, (struct stage_batch){.count = 20000, .age_ms = 50000});
    CHECK_ACQUIRED(stage_fetch(&t, "a", 1, 5000), 0);
    CHECK_EQ(stage_ack(&t, "a", 0, 0, SHARE_ACK_RELEASE), KAFKA_NONE);
    stage_produce(&t, (struct stage_batch){.headers = PAIRS("weir-priority", "5")});
    stage_produce(&t, (struct stage_batch){.headers = PAIRS("weir-priority", "9")});
    stage_produce(&t, (struct stage_batch){
                          .headers = PAIRS("weir-priority", "9", "weir-only-group", "another")});
    stage_run_ms(&t, 1500);
    CHECK(stage_describe(&t).depth.oldest_ready_age_ms >= 50000);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 0), 20001);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 0), 20000);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 2, 0), 0, 1);
    CHECK_EQ(stage_admin(&t, (struct share_admin){.state_epoch = 1, .start_offset = 20003}).error,
             KAFKA_NONE);

    int64_t sent_ms = stage_now_ms(&t);

    for (int i = 0; i < 4; i++) {
        const char *delay = (const char *[]){"4000", "3000", "2000", "1000"}[i];

        stage_produce(&t, (struct stage_batch){.headers = PAIRS("weir-delay-ms", delay)});
    }
    int64_t all_sent_ms = stage_now_ms(&t);

    CHECK_EQ(stage_describe(&t).depth.scheduled, 4);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 5000), 20006);
    CHECK(stage_now_ms(&t) >= sent_ms + 1000 && stage_now_ms(&t) <= all_sent_ms + 1050);
    stage_run_ms(&t, 4000);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 0), 20003, 20004, 20005);
    trio_free(&t);
}

TEST(share_filters_skip_records_without_keeping_state)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, NULL, PAIRS("weir.share.filter", "key = 1 or header.to matches eu.#"));
    for (int i = 0; i < 5; i++) {
        stage_produce(&t, (struct stage_batch){.count = 10000});
    }
    stage_produce(&t, (struct stage_batch){.count = 9, .keys = 3});
    stage_produce(&t, (struct stage_batch){.headers = PAIRS("to", "eu.de")});
    stage_produce(&t, (struct stage_batch){.headers = PAIRS("to", "us")});

    struct stage_call *c = stage_fetch(&t, "a", 9, 5000);

    CHECK_ACQUIRED(c, 50001, 50004, 50007, 50009);
    stage_settle(&t, c, SHARE_ACK_ACCEPT);
    stage_produce(&t, (struct stage_batch){0});
    stage_run_ms(&t, 1500);
    CHECK_EQ(metrics(&t).outcomes[SHARE_FILTERED], 50008);
    restart(&t);
    CHECK_EQ(stage_describe(&t).lag, 0);
    stage_configure(&t, RESOURCE_GROUP, GROUP, PAIRS("weir.share.filter", ""));
    stage_produce(&t, (struct stage_batch){0});
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 0), 50012);
    trio_free(&t);
}

TEST(share_records_expire_without_a_consumer_but_not_while_they_are_locked)
{
    struct trio t = {.count = 1, .arena = arena};
    struct record letter;

    stage_start(&t, PAIRS("weir.queue", "true"), PAIRS(WITH_TARGET, "weir.share.ttl.ms", "10000"));
    stage_create(&t, LETTERS, PAIRS(ENABLE, "true"));
    stage_produce(&t, (struct stage_batch){.headers = PAIRS("weir-expires", "1")});
    stage_produce(&t, (struct stage_batch){.count = 5});
    CHECK_ACQUIRED(stage_fetch(&t, "a", 2, 5000), 1, 2);
    stage_run_ms(&t, 5000);
    CHECK_EQ(read_letters(&t, &letter, 1), 1);
    CHECK_HEADER(&t, &letter, "__dlq.errors.message", "expired");
    stage_run_ms(&t, 6000);
    CHECK_EQ(read_letters(&t, &letter, 1), 4);
    CHECK_EQ(stage_ack(&t, "a", 1, 1, SHARE_ACK_ACCEPT), KAFKA_NONE);
    CHECK_EQ(stage_ack(&t, "a", 2, 2, SHARE_ACK_RELEASE), KAFKA_NONE);
    CHECK_EQ(stage_fetch(&t, "a", 9, 1000)->count, 0);
    CHECK_EQ(metrics(&t).outcomes[SHARE_EXPIRED], 5);
    CHECK_EQ(stage_describe(&t).lag, 0);
    trio_free(&t);
}

TEST(share_depth_limit_refuses_producers_and_names_the_group)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, PAIRS("weir.queue.depth.max", "5"), NULL);
    CHECK_EQ(stage_fetch(&t, "a", 1, 2000)->count, 0);
    stage_produce(&t, (struct stage_batch){.count = 4});
    stage_produce(&t, (struct stage_batch){0});
    for (int i = 0; i < 2; i++) {
        struct produce_response_partition out =
            stage_send(&t, stage_build(&t, (struct stage_batch){0}));

        CHECK_EQ(out.error_code, KAFKA_NOT_ENOUGH_REPLICAS);
        CHECK(bytes_starts_with(out.error_message, BYTES("Share group workers has reached")));
        restart(&t);
    }
    stage_settle(&t, stage_fetch(&t, "a", 1, 0), SHARE_ACK_ACCEPT);
    stage_produce(&t, (struct stage_batch){0});
    trio_free(&t);
}

/* One letter per commit would be slower than a producer, and the key's next job would always have expired. */
static void check_bulk_expiry(struct arena *arena, int64_t held_age_ms)
{
    enum { COUNT = 2000, HELD = 5 };
    struct trio t = {.count = 1, .arena = arena};
    struct record *letters = ARENA_ARRAY(arena, struct record, COUNT);

    stage_start(&t, NULL,
                PAIRS(WITH_TARGET, "weir.share.order", "key", "weir.share.ttl.ms", "5000"));
    stage_create(&t, LETTERS, PAIRS(ENABLE, "true"));
    stage_produce(&t, (struct stage_batch){.count = HELD, .key = "held", .age_ms = held_age_ms});
    stage_produce(&t, (struct stage_batch){.count = 1 + COUNT, .key = "busy"});
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 5000), 0, HELD);
    stage_run_ms(&t, 6000);
    stage_produce(&t, (struct stage_batch){.key = "busy"});
    CHECK_EQ(metrics(&t).outcomes[SHARE_EXPIRED], 0);
    CHECK_EQ(stage_ack(&t, "a", HELD, HELD, SHARE_ACK_ACCEPT), KAFKA_NONE);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 200), HELD + 1 + COUNT);
    stage_run_ms(&t, 3000);
    CHECK_EQ(read_letters(&t, letters, COUNT), COUNT);
    for (int i = 0; i < COUNT; i++) {
        int64_t offset = -1;

        CHECK_OK(bytes_to_i64(bytes_of(header(&t, &letters[i], "__dlq.errors.offset")), &offset));
        CHECK_EQ(offset, HELD + 1 + i);
    }
    trio_free(&t);
}

TEST(share_expired_jobs_of_a_key_become_dead_letters_together_and_in_order)
{
    check_bulk_expiry(arena, 0);
    check_bulk_expiry(arena, -60000); /* the oldest blocked job has not expired */
}

TEST(share_jobs_that_wait_to_expire_have_an_age)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, NULL,
                PAIRS(WITH_TARGET, "weir.share.ttl.ms", "5000", "weir.share.waiting.max", "100"));
    stage_produce(&t, (struct stage_batch){.count = 500, .age_ms = 60000});
    CHECK_EQ(stage_fetch(&t, "a", 1, 5000)->count, 0);
    stage_run_ms(&t, 3000);
    CHECK(stage_describe(&t).depth.ready > 0);
    CHECK(stage_describe(&t).depth.oldest_ready_age_ms >= 60000);
    trio_free(&t);
}

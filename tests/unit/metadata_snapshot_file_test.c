/* tests/unit/metadata_snapshot_file_test.c: reading a snapshot returns what was written, or an error. */
#include "broker/metadata/metadata_snapshot_file.h"

#include "broker/image/features.h"
#include "broker/metadata/metadata_records.h"
#include "tests/harness/test.h"
#include "tests/sim/env_sim.h"

#include <stdio.h>

enum { LARGE_PARTITIONS = 9000 }; /* more than one batch */

struct bench {
    struct sim *sim;
    struct sim_node *machine;
    struct env *env;
    struct config *config;
    const struct image *image;
};

static void write_topic(struct metadata_writer *w, uint8_t n, struct bytes name, int32_t partitions)
{
    static const int32_t replicas[] = {1};
    struct uuid id = {{n, 1, 2, 3}};

    metadata_write_topic(w, id, name);
    for (int32_t i = 0; i < partitions; i++) {
        metadata_write_partition(
            w, id, i,
            &(struct image_partition){
                .leader = 1, .leader_epoch = i, .replicas = replicas, .replica_count = 1});
    }
}

static void write_config(struct metadata_writer *w, enum image_resource_type type, struct bytes of,
                         struct bytes key, struct bytes value)
{
    metadata_write_config(w, type, of, &(struct image_config){key, value});
}

static struct bench bench_new(int32_t partitions)
{
    struct bench b = {.sim = sim_new(1, NULL)};
    struct metadata_writer w;
    struct bytes batch;

    b.machine = sim_node_add(b.sim, "10.0.0.1");
    b.env = sim_node_env(b.machine);
    sim_disk_put_dir(sim_node_disk(b.machine), "/data");
    CHECK_OK(config_new(&b.config));
    CHECK_OK(metadata_writer_begin(&w, b.config, NULL));
    write_topic(&w, 1, BYTES("large"), partitions);
    write_topic(&w, 2, BYTES("with.settings"), 1);
    write_config(&w, RESOURCE_TOPIC, BYTES("with.settings"), BYTES("retention.ms"), BYTES("5"));
    write_config(&w, RESOURCE_TOPIC, BYTES("with.settings"), BYTES("segment.ms"), BYTES("6"));
    write_config(&w, RESOURCE_BROKER, BYTES(""), BYTES("message.max.bytes"), BYTES("5000"));
    write_config(&w, RESOURCE_GROUP, BYTES("g"), BYTES("consumer.session.timeout.ms"),
                 BYTES("50000"));
    metadata_write_feature(&w, TRANSACTION_VERSION, 1);
    metadata_write_feature(&w, SHARE_VERSION, 0);
    metadata_write_feature(&w, WEIR_FEATURE_LEVEL, 1);
    CHECK_OK(metadata_writer_finish(&w, 1000, 0, &batch, &b.image));
    metadata_writer_drop(&w);
    return b;
}

static void bench_free(struct bench *b)
{
    image_unref(b->image);
    config_free(b->config);
    sim_free(b->sim);
}

static uint64_t write_snapshot(const struct bench *b, int64_t end_offset)
{
    struct metadata_snapshot s = {.id = {end_offset, 3},
                                  .image = b->image,
                                  .broker_id = 1,
                                  .next_producer_id = 7000,
                                  .now_ms = 1234};
    uint64_t bytes = 0;

    CHECK_OK(metadata_snapshot_write(b->env, "/data", &s, &bytes));
    return bytes;
}

static enum err replay(void *context, struct bytes batch)
{
    return metadata_writer_replay(context, batch);
}

/* Begins the writer, and drops it on error. */
static enum err read_snapshot(const struct bench *b, int64_t end_offset, struct metadata_writer *w)
{
    uint64_t bytes;

    CHECK_OK(metadata_writer_begin(w, b->config, NULL));
    enum err e = metadata_snapshot_read(
        b->env, "/data", (struct metadata_snapshot_id){end_offset, 3}, replay, w, &bytes);
    if (e != OK) {
        metadata_writer_drop(w);
    }
    return e;
}

static void check_same_topic(const struct image_topic *x, const struct image_topic *y)
{
    CHECK(uuid_equal(x->id, y->id));
    CHECK_BYTES_EQ(x->name, y->name);
    CHECK_EQ(x->partition_count, y->partition_count);
    for (int32_t i = 0; i < x->partition_count; i++) {
        CHECK_EQ(x->partitions[i].leader, y->partitions[i].leader);
        CHECK_EQ(x->partitions[i].leader_epoch, y->partitions[i].leader_epoch);
        CHECK_EQ(y->partitions[i].replica_count, 1);
        CHECK_EQ(y->partitions[i].replicas[0], 1);
    }
    CHECK_EQ(x->config_count, y->config_count);
    for (int32_t i = 0; i < x->config_count; i++) {
        CHECK_BYTES_EQ(x->configs[i].key, y->configs[i].key);
        CHECK_BYTES_EQ(x->configs[i].value, y->configs[i].value);
    }
    /* The settings are derived from the configs. */
    CHECK_EQ(x->settings.cleanup, y->settings.cleanup);
    CHECK_EQ(x->settings.segment_bytes, y->settings.segment_bytes);
    CHECK_EQ(x->settings.retention_ms, y->settings.retention_ms);
    CHECK_EQ(x->settings.compression, y->settings.compression);
    CHECK_EQ(x->settings.relaxed, y->settings.relaxed);
}

static void check_same(const struct image *x, const struct image *y)
{
    for (enum kafka_feature f = GROUP_VERSION_FEATURE; f < KAFKA_FEATURE_COUNT; f++) {
        CHECK_EQ(image_kafka_feature(x, f), image_kafka_feature(y, f));
    }
    CHECK_EQ(image_topic_count(x), image_topic_count(y));
    for (int32_t i = 0; i < image_topic_count(x); i++) {
        check_same_topic(image_topic_at(x, i), image_topic_at(y, i));
    }
    CHECK_EQ(image_resource_count(x), image_resource_count(y));
    for (int32_t i = 0; i < image_resource_count(x); i++) {
        const struct image_resource *a = image_resource_at(x, i), *b = image_resource_at(y, i);
        CHECK_EQ(a->type, b->type);
        CHECK_BYTES_EQ(a->name, b->name);
        CHECK_EQ(a->config_count, b->config_count);
        CHECK_BYTES_EQ(a->configs[0].key, b->configs[0].key);
        CHECK_BYTES_EQ(a->configs[0].value, b->configs[0].value);
    }
}

TEST(a_snapshot_of_metadata_gives_back_topics_settings_and_producer_ids)
{
    struct bench b = bench_new(LARGE_PARTITIONS);
    struct metadata_writer w;
    const struct image *again = NULL;

    CHECK(write_snapshot(&b, 42) > 0);
    CHECK_OK(read_snapshot(&b, 42, &w));
    CHECK_EQ(metadata_writer_next_producer_id(&w), 7000);
    CHECK_OK(metadata_writer_replayed(&w, 42, &again));
    metadata_writer_drop(&w);
    check_same(b.image, again);
    image_unref(again);
    bench_free(&b);
}

TEST(a_snapshot_with_any_byte_changed_or_missing_is_refused_or_the_same)
{
    struct bench b = bench_new(3);
    const char *path = "/data/metadata/00000000000000000042-0000000003.checkpoint";
    uint64_t bytes = write_snapshot(&b, 42);
    struct metadata_writer w;
    struct buf whole;
    int taken = 0;

    buf_init(&whole, 1 << 20);
    CHECK_OK(sim_disk_peek(sim_node_disk(b.machine), path, &whole));
    CHECK_EQ(whole.len, bytes);
    for (uint64_t at = 0; at < bytes; at++) {
        CHECK(sim_disk_flip(sim_node_disk(b.machine), path, at, 0x10));
        enum err e = read_snapshot(&b, 42, &w);
        CHECK(e == OK || e == ERR_CORRUPT);
        if (e == OK) { /* the flip hit a batch's epoch, which is unchecked and unused */
            const struct image *again = NULL;
            taken++;
            CHECK_OK(metadata_writer_replayed(&w, 42, &again));
            metadata_writer_drop(&w);
            check_same(b.image, again);
            image_unref(again);
        }
        CHECK(sim_disk_flip(sim_node_disk(b.machine), path, at, 0x10));
    }
    CHECK(taken <= 4 * 3);
    for (uint64_t len = 0; len < bytes; len++) {
        sim_disk_put(sim_node_disk(b.machine), path, (struct bytes){whole.at, len});
        CHECK_ERR(read_snapshot(&b, 42, &w), ERR_CORRUPT);
    }
    buf_deinit(&whole);
    bench_free(&b);
}

TEST(the_newest_snapshot_is_found_and_old_ones_go)
{
    struct bench b = bench_new(1);
    struct metadata_snapshot_id id = {7, 7};

    CHECK_OK(metadata_snapshot_find(b.env, "/data", INT64_MAX, &id)); /* no folder yet */
    CHECK_EQ(id.end_offset, 0);
    for (int64_t at = 10; at <= 40; at += 10) {
        (void)write_snapshot(&b, at);
    }
    sim_disk_put(sim_node_disk(b.machine), "/data/metadata/snapshot.new", BYTES("half"));
    sim_disk_put(sim_node_disk(b.machine), "/data/metadata/99-0.checkpoint", BYTES("not ours"));
    CHECK_OK(metadata_snapshot_find(b.env, "/data", INT64_MAX, &id));
    CHECK_EQ(id.end_offset, 40);
    CHECK_EQ(id.epoch, 3);
    CHECK_OK(metadata_snapshot_find(b.env, "/data", 40, &id));
    CHECK_EQ(id.end_offset, 30);
    CHECK_OK(metadata_snapshot_keep(b.env, "/data", 40, 20));
    CHECK_OK(metadata_snapshot_find(b.env, "/data", 40, &id));
    CHECK_EQ(id.end_offset, 20);
    CHECK_OK(metadata_snapshot_find(b.env, "/data", 20, &id));
    CHECK_EQ(id.end_offset, 0);
    (void)write_snapshot(&b, 50); /* succeeds despite a leftover temporary file */
    CHECK_OK(metadata_snapshot_find(b.env, "/data", INT64_MAX, &id));
    CHECK_EQ(id.end_offset, 50);
    bench_free(&b);
}

/* tests/unit/remote_object_test.c: where the writer ends an object, and the bytes of the format. */
#include "storage/remote_object.h"

#include "protocol/batch_builder.h"
#include "protocol/batch_copy.h"
#include "protocol/wire.h"
#include "tests/harness/test.h"

static enum err add(struct remote_writer *w, int64_t offset, int32_t last_delta, int32_t epoch)
{
    uint8_t batch[BATCH_HEADER_BYTES];

    batch_header_write(batch,
                       &(struct batch_header){.base_offset = offset,
                                              .magic = BATCH_MAGIC,
                                              .length = BATCH_HEADER_BYTES - BATCH_OVERHEAD_BYTES,
                                              .leader_epoch = epoch,
                                              .last_offset_delta = last_delta,
                                              .max_timestamp = 1000 + offset,
                                              .producer_id = 9 - offset});
    return remote_writer_add(w, (struct bytes){batch, sizeof(batch)});
}

TEST(remote_object_ends_at_its_size_limit_and_at_a_new_leader_epoch)
{
    for (int32_t epoch = 1; epoch <= 2; epoch++) {
        struct remote_writer w;

        remote_writer_init(&w, (struct uuid){{1}}, 0, 2, epoch == 1 ? 1 : 1000);
        CHECK_OK(add(&w, 0, 4, 1));
        CHECK(!w.is_full);
        CHECK_OK(add(&w, 5, 0, epoch));
        remote_writer_skip_to(&w, 6);
        CHECK(w.is_full && w.summary.end_offset == 5 && w.summary.leader_epoch == 1);
        remote_writer_deinit(&w);
    }
}

TEST(remote_object_refuses_internal_batches_and_offsets_that_go_back)
{
    struct remote_writer w;

    remote_writer_init(&w, (struct uuid){{1}}, 0, 0, 1000);
    CHECK_OK(add(&w, 0, 4, 1));
    CHECK_ERR(add(&w, 9, -1, 1), ERR_MALFORMED);
    CHECK_ERR(add(&w, 4, 3, 1), ERR_MALFORMED);
    CHECK_ERR(remote_writer_add(&w, BYTES("no batch")), ERR_MALFORMED);
    remote_writer_deinit(&w);
}

/* Offsets 0 to 3, with falling timestamps. */
static void build(struct compression *compression, enum codec codec, struct buf *out)
{
    struct batch_builder_options options = batch_builder_options_default();
    struct batch_builder builder;

    options.codec = codec;
    options.level = codec_level_default(codec);
    options.compression = compression;
    batch_builder_init(&builder, 1000);
    for (int i = 0; i < 4; i++) {
        CHECK_OK(
            batch_builder_add(&builder, &(struct batch_builder_record){.timestamp_ms = 100 - i,
                                                                       .value = BYTES("value")}));
    }
    buf_init(out, 1 << 20);
    CHECK_OK(batch_builder_finish(&builder, &options, out));
    batch_builder_deinit(&builder);
}

/* Returns the header of the batch in an object that begins at offset 3. */
static struct batch_header upload_last(struct compression *compression, struct bytes batch,
                                       enum err validity)
{
    struct remote_writer w;
    struct batch b;
    size_t bytes = 0;

    remote_writer_init(&w, (struct uuid){{1}}, 0, 3, 1000);
    CHECK_OK(remote_writer_add(&w, batch));
    struct bytes rest = buf_view(&w.bytes);

    CHECK_OK(batch_next(&rest, &b));
    CHECK_EQ(batch_copy_check(&b, compression, &bytes), validity);
    CHECK(rest.len == 0 && w.summary.end_offset == 4 && b.header.base_offset == 0);
    remote_writer_deinit(&w);
    return b.header;
}

TEST(remote_object_has_no_records_before_its_base_offset)
{
    struct compression *compression;

    CHECK_OK(compression_new(&compression));
    for (int codec = CODEC_NONE; codec < CODEC_COUNT; codec++) {
        struct buf batch;

        build(compression, (enum codec)codec, &batch);
        struct batch_header h = upload_last(compression, buf_view(&batch), OK);

        CHECK(h.record_count == 1 && h.max_timestamp == 97 && batch_codec(&h) == codec);
        batch.at[BATCH_HEADER_BYTES - 1]++; /* a wrong record count: the batch is kept whole */
        CHECK_EQ(upload_last(compression, buf_view(&batch), ERR_MALFORMED).record_count, 5);
        buf_deinit(&batch);
    }
    compression_free(compression);
}

TEST(remote_object_may_be_only_a_gap)
{
    struct remote_writer w;
    struct remote_index x;

    remote_writer_init(&w, (struct uuid){{1}}, 0, 5, 1000);
    remote_writer_skip_to(&w, 50);
    CHECK_OK(remote_writer_finish(&w, &(struct buf){0}));
    CHECK_OK(remote_index_parse(buf_view(&w.bytes), &x));
    CHECK(x.block_count == 0 && x.summary.end_offset == 50);
    CHECK(remote_summary_equal(&x.summary, &w.summary));
    remote_writer_deinit(&w);
}

/* Buckets keep objects for years. A change of these bytes needs a new format version. */
TEST(remote_object_format_is_stable)
{
    struct aborted_transaction a = {
        .producer_id = 9, .first_offset = 1, .last_offset = 30, .next_first = 31};
    struct remote_writer w;
    struct remote_index x;

    remote_writer_init(&w, (struct uuid){{1, 2}}, 3, 0, 1000);
    CHECK_OK(add(&w, 0, 4, 7));
    CHECK_OK(add(&w, 8, 1, 7));
    CHECK_OK(remote_writer_finish(&w, &(struct buf){.at = (uint8_t *)&a, .len = sizeof(a)}));
    CHECK_EQ(w.bytes.len, 2 * BATCH_HEADER_BYTES + 24 + 32 + 68);
    CHECK_EQ(w.summary.index_crc, 0x3556a65d);
    CHECK_OK(remote_index_parse(buf_view(&w.bytes), &x));
    CHECK(x.producer_id_max == 9 && x.summary.max_timestamp == 1008);
    CHECK_EQ(remote_index_aborted_at(&x, 0).last_offset, 30);

    wire_store_u32(w.bytes.at + w.bytes.len - 12, 2);
    CHECK_ERR(remote_index_parse(buf_view(&w.bytes), &x), ERR_UNSUPPORTED);
    remote_writer_deinit(&w);
}

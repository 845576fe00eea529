/* tests/unit/remote_object_test.c: where the writer ends an object, and the bytes of the format. */
#include "storage/remote_object.h"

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

/* tests/unit/metadata_level_test.c: the metadata writer refuses what the cluster's feature level does not allow. */
#include "broker/image/features.h"
#include "broker/metadata/metadata_records.h"
#include "broker/replica/replica_id.h"
#include "tests/harness/test.h"

/* Returns the writer's error, and how many records the takeover added. */
static enum err write_takeover(enum feature_level level, int32_t *added)
{
    static const int32_t replicas[] = {1, 2};
    const struct image_partition before = {.leader = 1, .replicas = replicas, .replica_count = 2};
    const struct image_topic topic = {.id = {{7}}, .partitions = &before, .partition_count = 1};
    struct image_partition after = before;
    struct config *config = NULL;
    struct metadata_writer w;

    CHECK_OK(config_new(&config));
    CHECK_OK(metadata_writer_begin(&w, config, NULL));
    metadata_write_feature(&w, WEIR_FEATURE_LEVEL, (int16_t)level);
    metadata_write_topic(&w, topic.id, BYTES("t"));
    metadata_write_partition(&w, topic.id, 0, &before);
    CHECK_OK(metadata_writer_error(&w));
    int32_t count = metadata_writer_record_count(&w);

    after.takeover = (struct image_takeover){.replica_id = replica_id_make(1, 0), .term = 2};
    metadata_write_partition_change(&w, &topic, 0, &after);
    *added = metadata_writer_record_count(&w) - count;
    enum err e = metadata_writer_error(&w);

    metadata_writer_drop(&w);
    config_free(config);
    return e;
}

TEST(a_takeover_is_recorded_only_from_feature_level_1)
{
    int32_t added;

    CHECK_EQ(write_takeover(FEATURE_LEVEL_0, &added), ERR_UNSUPPORTED);
    CHECK_EQ(added, 0);
    CHECK_OK(write_takeover(FEATURE_LEVEL_1, &added));
    CHECK_EQ(added, 1);
}

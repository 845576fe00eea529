/* tests/unit/queue_defaults_window_test.c: a FIFO topic forgets no de-duplication id early, even if its name was shortened. */
#include "tests/unit/sns_stage.h"

TEST(a_fifo_topic_with_the_longest_name_keeps_its_dedup_window)
{
    struct trio t = {.seed = 1, .count = 1, .arena = arena};
    const struct catalog_client a = {&t, 0, NULL};

    trio_start(&t);
    SNS_WORKS(a, "", "CreateTopic&Name=%0251d.fifo" ATTRIBUTE(1, "FifoTopic", "true"), 1);
    const struct image *image = node_core(t.at[0].node, 0)->image;
    const struct sns_topic_record *record = image_record_at(image, RECORDS_SNS_TOPIC, 0);

    CHECK(image_topic_by_id(image, record->topic_id)->settings.queue.keeps_dedup_window);
    trio_free(&t);
}

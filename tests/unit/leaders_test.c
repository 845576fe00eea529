/* tests/unit/leaders_test.c: the leader table is updated outside the images, and shared by all images of a topic. */
#include "broker/image/leaders.h"

#include "broker/image/image_edit.h"
#include "tests/harness/test.h"

static const struct uuid topic_id = {{1}};

/* Returns an image in which the topic has this many partitions. Releases `base`. */
static const struct image *with(const struct image *base, int32_t partitions)
{
    static const struct image_partition some[300];
    struct image_edit *e = NULL;
    const struct image *out = NULL;

    CHECK(partitions <= (int32_t)COUNT_OF(some));
    CHECK_OK(image_edit_new(base, &e));
    image_edit_topic_put(e, &(struct image_topic){.id = topic_id,
                                                  .name = BYTES("t"),
                                                  .partitions = some,
                                                  .partition_count = partitions});
    CHECK_OK(image_edit_finish(e, partitions, &out));
    image_unref(base);
    return out;
}

static void check(const struct image *i, int32_t partition, int32_t broker, int32_t epoch)
{
    struct leader l = leader_of(image_topic_by_id(i, topic_id), partition);

    CHECK_EQ(l.broker, broker);
    CHECK_EQ(l.epoch, epoch);
}

TEST(a_leader_is_not_known_before_it_is_heard_of_and_older_news_change_nothing)
{
    static const struct leader heard[] = {{3, 5}, {4, 4}, {7, 6}, {8, 0}, {INT32_MAX, INT32_MAX}};
    static const struct leader known[] = {{3, 5}, {3, 5}, {7, 6}, {7, 6}, {INT32_MAX, INT32_MAX}};
    const struct image *i = with(NULL, 2);

    check(i, 0, -1, -1);
    for (size_t k = 0; k < COUNT_OF(heard); k++) {
        leader_update_known(image_topic_by_id(i, topic_id), 0, heard[k]);
        check(i, 0, known[k].broker, known[k].epoch);
        check(i, 1, -1, -1);
    }
    check(i, 2, -1, -1);
    check(i, -1, -1, -1);
    CHECK_EQ(leader_of(NULL, 0).broker, -1);
    image_unref(i);
}

TEST(a_leader_that_steps_down_is_named_no_more_unless_another_has_followed)
{
    const struct image *i = with(NULL, 1);
    const struct image_topic *t = image_topic_by_id(i, topic_id);

    leader_update_known(t, 0, (struct leader){3, 5});
    leader_stepped_down(t, 0,
                        (struct leader){4, 6}); /* ignored, because broker 4 is not the leader */
    leader_stepped_down(t, 0, (struct leader){3, 4});
    check(i, 0, 3, 5);
    leader_stepped_down(t, 0, (struct leader){3, 6});
    check(i, 0, -1, 5);
    leader_update_known(t, 0, (struct leader){4, 5});
    check(i, 0, 4, 5);
    image_unref(i);
}

TEST(a_topic_that_grows_keeps_its_leaders_and_those_heard_of_meanwhile)
{
    const struct image *first = with(NULL, 1), *i = image_ref(first);

    for (int32_t count = 2; count <= 300; count = count * 3 / 2 + 1) {
        i = with(i, count);
        leader_update_known(image_topic_by_id(first, topic_id), 0, (struct leader){count, count});
        leader_update_known(image_topic_by_id(i, topic_id), count - 1, (struct leader){count, 1});
        check(i, 0, count, count);
        check(i, count - 1, count, 1);
    }
    check(i, 1, 2, 1);
    check(i, 4, -1, -1);
    check(first, 1, -1, -1);
    image_unref(first);
    check(i, 1, 2, 1);
    image_unref(i);
}

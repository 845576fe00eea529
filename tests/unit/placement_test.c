/* tests/unit/placement_test.c: new replicas go to the least loaded live brokers, spread across racks. */
#include "broker/controller/placement.h"

#include "broker/image/broker_loads.h"
#include "broker/image/image_edit.h"
#include "tests/harness/test.h"

enum { REPLICAS_MAX = 8, BROKERS_MAX = 8 };

struct given {
    const char *rack; /* NULL: none */
    bool fenced;
};

/* Brokers 1 .. count. */
static const struct image *world(const struct given *brokers, int32_t count)
{
    struct image_edit *e = NULL;
    const struct image *out = NULL;

    CHECK_OK(image_edit_new(NULL, &e));
    for (int32_t i = 0; i < count; i++) {
        struct bytes rack = brokers[i].rack == NULL ? BYTES_NULL : bytes_of(brokers[i].rack);
        image_edit_broker_put(
            e, &(struct image_broker){.id = i + 1, .rack = rack, .fenced = brokers[i].fenced});
    }
    CHECK_OK(image_edit_finish(e, 1, &out));
    return out;
}

/* Returns an image with one more topic, placed automatically. Releases `before`. */
static const struct image *with_topic(struct arena *arena, const struct image *before, uint8_t n,
                                      int32_t partitions, int32_t replicas)
{
    struct image_partition *p = ARENA_ARRAY(arena, struct image_partition, partitions);
    struct placement *places = placement_new(before, NULL, arena);
    char name[] = {(char)('a' + n), 0};
    struct image_edit *e = NULL;
    const struct image *out = NULL;

    for (int32_t i = 0; i < partitions; i++) {
        int32_t *brokers = ARENA_ARRAY(arena, int32_t, replicas);
        placement_next(places, replicas, brokers);
        p[i] = (struct image_partition){.replicas = brokers, .replica_count = replicas};
    }
    CHECK_OK(image_edit_new(before, &e));
    image_edit_topic_put(e, &(struct image_topic){.id = {{n, 1}},
                                                  .name = bytes_of(name),
                                                  .partitions = p,
                                                  .partition_count = partitions});
    CHECK_OK(image_edit_finish(e, 1 + n, &out));
    image_unref(before);
    return out;
}

/* Checks that the loads of brokers first .. last differ by at most `most`. */
static void check_even(const struct image *i, int32_t first, int32_t last, int32_t most)
{
    int32_t low[2] = {INT32_MAX, INT32_MAX}, high[2] = {0, 0};

    for (int32_t b = first; b <= last; b++) {
        struct broker_load l = broker_load_of(image_broker_loads(i), b);
        int32_t has[2] = {l.replicas, l.first};
        for (int j = 0; j < 2; j++) {
            low[j] = MIN(low[j], has[j]);
            high[j] = MAX(high[j], has[j]);
        }
    }
    CHECK(high[0] - low[0] <= most);
    CHECK(high[1] - low[1] <= most);
}

TEST(replicas_and_leaders_are_even_over_topics_of_any_size)
{
    static const struct given brokers[5] = {{NULL, false}};
    const struct image *i = world(brokers, 5);
    static const int32_t partitions[] = {1, 7, 3, 10, 1, 1, 2, 13, 5, 1};
    int64_t replicas = 0;

    for (int32_t n = 0; n < (int32_t)COUNT_OF(partitions); n++) {
        i = with_topic(arena, i, (uint8_t)n, partitions[n], 1 + n % 4);
        replicas += (int64_t)partitions[n] * (1 + n % 4);
        check_even(i, 1, 5, 2);
    }
    for (int32_t b = 1; b <= 5; b++) {
        replicas -= broker_load_of(image_broker_loads(i), b).replicas;
    }
    CHECK_EQ(replicas, 0);
    image_unref(i);
}

TEST(the_leads_of_a_broker_have_several_successors)
{
    static const struct given brokers[3] = {{NULL, false}};
    const struct image *i = world(brokers, 3);
    struct placement *places = placement_new(i, NULL, arena);
    int32_t seconds[4][4] = {{0}}, got[3];

    for (int n = 0; n < 12; n++) {
        placement_next(places, 3, got);
        seconds[got[0]][got[1]]++;
    }
    for (int first = 1; first <= 3; first++) {
        CHECK_EQ(seconds[first][first % 3 + 1], 2);
        CHECK_EQ(seconds[first][(first + 1) % 3 + 1], 2);
    }
    image_unref(i);
}

TEST(what_is_deleted_is_not_counted)
{
    static const struct given brokers[2] = {{NULL, false}};
    const struct image *i = with_topic(arena, world(brokers, 2), 0, 9, 1), *after = NULL;
    struct image_edit *e = NULL;

    CHECK_EQ(broker_load_of(image_broker_loads(i), 1).replicas, 5);
    CHECK_OK(image_edit_new(i, &e));
    image_edit_topic_remove(e, (struct uuid){{0, 1}});
    CHECK_OK(image_edit_finish(e, 9, &after));
    CHECK_EQ(broker_load_of(image_broker_loads(after), 1).replicas, 0);
    CHECK_EQ(broker_load_of(image_broker_loads(after), 2).first, 0);
    CHECK_EQ(broker_load_of(image_broker_loads(i), 1).first,
             5); /* the earlier image is unchanged */
    CHECK_EQ(broker_load_of(image_broker_loads(i), 7).replicas, 0);
    image_unref(i);
    image_unref(after);
}

TEST(the_replicas_of_a_partition_stand_in_as_many_racks_as_there_are)
{
    static const struct given brokers[] = {{"x", false}, {"x", false},  {"x", false}, {"y", false},
                                           {"y", false}, {NULL, false}, {NULL, false}};
    static const int rack_of[] = {-1, 0, 0, 0, 1, 1, 2, 2};
    const struct image *i = world(brokers, COUNT_OF(brokers));
    struct placement *p = placement_new(i, NULL, arena);

    for (int32_t n = 0; n < 50; n++) {
        int32_t at[REPLICAS_MAX], in[3] = {0, 0, 0}, count = 1 + n % 7;
        bool named[BROKERS_MAX] = {false};
        placement_next(p, count, at);
        for (int32_t j = 0; j < count; j++) {
            CHECK(!named[at[j]]);
            named[at[j]] = true;
            in[rack_of[at[j]]]++;
        }
        CHECK_EQ((in[0] > 0) + (in[1] > 0) + (in[2] > 0), MIN(count, 3));
        CHECK(count > 6 || (in[0] <= 2 && in[1] <= 2 && in[2] <= 2));
    }
    image_unref(i);
}

TEST(a_broker_that_is_away_is_taken_only_when_it_must_be_and_never_leads)
{
    static const struct given brokers[] = {{NULL, true}, {NULL, false}, {NULL, false}};
    const struct image *i = world(brokers, COUNT_OF(brokers));
    struct placement *p = placement_new(i, NULL, arena);
    int32_t at[3];

    CHECK_EQ(placement_count(p), 3);
    CHECK_EQ(placement_live_count(p), 2);
    for (int n = 0; n < 20; n++) {
        placement_next(p, 2, at);
        CHECK(at[0] != 1 && at[1] != 1);
        placement_next(p, 3, at);
        CHECK(at[0] != 1);
    }
    image_unref(i);
}

TEST(a_rack_whose_only_broker_is_down_gets_its_replica_while_a_majority_is_alive)
{
    static const struct given brokers[] = {
        {"x", true}, {"y", false}, {"y", false}, {"y", false}, {"z", true}};
    const struct image *i = world(brokers, COUNT_OF(brokers));
    struct placement *p = placement_new(i, NULL, arena);
    int32_t at[3];

    for (int n = 0; n < 20; n++) {
        placement_next(p, 3, at);
        CHECK(at[0] >= 2 && at[0] <= 4 && at[1] >= 2 && at[1] <= 4 && at[0] != at[1]);
        CHECK(at[2] == 1 || at[2] == 5);
        placement_next(p, 2, at);
        CHECK(at[0] >= 2 && at[0] <= 4 && at[1] >= 2 && at[1] <= 4);
    }
    image_unref(i);
}

TEST(a_partition_grows_onto_live_brokers_of_other_racks_first)
{
    static const struct given brokers[] = {{"x", false}, {"x", false}, {"y", true}, {"z", false}};
    const struct image *i = world(brokers, COUNT_OF(brokers));
    int32_t at[4] = {1};

    CHECK_EQ(placement_extend(placement_new(i, NULL, arena), at, 1, 4), 3);
    CHECK(at[0] == 1 && at[1] == 4 && at[2] == 2);
    image_unref(i);
}

TEST(partitions_that_are_added_go_where_their_topic_is_not)
{
    static const struct given brokers[3] = {{NULL, false}};
    static const int32_t first[] = {1}, second[] = {2};
    const struct image_partition have[] = {{.replicas = first, .replica_count = 1},
                                           {.replicas = second, .replica_count = 1}};
    const struct image_topic topic = {.partitions = have, .partition_count = 2};
    const struct image *i = world(brokers, 3);
    int32_t at = 0;

    placement_next(placement_new(i, &topic, arena), 1, &at);
    CHECK_EQ(at, 3);
    image_unref(i);
}

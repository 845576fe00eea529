/* tests/unit/placement_test.c: new replicas go to the least loaded live brokers, spread across racks. */
#include "broker/controller/placement.h"

#include "broker/config/config.h"
#include "broker/image/broker_loads.h"
#include "broker/image/image_edit.h"
#include "tests/harness/test.h"

enum { BROKERS_MAX = 8 };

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

static struct int32_array *choose(struct arena *arena, struct placement p)
{
    struct config *config = NULL;

    CHECK_OK(config_new(&config));
    p.context.config = config;
    struct int32_array *rows = placement_choose(&p, arena);
    config_free(config);
    return rows;
}

static struct int32_array *new_topic(struct arena *arena, const struct image *i, int32_t partitions,
                                     int32_t factor)
{
    return choose(arena,
                  (struct placement){.context.image = i, .added = partitions, .factor = factor});
}

static struct replica_tally load_of(const struct image *i, int32_t broker)
{
    const struct broker_loads *l = image_broker_loads(i);
    struct replica_tally sum = {0};

    for (int32_t row = 0; row < l->count; row++) {
        sum.replicas += l->at[row].node == broker ? l->at[row].replicas : 0;
        sum.leaders += l->at[row].node == broker ? l->at[row].leaders : 0;
    }
    return sum;
}

/* Returns an image with one more topic, placed automatically. Releases `before`. */
static const struct image *with_topic(struct arena *arena, const struct image *before, int32_t n,
                                      int32_t partitions, int32_t replicas)
{
    struct image_partition *p = ARENA_ARRAY(arena, struct image_partition, partitions);
    const struct int32_array *rows = new_topic(arena, before, partitions, replicas);
    struct image_edit *e = NULL;
    const struct image *out = NULL;

    for (int32_t i = 0; i < partitions; i++) {
        p[i] = (struct image_partition){.replicas = rows[i].at, .replica_count = replicas};
    }
    CHECK_OK(image_edit_new(before, &e));
    image_edit_topic_put(e, &(struct image_topic){.id = {{(uint8_t)n, 1, (uint8_t)(n >> 8)}},
                                                  .name = arena_format(arena, "t%d", n),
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
        struct replica_tally l = load_of(i, b);
        int32_t has[2] = {l.replicas, l.leaders};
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
        i = with_topic(arena, i, n, partitions[n], 1 + n % 4);
        replicas += (int64_t)partitions[n] * (1 + n % 4);
        check_even(i, 1, 5, 2);
    }
    for (int32_t b = 1; b <= 5; b++) {
        replicas -= load_of(i, b).replicas;
    }
    CHECK_EQ(replicas, 0);
    image_unref(i);
}

TEST(the_leads_of_a_broker_have_several_successors)
{
    static const struct given brokers[3] = {{NULL, false}};
    const struct image *i = world(brokers, 3);
    const struct int32_array *rows = new_topic(arena, i, 12, 3);
    int32_t seconds[4][4] = {{0}};

    for (int n = 0; n < 12; n++) {
        seconds[rows[n].at[0]][rows[n].at[1]]++;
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

    CHECK_EQ(load_of(i, 1).replicas, 5);
    CHECK_OK(image_edit_new(i, &e));
    image_edit_topic_remove(e, (struct uuid){{0, 1}});
    CHECK_OK(image_edit_finish(e, 9, &after));
    CHECK_EQ(load_of(after, 1).replicas, 0);
    CHECK_EQ(load_of(after, 2).leaders, 0);
    CHECK_EQ(load_of(i, 1).leaders, 5); /* the earlier image is unchanged */
    CHECK_EQ(load_of(i, 7).replicas, 0);
    image_unref(i);
    image_unref(after);
}

TEST(the_replicas_of_a_partition_stand_in_as_many_racks_as_there_are)
{
    static const struct given brokers[] = {{"x", false}, {"x", false},  {"x", false}, {"y", false},
                                           {"y", false}, {NULL, false}, {NULL, false}};
    static const int rack_of[] = {-1, 0, 0, 0, 1, 1, 2, 2};
    const struct image *i = world(brokers, COUNT_OF(brokers));

    for (int32_t n = 0; n < 50; n++) {
        int32_t in[3] = {0, 0, 0}, count = 1 + n % 7;
        bool named[BROKERS_MAX] = {false};
        const int32_t *at = new_topic(arena, i, 50, count)[n].at;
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
    const int32_t *at;

    CHECK_EQ(placement_brokers(i).count, 3);
    CHECK_EQ(placement_brokers(i).live, 2);
    for (int n = 0; n < 20; n++) {
        at = new_topic(arena, i, 20, 2)[n].at;
        CHECK(at[0] != 1 && at[1] != 1);
        at = new_topic(arena, i, 20, 3)[n].at;
        CHECK(at[0] != 1);
    }
    image_unref(i);
}

TEST(a_rack_whose_only_broker_is_down_gets_its_replica_while_a_majority_is_alive)
{
    static const struct given brokers[] = {
        {"x", true}, {"y", false}, {"y", false}, {"y", false}, {"z", true}};
    const struct image *i = world(brokers, COUNT_OF(brokers));
    const int32_t *at;

    for (int n = 0; n < 20; n++) {
        at = new_topic(arena, i, 20, 3)[n].at;
        CHECK(at[0] >= 2 && at[0] <= 4 && at[1] >= 2 && at[1] <= 4 && at[0] != at[1]);
        CHECK(at[2] == 1 || at[2] == 5);
        at = new_topic(arena, i, 20, 2)[n].at;
        CHECK(at[0] >= 2 && at[0] <= 4 && at[1] >= 2 && at[1] <= 4);
    }
    image_unref(i);
}

TEST(a_partition_grows_onto_live_brokers_of_other_racks_first)
{
    static const struct given brokers[] = {{"x", false}, {"x", false}, {"y", true}, {"z", false}};
    const struct image *i = world(brokers, COUNT_OF(brokers));
    const struct image_partition have = {.replicas = (int32_t[]){1}, .replica_count = 1};
    const struct image_topic topic = {.partitions = &have, .partition_count = 1};
    struct int32_array row =
        *choose(arena, (struct placement){.context.image = i, .topic = &topic, .factor = 4});

    CHECK(row.len == 3 && row.at[0] == 1 && row.at[1] == 4 && row.at[2] == 2);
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
    const struct placement p = {.context.image = i, .topic = &topic, .added = 1, .factor = 1};

    CHECK_EQ(choose(arena, p)[2].at[0], 3);
    image_unref(i);
}

TEST(no_broker_of_twelve_is_the_successor_for_more_than_a_fifth_of_its_leaders)
{
    static const char *const racks[] = {"x", "y", "z"};
    static const int32_t sizes[] = {1, 2, 3, 4, 6, 12, 120};

    for (int run = 0; run < 40; run++) {
        struct given brokers[12] = {{NULL, false}};

        for (int b = 0; b < 12 && run % 2 == 0; b++) {
            brokers[b].rack = racks[b % 3];
        }
        const struct image *i = world(brokers, 12);

        for (int32_t n = 0, left = 360; left > 0; n++) {
            int32_t count = run / 2 < (int)COUNT_OF(sizes) ? sizes[run / 2]
                                                           : 1 + (int32_t)test_random_below(60);

            i = with_topic(arena, i, n, MIN(count, left), 3);
            left -= count;
        }
        check_even(i, 1, 12, 2);
        const struct broker_loads *l = image_broker_loads(i);

        for (const struct replica_tally *t = l->at; t < l->at + l->count; t++) {
            CHECK_SAYS(t->leaders * 5 <= load_of(i, t->successor).leaders, "run %d: %d", run,
                       t->leaders);
        }
        image_unref(i);
    }
}

TEST(new_partitions_follow_the_sizes_of_the_disks_and_avoid_a_full_one)
{
    static const struct given brokers[3] = {{NULL, false}};
    static const struct disk_reports disks = {3, {{1, 1000, 900}, {2, 3000, 2900}, {3, 1000, 100}}};
    struct placement p = {
        .context.image = world(brokers, 3), .context.disks = &disks, .added = 20, .factor = 1};
    const struct int32_array *rows = choose(arena, p);
    int32_t counts[4] = {0};

    for (int n = 0; n < p.added; n++) {
        counts[rows[n].at[0]]++;
    }
    CHECK(counts[3] == 0 && counts[2] > 2 * counts[1] && counts[1] > 0);
    p.factor = 3;
    CHECK_EQ(choose(arena, p)[0].len, 3);
    image_unref(p.context.image);
}

TEST(a_new_cluster_on_mostly_full_disks_places_evenly_before_all_disks_are_reported)
{
    static const struct given brokers[3] = {{NULL, false}};
    const struct image *i = world(brokers, 3);

    for (int32_t reported = 0; reported <= 3; reported++) {
        const struct disk_reports disks = {reported,
                                           {{1, 1000, 150}, {2, 1000, 150}, {3, 1000, 150}}};
        const struct placement p = {
            .context.image = i, .context.disks = &disks, .added = 6, .factor = 1};
        const struct int32_array *rows = choose(arena, p);
        int32_t counts[4] = {0};

        for (int n = 0; n < p.added; n++) {
            counts[rows[n].at[0]]++;
        }
        CHECK_SAYS(counts[1] == 2 && counts[2] == 2, "%d disks reported", reported);
    }
    image_unref(i);
}

TEST(a_nearly_exhausted_disk_is_avoided_even_if_no_other_is_reported)
{
    static const struct given brokers[3] = {{NULL, false}};
    static const struct disk_reports disks = {1, {{1, 1000, 10}}};
    const struct placement p = {
        .context.image = world(brokers, 3), .context.disks = &disks, .added = 6, .factor = 1};
    const struct int32_array *rows = choose(arena, p);

    for (int n = 0; n < p.added; n++) {
        CHECK(rows[n].at[0] != 1);
    }
    image_unref(p.context.image);
}

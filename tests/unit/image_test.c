/* tests/unit/image_test.c: images are immutable, shared and complete. */
#include "broker/image/image_edit.h"

#include "base/mem.h"
#include "tests/harness/test.h"

static struct uuid id_of(int n)
{
    return (struct uuid){{(uint8_t)(n * 37), (uint8_t)n}};
}

static struct image_topic topic_of(struct arena *arena, int n, int32_t partitions)
{
    struct image_partition *p = ARENA_ARRAY(arena, struct image_partition, partitions);
    static const int32_t replicas[] = {1, 2};

    for (int32_t i = 0; i < partitions; i++) {
        p[i] = (struct image_partition){.leader = 1, .replicas = replicas, .replica_count = 2};
    }
    return (struct image_topic){.id = id_of(n),
                                .name = arena_format(arena, "topic-%03d", n),
                                .partitions = p,
                                .partition_count = partitions};
}

static const struct image *image_with(struct arena *arena, const struct image *base, int from,
                                      int to)
{
    struct image_edit *e = NULL;
    const struct image *out = NULL;

    CHECK_OK(image_edit_new(base, &e));
    for (int n = from; n < to; n++) {
        struct image_topic t = topic_of(arena, n, 3);
        image_edit_topic_put(e, &t);
    }
    CHECK_OK(image_edit_finish(e, to, &out));
    return out;
}

TEST(topics_are_found_by_name_and_id_and_listed_in_order)
{
    const struct image *i = image_with(arena, NULL, 0, 100);

    CHECK_EQ(image_topic_count(i), 100);
    CHECK_EQ(image_version(i), 100);
    for (int n = 0; n < 100; n++) {
        const struct image_topic *t = image_topic_by_id(i, id_of(n));
        CHECK(t != NULL);
        CHECK(image_topic_by_name(i, t->name) == t);
        CHECK(image_topic_at(i, n) == t);
        CHECK_EQ(t->partitions[2].replicas[1], 2);
    }
    CHECK(image_topic_by_name(i, BYTES("topic")) == NULL);
    CHECK_EQ(image_topic_lower_bound(i, BYTES("topic-0505")), 51);
    CHECK_EQ(image_topic_lower_bound(i, BYTES("zzz")), 100);
    image_unref(i);
}

TEST(an_edit_leaves_the_old_image_as_it_was_and_shares_what_it_kept)
{
    const struct image *old = image_with(arena, NULL, 0, 10);
    struct image_edit *e = NULL;
    const struct image *new = NULL;
    struct image_topic grown = topic_of(arena, 4, 9);

    CHECK_OK(image_edit_new(old, &e));
    image_edit_topic_put(e, &grown);
    image_edit_topic_remove(e, id_of(7));
    CHECK_OK(image_edit_finish(e, 11, &new));
    CHECK_EQ(image_topic_by_id(old, id_of(4))->partition_count, 3);
    CHECK_EQ(image_topic_by_id(new, id_of(4))->partition_count, 9);
    CHECK(image_topic_by_id(old, id_of(7)) != NULL);
    CHECK(image_topic_by_id(new, id_of(7)) == NULL);
    CHECK(image_topic_by_id(old, id_of(1)) == image_topic_by_id(new, id_of(1)));
    image_unref(old);
    CHECK_EQ(image_topic_by_id(new, id_of(1))->partition_count, 3);
    image_unref(new);
}

struct changes {
    int made, gone, changed;
};

static void count_change(void *context, const struct image_topic *old,
                         const struct image_topic *now)
{
    struct changes *c = context;

    c->made += old == NULL;
    c->gone += now == NULL;
    c->changed += old != NULL && now != NULL;
}

TEST(what_changed_between_two_images_is_told_topic_by_topic)
{
    const struct image *old = image_with(arena, NULL, 0, 100), *now = NULL;
    struct image_edit *e = NULL;
    struct image_topic grown = topic_of(arena, 4, 9), added = topic_of(arena, 100, 1);
    struct changes c = {0};

    CHECK_OK(image_edit_new(old, &e));
    image_edit_topic_put(e, &grown);
    image_edit_topic_put(e, &added);
    image_edit_topic_remove(e, id_of(7));
    image_edit_topic_remove(e, id_of(8));
    CHECK_OK(image_edit_finish(e, 101, &now));
    image_topics_changed(old, now, count_change, &c);
    CHECK(c.made == 1 && c.gone == 2 && c.changed == 1);
    c = (struct changes){0};
    image_topics_changed(NULL, now, count_change, &c);
    CHECK(c.made == 99 && c.gone == 0 && c.changed == 0);
    image_unref(old);
    image_unref(now);
}

TEST(a_name_is_alike_when_only_dots_and_underscores_differ)
{
    const struct image *i = NULL;
    struct image_edit *e = NULL;
    static const char *const names[] = {"a.b", "a.b.c", "a-b", "ab", "a_z.", "plain"};

    CHECK_OK(image_edit_new(NULL, &e));
    for (int n = 0; n < (int)COUNT_OF(names); n++) {
        struct image_topic t = topic_of(arena, n, 1);
        t.name = bytes_of(names[n]);
        image_edit_topic_put(e, &t);
    }
    image_edit_topic_remove(e, id_of(4));
    CHECK_OK(image_edit_finish(e, 1, &i));
    CHECK_BYTES_EQ(image_topic_alike(i, BYTES("a_b"))->name, BYTES("a.b"));
    CHECK_BYTES_EQ(image_topic_alike(i, BYTES("a_b.c"))->name, BYTES("a.b.c"));
    CHECK(image_topic_alike(i, BYTES("a_b_")) == NULL);
    CHECK(image_topic_alike(i, BYTES("a")) == NULL);
    CHECK(image_topic_alike(i, BYTES("plain")) == NULL);
    CHECK(image_topic_alike(i, BYTES("a.z_")) == NULL); /* removed */
    image_unref(i);
}

static struct image_broker broker_of(int32_t id, const struct image_endpoint *endpoints,
                                     int32_t count)
{
    return (struct image_broker){.id = id, .endpoints = endpoints, .endpoint_count = count};
}

TEST(brokers_and_cluster_are_carried_over)
{
    const struct image_endpoint old = {BYTES("IN"), BYTES("a"), 1};
    const struct image_endpoint now[] = {{BYTES("IN"), BYTES("b"), 2},
                                         {BYTES("OUT"), BYTES(""), 0}};
    struct image_broker b = broker_of(3, &old, 1);
    struct image_edit *e = NULL;
    const struct image *first = NULL, *second = NULL;

    CHECK_OK(image_edit_new(NULL, &e));
    image_edit_broker_put(e, &b);
    b = broker_of(3, now, 2);
    image_edit_broker_put(e, &b);
    image_edit_cluster(e, BYTES("cluster"), 3);
    CHECK_OK(image_edit_finish(e, 0, &first));
    CHECK_OK(image_edit_new(first, &e));
    b = broker_of(2, NULL, 0);
    b.rack = BYTES("r");
    image_edit_broker_put(e, &b);
    CHECK_OK(image_edit_finish(e, 1, &second));
    CHECK_EQ(image_broker_count(first), 1);
    image_unref(first);
    CHECK_EQ(image_broker_count(second), 2);
    CHECK_EQ(image_broker_at(second, 0)->id, 2);
    CHECK_BYTES_EQ(image_broker_at(second, 0)->rack, BYTES("r"));
    CHECK(image_broker_endpoint(image_broker_at(second, 0), BYTES("IN")) == NULL);
    const struct image_broker *third = image_broker_find(second, 3);
    CHECK_BYTES_EQ(image_broker_endpoint(third, BYTES("IN"))->host, BYTES("b"));
    CHECK_EQ(image_broker_endpoint(third, BYTES("IN"))->port, 2);
    CHECK_BYTES_EQ(image_broker_endpoint(third, BYTES("OUT"))->host, BYTES(""));
    CHECK(image_broker_endpoint(third, BYTES("OTHER")) == NULL);
    CHECK(third->rack.at == NULL);
    CHECK(image_broker_find(second, 5) == NULL);
    CHECK_BYTES_EQ(image_cluster_id(second), BYTES("cluster"));
    CHECK_EQ(image_controller_id(second), 3);
    image_unref(second);
}

TEST(running_out_of_memory_anywhere_gives_no_image_and_leaks_nothing)
{
    const struct image *base = image_with(arena, NULL, 0, 9);
    struct image_topic t = topic_of(arena, 50, 2);
    const struct image_endpoint endpoint = {BYTES("IN"), BYTES("h"), 1};
    struct image_broker b = broker_of(1, &endpoint, 1);

    for (uint64_t nth = 1;; nth++) {
        struct image_edit *e = NULL;
        const struct image *out = NULL;
        CHECK(nth < 100);
        (void)mem_fail_nth(nth);
        enum err err = image_edit_new(base, &e);
        if (err == OK) {
            image_edit_topic_put(e, &t);
            image_edit_broker_put(e, &b);
            image_edit_cluster(e, BYTES("c"), 1);
            err = image_edit_finish(e, 1, &out);
        }
        bool reached = mem_fail_nth(0) == 0;
        CHECK((err == OK) == !reached);
        image_unref(out);
        if (!reached) {
            break;
        }
    }
    image_unref(base);
}

/* tests/unit/image_tree_test.c: trees match a plain array under random operations, and older versions never
 * change.
 */
#include "broker/image/image_tree.h"

#include "base/mem.h"
#include "tests/harness/test.h"

enum { KEYS = 3000 };

struct number {
    struct image_block block;
    int key, value;
};

static const void *key_of(const struct image_block *b)
{
    return &CONTAINER_OF(b, const struct number, block)->key;
}

static int compare(const struct image_block *b, const void *key)
{
    int x = *(const int *)key_of(b), y = *(const int *)key;

    return (x > y) - (x < y);
}

static const struct image_order order = {key_of, compare};

/* What a tree should hold: value by key, 0 for none. */
struct model {
    int value[KEYS];
};

static int value_of(const struct image_block *b)
{
    return b == NULL ? 0 : CONTAINER_OF(b, const struct number, block)->value;
}

static bool put(struct image_tree **t, int key, int value)
{
    struct number *n = mem_alloc(sizeof(*n));

    if (n == NULL) {
        return false;
    }
    atomic_init(&n->block.references, 1);
    n->block.end = NULL;
    n->key = key;
    n->value = value;
    bool done = image_tree_put(t, &order, &n->block);
    image_block_unref(&n->block);
    return done;
}

static void check_same(const struct image_tree *t, const struct model *m)
{
    int32_t place = 0;

    for (int key = 0; key < KEYS; key++) {
        CHECK_EQ(image_tree_lower_bound(t, &order, &key), place);
        CHECK_EQ(value_of(image_tree_find(t, &order, &key)), m->value[key]);
        if (m->value[key] != 0) {
            CHECK_EQ(value_of(image_tree_at(t, place)), m->value[key]);
            place++;
        }
    }
    CHECK_EQ(image_tree_count(t), place);
}

/* Puts or removes a run of keys, as topics come and go. */
static void change(struct image_tree **t, struct model *m, int value)
{
    int from = (int)test_random_below(KEYS), len = 1 + (int)test_random_below(300);
    bool removes = test_random_below(2) == 0;

    for (int key = from; key < MIN(from + len, (int)KEYS); key++) {
        CHECK(removes ? image_tree_remove(t, &order, &key) : put(t, key, value));
        m->value[key] = removes ? 0 : value;
    }
}

struct seen {
    const struct model *a, *b;
    int last, count;
};

static void see(void *context, const struct image_block *in_a, const struct image_block *in_b)
{
    struct seen *s = context;
    int key = *(const int *)key_of(in_a != NULL ? in_a : in_b);

    CHECK(key > s->last);
    s->last = key;
    s->count++;
    CHECK_EQ(value_of(in_a), s->a->value[key]);
    CHECK_EQ(value_of(in_b), s->b->value[key]);
    CHECK(in_a != in_b);
}

static void check_differences(const struct image_tree *a, const struct model *in_a,
                              const struct image_tree *b, const struct model *in_b)
{
    struct seen s = {.a = in_a, .b = in_b, .last = -1};
    int differ = 0;

    image_tree_differences(a, b, &order, see, &s);
    for (int key = 0; key < KEYS; key++) {
        differ += in_a->value[key] != in_b->value[key];
    }
    CHECK_EQ(s.count, differ); /* values are unique, so equal values mean the same block */
}

TEST(every_version_keeps_what_it_had_and_differences_are_what_differs)
{
    enum { VERSIONS = 8 };
    struct image_tree *versions[VERSIONS] = {NULL};
    struct model *models = ARENA_ARRAY(arena, struct model, VERSIONS);

    for (int round = 1; round <= 400; round++) {
        int from = (int)test_random_below(VERSIONS), to = (int)test_random_below(VERSIONS);
        if (from != to) {
            image_tree_unref(versions[to]);
            versions[to] = image_tree_ref(versions[from]);
            models[to] = models[from];
        }
        change(&versions[to], &models[to], round);
        check_differences(versions[from], &models[from], versions[to], &models[to]);
        if (round % 20 == 0) {
            check_same(versions[from], &models[from]);
            check_same(versions[to], &models[to]);
        }
    }
    for (int i = 0; i < VERSIONS; i++) {
        image_tree_unref(versions[i]);
    }
}

TEST(without_memory_a_tree_says_what_it_said)
{
    struct image_tree *base = NULL;
    struct model m = {{0}};

    for (int key = 0; key < KEYS; key += 2) {
        CHECK(put(&base, key, 1));
        m.value[key] = 1;
    }
    for (int key = 0; key < 400; key++) {
        struct image_tree *t = image_tree_ref(base);
        for (uint64_t nth = 1;; nth++) {
            (void)mem_fail_nth(nth);
            bool done = key % 2 == 0 ? image_tree_remove(&t, &order, &key) : put(&t, key, 2);
            bool reached = mem_fail_nth(0) == 0;
            CHECK_EQ(done, !reached);
            if (done) {
                break;
            }
            CHECK(nth < 30);
            CHECK_EQ(image_tree_count(t), KEYS / 2);
            CHECK_EQ(value_of(image_tree_find(t, &order, &key)), m.value[key]);
        }
        image_tree_unref(t);
    }
    check_same(base, &m);
    image_tree_unref(base);
}

/* Counts comparisons, to check that shared subtrees are skipped. */
static int comparisons;

static int counting_compare(const struct image_block *b, const void *key)
{
    comparisons++;
    return compare(b, key);
}

static void count_one(void *context, const struct image_block *in_a, const struct image_block *in_b)
{
    (void)in_a, (void)in_b;
    ++*(int *)context;
}

TEST(the_difference_of_one_change_costs_no_walk_over_all)
{
    const struct image_order counting = {key_of, counting_compare};
    struct image_tree *a = NULL;

    for (int key = 0; key < 100000; key++) {
        CHECK(put(&a, key, 1));
    }
    for (int key = 0; key < 100000; key += 997) {
        struct image_tree *b = image_tree_ref(a);
        int differ = 0;
        CHECK(put(&b, key, 2));
        comparisons = 0;
        image_tree_differences(a, b, &counting, count_one, &differ);
        CHECK_EQ(differ, 1);
        CHECK(comparisons < 100);
        int gone = key / 2;
        CHECK(image_tree_remove(&b, &counting, &gone));
        comparisons = differ = 0;
        image_tree_differences(a, b, &counting, count_one, &differ);
        CHECK_EQ(differ, key == gone ? 1 : 2);
        CHECK(comparisons < 200);
        image_tree_unref(b);
    }
    image_tree_unref(a);
}

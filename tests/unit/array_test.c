/* tests/unit/array_test.c: growing, sorting and searching arrays. */
#include "base/array.h"
#include "base/mem.h"
#include "base/sort.h"
#include "tests/harness/test.h"

TEST(an_array_in_an_arena_grows_to_its_limit)
{
    ARRAY_OF(int64_t) numbers = {.max = 100}, unlimited = {0};
    struct arena a;

    arena_init(&a, 8192);
    for (int i = 0; i < 100; i++) {
        int64_t *n = ARRAY_ADD(&a, &numbers);

        ASSERT(n != NULL && *n == 0);
        *n = i / 2;
    }
    CHECK(ARRAY_ADD(&a, &numbers) == NULL && !a.exhausted);
    for (int key = 0; key <= 50; key++) {
        int32_t at = LOWER_BOUND(i, numbers.len, numbers.at[i] < key);

        CHECK_EQ(at, 2 * key);
    }
    int32_t first = LOWER_BOUND(i, unlimited.len, unlimited.at[i] < 1);

    CHECK_EQ(first, 0);
    while (ARRAY_ADD(&a, &unlimited) != NULL) {
        CHECK(unlimited.len <= 1024);
    }
    CHECK(a.exhausted);
    arena_deinit(&a);
}

TEST(an_array_on_the_heap_is_unchanged_after_a_failure)
{
    int *at = NULL;
    size_t len = 0, capacity = 0;

    CHECK(ARRAY_APPEND(ARRAY_HEAP, at, len, capacity, 7));
    CHECK(ARRAY_APPEND(ARRAY_HEAP, at, len, capacity, 8));
    (void)mem_fail_nth(1);
    CHECK(!ARRAY_APPEND(ARRAY_HEAP, at, len, capacity, 9));
    CHECK(!ARRAY_RESERVE(ARRAY_HEAP, at, capacity, SIZE_MAX / 2, SIZE_MAX));
    CHECK(len == 2 && capacity == 2);
    CHECK(ARRAY_RESERVE(ARRAY_HEAP, at, capacity, 50, 60));
    CHECK(capacity == 50 && at[0] == 7 && at[1] == 8);
    mem_free(at);
}

TEST(comparators_handle_extreme_values)
{
    CHECK(sort_compare_i32(&(int32_t){INT32_MIN}, &(int32_t){1}) < 0);
    CHECK(sort_compare_i64(&(int64_t){INT64_MAX}, &(int64_t){-1}) > 0);
    CHECK(sort_compare_u64(&(uint64_t){UINT64_MAX}, &(uint64_t){0}) > 0);
    CHECK(sort_compare_bytes(&BYTES("a"), &BYTES("ab")) < 0);
}

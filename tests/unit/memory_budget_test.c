/* tests/unit/memory_budget_test.c: limits of the kinds, borrowing in chunks, and the largest user. */
#include "base/memory_budget.h"

#include "tests/harness/test.h"

enum { MIB = 1 << 20, TOTAL_BYTES = 100 * MIB, STATE_BYTES = 60 * MIB, ENTRY_BYTES = 500 };

static size_t fill(struct memory_account *a, struct memory_budget *b, enum memory_kind kind)
{
    memory_account_open(a, b, kind);
    while (memory_try_charge(a, ENTRY_BYTES)) {
        ASSERT(a->bytes <= TOTAL_BYTES);
    }
    return a->bytes;
}

TEST(one_of_64_cores_can_borrow_nearly_all_of_a_kind)
{
    struct memory_budget b;
    struct memory_account a;

    memory_budget_init(&b, TOTAL_BYTES, STATE_BYTES, 64);
    for (int i = 0; i < 63 * MEMORY_KIND_COUNT; i++) {
        memory_account_open(&a, &b, (enum memory_kind)(i % MEMORY_KIND_COUNT));
        memory_charge(&a, MIB);
        memory_release(&a, MIB);
    }
    CHECK(fill(&a, &b, MEMORY_GROUPS) > memory_budget_limit_max(&b, MEMORY_GROUPS) / 100 * 99);
    CHECK_EQ(memory_pressure(&a), MEMORY_PRESSURE_FULL);
    memory_release(&a, a.bytes / 10);
    CHECK_EQ(memory_pressure(&a), MEMORY_PRESSURE_HIGH);
    memory_release(&a, a.bytes / 2);
    CHECK_EQ(memory_pressure(&a), MEMORY_PRESSURE_NONE);
}

TEST(every_kind_gets_its_minimum_and_the_sum_fits)
{
    struct memory_budget b;
    struct memory_account a;
    size_t sum = 0;

    memory_budget_init(&b, TOTAL_BYTES, STATE_BYTES, 2);
    for (enum memory_kind k = 0; k < MEMORY_KIND_COUNT; k++) {
        sum += fill(&a, &b, k);
        memory_pinned_set(&a, k == MEMORY_PRODUCERS ? a.bytes : 0);
        CHECK(a.bytes + ENTRY_BYTES > b.minimum_bytes[k] && memory_kind_info(k)->name != NULL);
    }
    CHECK(sum <= TOTAL_BYTES && memory_budget_state_counted(&b) <= STATE_BYTES);
}

TEST(a_smaller_kind_grows_at_the_cost_of_a_full_one)
{
    struct memory_budget b;
    struct memory_account groups, producers, cache;

    memory_budget_init(&b, TOTAL_BYTES, STATE_BYTES, 2);
    (void)fill(&cache, &b, MEMORY_LOG_CACHE);
    memory_account_open(&groups, &b, MEMORY_GROUPS);
    memory_charge(&groups, 10 * MIB);
    CHECK(fill(&producers, &b, MEMORY_PRODUCERS) > 30 * MIB);
    CHECK(memory_excess(&cache, 100) > 30 * MIB);
    CHECK_EQ(memory_excess(&producers, 100), 0);
    CHECK(memory_try_charge(&groups, 2 * MIB));
    CHECK(memory_excess(&producers, 100) > MIB);
    memory_release(&producers, memory_excess(&producers, 100));
    CHECK_EQ(memory_excess(&producers, 100), 0);
    CHECK(!memory_try_charge(&groups, SIZE_MAX));
    memory_account_close(&producers);
    CHECK_EQ(memory_budget_used(&b, MEMORY_PRODUCERS), 0);
}

TEST(only_pinned_producers_lower_the_limits_of_other_state)
{
    struct memory_budget b;
    struct memory_account producers;

    memory_budget_init(&b, TOTAL_BYTES, STATE_BYTES, 2);
    CHECK(fill(&producers, &b, MEMORY_PRODUCERS) > STATE_BYTES);
    CHECK_EQ(memory_budget_limit(&b, MEMORY_GROUPS), memory_budget_limit_max(&b, MEMORY_GROUPS));
    memory_pinned_set(&producers, producers.bytes);
    CHECK_EQ(memory_budget_limit(&b, MEMORY_GROUPS), STATE_BYTES / 8 / 8 * 7); /* as a small kind */
    memory_account_close(&producers);
    CHECK_EQ(memory_budget_state_counted(&b), 0);
}

TEST(small_charges_do_not_write_to_the_budget)
{
    struct memory_budget b;
    struct memory_account a, unlimited = {0};

    memory_budget_init(&b, TOTAL_BYTES, STATE_BYTES, 2);
    memory_account_open(&a, &b, MEMORY_REQUESTS);
    CHECK(memory_try_charge(&a, ENTRY_BYTES));
    size_t lent = memory_budget_used(&b, MEMORY_REQUESTS);
    memory_release(&a, ENTRY_BYTES);
    CHECK(memory_try_charge(&a, 9 * ENTRY_BYTES));
    CHECK_EQ(memory_budget_used(&b, MEMORY_REQUESTS), lent);
    CHECK(memory_try_charge(&unlimited, TOTAL_BYTES));
    CHECK_EQ(memory_pressure(&unlimited), MEMORY_PRESSURE_NONE);
}

TEST(the_largest_user_is_named)
{
    struct memory_account a = {.bytes = MIB};

    memory_user_holds(&a, MEMORY_USER_TOPIC, BYTES("large"), 100);
    memory_user_holds(&a, MEMORY_USER_TOPIC, BYTES("small"), 10);
    CHECK(bytes_equal(memory_user_name(&a.largest), BYTES("large")));
    memory_user_holds(&a, MEMORY_USER_TOPIC, BYTES("large"), 0);
    CHECK_EQ(a.largest.type, MEMORY_USER_NONE);
    for (int i = 0; i < 30; i++) {
        memory_user_adds(&a, MEMORY_USER_CLIENT, i % 3 == 2 ? BYTES("quiet") : BYTES("busy"), 10);
    }
    CHECK(bytes_equal(memory_user_name(&a.largest), BYTES("busy")));
}

/* tests/unit/memory_shares_test.c: the memory limits of all components fit within the process's limit. */
#include "broker/config/memory_shares.h"

#include "broker/core/memory_reserve.h"
#include "tests/harness/test.h"

enum { MIB = 1 << 20, JOURNAL_BYTES = 8 * MIB, PROGRAM_BYTES = 6 * MIB };

/* Responses may use as much memory as requests. */
static uint64_t sum_of(struct memory_shares s, int cores)
{
    return PROGRAM_BYTES + (uint64_t)MIN(cores, 2) * JOURNAL_BYTES +
           (uint64_t)cores * (MIB + 2 * (uint64_t)s.request_bytes + s.log_bytes);
}

TEST(the_shares_of_all_cores_fit_into_the_memory_of_the_process)
{
    for (uint64_t mib = MEMORY_LEAST_BYTES / MIB; mib < 20000; mib += 1 + mib / 16) {
        for (int cores = 1; cores <= MIN(memory_core_count_max(mib * MIB), 64); cores++) {
            CHECK_SAYS(sum_of(memory_shares_of(mib * MIB, 0, cores, 0), cores) <= mib * MIB,
                       "%" PRIu64 " MiB, %d cores", mib, cores);
        }
    }
}

TEST(memory_that_is_set_for_logs_is_taken_from_the_other_shares)
{
    struct memory_shares even = memory_shares_of(UINT64_C(1024) * MIB, 0, 2, 0);
    struct memory_shares logs = memory_shares_of(UINT64_C(1024) * MIB, 600 * MIB, 2, 0);

    CHECK_EQ(logs.log_bytes, 300 * MIB);
    CHECK(logs.request_bytes < even.request_bytes);
    CHECK(sum_of(logs, 2) <= UINT64_C(1024) * MIB);
}

TEST(all_that_partitions_and_groups_may_hold_fits_beside_the_least_shares)
{
    for (uint64_t mib = MEMORY_LEAST_BYTES / MIB; mib < 20000; mib += 1 + mib / 16) {
        for (int cores = 1; cores <= MIN(memory_core_count_max(mib * MIB), 64); cores++) {
            struct memory_budget b;

            memory_budget_of(&b, mib * MIB, cores);
            uint64_t held = b.state_bytes + b.state_bytes / 8; /* with both reserves */
            CHECK(memory_load_room(&b, true) > held);
            struct memory_shares s = memory_shares_of(mib * MIB, 0, cores, held);
            CHECK_SAYS(sum_of(s, cores) + held <= mib * MIB, "%" PRIu64 " MiB, %d cores", mib,
                       cores);
        }
    }
}

TEST(what_is_held_is_taken_from_all_shares_down_to_the_least)
{
    struct memory_shares before = memory_shares_of(256 * MIB, 0, 2, 0);
    struct memory_shares later = memory_shares_of(256 * MIB, 0, 2, 50 * MIB);
    struct memory_shares last = memory_shares_of(256 * MIB, 100 * MIB, 2, 250 * MIB);

    CHECK_EQ(before.log_bytes - later.log_bytes, 5 * MIB);
    CHECK_EQ(before.request_bytes - later.request_bytes, 5 * MIB);
    CHECK_EQ(last.log_bytes, 4 * MIB);
    CHECK_EQ(last.request_bytes, 4 * MIB);
}

static size_t partitions_in(uint64_t mib, int cores)
{
    struct memory_budget b;

    memory_budget_of(&b, mib * MIB, cores);
    return memory_budget_limit_max(&b, MEMORY_PARTITIONS) / MEMORY_PARTITION_BYTES;
}

TEST(partitions_are_as_many_as_the_manual_says)
{
    CHECK(partitions_in(48, 1) >= 1000);
    CHECK(partitions_in(128, 2) >= 11000);
    CHECK(partitions_in(512, 2) >= 60000);
    CHECK(partitions_in(1024, 2) >= 125000);
    CHECK_EQ(partitions_in(1024, 32), partitions_in(1024, 2));
}

TEST(small_processes_get_fewer_cores)
{
    CHECK_EQ(memory_core_count_max(1), 1);
    CHECK_EQ(memory_core_count_max(MEMORY_LEAST_BYTES), 1);
    CHECK_EQ(memory_core_count_max(MEMORY_LEAST_BYTES + MEMORY_CORE_BYTES), 2);
    CHECK(memory_core_count_max(UINT64_C(64) << 30) > 64);
}

TEST(each_kind_of_coordinator_state_gets_as_much_as_in_version_0_2)
{
    for (uint64_t mib = MEMORY_LEAST_BYTES / MIB; mib < 200000; mib += 1 + mib / 16) {
        struct memory_budget b;

        memory_budget_of(&b, mib * MIB, 1);
        for (enum memory_kind k = MEMORY_TRANSACTIONS; k <= MEMORY_OFFSETS; k++) {
            CHECK(memory_budget_limit(&b, k) >= (mib - 42) * MIB / 2);
        }
    }
}

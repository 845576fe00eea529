/* tests/unit/journal_size_test.c: the default size of a journal. */
#include "broker/config/journal_size.h"
#include "tests/harness/test.h"

TEST(a_journal_grows_with_its_cores_as_far_as_memory_and_disk_allow)
{
    const uint64_t least = 64 << 20, gib = 1 << 30;

    CHECK_EQ(journal_size_of(least, 1, 64 * gib, 1000 * gib), least);
    CHECK_EQ(journal_size_of(least, 2, 64 * gib, 1000 * gib), least);
    CHECK_EQ(journal_size_of(least, 8, 64 * gib, 1000 * gib), 4 * least);
    CHECK_EQ(journal_size_of(least, 64, 64 * gib, 1000 * gib), 8 * least);
    CHECK_EQ(journal_size_of(least, 64, gib, 1000 * gib), least);
    CHECK_EQ(journal_size_of(least, 64, 64 * gib, 20 * gib), 2 * least);
    CHECK_EQ(journal_size_of(least, 64, 64 * gib, 0), least);
    CHECK_EQ(journal_size_of(least, 2, gib / 8, 1000 * gib), least);
    CHECK_EQ(journal_size_of(least, 2, gib / 16, 1000 * gib), least / 2);
}

/* tests/unit/descriptors_test.c: file descriptors are reserved for files first, and clients get the rest. */
#include "broker/config/descriptors.h"
#include "tests/harness/test.h"

TEST(what_files_do_not_need_is_for_clients)
{
    static const struct {
        uint64_t limit;
        int cores;
        uint64_t journal_bytes;
        int segments;
        size_t connections;
    } cases[] = {
        {0, 4, 0, 512, SIZE_MAX},
        {1024, 1, 0, 478, 478},
        {1024, 2, 0, 234, 468},
        {20000, 2, 0, 512, 18888},
        {1048576, 64, 0, 512, 1048576 - 48 - 2 * 8 - 64 * 524},
        {1024, 2, 512 << 20, 206, 412},
        {192, 2, 0, 32, 40},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct descriptors d =
            descriptors_share(cases[i].limit, cases[i].cores, cases[i].journal_bytes);
        CHECK_EQ(d.segments, cases[i].segments);
        CHECK_EQ(d.connections, cases[i].connections);
        CHECK_EQ(d.lacking, 0);
    }
}

TEST(with_too_few_for_both_it_says_how_many_are_lacking)
{
    struct descriptors d = descriptors_share(100, 2, 0);

    CHECK_EQ(d.segments, 32);
    CHECK_EQ(d.connections, 32);
    CHECK_EQ(d.lacking, 84);
    CHECK_EQ(descriptors_share(184, 2, 0).lacking, 0);
    CHECK_EQ(descriptors_share(183, 2, 0).lacking, 1);
}

TEST(many_cores_leave_most_descriptors_to_clients)
{
    CHECK(descriptors_share(65536, 64, 0).connections > 55000);
}

/* tests/groups/group_load_test.c: after loading, the newest offset commit of each partition wins, however many there are. */
#include "tests/groups/offsets_rig.h"

enum { PARTITIONS = 1500, ROUNDS = 4 };

/* Uses more keys than the initial table holds, committed both in the order that the loader predicts and in other orders. */
TEST(the_newest_commit_of_every_partition_is_there_after_a_restart)
{
    static const int32_t strides[ROUNDS] = {1, 1, 7, 1};
    struct fake_host *h = fake_host_new(arena);

    fake_topic(h, "t", PARTITIONS);
    fake_start(h);
    for (int32_t round = 0; round < ROUNDS; round++) {
        for (int32_t i = 0; i < PARTITIONS - round; i++) {
            int32_t p = (int32_t)((int64_t)i * strides[round] % PARTITIONS);

            CHECK_EQ(rig_commit(h, COMMIT(.group = p % 2 == 0 ? "even" : "odd", .topic = "t",
                                          .partition = p, .offset = round * PARTITIONS + p)),
                     KAFKA_NONE);
        }
    }
    struct bytes even = rig_all(h, "even"), odd = rig_all(h, "odd");
    CHECK(even.len > PARTITIONS && odd.len > PARTITIONS);
    fake_restart(h);
    CHECK_BYTES_EQ(rig_all(h, "even"), even);
    CHECK_BYTES_EQ(rig_all(h, "odd"), odd);
    CHECK_EQ(rig_fetch(h, 9, "odd", "t", PARTITIONS - 1).offset, 3 * PARTITIONS - 1);
    fake_host_end(h);
}

/* tests/unit/partition_cores_test.c: the table of the partitions' cores. */
#include "tests/harness/test.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/core/node.h"

enum { CORES = 64, TOPICS = 3000 };

static struct uuid id_of(int topic)
{
    return uuid_random((uint64_t)topic + 1, 1);
}

static int core_of(const struct node *n, int topic, int32_t partition)
{
    const struct uuid id = id_of(topic);

    return core_of_partition(n, &id, partition);
}

TEST(partitions_keep_their_cores_while_topics_come_grow_and_go)
{
    struct node *n = ARENA_NEW(arena, struct node);
    struct partition_cores *t = &n->partition_cores;

    n->core_count = CORES;
    int default_core = core_of(n, 1, 0), unchosen_core = core_of(n, 0, 1);

    for (int i = 0; i < TOPICS; i++) {
        partition_cores_edit(t, id_of(i), 1)->cores[0] = (uint8_t)((default_core + i) % CORES);
        partition_cores_delete(t, id_of(i));
        partition_cores_reclaim(t);
        CHECK(i % 2 == 1 || partition_cores_edit(t, id_of(i), 2) != NULL); /* it is restored */
    }
    for (int i = 0; i < TOPICS; i += 2) {
        CHECK_EQ(core_of(n, i, 0), (default_core + i) % CORES);
    }
    CHECK_EQ(core_of(n, 1, 0), default_core);
    CHECK_EQ(core_of(n, 0, 1), unchosen_core);
    CHECK(core_of(n, 0, -1) < CORES && core_of(n, 0, INT32_MAX) < CORES);
    partition_cores_free(t);
}

TEST(no_core_is_chosen_after_a_failed_allocation)
{
    log_level_set(LOG_ERROR);
    for (uint64_t nth = 1; nth <= 2; nth++) {
        struct partition_cores t = {.is_frozen = false};

        (void)mem_fail_nth(nth);
        CHECK(partition_cores_edit(&t, id_of(0), 1) == NULL);
        (void)mem_fail_nth(0);
        CHECK(partition_cores_edit(&t, id_of(0), 1) == NULL);
        partition_cores_free(&t);
    }
}

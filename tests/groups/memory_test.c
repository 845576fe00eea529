/* tests/groups/memory_test.c: at the group memory limit, new groups and members are rejected while existing ones keep working. */
#include "tests/groups/classic_rig.h"
#include "tests/groups/consumer_rig.h"
#include "tests/groups/offsets_rig.h"
#include "tests/groups/txn_rig.h"

TEST(without_memory_no_new_member_and_no_new_group_comes_in)
{
    struct fake_host *h = consumer_host(arena);
    const struct join_group_response *m[2];

    classic_stable(h, m, 2);
    CHECK_BEAT(h, "2 0123", .group = "c", .member = "a", .topic = "t");
    fake_memory_limit(h, 0);
    CHECK_EQ(joined(JOIN(h, .client_id = "late"))->error_code, KAFKA_GROUP_MAX_SIZE_REACHED);
    CHECK_EQ(joined(JOIN(h, .group = "new"))->error_code, KAFKA_GROUP_MAX_SIZE_REACHED);
    CHECK_EQ(joined(JOIN(h, .group = "new", .instance = "i"))->error_code,
             KAFKA_GROUP_MAX_SIZE_REACHED);
    const struct consumer_group_heartbeat_response *r =
        BEAT(h, .group = "c", .member = "b", .topic = "t");
    CHECK_EQ(r->error_code, KAFKA_GROUP_MAX_SIZE_REACHED);
    CHECK(memmem(r->error_message.at, r->error_message.len, "weir.memory.limit.bytes", 23) != NULL);
    CHECK_EQ(BEAT(h, .group = "new", .member = "b", .topic = "t")->error_code,
             KAFKA_GROUP_MAX_SIZE_REACHED);
    CHECK_EQ(rig_commit(h, COMMIT(.group = "new", .topic = "t", .offset = 1)),
             KAFKA_GROUP_MAX_SIZE_REACHED);
    CHECK_EQ(groups_count(h->groups), 2);

    CHECK_EQ(classic_beat(h, m[1]->member_id, m[1]->generation_id), KAFKA_NONE);
    CHECK_BEAT(h, "2 -", .group = "c", .member = "a", .epoch = 2);
    /* The existing member rejoins. */
    CHECK_BEAT(h, "2 0123", .group = "c", .member = "a", .topic = "t");
    fake_memory_limit(h, SIZE_MAX);
    CHECK_EQ(rig_commit(h, COMMIT(.group = "new", .topic = "t", .offset = 1)), KAFKA_NONE);
    fake_host_end(h);
}

TEST(what_groups_hold_is_counted_and_given_back)
{
    struct fake_host *h = consumer_host(arena);
    static char long_text[4000];

    memset(long_text, 'x', sizeof(long_text) - 1);
    CHECK_EQ(rig_commit(h, COMMIT(.group = "g", .topic = "t", .offset = 1)), KAFKA_NONE);
    size_t before = h->memory[MEMORY_OFFSETS].bytes;
    CHECK(before > 100);
    CHECK_EQ(rig_commit(h, COMMIT(.group = "g", .topic = "t", .offset = 2, .metadata = long_text)),
             KAFKA_NONE);
    CHECK(h->memory[MEMORY_OFFSETS].bytes - before >= sizeof(long_text) - 1 &&
          h->memory[MEMORY_OFFSETS].bytes - before < 2 * sizeof(long_text));
    CHECK_EQ(rig_commit(h, COMMIT(.group = "g", .topic = "t", .offset = 3)), KAFKA_NONE);
    CHECK(h->memory[MEMORY_OFFSETS].bytes < before + 100);
    fake_host_end(h); /* also checks for leaks */
}

TEST(an_existing_group_cannot_add_offsets_without_memory)
{
    struct fake_host *h = consumer_host(arena);

    CHECK_EQ(rig_commit(h, COMMIT(.group = "g", .topic = "t", .offset = 1)), KAFKA_NONE);
    fake_memory_limit(h, 0);
    CHECK_EQ(rig_commit(h, COMMIT(.group = "g", .topic = "t", .partition = 1)),
             KAFKA_INVALID_COMMIT_OFFSET_SIZE);
    CHECK_EQ(rig_commit(h, COMMIT(.group = "g", .topic = "t", .metadata = "more")),
             KAFKA_INVALID_COMMIT_OFFSET_SIZE);
    CHECK_EQ(rig_commit(h, COMMIT(.group = "g", .topic = "t", .offset = 2)), KAFKA_NONE);
    CHECK_EQ(h->memory[MEMORY_OFFSETS].refusals, 2);
    fake_host_end(h);
}

TEST(a_larger_assignment_waits_for_memory)
{
    struct fake_host *h = consumer_host(arena);

    BEAT(h, .group = "c", .member = "a", .topic = "later");
    fake_memory_limit(h, 0);
    fake_topic(h, "later", 1000);
    fake_wait(h, 2000);
    CHECK_EQ(BEAT(h, .group = "c", .member = "a", .topic = "later")->error_code, KAFKA_NONE);
    CHECK(h->memory[MEMORY_GROUPS].bytes < 10000 && h->memory[MEMORY_GROUPS].refusals > 0);
    fake_memory_limit(h, SIZE_MAX);
    fake_wait(h, 2000);
    BEAT(h, .group = "c", .member = "a", .topic = "later");
    /* The target and the assignment each have a topic id and a number for every partition. */
    CHECK(h->memory[MEMORY_GROUPS].bytes > 2 * 1000 * (sizeof(struct uuid) + sizeof(int32_t)));
    fake_host_end(h);
}

TEST(transactions_are_retried_without_memory)
{
    struct txn_rig *r = txn_rig_new(arena);
    struct txn_given p = txn_init(r, "id");

    CHECK_EQ(txn_add(r, "id", p, "t", 0), KAFKA_NONE);
    fake_memory_limit(r->host, 0);
    CHECK_EQ(txn_init(r, "new").error, KAFKA_COORDINATOR_NOT_AVAILABLE);
    CHECK_EQ(txn_add(r, "id", p, "t", 1), KAFKA_COORDINATOR_LOAD_IN_PROGRESS);
    CHECK_EQ(txn_finish(r, "id", &p, true), KAFKA_NONE);
    txn_rig_end(r);
}

TEST(a_regular_expression_matches_more_topics_only_with_memory)
{
    struct fake_host *h = consumer_host(arena);

    BEAT(h, .member = "a", .regex = "later.*");
    size_t before = h->memory[MEMORY_GROUPS].bytes;
    fake_memory_limit(h, 0);
    fake_topic(h, "later", 1);
    BEAT(h, .member = "a", .regex = "later.*");
    CHECK_EQ(h->memory[MEMORY_GROUPS].bytes, before);
    fake_memory_limit(h, SIZE_MAX);
    BEAT(h, .member = "a", .regex = "later.*");
    CHECK(h->memory[MEMORY_GROUPS].bytes > before);
    fake_host_end(h);
}

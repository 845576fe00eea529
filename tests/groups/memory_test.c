/* tests/groups/memory_test.c: at the group memory limit, new groups and members are rejected while existing ones keep working. */
#include "tests/groups/classic_rig.h"
#include "tests/groups/consumer_rig.h"
#include "tests/groups/offsets_rig.h"

TEST(without_memory_no_new_member_and_no_new_group_comes_in)
{
    struct fake_host *h = consumer_host(arena);
    const struct join_group_response *m[2];

    classic_stable(h, m, 2);
    CHECK_BEAT(h, "2 0123", .group = "c", .member = "a", .topic = "t");
    h->memory.bytes_max = h->memory.bytes - 1;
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
    CHECK_BEAT(h, "2 0123", .group = "c", .member = "a", .topic = "t"); /* it joins again */
    h->memory.bytes_max = SIZE_MAX;
    CHECK_EQ(rig_commit(h, COMMIT(.group = "new", .topic = "t", .offset = 1)), KAFKA_NONE);
    fake_host_end(h);
}

TEST(what_groups_hold_is_counted_and_given_back)
{
    struct fake_host *h = consumer_host(arena);
    static char long_text[4000];

    memset(long_text, 'x', sizeof(long_text) - 1);
    CHECK_EQ(rig_commit(h, COMMIT(.group = "g", .topic = "t", .offset = 1)), KAFKA_NONE);
    size_t before = h->memory.bytes;
    CHECK(before > 100);
    CHECK_EQ(rig_commit(h, COMMIT(.group = "g", .topic = "t", .offset = 2, .metadata = long_text)),
             KAFKA_NONE);
    CHECK(h->memory.bytes - before >= sizeof(long_text) - 1 &&
          h->memory.bytes - before < 2 * sizeof(long_text));
    CHECK_EQ(rig_commit(h, COMMIT(.group = "g", .topic = "t", .offset = 3)), KAFKA_NONE);
    CHECK(h->memory.bytes < before + 100);
    fake_host_end(h); /* also checks for leaks */
}

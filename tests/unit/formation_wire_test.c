/* tests/unit/formation_wire_test.c: cluster formation messages round-trip, and malformed ones are rejected. */
#include "broker/cluster/formation_wire.h"

#include "tests/harness/test.h"

static struct formation_message full(void)
{
    struct formation_message m = {.kind = FORMATION_IN_CLUSTER,
                                  .node = 7,
                                  .directory = uuid_random(1, 2),
                                  .replica = UINT64_MAX - 1,
                                  .voter_count = VOTER_COUNT_MAX,
                                  .member_count = REPLICA_COUNT_MAX,
                                  .cluster_id = BYTES("c"),
                                  .address_count = FORMATION_ADDRESSES_MAX};

    for (int i = 0; i < VOTER_COUNT_MAX; i++) {
        m.voters[i] = i * 1000;
    }
    for (int i = 0; i < REPLICA_COUNT_MAX; i++) {
        m.members[i] = (uint64_t)i << 40;
    }
    for (int i = 0; i < FORMATION_ADDRESSES_MAX; i++) {
        m.addresses[i] =
            (struct image_endpoint){BYTES("NODES"), BYTES("a.example.net"), (uint16_t)i};
    }
    return m;
}

TEST(a_message_comes_back_as_it_was)
{
    const struct formation_message m = full();
    uint8_t at[FORMATION_BYTES_MAX], again[FORMATION_BYTES_MAX];
    struct formation_message out;
    size_t len = formation_write(&m, at);

    CHECK_OK(formation_read((struct bytes){at, len}, &out));
    CHECK_EQ(out.node, 7);
    CHECK_EQ(out.members[REPLICA_COUNT_MAX - 1], m.members[REPLICA_COUNT_MAX - 1]);
    CHECK_BYTES_EQ(out.addresses[1].host, BYTES("a.example.net"));
    CHECK_EQ(formation_write(&out, again), len);
    CHECK(memcmp(at, again, len) == 0);
}

TEST(a_message_that_ends_early_or_counts_too_much_is_refused)
{
    const struct formation_message m = full(), none = {.kind = FORMATION_GET_STATE};
    uint8_t at[FORMATION_BYTES_MAX];
    struct formation_message out;
    size_t len = formation_write(&m, at);

    for (size_t i = 0; i < len; i++) {
        CHECK_ERR(formation_read((struct bytes){at, i}, &out), ERR_MALFORMED);
    }
    len = formation_write(&none, at);
    size_t voters = 1 + 1 + 4 + 16 + 8;
    for (size_t i = 0; i < 2; i++) { /* the voter count, then the member count */
        at[voters + i] = UINT8_MAX;
        CHECK_ERR(formation_read((struct bytes){at, len}, &out), ERR_MALFORMED);
        at[voters + i] = 0;
    }
    at[len - 1] = FORMATION_ADDRESSES_MAX + 1;
    CHECK_ERR(formation_read((struct bytes){at, len}, &out), ERR_MALFORMED);
}

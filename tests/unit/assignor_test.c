/* tests/unit/assignor_test.c: the assignments that `weir consume --group` computes as leader of a group. */
#include "tools/client/assignor.h"

#include "tests/harness/test.h"

enum { ARENA_BYTES = 1 << 20 };

/* Subscriptions as other clients encode them: version, topics, null user data, and from version 1 owned partitions. */
#define TO_A            \
    BYTES(              \
        "\0\0"          \
        "\0\0\0\1\0\1a" \
        "\xff\xff\xff\xff")
#define TO_A_AND_B           \
    BYTES(                   \
        "\0\0"               \
        "\0\0\0\2\0\1b\0\1a" \
        "\xff\xff\xff\xff")
#define OWNING_A_0_1       \
    BYTES(                 \
        "\0\1"             \
        "\0\0\0\1\0\1a"    \
        "\xff\xff\xff\xff" \
        "\0\0\0\1\0\1a\0\0\0\2\0\0\0\0\0\0\0\1")

static void add_assignment(struct arena *arena, struct buf *text, struct bytes encoded)
{
    struct consumer_protocol_assignment a;

    CHECK_OK(assignor_decode(arena, encoded, &a));
    for (int32_t t = 0; t < a.assigned_partitions.len; t++) {
        CHECK_OK(buf_add(text, a.assigned_partitions.at[t].topic));
        for (int32_t p = 0; p < a.assigned_partitions.at[t].partitions.len; p++) {
            CHECK_OK(buf_add_format(text, "%d", a.assigned_partitions.at[t].partitions.at[p]));
        }
    }
    CHECK_OK(buf_add_u8(text, ';'));
}

/* Topic a has five partitions and b has one. `expected` lists each member's partitions: "a012;a34b0;". */
static void check(const char *assignor, struct bytes first, struct bytes second,
                  const char *expected)
{
    struct arena arena;
    struct buf text;
    struct join_group_response_member members[] = {{.member_id = BYTES("2"), .metadata = second},
                                                   {.member_id = BYTES("1"), .metadata = first}};
    struct join_group_response group = {.protocol_name = bytes_of(assignor),
                                        .members = {members, 2}};

    arena_init(&arena, ARENA_BYTES);
    buf_init(&text, ARENA_BYTES);
    struct string_array names = assignor_topics(&arena, &group);
    struct metadata_response_topics topics = metadata_response_topics_new(&arena, names.len);
    for (int32_t i = 0; i < names.len; i++) {
        topics.at[i].name = names.at[i];
        topics.at[i].partitions =
            metadata_response_partitions_new(&arena, bytes_equal(names.at[i], BYTES("a")) ? 5 : 1);
    }
    struct sync_group_request_assignments all = assignor_assign(&arena, &group, &topics);
    for (int32_t i = 0; i < all.len; i++) {
        add_assignment(&arena, &text, all.at[i].assignment);
    }
    CHECK(bytes_equal(buf_view(&text), bytes_of(expected)));
    buf_deinit(&text);
    arena_deinit(&arena);
}

TEST(assignor_range_gives_the_first_members_the_remainder)
{
    check("range", TO_A_AND_B, TO_A_AND_B, "a012b0;a34;");
    check("range", TO_A, TO_A_AND_B, "a012;a34b0;");
}

TEST(assignor_roundrobin_continues_across_topics)
{
    check("roundrobin", TO_A_AND_B, TO_A_AND_B, "a024;a13b0;");
}

TEST(assignor_cooperative_withholds_a_partition_until_its_owner_releases_it)
{
    check("cooperative-sticky", TO_A, OWNING_A_0_1, "a24;a13;");
    check("cooperative-sticky", TO_A, TO_A, "a024;a13;");
}

TEST(assignor_gives_nothing_to_a_malformed_subscription)
{
    check("range", BYTES("\0\0\0\0\0\7"), TO_A, ";a01234;");
}

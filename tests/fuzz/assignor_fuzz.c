/* tests/fuzz/assignor_fuzz.c: subscriptions and assignments as other members of a group may send them.
 *
 * FORMAT   Byte 0 chooses the assignor. The rest is one member's subscription, and is also decoded as an assignment.
 */
#include "tools/client/assignor.h"

enum { ARENA_BYTES = 256 << 20, PARTITIONS = 3 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena arena;
    struct bytes topic = BYTES("a");
    struct consumer_protocol_assignment decoded;

    if (size == 0) {
        return 0;
    }
    arena_init(&arena, ARENA_BYTES);
    struct join_group_request_protocols ours =
        assignor_protocols(&arena, (struct string_array){&topic, 1});
    struct join_group_response_member members[] = {
        {.member_id = BYTES("1"), .metadata = ours.at[0].metadata},
        {.member_id = BYTES("2"), .metadata = {data + 1, size - 1}}};
    struct join_group_response group = {.protocol_name = ours.at[data[0] % ours.len].name,
                                        .members = {members, 2}};
    (void)assignor_decode(&arena, members[1].metadata, &decoded);
    struct string_array names = assignor_topics(&arena, &group);
    struct metadata_response_topics topics = metadata_response_topics_new(&arena, names.len);
    for (int32_t i = 0; i < topics.len; i++) {
        topics.at[i].name = names.at[i];
        topics.at[i].partitions = metadata_response_partitions_new(&arena, PARTITIONS);
    }
    struct sync_group_request_assignments all = assignor_assign(&arena, &group, &topics);
    for (int32_t i = 0; i < all.len; i++) {
        enum err e = assignor_decode(&arena, all.at[i].assignment, &decoded);
        ASSERT(e == OK || arena.exhausted);
    }
    arena_deinit(&arena);
    return 0;
}

/* tests/sim/script_isr.c: reads the voters from the leader's memory, and the ISR from a Metadata response.
 *
 * The two differ for a moment after each change, so a caller that compares them must poll.
 */
#include "tests/sim/script_isr.h"

#include "broker/partition/partition.h"
#include "broker/replica/replica_id.h"

uint32_t script_voters(const struct script_client *c, const char *topic, int32_t partition)
{
    const int broker = script_serving(c, topic, partition);
    struct replica_member members[REPLICA_COUNT_MAX];
    bool is_settled;
    const int count = broker < 0
                          ? 0
                          : replica_members(&script_replica(c, broker, topic, partition)->replica,
                                            members, &is_settled);
    uint32_t set = 0;

    for (int i = 0; i < count; i++) {
        set |= (uint32_t)members[i].voter << replica_node(members[i].id);
    }
    return set;
}

uint32_t script_try_isr(struct script_client *c, int broker, const char *topic, int32_t partition)
{
    struct metadata_request_topic wanted = {.name = bytes_of(topic)};
    const struct metadata_request request = {.topics = {&wanted, 1}};
    struct metadata_response response;
    uint32_t set = 0;

    if (!script_try(c, broker, API_METADATA, &request, &response) || response.topics.len != 1 ||
        response.topics.at[0].partitions.len <= partition) {
        return 0;
    }
    const struct int32_array isr = response.topics.at[0].partitions.at[partition].isr_nodes;

    for (int32_t i = 0; i < isr.len; i++) {
        set |= 1U << isr.at[i];
    }
    return set;
}

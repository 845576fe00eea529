/* broker/metadata/metadata_members.c: reads the metadata log's membership from its replica.
 *
 * WHY      The replica keeps the newest configuration in memory, so there is no second copy here that could go stale.
 * OWNER    Core 0.
 */
#include "broker/metadata/metadata_members.h"

#include "base/crc32c.h"
#include "broker/core/node.h"
#include "broker/metadata/metadata_internal.h"

uint32_t metadata_nonce(struct uuid directory)
{
    uint32_t hash = crc32c(0, (struct bytes){directory.at, sizeof(directory.at)});

    return hash == 0 ? 1 : hash; /* nonce 0 is reserved for a partition's original replicas */
}

uint64_t metadata_replica_id(const struct core *core_0)
{
    const struct node *n = core_0->node;

    return replica_id_make(n->broker_id, metadata_nonce(n->directory_id));
}

int metadata_members(const struct core *core_0, uint64_t out[REPLICA_COUNT_MAX])
{
    struct replica_member members[REPLICA_COUNT_MAX];
    bool settled;
    int count = replica_members(&core_0->metadata->replica, members, &settled);

    for (int i = 0; i < count; i++) {
        out[i] = members[i].id;
    }
    return count;
}

enum err metadata_bootstrap(struct core *core_0, const uint64_t *members, int count)
{
    return replica_found(&core_0->metadata->replica, members, count);
}

bool metadata_has_member(const struct core *core_0, int32_t node)
{
    uint64_t members[REPLICA_COUNT_MAX];

    for (int i = metadata_members(core_0, members) - 1; i >= 0; i--) {
        /* NOLINTNEXTLINE(clang-analyzer-core.CallAndMessage): the count is never negative */
        if (replica_node(members[i]) == node) {
            return true;
        }
    }
    return false;
}

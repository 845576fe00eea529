/* broker/memory_follow.c: recomputes the memory limits when memory_held() has changed.
 *
 * WHY      A request can wait for memory, but partitions and groups cannot, because they exist until a user deletes them. So their
 *          memory is subtracted from the limits for requests and log data. Once those limits are at their minimum, new partitions
 *          and groups are rejected.
 * COST     The limits change only when the usage has changed by STEP_BYTES, so most calls cost a few additions.
 */
#include "broker/memory_follow.h"

#include "broker/clients/connection.h"
#include "broker/config/config.h"
#include "broker/core/memory_held.h"
#include "storage/store.h"

enum { STEP_BYTES = 256 << 10 };

bool memory_follow(struct core *c)
{
    size_t held = memory_held(c), partitions = c->partitions.by_key.len * MEMORY_PARTITION_BYTES;
    size_t moved = held > c->memory_held ? held - c->memory_held : c->memory_held - held;

    for (enum memory_kind k = 0; k < MEMORY_KIND_COUNT; k++) {
        memory_settle(&c->memory[k]);
    }
    if (c->groups_memory.bytes_max > 0 && moved < STEP_BYTES) {
        return false;
    }
    struct memory_shares s = memory_shares_beside(c->node, held);
    size_t wanted = (size_t)config_i64(c->config, CONFIG_SOCKET_REQUEST_MAX_BYTES);

    c->memory_held = held;
    c->groups_memory.bytes_max = s.group_bytes;
    connections_memory_set(c, s.request_bytes, MIN(s.frame_bytes, wanted));
    if (c->store != NULL) {
        store_memory_set(c->store, s.log_bytes,
                         s.partition_bytes - MIN(s.partition_bytes, partitions));
    }
    return false;
}

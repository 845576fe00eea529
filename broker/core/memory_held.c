/* broker/core/memory_held.c: applies the node's settings to the memory shares.
 *
 * OWNER    Any core may call it.
 */
#include "broker/core/memory_held.h"

#include "broker/config/config.h"
#include "broker/core/core.h"
#include "broker/core/memory_overfull.h"
#include "broker/core/node.h"

/* queued.max.request.bytes never reduces a core's request budget below this. A request larger than the budget is served alone. */
enum { REQUEST_BYTES_MIN = 1 << 20 };

size_t memory_held(const struct core *c)
{
    return memory_budget_state_used(&c->node->memory) / (size_t)c->node->core_count;
}

struct memory_shares memory_shares_beside(const struct node *n, size_t held_by_core)
{
    int64_t queued = config_i64(n->config, CONFIG_QUEUED_MAX_REQUEST_BYTES);
    struct memory_shares s = memory_shares_of(
        n->options.memory_bytes, (uint64_t)config_i64(n->config, CONFIG_WEIR_MEMORY_BYTES),
        n->core_count, (uint64_t)n->core_count * held_by_core);

    if (held_by_core > 0 && memory_is_overfull(&n->memory)) {
        s.request_bytes = s.log_bytes = OVERFULL_SHARE_BYTES;
    }
    if (queued > 0) {
        size_t share = (size_t)MAX(queued / n->core_count, (int64_t)REQUEST_BYTES_MIN);
        s.request_bytes = MIN(s.request_bytes, share);
    }
    return s;
}

/* tests/sim/sim_storage_time.c: when the cores of a storage host run, and what its wall clock shows.
 *
 * SLEEP    A core that runs in every turn hides a missing wake-up or deadline. With `sleeps` it runs only when a real one would.
 */
#include "tests/sim/env_sim_internal.h"
#include "tests/sim/sim_storage.h"

bool storage_takes_turn(struct storage_host *h, int core)
{
    const uint64_t bit = UINT64_C(1) << core;

    if ((h->stalled & bit) != 0) {
        return false;
    }
    const bool is_touched = (h->touched & bit) != 0;
    h->touched &= ~bit;
    return !h->sleeps || is_touched || sim_poller_has_news(h->pollers[core]) ||
           h->deadlines_us[core] <= env_now_us(h->env);
}

void storage_wall_error_set(struct storage_host *h, int64_t ms)
{
    sim_node_wall_jump(h->node, ms - h->wall_error_ms);
    h->wall_error_ms = ms;
}

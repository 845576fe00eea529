/* broker/clients/core_load.c: sums a core's busy time over windows.
 *
 * WHY      A sleeping core cannot update its load. So the published value includes a timestamp, and an old value is read as 0.
 * OWNER    The measured core. `published` is one word, so that other cores read it without a lock.
 */
#include "broker/clients/core_load.h"

enum { PERCENT = 100, PERCENT_BITS = 7, EXPIRY_US = 3 * CORE_LOAD_WINDOW_US };

bool core_load_add(struct core_load *l, uint64_t from_us, uint64_t to_us)
{
    uint64_t window_us = to_us - l->window_from_us;

    l->busy_us += to_us - from_us;
    if (window_us < CORE_LOAD_WINDOW_US) {
        return false;
    }
    uint64_t percent = MIN(l->busy_us * PERCENT / window_us, (uint64_t)PERCENT);

    atomic_store_explicit(&l->published, to_us << PERCENT_BITS | percent, memory_order_relaxed);
    l->window_from_us = to_us;
    l->busy_us = 0;
    return true;
}

int core_load_percent(const struct core_load *l, uint64_t now_us)
{
    uint64_t published = atomic_load_explicit(&l->published, memory_order_relaxed);

    return now_us > (published >> PERCENT_BITS) + EXPIRY_US
               ? 0
               : (int)(published & ((1U << PERCENT_BITS) - 1));
}

/* base/backoff.h: the pause before a retry, which doubles with each failure. */
#pragma once

#include "base/base.h"

/* Returns `first` doubled `doublings` times, but at most `max`. Any unit works, and nothing overflows. A negative count is
 * treated as 0. Callers that need jitter add it to the result. */
static inline uint64_t backoff(uint64_t first, uint64_t max, int64_t doublings)
{
    int shift = (int)MIN(MAX(doublings, 0), 63);

    return first > max >> shift ? max : first << shift;
}

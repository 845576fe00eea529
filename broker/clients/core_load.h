/* broker/clients/core_load.h: how busy a core has been lately. The core measures, and any core may read the result. */
#pragma once

#include "base/base.h"

#include <stdatomic.h>

enum { CORE_LOAD_WINDOW_US = 100 * 1000 };

/* Zeroed, it is that of an idle core. */
struct core_load {
    uint64_t window_from_us, busy_us;
    _Atomic uint64_t published; /* the end of the last window, and its percentage */
};

/* On the core that is measured: it has worked from `from_us` to `to_us`. True: a new window has begun. */
bool core_load_add(struct core_load *l, uint64_t from_us, uint64_t to_us);
/* The part of the last window in which the core worked, 0 to 100. It is 0 for a core that has slept since. Any core. */
int core_load_percent(const struct core_load *l, uint64_t now_us);

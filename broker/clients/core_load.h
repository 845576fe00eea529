/* broker/clients/core_load.h: how busy a core has been lately. The core measures, and any core may read the result. */
#pragma once

#include "base/base.h"

#include <stdatomic.h>

enum { CORE_LOAD_WINDOW_US = 100 * 1000 };

/* A zeroed struct describes an idle core. */
struct core_load {
    uint64_t window_from_us, busy_us;
    _Atomic uint64_t published; /* the last window's end time and busy percentage, packed */
};

/* Records that the core worked from `from_us` to `to_us`; call it on that core. Returns true if a new window has begun. */
bool core_load_add(struct core_load *l, uint64_t from_us, uint64_t to_us);
/* Returns the busy percentage of the last window, or 0 if the core has slept since. Safe to call from any core. */
int core_load_percent(const struct core_load *l, uint64_t now_us);

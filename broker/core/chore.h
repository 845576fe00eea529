/* broker/core/chore.h: periodic work that a core does in slices. core.h has the functions. */
#pragma once

#include "base/list.h"
#include "base/timer_wheel.h"

struct core;

/* Background work, such as retention or expiry, that runs at the end of an event loop iteration.
 * run() works for at most CORE_CHORE_US, and returns the microseconds until its next call: 0 for
 * the next iteration, or UINT64_MAX to wait for core_chore_wake(). The module that adds a chore
 * owns the struct. */
struct core_chore {
    uint64_t (*run)(struct core *c, struct core_chore *chore);
    struct core *core; /* this and the following fields are private to the core */
    struct timer timer;
    struct list_link link;
};

/* broker/core/chore.h: periodic work that a core does in slices. core.h has the functions. */
#pragma once

#include "base/list.h"
#include "base/timer_wheel.h"

struct core;

/* A piece of work done a little at a time, after everything else of a turn: retention, expiry, checks.
 * run() does at most CORE_CHORE_US of it and says in how many microseconds it wants to go on: 0 in the next
 * turn, UINT64_MAX only after core_chore_wake(). Belongs to the module that adds it. */
struct core_chore {
    uint64_t (*run)(struct core *c, struct core_chore *chore);
    struct core *core; /* the rest is the core's */
    struct timer timer;
    struct list_link link;
};

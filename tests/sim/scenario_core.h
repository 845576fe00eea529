/* tests/sim/scenario_core.h: lets a scenario call a broker's functions between two events, as one of its cores. */
#pragma once

#include "broker/core/core.h"

static inline void scenario_core_enter(struct core *c)
{
    (void)core_act_as(c);
    c->now_us = env_now_us(c->env);
}

/* Wakes the core, so that it finishes any work that the calls have queued. */
static inline void scenario_core_leave(struct core *c)
{
    (void)core_act_as(NULL);
    env_wake(c->env, c->poller);
}

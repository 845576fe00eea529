/* broker/queues/share_leader_check.h: the invariants of a core's share leaders, their stored state and their dead letters. */
#pragma once

#include "broker/core/core.h"

/* Between two turns of the core: the first invariant that does not hold, or NULL. It changes nothing, and takes a step per group. */
const char *share_leader_check(const struct core *c);

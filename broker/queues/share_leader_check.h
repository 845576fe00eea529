/* broker/queues/share_leader_check.h: the invariants of a core's share leaders, their stored state and their dead letters. */
#pragma once

#include "broker/core/core.h"

/* Returns the first violated invariant, or NULL. Call it between event loop iterations. Read-only; linear in the number of groups. */
const char *share_leader_check(const struct core *c);

/* broker/queues/share_check.h: the invariants of a partition's share groups. For the simulator, between event loop iterations. */
#pragma once

#include "broker/partition/partition.h"

/* The first invariant that a group violates, or NULL. If a group has very many spans or keys, only the first ones are checked. */
const char *share_check(const struct partition *p);

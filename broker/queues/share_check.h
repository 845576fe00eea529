/* broker/queues/share_check.h: the invariants of the share groups on a partition. For the simulator, between two turns. */
#pragma once

#include "broker/partition/partition.h"

/* The first invariant that a group violates; NULL: none. Of a group with very many spans or keys only the first are looked at. */
const char *share_check(const struct partition *p);

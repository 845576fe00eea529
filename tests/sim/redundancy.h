/* tests/sim/redundancy.h: checks that a leader reports full redundancy only if its log would survive its loss.
 *
 * CHECKED  If the ISR has all replicas of a partition, or all listed voters of the metadata quorum are running, then those other than the
 *          leader are a majority of the old voters. An election needs that majority until a membership change is complete.
 *          A violation fails the seed.
 */
#pragma once

#include "tests/sim/agreement.h"

/* Checks a replica that serves as leader. Call between two of its steps. */
void redundancy_check(const struct raft_group *leader, agreement_find *find);

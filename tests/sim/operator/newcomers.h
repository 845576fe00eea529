/* tests/sim/operator/newcomers.h: consumer groups that have joined on the primary, and have never committed.
 *
 * PROMISE  After a failover such a group has an offset in each partition, so its reset policy does not apply. At level 4 any node could be
 *          of version 0.2.0, so the command alone must ensure that it has them before the failover. If the link has restarted
 *          since the primary was lost, the command must refuse. If the upgrade ends after the loss, the promise holds for any
 *          group that joins, because a link of 0.2.0 leaves no trace of such groups.
 */
#pragma once

#include "tests/sim/operator/estate.h"

enum { NEWCOMER_NAME_BYTES = 40 };

struct newcomer {
    char group[NEWCOMER_NAME_BYTES];
};

/* Lets a new group join, and waits until the standby knows it. With `leaves`, its member then leaves. */
struct newcomer newcomer_add(struct estate *e, bool leaves);
/* Repeats the dry run of a failover, and the commands that it advises, until it succeeds or needs --force. Then checks the promise. */
void newcomer_prepare_failover(struct estate *e, const struct newcomer *n);
/* Checks the promise on the standby. */
void newcomer_check(struct estate *e, const struct newcomer *n);
/* Lifts the limit of level 4 while the primary is off, and follows the advice of the failover's dry run. */
void newcomer_upgrade_too_late(struct estate *e);
/* After that failover, checks the promise for a group that the standby has never seen. */
void newcomer_check_unknown(struct estate *e);

/* tests/sim/operator/standby.h: the second cluster of docs/disaster-recovery.md, and its link "dr". */
#pragma once

#include "tests/sim/operator/estate.h"

/* Follows the manual's section "Prepare", unless a standby already exists. */
void standby_prepare(struct estate *e);
/* Waits until the standby has caught up, applies the manual's remedy to stopped mirrors, and checks
 * both clusters against the model. */
void standby_catch_up(struct estate *e);
/* The applications move to the standby, which becomes the primary. Returns the old primary. There is no standby then. */
struct site *standby_take_over(struct estate *e);
/* Follows the manual's section "Go back": the old primary becomes the standby. */
void standby_reverse(struct estate *e, struct site *old);

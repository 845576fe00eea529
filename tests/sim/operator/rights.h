/* tests/sim/operator/rights.h: ACLs that the operator adds and deletes. Without estate.has_acls, the functions do nothing.
 *
 * CHECKED  No ACL vanishes and no deleted ACL returns, unless a disaster destroyed that change. A standby gets the same ACLs.
 */
#pragma once

#include "tests/sim/operator/estate.h"

/* Adds or deletes one ACL on the primary. */
void rights_change(struct estate *e);
/* The primary may have lost the changes since this result of model_mark(). */
void rights_destroy(struct estate *e, int32_t mark);
/* Waits until the primary and the standby have the expected ACLs. */
void rights_check(struct estate *e);
/* Gives the primary the time that it needs to save changed ACLs in the object store. */
void rights_await_snapshot(struct estate *e);

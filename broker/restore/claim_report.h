/* broker/restore/claim_report.h: the last steps of a check of the heartbeat. Private to store_claim.c and claim_read.c.
 *
 * Each function ends the check, at once or after a request. The next check repeats a request that has failed. On core 0.
 */
#pragma once

#include "broker/restore/store_claim.h"

/* Saves the directory's location if the node has access, and calls the check's `done`. */
void claim_finish(struct store_claim *claim);
/* Sends a finding to the controller. Below feature level 5, only `is_copy` is recorded, in REMOTE_COPY_SETTING. */
void claim_tell_controller(struct store_claim *claim, struct alter_remote_folders_request request);
/* Adds the schemas of the newest snapshot. The uploaded records may need them, and this cluster's snapshots will replace that one. */
void claim_add_newer_schemas(struct store_claim *claim);

/* broker/restore/claim_marks.h: applies to this node what the metadata says about copies: marks, and the operator's confirmations.
 *
 * The metadata marks a copy in its folders, in its backup record, or below feature level 5 in REMOTE_COPY_SETTING. A reclaim, or the
 * removal of a mark, confirms the copy (store_claim.h). The functions run on core 0, and update the node's access and saved location.
 * A copy's pending changes of the backup are checked here too, because a confirmation would carry them out.
 */
#pragma once

#include "broker/restore/store_claim.h"

/* Call during a check. Returns true, and withdraws access, if REMOTE_COPY_SETTING names this cluster. The check must then end. */
bool claim_marks_apply(struct store_claim *claim);
/* For a cluster that was recognized as a copy. Returns a request that undoes its erasure of the backup or its shorter retention, which
 * a later confirmation would apply to the original's backup. backup_term is 0 if there is nothing to undo. */
struct alter_remote_folders_request claim_marks_spare_backup(const struct store_claim *claim);
/* Call for each new image. `old` is the previous one, or NULL. */
void claim_marks_note_confirmation(struct store_claim *claim, const struct image *old);
/* Ends the pause once the metadata marks the cluster as a copy, because the checks stop then. */
void claim_marks_image_changed(struct store_claim *claim);

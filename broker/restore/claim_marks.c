/* broker/restore/claim_marks.c: compares each image with the previous one.
 *
 * A node replays old marks and confirmations at startup. A copy inherits those, so only later changes count as a confirmation.
 */
#include "broker/restore/claim_marks.h"

#include "base/log.h"
#include "broker/controller/registration.h"
#include "broker/image/backup_state.h"
#include "broker/image/config_view.h"
#include "broker/image/remote_folders.h"
#include "broker/restore/claim_watch.h"
#include "broker/restore/directory_location.h"

static bool is_marked_as_copy(const struct task *t)
{
    const struct bytes name = own_config(config_view_of(t->core->config, t->core->image).cluster,
                                         BYTES(REMOTE_COPY_SETTING));

    return name.len > 0 &&
           (bytes_equal(name, cluster_own_name(t->core->image, t->arena)) || t->arena->exhausted);
}

bool claim_marks_apply(struct store_claim *claim)
{
    struct core *c = claim->store.task.core;
    const bool is_marked = is_marked_as_copy(&claim->store.task);

    if (is_marked || image_backup(c->image).is_copy) {
        directory_location_update(c, LOCATION_IS_MARKED);
    }
    if (is_marked) {
        claim->holds = false;
        claim->evidence = EVIDENCE_PENDING;
        claim->watch = (struct claim_watch){0};
        claim_set_access(claim, STORE_USED_BY_OTHER);
    }
    return is_marked;
}

/* A copy refuses such changes, but it can inherit one that the original had not yet written to the store. */
struct alter_remote_folders_request claim_marks_spare_backup(const struct store_claim *claim)
{
    const struct backup_record r = image_backup(claim->store.task.core->image);
    const struct cluster_heartbeat *h = &claim->read;
    const bool original_may_have_backup = h->backup_term != 0 || !claim->is_readable;

    if (!original_may_have_backup || r.state == BACKUP_OFF ||
        (r.state != BACKUP_ERASING && r.keep_ms >= h->backup_keep_ms)) {
        return (struct alter_remote_folders_request){0};
    }
    log_warn("this cluster is a copy; undoing its erasure or shorter retention of the backup",
             "keep_ms=%" PRId64, MAX(r.keep_ms, h->backup_keep_ms));
    return (struct alter_remote_folders_request){.backup_term = r.term + 1,
                                                 .backup_keep_ms = h->backup_keep_ms,
                                                 .is_backup_enabled = h->is_backup_enabled};
}

static bool has_removable_mark(const struct core *c, const struct image *image)
{
    return image_backup(image).is_copy ||
           own_config(config_view_of(c->config, image).cluster, BYTES(REMOTE_COPY_SETTING)).len > 0;
}

void claim_marks_note_confirmation(struct store_claim *claim, const struct image *old)
{
    struct core *c = claim->store.task.core;

    if (claim->has_registered && old != NULL &&
        (remote_folders_summarize(c->image).reclaim_term >
             remote_folders_summarize(old).reclaim_term ||
         (has_removable_mark(c, old) && !has_removable_mark(c, c->image)))) {
        directory_location_update(c, LOCATION_IS_DECIDED);
        claim->evidence = claim->watch.peer_evidence = EVIDENCE_PENDING;
    }
    claim->has_registered = registration_has_current_image(c);
}

void claim_marks_image_changed(struct store_claim *claim)
{
    struct core *c = claim->store.task.core;

    if ((directory_location(c) != LOCATION_SAME || claim->watch.peer_evidence == EVIDENCE_COPY) &&
        remote_folders_summarize(c->image).is_copy) {
        claim->evidence = claim->watch.peer_evidence = EVIDENCE_PENDING;
        /* Metadata from before the registration may have a mark that was removed long ago. */
        if (!registration_is_awaited(c)) {
            directory_location_update(c, image_backup(c->image).is_copy ? LOCATION_IS_MARKED
                                                                        : LOCATION_IS_COPY);
        }
        claim_set_access(claim, STORE_USED_BY_OTHER);
    }
}

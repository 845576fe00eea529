/* broker/cluster/identity_record.c: writes the ClusterIdentityRecord.
 *
 * A fork keeps the original's random identity, because its nodes apply the new record at different times.
 */
#include "broker/cluster/identity_record.h"

#include "base/mem.h"
#include "broker/core/node.h"
#include "broker/image/backup_state.h"
#include "broker/image/cluster_identity.h"
#include "broker/image/remote_folders.h"
#include "broker/metadata/metadata.h"
#include "broker/peers/peer_history.h"

enum { RETRY_US = 1000 * 1000 };

struct identity_record {
    struct core *core;
    struct metadata_change change;
    struct timer timer;
    bool under_way, has_skipped_ids;
};

static bool is_due(const struct core *c, const struct image *image)
{
    return image_allows(image, FEATURE_LEVEL_5) &&
           (image_is_inherited(image) ||
            (c->peers != NULL && image_cluster_identity(image) == NULL));
}

/* True until a controller on a copied directory has made a metadata change. Even an empty change skips the ids. */
static bool must_skip_ids(const struct core *c)
{
    return c->node->history != NULL && c->node->history->is_on_copy &&
           !c->cluster.identity_record->has_skipped_ids;
}

bool identity_record_is_pending(const struct core *c)
{
    return c->cluster.identity_record != NULL && metadata_decides(c) &&
           (must_skip_ids(c) || is_due(c, c->image));
}

static void give_up_folders(struct metadata *m)
{
    const struct image *draft = metadata_draft(m);

    for (int32_t i = 0; i < image_record_count(draft, RECORDS_REMOTE_FOLDER); i++) {
        const struct remote_folder_record *old = image_record_at(draft, RECORDS_REMOTE_FOLDER, i);
        struct remote_folder_record folder = *old;

        folder.access = REMOTE_FOLDER_READ_ONLY;
        metadata_put_record(m, &remote_folder_record_message, &folder);
    }
    struct backup_record backup = image_backup(draft);

    if (backup.state != BACKUP_OFF) {
        backup = backup_record_off(&backup);
        metadata_put_record(m, &backup_record_message, &backup);
    }
}

static void decide(struct metadata *m, struct metadata_change *change)
{
    const struct core *c = change->from;
    const struct image *draft = metadata_draft(m);
    const struct cluster_identity_record *old = image_cluster_identity(draft);

    if (!is_due(c, draft)) {
        return;
    }
    if (image_is_inherited(draft)) {
        give_up_folders(m);
    }
    const struct cluster_identity_record record = {
        .identity = old != NULL ? old->identity : uuid_draw(c->env),
        .is_after_rebuild = old != NULL ? old->is_after_rebuild : c->node->quorum_term > 0,
        .cluster_id = image_cluster_id(draft),
        .copy_count = image_copy_count(draft)};

    metadata_put_record(m, &cluster_identity_record_message, &record);
}

static void decided(struct metadata_change *change)
{
    struct identity_record *r = CONTAINER_OF(change, struct identity_record, change);

    r->under_way = false;
    r->has_skipped_ids = r->has_skipped_ids || change->err == OK;
    if (change->err != OK) {
        core_timer(r->core, &r->timer, RETRY_US);
    }
}

static void submit(struct timer *t)
{
    struct identity_record *r = CONTAINER_OF(t, struct identity_record, timer);

    if (metadata_decides(r->core)) {
        r->under_way = true;
        r->change = (struct metadata_change){.decide = decide, .done = decided};
        metadata_submit(r->core, &r->change);
    }
}

void identity_record_image_changed(struct core *c, const struct image *old)
{
    struct identity_record *r = c->cluster.identity_record;

    (void)old;
    if (identity_record_is_pending(c) && !r->under_way && !timer_pending(&r->timer)) {
        core_timer(c, &r->timer, 0);
    }
}

enum err identity_record_open(struct core *c)
{
    if (c->index != 0) {
        return OK;
    }
    c->cluster.identity_record = mem_alloc(sizeof(*c->cluster.identity_record));
    if (c->cluster.identity_record == NULL) {
        return fail(ERR_NOMEM, "no memory for the cluster's identity");
    }
    *c->cluster.identity_record = (struct identity_record){.core = c, .timer.fire = submit};
    identity_record_image_changed(c, NULL);
    return OK;
}

void identity_record_free(struct core *c)
{
    if (c->cluster.identity_record != NULL) {
        timer_wheel_cancel(&c->timers, &c->cluster.identity_record->timer);
        mem_free(c->cluster.identity_record);
        c->cluster.identity_record = NULL;
    }
}

/* broker/handlers/alter_remote_folders.c: AlterRemoteFolders, one of Weir's own requests: the controller records the confirmed store,
 * that the cluster is a copy, that an operator has reclaimed folders, or that deletions have reached the store.
 *
 * All folders change in one metadata change. See broker/restore/store_claim.h.
 */
#include "schema/alter_remote_folders.h"
#include "broker/handlers/handler.h"

#include "broker/backup/backup.h"
#include "broker/image/remote_folders.h"
#include "broker/metadata/id_skip.h"
#include "broker/tiering/store_access.h"

struct alteration {
    struct metadata_change change;
    struct request *rq;
    const struct alter_remote_folders_request *in;
    struct alter_remote_folders_response *out;
};

static void reclaim(struct metadata *m, const struct alter_remote_folders_request *in, int32_t term)
{
    for (int32_t i = 0; i < in->reclaimed_topics.len; i++) {
        const struct remote_folder_record *old =
            remote_folder_of(metadata_draft(m), in->reclaimed_topics.at[i]);

        if (old != NULL) {
            struct remote_folder_record folder = *old;

            folder.store_id = old->access == REMOTE_FOLDER_READ_ONLY ? 0 : old->store_id;
            folder.access = REMOTE_FOLDER_OWNED;
            folder.owner_id = in->owner_id;
            folder.history = 0;
            folder.reclaim_term = MAX(term, MIN(old->reclaim_term, INT32_MAX - 1) + 1);
            folder.accepted_term = in->accepts_loss ? folder.reclaim_term : old->accepted_term;
            metadata_put_record(m, &remote_folder_record_message, &folder);
        }
    }
}

/* The metadata is older than the backup in the store. Nothing that it has asked for may erase the later checkpoints. */
static void adopt_backup(struct metadata *m, const struct alter_remote_folders_request *in,
                         int64_t now_ms)
{
    struct backup_record r = image_backup(metadata_draft(m));

    if (in->backup_term <= r.term || !image_allows(metadata_draft(m), FEATURE_LEVEL_7)) {
        return;
    }
    r.term = in->backup_term;
    r.keep_ms = MAX(r.keep_ms, MAX(in->backup_keep_ms, 1));
    r.purge = r.purged;
    if (r.state != BACKUP_ENABLED) {
        r.state = in->is_backup_enabled ? BACKUP_ENABLED : BACKUP_DISABLED;
        r.enabled_ms = now_ms;
    }
    metadata_put_record(m, &backup_record_message, &r);
    backup_share_folders(m);
}

static void confirm_deletions(struct metadata *m, const struct alter_remote_folders_request *in)
{
    for (int32_t i = 0; i < in->deletions.len; i++) {
        const struct remote_folder_record *old = image_record_find(
            metadata_draft(m), RECORDS_REMOTE_FOLDER,
            &(struct remote_folder_record){.topic_id = in->deletions.at[i].topic_id,
                                           .generation = in->deletions.at[i].generation});

        if (old != NULL && old->is_deletion_pending) {
            struct remote_folder_record folder = *old;

            folder.is_deletion_pending = false;
            metadata_put_record(m, &remote_folder_record_message, &folder);
        }
    }
}

static void decide(struct metadata *m, struct metadata_change *change)
{
    const struct alteration *a = CONTAINER_OF(change, struct alteration, change);
    const struct alter_remote_folders_request *in = a->in;
    struct remote_folders_summary all = remote_folders_summarize(metadata_draft(m));
    int64_t store_id = in->forgets_store ? 0 : all.store_id != 0 ? all.store_id : in->store_id;
    bool is_copy = in->is_copy && all.reclaim_term <= in->reclaim_term;

    if (!image_allows(metadata_draft(m), FEATURE_LEVEL_5)) {
        a->out->error_code = KAFKA_UNSUPPORTED_VERSION;
        return;
    }
    if (in->deletions.len > 0) { /* such a request has no other finding */
        confirm_deletions(m, in);
        return;
    }
    for (int32_t i = 0; i < image_record_count(metadata_draft(m), RECORDS_REMOTE_FOLDER); i++) {
        const struct remote_folder_record *old =
            image_record_at(metadata_draft(m), RECORDS_REMOTE_FOLDER, i);
        struct remote_folder_record folder = *old;

        folder.store_id = store_id;
        folder.access = is_copy ? REMOTE_FOLDER_OF_COPY : old->access;
        if (old->access != REMOTE_FOLDER_READ_ONLY &&
            (folder.store_id != old->store_id || folder.access != old->access)) {
            metadata_put_record(m, &remote_folder_record_message, &folder);
        }
    }
    struct backup_record backup = image_backup(metadata_draft(m));

    if (backup.state != BACKUP_OFF && (backup.store_id != store_id || is_copy)) {
        backup.store_id = store_id;
        backup.is_copy |= is_copy;
        metadata_put_record(m, &backup_record_message, &backup);
    }
    adopt_backup(m, in, MAX(env_wall_ms(change->from->env), 0));
    if (in->is_old) {
        metadata_skip_ids(m);
    }
    if (in->reclaimed_topics.len > 0) {
        int32_t term = MAX(all.reclaim_term, in->reclaim_term);

        reclaim(m, in, MIN(term, INT32_MAX - 1) + 1);
        metadata_put_config(m, RESOURCE_BROKER, BYTES(""),
                            &(struct image_config){.key = BYTES(REMOTE_COPY_SETTING)});
    }
}

static void done(struct metadata_change *change)
{
    struct alteration *a = CONTAINER_OF(change, struct alteration, change);

    if (change->err != OK) {
        a->out->error_code = metadata_error_of(change->err);
    }
    request_release(a->rq);
}

void handle_alter_remote_folders(struct request *rq, const struct alter_remote_folders_request *in,
                                 struct alter_remote_folders_response *out)
{
    struct alteration *a = ARENA_NEW(rq->arena, struct alteration);

    if (a != NULL) {
        *a = (struct alteration){
            .change = {.decide = decide, .done = done}, .rq = rq, .in = in, .out = out};
        request_hold(rq);
        metadata_submit(rq->core, &a->change);
    }
}

/* broker/restore/deletion_report.c: PUT the copy -> AlterRemoteFolders -> list the cluster's folder -> delete the older copies.
 *
 * A report that fails is not retried. Its deletions stay pending, so the next heartbeat reports them again.
 */
#include "broker/restore/deletion_report.h"

#include "broker/image/remote_folders.h"
#include "broker/tiering/cluster_files.h"
#include "broker/tiering/store_fence.h"
#include "schema/apis.h"

enum { WRITE_INTERVAL_MS = 500 }; /* some stores limit how often one key may be written */

static struct deletion_report *report_of(struct task *t)
{
    return CONTAINER_OF(t, struct deletion_report, store.task);
}

void deletion_report_prepare(struct deletion_report *r, struct bytes heartbeat)
{
    struct task *t = &r->store.task;
    const struct image *image = t->core->image;

    store_task_clear(t);
    r->prepared_us = t->core->now_us;
    r->version = image_version(image);
    r->heartbeat = heartbeat;
    r->request.deletions = alter_remote_folders_request_deletions_new(
        t->arena, remote_folders_summarize(image).pending_count);
    for (int32_t i = 0, count = 0; count < r->request.deletions.len; i++) {
        const struct remote_folder_record *folder =
            image_record_at(image, RECORDS_REMOTE_FOLDER, i);

        if (remote_folder_awaits_store(image, folder)) {
            r->request.deletions.at[count].topic_id = folder->topic_id;
            r->request.deletions.at[count++].generation = folder->generation;
        }
    }
}

static task_step copy_written, reported, listed;

void deletion_report_send(struct deletion_report *r, task_step *done)
{
    struct task *t = &r->store.task;

    r->done = done;
    if (r->request.deletions.len <= 0) {
        done(t);
        return;
    }
    store_task_put(t,
                   cluster_backup_key(t->arena, cluster_own_name(t->core->image, t->arena),
                                      BACKUP_DELETIONS, r->version),
                   r->heartbeat, copy_written);
}

void deletion_report_waive(struct deletion_report *r, task_step *done)
{
    deletion_report_prepare(r, BYTES_NULL);
    r->done = done;
    copy_written(&r->store.task);
}

static void copy_written(struct task *t)
{
    struct deletion_report *r = report_of(t);

    if (t->err != OK || r->request.deletions.len <= 0) {
        r->done(t);
        return;
    }
    task_call(t,
              (struct task_call){.to = task_controller(),
                                 .api = API_ALTER_REMOTE_FOLDERS,
                                 .in = &r->request,
                                 .out = &r->response},
              reported);
}

static void reported(struct task *t)
{
    t->err = OK;
    if (report_of(t)->heartbeat.at == NULL) {
        report_of(t)->done(t);
        return;
    }
    store_task_list(t, cluster_folder(t->arena, cluster_own_name(t->core->image, t->arena)),
                    listed);
}

static void listed(struct task *t)
{
    struct deletion_report *r = report_of(t);
    struct bytes *keys = ARENA_ARRAY(t->arena, struct bytes, OBJECT_DELETE_KEYS_MAX);
    uint32_t count = 0;

    for (uint32_t i = 0;
         t->err == OK && keys != NULL && i < r->store.entry_count && count < OBJECT_DELETE_KEYS_MAX;
         i++) {
        const struct bytes key = r->store.entries[i].key;
        const int64_t version = cluster_backup_time(key, BACKUP_DELETIONS);

        if (version >= 0 && version < r->version && object_key_is_valid(key)) {
            keys[count++] = key;
        }
    }
    if (count > 0) {
        store_fence_delete(t, keys, count, r->done);
    } else {
        r->done(t);
    }
}

int64_t deletion_report_delay_ms(const struct deletion_report *r)
{
    return MAX(WRITE_INTERVAL_MS -
                   (int64_t)((r->store.task.core->now_us - r->prepared_us) / US_PER_MS),
               0);
}

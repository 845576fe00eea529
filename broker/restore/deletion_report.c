/* broker/restore/deletion_report.c: one AlterRemoteFolders for all pending deletions.
 *
 * A report that fails is not retried. Its deletions stay pending, so the next heartbeat reports them again.
 */
#include "broker/restore/deletion_report.h"

#include "broker/image/remote_folders.h"
#include "schema/apis.h"

enum { WRITE_INTERVAL_MS = 500 }; /* some stores limit how often one key may be written */

void deletion_report_prepare(struct deletion_report *r, struct task *t)
{
    const struct image *image = t->core->image;

    r->prepared_us = t->core->now_us;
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

bool deletion_report_send(struct deletion_report *r, struct task *t, task_step *next)
{
    if (r->request.deletions.len <= 0) {
        return false;
    }
    task_call(t,
              (struct task_call){.to = task_controller(),
                                 .api = API_ALTER_REMOTE_FOLDERS,
                                 .in = &r->request,
                                 .out = &r->response},
              next);
    return true;
}

int64_t deletion_report_delay_ms(const struct deletion_report *r, const struct core *c)
{
    return MAX(WRITE_INTERVAL_MS - (int64_t)((c->now_us - r->prepared_us) / US_PER_MS), 0);
}

bool heartbeat_has_later_deletion(const struct cluster_heartbeat *h, const struct image *image)
{
    for (int32_t i = 0; h->metadata_offset > image_version(image) && i < h->folders.len; i++) {
        const struct cluster_heartbeat_folder *listed = &h->folders.at[i];
        const struct remote_folder_record *own = remote_folder_of(image, listed->topic_id);

        if (listed->deleted && own != NULL && own->folder_id == listed->folder_id) {
            return true;
        }
    }
    return false;
}

/* broker/image/remote_folders.c: derives the cluster's state in the object store from its folders.
 *
 * That state is stored in the folder records so that it disappears with the last one, as the heartbeat does.
 */
#include "broker/image/remote_folders.h"

#include "broker/image/backup_state.h"

bool remote_deletion_is_pending(const struct image *image, struct uuid topic_id)
{
    const struct remote_folder_record probe = {.topic_id = topic_id};

    for (int32_t i = image_record_lower_bound(image, RECORDS_REMOTE_FOLDER, &probe);
         i < image_record_count(image, RECORDS_REMOTE_FOLDER); i++) {
        const struct remote_folder_record *r = image_record_at(image, RECORDS_REMOTE_FOLDER, i);

        if (!uuid_equal(r->topic_id, topic_id)) {
            break;
        }
        if (remote_folder_awaits_store(image, r)) {
            return true;
        }
    }
    return false;
}

struct remote_folders_summary remote_folders_summarize(const struct image *image)
{
    struct remote_folders_summary all = {0};

    for (int32_t i = 0; i < image_record_count(image, RECORDS_REMOTE_FOLDER); i++) {
        const struct remote_folder_record *r = image_record_at(image, RECORDS_REMOTE_FOLDER, i);

        if (r->access != REMOTE_FOLDER_READ_ONLY) {
            all.owned_count += remote_folder_is_owned(image, r);
            all.pending_count += remote_folder_awaits_store(image, r);
            all.is_copy = all.owned_count == 0;
            all.reclaim_term = MAX(all.reclaim_term, r->reclaim_term);
            all.store_id = all.store_id == 0 ? r->store_id : all.store_id;
            all.lacks_store_id =
                all.lacks_store_id || (remote_folder_is_owned(image, r) && r->store_id == 0);
        }
    }
    if (image_owns_backup(image)) {
        all.store_id = all.store_id == 0 ? image_backup(image).store_id : all.store_id;
        all.lacks_store_id = all.lacks_store_id || image_backup(image).store_id == 0;
    }
    all.is_copy = all.is_copy || (all.owned_count == 0 && image_backup(image).is_copy);
    return all;
}

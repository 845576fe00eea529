/* broker/image/remote_folders.h: finds a tiered topic's folder in the object store. The records are in RECORDS_REMOTE_FOLDER.
 *
 * A topic has a folder that is not deleted exactly while remote.storage.enable is true. Any core may call these.
 */
#pragma once

#include "broker/image/image_records.h"

/* The topic's newest record, deleted or not, or NULL. It lives as long as the image. */
static inline const struct remote_folder_record *remote_folder_newest(const struct image *i,
                                                                      struct uuid topic_id)
{
    const struct remote_folder_record probe = {.topic_id = topic_id, .generation = INT64_MAX};
    int32_t at = image_record_lower_bound(i, RECORDS_REMOTE_FOLDER, &probe);
    const struct remote_folder_record *r =
        at == 0 ? NULL : image_record_at(i, RECORDS_REMOTE_FOLDER, at - 1);

    return r != NULL && uuid_equal(r->topic_id, topic_id) ? r : NULL;
}

/* NULL if the topic is not tiered. */
static inline const struct remote_folder_record *remote_folder_of(const struct image *i,
                                                                  struct uuid topic_id)
{
    const struct remote_folder_record *r = remote_folder_newest(i, topic_id);

    return r == NULL || r->deleted ? NULL : r;
}

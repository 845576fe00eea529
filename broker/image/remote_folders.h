/* broker/image/remote_folders.h: finds a tiered topic's folder in the object store. The records are in RECORDS_REMOTE_FOLDER.
 *
 * A topic has a folder that is not deleted exactly while remote.storage.enable is true. Any core may call these.
 */
#pragma once

#include "broker/image/cluster_identity.h"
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

/* Returns the topic's folder, or NULL if the topic is not tiered. */
static inline const struct remote_folder_record *remote_folder_of(const struct image *i,
                                                                  struct uuid topic_id)
{
    const struct remote_folder_record *r = remote_folder_newest(i, topic_id);

    return r == NULL || r->deleted ? NULL : r;
}

enum remote_folder_access {
    REMOTE_FOLDER_OWNED,     /* writable, unless the folder's owner file names another cluster */
    REMOTE_FOLDER_READ_ONLY, /* after a read-only restore or a fork */
    /* Read-only, because another running cluster had this cluster's identity. */
    REMOTE_FOLDER_OF_COPY,
};

/* Returns false if this cluster must neither write nor delete in the folder. */
static inline bool remote_folder_is_owned(const struct image *image,
                                          const struct remote_folder_record *folder)
{
    return folder->access == REMOTE_FOLDER_OWNED && !image_is_inherited(image);
}

/* True from the deletion of an owned folder until the store shows it: in the heartbeat, or as an empty folder if heartbeats are off. A
 * restore could use the folder meanwhile. */
static inline bool remote_folder_awaits_store(const struct image *image,
                                              const struct remote_folder_record *folder)
{
    return folder->is_deletion_pending && remote_folder_is_owned(image, folder);
}

/* True if any folder of the topic awaits the store. The topic may be deleted, or tiered again. */
bool remote_deletion_is_pending(const struct image *image, struct uuid topic_id);

/* A summary of all folders, including deleted ones, except those in the state REMOTE_FOLDER_READ_ONLY. */
struct remote_folders_summary {
    int32_t owned_count;
    int32_t pending_count; /* see remote_folder_awaits_store() */
    int32_t reclaim_term;  /* the highest reclaim term of any folder */
    int64_t store_id;      /* 0 means no store is confirmed */
    bool lacks_store_id;   /* at least one owned folder has no store id */
    bool is_copy;          /* no folder is owned, and at least one is REMOTE_FOLDER_OF_COPY */
};

/* Takes time in proportion to the number of folders. */
struct remote_folders_summary remote_folders_summarize(const struct image *image);

/* broker/restore/folder_release.h: before the folder of a deleted topic is emptied, checks that no running cluster still has the topic.
 *
 * Another cluster can have the topic only if the folder has changed its owner. That cluster then gets the folder back. Core 0.
 */
#pragma once

#include "broker/restore/other_clusters.h"
#include "broker/tiering/remote_layout.h"

/* The state of the check. The caller initializes the task and zeroes the rest. */
struct folder_release {
    struct other_clusters clusters;

    /* Private. */
    const struct image *image; /* NULL unless a check is running */
    int32_t at;
    struct remote_key key;
    char owner[REMOTE_OWNER_BYTES + 1];
};

/* Starts a check if a folder waits for one. Call it regularly, which also retries after a failure. */
void folder_release_poll(struct folder_release *r);
void folder_release_deinit(struct folder_release *r);

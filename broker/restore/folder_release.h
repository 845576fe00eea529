/* broker/restore/folder_release.h: before the folder of a deleted topic is emptied, checks that no running cluster still has the topic.
 *
 * That can only be so if the folder has changed its owner. It is then given back to that cluster, with all its objects. Core 0.
 */
#pragma once

#include "broker/restore/other_clusters.h"
#include "broker/tiering/remote_layout.h"

/* Initially zero, apart from the task. */
struct folder_release {
    struct other_clusters clusters;

    /* Private. */
    const struct image *image; /* NULL unless it runs */
    int32_t at;
    struct remote_key key;
    char owner[REMOTE_OWNER_BYTES + 1];
};

/* Starts a check if a folder waits for one. Call it regularly, which also retries after a failure. */
void folder_release_poll(struct folder_release *r);
void folder_release_deinit(struct folder_release *r);

/* broker/restore/other_clusters.h: reads the heartbeats of the other clusters in the object store, and finds a topic's owner in them. */
#pragma once

#include "broker/restore/bucket_task.h"
#include "broker/restore/cluster_files.h"
#include "schema/metadata_records.h"

struct other_cluster {
    struct bytes name;
    bool has_heartbeat; /* false: it is missing or corrupt */
    struct cluster_heartbeat heartbeat;
    bool is_watched; /* set by the caller of other_clusters_watch() */
    bool is_running; /* its result */
};

struct other_clusters {
    struct bucket_task task;
    struct other_cluster *at; /* in the task's arena */
    int32_t count;
    bool
        includes_own; /* set before other_clusters_read() to get the heartbeat under this cluster's name too */

    /* Private. */
    bucket_step *then;
    uint32_t entry_at;
    bool is_second_read;
    uint64_t watched_us;
};

/* Fails with ERR_USAGE, and says why, if this node has no store. `then` may be called from inside. */
void other_clusters_read(struct other_clusters *o, bucket_step *then);
/* For how much longer the cluster counts as running if it writes no further heartbeat. `cluster` may be NULL. */
int64_t other_cluster_alive_ms(const struct other_cluster *cluster, int64_t now_ms);

/* For how long its heartbeat must stand still to show that it has stopped. */
int64_t other_cluster_watch_ms(const struct other_cluster *cluster);
/* Reads the heartbeats of the watched clusters until each has changed, or has stood still for long enough. It compares no clocks.
 * `then` may be called from inside. */
void other_clusters_watch(struct other_clusters *o, bucket_step *then);
/* Does its heartbeat name the folder as that of an existing topic? */
bool other_cluster_uses(const struct other_cluster *cluster,
                        const struct remote_folder_record *folder);

struct folder_user {
    const struct other_cluster *cluster; /* NULL: unknown */
    bool has_deleted;                    /* the topic, and had not yet emptied the folder */
};

/* Returns the cluster that the folder's owner file names. `owner` is its content, or null if there is none. Otherwise it returns the one
 * that ran last, of the clusters that name the folder, or else have the manifest's cluster id. */
struct folder_user other_clusters_user(const struct other_clusters *o,
                                       const struct remote_folder_record *folder,
                                       struct bytes owner, struct bytes cluster_id);

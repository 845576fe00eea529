/* broker/restore/other_clusters.h: reads the heartbeats of the other clusters in the object store, and finds a topic's owner in them. */
#pragma once

#include "base/array.h"
#include "broker/tiering/cluster_files.h"
#include "broker/tiering/store_task.h"
#include "schema/metadata_records.h"

struct other_cluster {
    struct bytes name;
    bool has_heartbeat; /* false if the heartbeat is missing or corrupt */
    struct cluster_heartbeat heartbeat;
    bool is_watched;       /* set by the caller of other_clusters_watch() */
    bool is_running;       /* the result of other_clusters_watch() */
    bool admits_this_node; /* likewise: a running cluster's new heartbeat admits this process */
};

struct other_clusters {
    struct store_task store;
    struct other_cluster *at; /* in the task's arena */
    int32_t count;
    bool
        includes_own; /* set before other_clusters_read() to get the heartbeat under this cluster's name too */

    /* Private. */
    ARRAY_OF(struct bytes) backups; /* their names */
    task_step *done;
    uint32_t entry_at;
    int32_t cluster_at;
    bool is_second_read;
    uint64_t watched_us;
};

/* Fills o->at. If this node has no store, calls `done` at once with ERR_USAGE. */
void other_clusters_read(struct other_clusters *o, task_step *done);
/* For how much longer the cluster counts as running if it writes no further heartbeat. `cluster` may be NULL. */
int64_t other_cluster_alive_ms(const struct other_cluster *cluster, int64_t now_ms);

/* Returns for how long the heartbeat must stay unchanged to show that the cluster has stopped. */
int64_t other_cluster_watch_ms(const struct other_cluster *cluster);
/* Polls the heartbeat of each watched cluster until it changes or other_cluster_watch_ms() has passed. `done` may run before this
 * function returns. */
void other_clusters_watch(struct other_clusters *o, task_step *done);
/* Returns true if the cluster's heartbeat lists the folder, and not as deleted. */
bool other_cluster_uses(const struct other_cluster *cluster,
                        const struct remote_folder_record *folder);

/* Returns the name of another cluster's backup that may refer to the folder's objects, or null. A new owner would not spare them.
 * `cluster_id` is from the folder's manifest, or null. It decides for a backup whose heartbeat is missing. */
struct bytes other_clusters_backing_up(const struct other_clusters *o,
                                       const struct remote_folder_record *folder,
                                       struct bytes cluster_id);

struct folder_user {
    const struct other_cluster *cluster; /* NULL if unknown */
    bool has_deleted; /* the cluster has deleted the topic, but not yet emptied the folder */
};

/* Finds a folder's cluster. `owner` and `owner_term` are from the owner file, or null and 0; `cluster_id` is from the manifest. The first
 * choice is the owner, the second a cluster that lists the folder, and the third one with that cluster id. The newest heartbeat breaks a
 * tie. */
struct folder_user other_clusters_user(const struct other_clusters *o,
                                       const struct remote_folder_record *folder,
                                       struct bytes owner, int32_t owner_term,
                                       struct bytes cluster_id);

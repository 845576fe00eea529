/* broker/restore/store_claim.h: decides from the cluster's heartbeat whether this node may change the object store.
 *
 * A copy of the disks has the original's metadata, and so its heartbeat key. But it has other processes. So a heartbeat lists the random
 * ids of the brokers' processes, and a node may change the store once it has read its own id there.
 *
 * TAKEOVER  If the heartbeat lists other processes, the writer watches it. If it stands still, the writer replaces it. If it keeps
 *           changing, this cluster is a copy, and its folders become read-only until an operator reclaims them.
 * RANK      If two clusters both write, as after an outage of one, the later reclaim wins, and then the one with fewer takeovers.
 * STORE     The first heartbeat has a random store id. A second broker that reads it has it recorded in the metadata. From then on a
 *           store with neither that id nor one of the cluster's folders is the wrong one, also for the writer.
 * OLD       If the heartbeat knows newer metadata, schema and producer ids skip ahead, and the newest snapshot's schemas are added.
 * RETENTION If the heartbeat has a longer default retention, the takeover waits for the operator.
 * LEVEL     Below feature level 5 a heartbeat has no ids, so a node asks the other brokers whether they have access.
 *
 * It runs on core 0, and publishes the result in broker/tiering/store_access.h.
 */
#pragma once

#include "broker/restore/bucket_task.h"
#include "broker/restore/cluster_files.h"
#include "broker/tiering/store_access.h"
#include "schema/alter_remote_folders.h"
#include "schema/describe_remote_logs.h"
#include "schema/restore_remote_snapshot.h"

/* Initially zero, apart from the task. */
struct store_claim {
    struct bucket_task task;
    bool is_writer;  /* as passed to store_claim_check() */
    bool may_write;  /* the result of store_claim_check() for the writer */
    bool exists;     /* the store has a heartbeat under this cluster's name */
    bool is_current; /* the heartbeat that was read is this cluster's, and lists all its brokers */
    uint64_t waiting_us; /* since when access has not been granted; 0: it is */

    /* Private. */
    bucket_step *then;
    bool is_readable;
    struct cluster_heartbeat read;
    bool
        holds; /* this process has written a heartbeat or was listed in one, and has not been outranked */
    int32_t reclaim_term, takeovers;
    int64_t store_id;
    struct claim_watch {
        uint64_t hash, since_us;
        int64_t written_ms;
        int changes;
        bool is_old;
    } watch;
    bool has_reported_old, has_newer_schemas, has_found_folder;
    int32_t member_at;
    struct describe_remote_logs_response member;
    struct alter_remote_folders_response response;
    struct restore_remote_snapshot_response restored;
};

/* Reads the heartbeat, and updates the node's access. `then` finds a failure in the task. The image must have __remote_log_state. */
void store_claim_check(struct store_claim *claim, bool is_writer, bucket_step *then);
/* Adds the claim to a heartbeat that is about to be written, after `may_write`. Uses the task's arena. */
void store_claim_sign(struct store_claim *claim, struct cluster_heartbeat *h);

/* broker/restore/store_claim.h: decides from the cluster's heartbeat whether this node may change the object store.
 *
 * A copy of the disks has the original's metadata, and so the same heartbeat key. But it has other processes. So a heartbeat lists the
 * random ids of the brokers' processes, and a node may change the store once it has read its own id there.
 *
 * WRITER    The one node that writes the heartbeat: the leader of partition 0 of __remote_log_state.
 * UNSEEN    A snapshot's metadata names processes that still run in the original. So the writer admits only the processes that it has
 *           reached, or that have registered after it.
 * TAKEOVER  The writer watches a heartbeat that lists other processes, and replaces it if it stops changing. If the heartbeat keeps
 *           changing, this cluster is a copy, and its folders become read-only until an operator reclaims them.
 * MOVED     A copy that has started in another location (directory_location.h) takes nothing over, because its original may only be
 *           stopped or cut off from the store. It waits for a reclaim, unless another of its brokers has access or is in its place.
 *           So do directories that may come from a copy or a snapshot: new ones, copies from an older release, and moved ones that
 *           are on another volume or have missed heartbeats.
 *           The same applies if there is no heartbeat, because the original may never have reached the store.
 * CONFIRM   A reclaim, or the removal of a copy's mark, confirms the location of the nodes that are running then. It confirms no later copy.
 * RANK      If two clusters both write, the one that was reclaimed later wins, or else the one with fewer takeovers.
 * FENCE     A cluster takes over no heartbeat that shows a later reclaim of its folders. It reads that only after an interval, so a
 *           reclaim also puts its term into the owner files, which every change of a folder reads first (broker/tiering/remote_job.c).
 *           A change of the backup or of the snapshots reads the heartbeat first (broker/tiering/store_fence.h).
 * STORE ID  A random number in the first heartbeat. A second broker that reads it has it recorded in the metadata. From then on, a
 *           store with neither that id nor one of the cluster's folders is the wrong store.
 * OLD       If the heartbeat shows newer metadata, schema and producer ids skip ahead, and the newest snapshot's schemas are added.
 * RETENTION If the heartbeat has a longer default retention, the takeover waits for the operator.
 * BACKUP    If the heartbeat has a later term of the continuous backup, the metadata takes over its state first. So its objects are spared.
 *           If no heartbeat tells of a backup, the backup's newest head does. A recognized copy undoes its own erasure of the
 *           backup, and a retention that is shorter than the heartbeat's.
 * LEVEL     Below feature level 5 a heartbeat has no ids, so a node asks the other brokers whether they have access. A copy then
 *           remembers what it is in REMOTE_COPY_SETTING.
 *
 * The check runs on core 0, and publishes its result with store_access_set().
 */
#pragma once

#include "broker/backup/layout.h"
#include "broker/tiering/cluster_files.h"
#include "broker/tiering/store_access.h"
#include "broker/tiering/store_task.h"
#include "schema/alter_remote_folders.h"
#include "schema/describe_remote_logs.h"
#include "schema/incremental_alter_configs.h"
#include "schema/restore_remote_snapshot.h"

enum claim_step {
    CLAIM_IDLE,
    CLAIM_READING, /* downloads the heartbeat */
    CLAIM_LISTING, /* looks for the cluster's folders, because the store id is missing or differs */
    CLAIM_FINDING_BACKUP, /* lists the backup's heads, and reads the newest */
    CLAIM_ASKING,         /* asks another broker whether it has access */
    CLAIM_RECORDING,      /* reports a finding to the controller */
    CLAIM_RESTORING,      /* adds the schemas of a newer snapshot */
};

/* What a broker's directory says about a foreign heartbeat. The highest value among the brokers decides. Brokers exchange these numbers. */
enum claim_evidence {
    EVIDENCE_PENDING,    /* the heartbeat has not been read */
    EVIDENCE_NONE,       /* the directory is new or outdated, or may be a snapshot */
    EVIDENCE_HAD_ACCESS, /* it is a backup in its place, or the same directory has moved */
    EVIDENCE_COPY,       /* it is a copy in another location */
    EVIDENCE_ORIGINAL,   /* it is in its place, and the heartbeat lists one of its runs */
};

/* The state of the heartbeat check. The caller initializes the task and zeroes the rest. */
struct store_claim {
    struct store_task store;
    bool is_writer;  /* as passed to store_claim_check() */
    bool may_write;  /* the result: the writer may replace the heartbeat */
    bool exists;     /* the store has a heartbeat under this cluster's name */
    bool is_current; /* the heartbeat that was read is this cluster's, and lists all its brokers */
    uint64_t waiting_us; /* since when the node has waited for access; 0 if it has access */
    enum claim_evidence evidence; /* this node's, as of the last foreign heartbeat */

    /* Private. */
    enum claim_step step;
    task_step *done;
    void (*decide)(struct store_claim *claim);
    bool has_registered; /* as of the previous image, so that later changes are not replayed ones */
    bool is_readable;
    bool is_store_copied; /* the heartbeat is a copied file, so no original writes here */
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
        /* From the replies of other brokers. */
        bool has_granted_peer;
        enum claim_evidence peer_evidence;
        int32_t witness;      /* the broker that has sent it */
        int32_t answer_count; /* brokers in a row that have sent evidence */
    } watch;
    bool is_reporting_old, has_reported_old, has_newer_schemas, has_found_folder;
    int32_t member_at, member_id;
    struct backup_object head;
    bool knows_backup; /* the store with this cluster's heartbeat has no newer head */
    struct describe_remote_logs_response member;
    struct alter_remote_folders_response response;
    struct incremental_alter_configs_response altered;
    struct restore_remote_snapshot_response restored;
};

/* Reads the heartbeat, and updates the node's access. `done` finds a failure in the task. The image must have __remote_log_state. */
void store_claim_check(struct store_claim *claim, bool is_writer, task_step *done);
/* Fills in the process ids, store id and rank of a new heartbeat. `may_write` must be true. Uses the task's arena. */
void store_claim_sign(struct store_claim *claim, struct cluster_heartbeat *h);

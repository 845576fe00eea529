/* broker/restore/cluster_cycles.h: the state of cluster_backup.h's two cycles. Private to it. Everything runs on core 0.
 *
 * The cycles are independent, so that a slow snapshot never delays a heartbeat. Each has a timer that begins a run.
 */
#pragma once

#include "broker/restore/deletion_report.h"
#include "broker/restore/folder_release.h"
#include "broker/restore/offsets_collector.h"
#include "broker/restore/store_claim.h"

enum { CYCLE_SOON_MS = 500, CYCLE_POLL_MS = 2000 };

struct cycle {
    struct timer timer;
    uint64_t due_us;
    enum {
        CYCLE_IDLE,
        CYCLE_RUNNING,
        CYCLE_OUTDATED, /* running, but the metadata has changed, so the next run follows soon */
    } state;
    char failure[OBJECT_WHY_BYTES]; /* empty if the last run succeeded */
};

struct cluster_backup {
    struct core *core;
    struct cycle heartbeat, snapshot;
    struct store_claim claim; /* the claim's task also runs the heartbeat cycle */
    /* When the heartbeat was last read and written; 0 makes the read or write due at once. */
    uint64_t read_us, written_us;
    struct deletion_report deletions;
    struct folder_release release;
    /* The collector's task also runs the whole snapshot cycle. */
    struct offsets_collector collector;
    struct covered_snapshots covered;

    const struct image *image; /* the image of the snapshot in progress */
    struct bytes name;
    enum backup_series series;
    /* The hash of the snapshot being written, and of the last snapshot of each series; 0 if
     * unknown. */
    uint64_t hash, written_hashes[BACKUP_SERIES_COUNT];
    size_t metadata_bytes;
    bool is_metadata_current;
    bool is_folder_empty;
    bool had_access; /* the node had access to the store at the end of the last heartbeat cycle */
    int64_t written_ms;
    int64_t purge; /* from backup_snapshot_purge(); if not 0, this run keeps no older generation */
};

/* ---- cluster_cycles.c ---- */

/* True if the cluster owns a topic's folder. Only then does it write snapshots. */
bool cycles_have_folders(const struct image *image);
/* True if the cluster needs a heartbeat: for its folders, or for a continuous backup. */
bool cycles_use_store(const struct image *image);
/* True on the leader of partition 0 of __remote_log_state. */
bool cycles_is_writer(const struct core *c);
/* Returns the owner of a task whose cycle must be running. */
struct cluster_backup *cycle_owner(struct task *t);
/* Begins a run in `ms` at the latest, or soon after the one in progress. */
void cycle_schedule(struct cluster_backup *b, struct cycle *cycle, int64_t ms);
/* Ends a run, which has failed if t->err is set. The next one follows in `ms` at the latest, if the cluster uses the store. */
void cycle_end(struct cluster_backup *b, struct cycle *cycle, struct task *t, int64_t ms);

/* ---- heartbeat_cycle.c ---- */

void heartbeat_cycle_run(struct timer *timer);
/* True on the writer while deleted folders wait for a heartbeat. */
bool heartbeat_must_report_deletions(const struct core *c);

/* ---- snapshot_cycle.c ---- */

void snapshot_cycle_run(struct timer *timer);
/* Schedules an early snapshot after a metadata change, because uploaded records may need a new schema or ACL. */
void snapshot_cycle_hurry(struct cluster_backup *b);
/* A step of the heartbeat's task that stores a metadata snapshot, and deletes none. `next` finds ERR_NOMEM if it is too large. */
void snapshot_write_first(struct task *t, task_step *next);

/* broker/partition/partition_observer.h: lets a module above partition/ follow one partition.
 *
 * A partition without observers pays one pointer and a few tests for NULL. Everything runs on the partition's core.
 */
#pragma once

#include "base/err.h"
#include "schema/errors.h"

struct partition;
struct partition_observer;
struct plog_retention;
struct remote_log;     /* broker/partition/remote_log.h */
struct remote_summary; /* storage/remote_object.h */

/* Information that a partition needs from an observer. If a topic's settings require such information and no observer provides it,
 * retention.ms deletes nothing. */
enum observer_knowledge { OBSERVER_KNOWS_DUE_TIMES = 1, OBSERVER_KNOWS_REMOTE_LOG = 2 };

/* Each hook may be NULL. A hook may add and remove any observers, including its own. */
struct partition_hooks {
    /* One of the log's end offsets has advanced or, if `e` is an error, uncommitted records were lost. */
    void (*moved)(struct partition_observer *o, enum err e);
    /* The replica has started or stopped serving as leader, or its epoch has changed. */
    void (*role_changed)(struct partition_observer *o);
    /* p->settings may have changed. */
    void (*settings_changed)(struct partition_observer *o);
    /* The partition is deleted or reassigned, or the node shuts down (node->closing is set: send no responses). The observer is already
     * removed. The log is still open, and the observer must release its reads. */
    void (*closed)(struct partition_observer *o);
    /* Called before a producer's batch is appended, unless it is a duplicate. An error refuses the batch. *message goes to the producer,
     * and is copied at once. */
    enum kafka_error (*admit)(struct partition_observer *o, const char **message);
    /* Called before a leadership transfer to replica `to`, or to any replica if `to` is 0. Returns true to postpone the transfer. If
     * `to` is 0, the caller retries later. Otherwise the observer must start the transfer itself within a second. This hook must not add
     * or remove observers. */
    bool (*holds_transfer)(struct partition_observer *o, uint64_t to);
    /* Called before and after retention or DeleteRecords may advance the local log start. Must not change the observers. */
    void (*start_may_move)(struct partition_observer *o, bool is_after);
    /* Returns the offset from which retention.ms must not delete, or INT64_MAX. Must not change the observers. */
    int64_t (*retained_from)(struct partition_observer *o);
    /* Returns how far the records below `wanted` may be deleted now. If that is less, the observer catches up and then calls
     * trims_advance(). Must not change the observers. */
    int64_t (*deletable_end)(struct partition_observer *o, int64_t wanted);
    /* Called before a leader that is being removed transfers its leadership to this node. Returns true to wait; the observer calls
     * reassignment_apply_continue() later. Must not change the observers. */
    bool (*holds_removal)(struct partition_observer *o, int32_t successor);
    /* Returns the limit that applies in place of retention.bytes; -1: none. At most one observer may have this hook. */
    int64_t (*retention_bytes)(const struct partition_observer *o);
    /* Called repeatedly before committed records are truncated. Returns true once the observer has durably deleted its files about
     * those records; it must write no new ones until truncated(). These two hooks must not add or remove observers. A role change is
     * reported too. */
    bool (*prepare_truncation)(struct partition_observer *o);
    void (*truncated)(struct partition_observer *o);
    /* An observer with OBSERVER_KNOWS_REMOTE_LOG must have the next three hooks; see remote_log.h.
     * They must be cheap and change nothing. remote_log() returns false while the list is unknown.
     * The other two are called only after it has returned true. */
    bool (*remote_log)(const struct partition_observer *o, struct remote_log *out);
    void (*remote_summary)(const struct partition_observer *o, size_t i,
                           struct remote_summary *out);
    /* Writes an object's key, of at most OBJECT_KEY_BYTES_MAX, and returns its length. A key is never used for two different contents. */
    size_t (*remote_key)(const struct partition_observer *o, size_t i, char *key);
    /* An observer with OBSERVER_KNOWS_REMOTE_LOG must have these three hooks too. remote_retain()
     * applies the topic's retention to both tiers, and returns the offset below which the local
     * retention may delete. remote_trim() returns true if the log durably starts at `offset` or
     * later. Otherwise it begins to move the start, and calls trims_advance() later.
     * remote_publish_start() does the same for the start that a restore from the store would find. */
    int64_t (*remote_retain)(struct partition_observer *o, const struct plog_retention *total,
                             const struct plog_retention *local);
    bool (*remote_trim)(struct partition_observer *o, int64_t offset);
    bool (*remote_publish_start)(struct partition_observer *o, int64_t offset);
    unsigned knows; /* bit set of enum observer_knowledge: what this observer provides */
};

/* Embedded in the observing module's struct. */
struct partition_observer {
    const struct partition_hooks *hooks;
    struct partition_observer *next;
    unsigned pending; /* private to partition_observer.c */
};

/* Adds an observer. The partition must not be deleted. */
void partition_observe(struct partition *p, struct partition_observer *o,
                       const struct partition_hooks *hooks);
/* Removes an observer. Does nothing if it was already removed. */
void partition_unobserve(struct partition *p, struct partition_observer *o);
/* Returns the observer with these hooks, or NULL. */
struct partition_observer *partition_observer(const struct partition *p,
                                              const struct partition_hooks *hooks);

/* Called by the files of partition/. */
void observers_moved(struct partition *p, enum err e);
void observers_role_changed(struct partition *p);
void observers_settings_changed(struct partition *p);
void observers_closed(struct partition *p);
bool observers_prepare_truncation(struct partition *p);
void observers_truncated(struct partition *p);
enum kafka_error observers_admit(struct partition *p, const char **message);
bool observers_hold_transfer(struct partition *p, uint64_t to);
/* Returns the observer with OBSERVER_KNOWS_REMOTE_LOG, or NULL. */
struct partition_observer *observers_remote(const struct partition *p);
int64_t observers_retained_from(struct partition *p);
int64_t observers_deletable_end(struct partition *p, int64_t wanted);
bool observers_hold_removal(struct partition *p, int32_t successor);
void observers_start_may_move(struct partition *p, bool is_after);

/* storage/recovery/deferred.h: logs that stay offline at startup because the disk is too full to replay their journal entries.
 *
 * Internal to storage; plog.h has the owner's side (plog_is_deferred()). All functions run on the store's core, or while no core
 * runs.
 */
#pragma once

#include "base/hash_map.h"
#include "base/list.h"
#include "storage/plog.h"

struct deferred {
    struct map logs;           /* struct deferred_log, by key */
    struct list queue;         /* logs to open, in the order of the next attempts */
    size_t unopened;           /* number of logs that are not yet opened, failed or deleted */
    size_t unopened_reported;  /* this store's part of store_recovery.unopened */
    size_t unopened_on_disk;   /* store_recovery.unopened after this store's last job */
    size_t checkpoints_owed;   /* number of logs with owes_checkpoint */
    uint64_t due_us;           /* when the next job starts; UINT64_MAX: never */
    uint64_t lost_ends_due_us; /* when lost_ends_run() retries; UINT64_MAX: never */
    bool
        keeps_journals; /* journal files of earlier runs still exist, so none of this run may be recycled */
    bool busy;          /* a job is in flight */
    bool
        has_reported; /* a job has recorded that this store no longer needs the old journal files */
};

void deferred_init(struct deferred *d);
/* Call it after the store has detached its logs. */
void deferred_deinit(struct deferred *d);

/* Defers opening a log. `l` is an empty placeholder (plog_make_blind()) until the real log is opened. Can fail with ERR_NOMEM. */
enum err deferred_add(struct plog *l);
/* Call for an open log whose checkpoint found no room at startup. The old journal files stay until a flush has written one. */
void deferred_checkpoint_add(struct plog *l);
/* Call when a log has a new durable checkpoint, or needs the old journal files no longer. Does nothing if it owes none. */
void deferred_checkpoint_done(struct plog *l);
/* Call when startup ends without removing the old journal files. */
void deferred_begin(struct store *s, const char *why);
/* Called by plog_new(). Sets *out to the opened log that replaces a placeholder. Returns ERR_NOT_FOUND if the log was never deferred.
 * Can also fail with ERR_NOMEM. */
enum err deferred_take(struct store *s, const struct plog_config *config, struct plog **out);
/* plog_free() calls this for every log, deferred or not. */
void deferred_forget(struct plog *l);

/* Call once per turn of the event loop. */
void deferred_run(struct store *s);
/* Returns when deferred_run() or lost_ends_run() next has work, or UINT64_MAX for never. */
uint64_t deferred_deadline_us(const struct store *s);
/* lost_end_file.c: call once per turn of the event loop. Retries plog_save_lost_end() where it found no space. */
void lost_ends_run(struct store *s);

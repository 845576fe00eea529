/* storage/recovery/deferred.h: logs whose journal entries found no room on the disk at startup, and are opened later.
 *
 * Internal to storage; plog.h has the owner's side (plog_is_deferred()). All functions run on the store's core, or while no core
 * runs.
 */
#pragma once

#include "base/hash_map.h"
#include "base/list.h"
#include "storage/plog.h"

struct deferred {
    struct map logs;     /* struct deferred_log, by key */
    struct list queue;   /* those to be opened, in the order of the next attempts */
    size_t unopened;     /* neither opened, failed nor deleted */
    uint64_t due_us;     /* of the next job; UINT64_MAX: none will come */
    bool keeps_journals; /* the journal files of earlier runs exist, so none of this run may go */
    bool busy;           /* a job is in flight */
    bool has_reported;   /* a job has recorded that this store needs the old files no more */
};

void deferred_init(struct deferred *d);
/* After the store's logs have become shells. */
void deferred_deinit(struct deferred *d);

/* `l` is blind. It stands in for the log until that is opened. ERR_NOMEM. */
enum err deferred_add(struct plog *l);
/* Startup ends without removing the old journal files. */
void deferred_begin(struct store *s, const char *why);
/* For plog_new(). ERR_NOT_FOUND: the key was never deferred. ERR_NOMEM. */
enum err deferred_take(struct store *s, const struct plog_config *config, struct plog **out);
/* For plog_free(), of any log. */
void deferred_forget(struct plog *l);

/* Once per turn. */
void deferred_run(struct store *s);
/* When deferred_run() has something to do; UINT64_MAX for never. */
uint64_t deferred_deadline_us(const struct store *s);

/* broker/queues/bands/band_store.h: the state of a band index, shared only by band_index.c and band_store.c.
 *
 * band_index.c reads the log into the table. band_store.c moves the table's blocks between memory and disk. A block's summary is always
 * in memory; its detail, which has an entry for each record, may be only on disk. Everything runs on the partition's core.
 *
 *     UNLOADED or LOAD_FAILED --load--> LOADED --a damaged file, or a replaced log--> UNLOADED
 *     any state --the log is about to be truncated--> CLEARING --> CLEARED --the log was truncated--> UNLOADED
 */
#pragma once

#include "broker/queues/bands/band_index.h"

enum { BAND_CACHED_MAX = 8 };

enum band_index_state {
    BAND_INDEX_UNLOADED,
    BAND_INDEX_LOAD_FAILED,
    BAND_INDEX_LOADED,
    BAND_INDEX_CLEARING, /* the files are being removed */
    BAND_INDEX_CLEARED,
};

struct band_index {
    struct partition_observer observer;
    struct partition *partition;
    enum band_index_state state;
    struct band_table table; /* empty unless the state is LOADED */
    uint64_t generation;     /* the number of loads */
    struct core_chore chore;
    struct timer retry;
    uint64_t warned_us;
    struct list listeners;
    bool needs_wake; /* the listeners are to be woken */

    /* Reading the log. */
    struct plog_read read;
    enum { READ_NONE, READ_WAITS, READ_READY } read_state;
    enum err scan_err; /* the result of the last read */
    bool is_stuck;     /* the table cannot grow until a retry succeeds */
    int64_t promised;  /* see band_index_promised() */

    /* The state of the index files. */
    size_t saved;           /* number of the table's blocks that are in files */
    struct band_place next; /* where to write the next block; position 0 starts a new file */
    int64_t removed_below;
    struct band_task *file_task, *read_task;

    /* The cache of details. */
    int64_t cached[BAND_CACHED_MAX]; /* first offsets of blocks, most recently used first */
    int cached_count;
    struct timer idle;
    bool is_used; /* since `idle` last fired */
};

static inline bool band_index_is_truncating(const struct band_index *x)
{
    return x->state == BAND_INDEX_CLEARING || x->state == BAND_INDEX_CLEARED;
}

struct band_id_rules band_index_id_rules(const struct partition *p);
/* Logs the failure of a step, at most once a minute, and schedules a retry. */
void band_index_fail(struct band_index *x, const char *what, enum err e);
/* Drops the table from memory. A running file task is not cancelled, and the next load waits for that task. */
void band_index_unload(struct band_index *x);

/* Starts the file task that the state calls for: a load, a write or a removal. No file task may be running. */
void band_store_work(struct band_index *x);
/* The number of sealed blocks that are not in a file yet. */
size_t band_store_unsaved(const struct band_index *x);
/* Starts to remove all files. The index may be freed at once. */
void band_store_remove(struct band_index *x);
/* Lets the task end without reporting its result, and sets *task to NULL. *task may be NULL. */
void band_task_detach(struct band_task **task);

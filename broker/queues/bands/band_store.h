/* broker/queues/bands/band_store.h: the state of a band index, shared only by the band_*.c files.
 *
 * band_scan.c reads the log into the table. band_store.c moves the table's blocks between memory and disk. A block's summary is always
 * in memory; its detail, which has an entry for each record, may be only on disk. Everything runs on the partition's core.
 *
 *     UNLOADED or LOAD_FAILED --load--> LOADED --a damaged file, or a replaced log--> UNLOADED
 *     any state --the log is about to be truncated--> CLEARING --> CLEARED --the log was truncated--> UNLOADED
 */
#pragma once

#include "broker/queues/bands/band_copy.h"
#include "broker/queues/bands/band_index.h"
#include "broker/queues/bands/band_outcomes.h"

enum { BAND_CACHED_MAX = 8, BAND_UNSAVED_MAX = 32 };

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
    uint64_t load_errors;    /* consecutive loads that have failed with ERR_IO */
    struct core_chore chore;
    struct timer retry;
    uint64_t warned_us;
    struct list listeners, muted_listeners;
    bool needs_wake; /* the listeners are to be woken */

    /* Reading the log. */
    struct plog_read read;
    enum { READ_NONE, READ_WAITS, READ_READY } read_state;
    enum err scan_err; /* the result of the last read */
    bool is_stuck;     /* the table cannot grow until a retry succeeds */
    int64_t promised;  /* see band_index_promised() */

    struct band_copy copy;
    struct band_outcomes outcomes;

    /* The state of the index files. */
    size_t saved;           /* number of the table's blocks that are in files */
    struct band_place next; /* where to write the next block; position 0 starts a new file */
    int64_t removed_below;
    int64_t last_file;  /* the file with the newest block */
    int64_t wanted_end; /* a deletion waits until the blocks below this offset are written; or 0 */
    bool has_write_failed;
    bool has_unsynced_files; /* they were written without de-duplication, or before the load */
    struct band_synced synced;
    int64_t written_end; /* the end of the newest block in the files */
    struct band_task *file_task, *read_task, *lookup_task;
    size_t lookup_bytes; /* not 0 from the start of a lookup until its result is used */

    /* The cache of details. */
    int64_t cached[BAND_CACHED_MAX]; /* first offsets of blocks, most recently used first */
    int cached_count;
    size_t cached_bytes;
    struct timer idle;
    bool is_used; /* the cache was used since the `idle` timer last fired */

    /* Memory accounting, maintained by band_memory.c. */
    struct {
        size_t id_bytes, block_bytes; /* bytes charged to the core's memory accounts */
        int64_t live_spilled;         /* band_saved_ids_live() at the last check */
        uint64_t ids_added_us, check_us;
        struct timer timer; /* fires at check_us */
        bool is_check_due;
        bool waits; /* indexing waits for memory */
    } memory;
};

static inline bool band_index_is_truncating(const struct band_index *x)
{
    return x->state == BAND_INDEX_CLEARING || x->state == BAND_INDEX_CLEARED;
}

struct band_id_rules band_index_id_rules(const struct partition *p);
int64_t band_index_indexable_end(const struct band_index *x);
/* Advances the end of the table over offsets that the log does not have. */
void band_index_skip_to(struct band_index *x, int64_t offset);
/* Logs the failure of a step, at most once a minute, and schedules a retry. */
void band_index_fail(struct band_index *x, const char *what, enum err e);
/* Drops the table from memory. A running file task is not cancelled, and the next load waits for that task. */
void band_index_unload(struct band_index *x);
/* Loads the index again, which drops its corrupt blocks. `p` may be NULL. */
void band_index_reload(const struct partition *p);

/* Indexes the next part of the log. Returns true if there is more to index right away. */
bool band_scan_step(struct band_index *x);
/* These cancel the read of the log, and the lookup of ids, and free their results. */
void band_scan_drop_read(struct band_index *x);
void band_scan_drop_lookup(struct band_index *x);

/* Starts the file task that the state calls for: a load, a write or a removal. No file task may be running. */
void band_store_work(struct band_index *x);
/* The number of sealed blocks that are not in a file yet. */
size_t band_store_unsaved(const struct band_index *x);
/* All blocks below this offset are written. */
int64_t band_store_saved_end(const struct band_index *x);
/* Starts the planned lookup of ids. Its result is stored in x->table.lookup. */
void band_store_look_up(struct band_index *x);
/* Empties the cache of details. */
void band_store_uncache(struct band_index *x);
/* Starts to remove all files. The index may be freed at once. */
void band_store_remove(struct band_index *x);
/* Lets the task end without reporting its result, and sets *task to NULL. *task may be NULL. */
void band_task_detach(struct band_task **task);

/* Updates the charges to the core's accounts. Returns true if they have changed. */
bool band_memory_count(struct band_index *x);
/* Counts the memory of a loaded index, and frees what has expired or does not fit. */
void band_memory_work(struct band_index *x);
/* Returns false if the index, which lags the log by `records`, must wait for memory. The index's
 * background work is then resumed later. */
bool band_memory_may_index(struct band_index *x, int64_t records);
/* Returns false if producers must wait for an index that lacks memory. Counts the refusal. */
bool band_memory_admits(const struct band_index *x);

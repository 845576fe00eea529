/* storage/plog_load.h: a load copies a run of batches from a segment file into a chunk, verifies them, and caches the chunk.
 * Internal to storage; everything belongs to the log's core. plog_read.c decides what to load.
 */
#pragma once

#include "storage/plog.h"

struct segment;

/* A read that waits for an index, a load, or the next turn of the event loop. */
struct read_wait {
    struct list_link link;
    /* e: OK, continue. ERR_CLOSED: the store is being freed; free the wait and make no callback. */
    void (*resume)(struct read_wait *w, enum err e);
};

/* A read that needs loads. */
struct plog_read_work {
    struct read_wait wait;
    struct plog_read *read; /* NULL: the caller released the read while it waited */
    struct plog *log;
    size_t need; /* size of a batch that did not fit into the last chunk */
    int tries;
};

/* What a log remembers of its loads. It affects only speed. */
struct log_loads {
    uint64_t end_at;    /* log position at which the last load ended; 0: there was none */
    int64_t end_offset; /* the same as an offset */
    uint32_t
        keep_count; /* this many more loads stay cached, because a second reader follows closely */
    uint32_t
        cold_count; /* this many more loads run on a helper, because one missed the page cache */
};

struct store_loads {
    uint32_t job_count;     /* load jobs in flight */
    struct list job_queue;  /* struct read_wait: wait for one of the jobs to end */
    size_t turn_bytes;      /* bytes that the core itself has copied since store_commit() */
    struct list turn_queue; /* struct read_wait: wait for the next turn */
    bool
        has_resumed; /* reads were resumed in this turn; their callbacks may have left work for the next one */
    bool is_disk_idle, is_disk_busy; /* set by store_disk_use_set() */
    uint8_t *stage; /* for direct reads; only jobs of the backlog lane touch it; NULL: none yet */
};

/* Loads the next batches of w->read from `g`, whose index must be loaded. OK with *is_done: they are cached now. OK without it:
 * w->wait is resumed later. ERR_AGAIN: an `at_once` read would have to wait. ERR_CORRUPT, ERR_NOMEM, or the log's failure. */
enum err load_start(struct plog_read_work *w, struct segment *g, bool *is_done);
/* Call once per turn of the event loop. Resumes the reads in turn_queue. */
void loads_run(struct store *s);
/* Is another turn needed at once? */
bool loads_are_due(const struct store *s);
/* Call when no job runs any more. Resumes all queued reads with ERR_CLOSED, and frees the staging buffer. */
void loads_drop(struct store *s);

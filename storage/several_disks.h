/* storage/several_disks.h: what a core needs when it has one store on each of several disks.
 *
 * Every disk has its own store_recover(), stores and lanes. The stores of a core share only its poller and memory accounts.
 */
#pragma once

#include "storage/store.h"

/* What a disk has of a log, from the weakest evidence to the strongest. */
enum log_trace {
    LOG_TRACE_NONE,
    LOG_TRACE_WITNESS,    /* the log was here, but its directory has been removed */
    LOG_TRACE_UNREADABLE, /* the disk gave an error */
    LOG_TRACE_DATA,       /* a directory or journal entries */
};

/* Blocks. Looks for a log without changing it. Call it before store_recover_end(). */
enum log_trace store_find_log(const struct store *s, const struct plog_config *config);
/* Keeps store_recover_end() from removing this log, although it was not opened. Can fail with ERR_NOMEM. */
enum err store_keep_log(const struct store *s, const struct plog_key *key);
/* Lets store_recover_end() remove unknown logs from `r` if it would do so from `home`, which has the metadata log. */
void store_recover_follow(struct store_recovery *r, const struct store_recovery *home);
/* Lets it remove unknown logs although the metadata log is empty, because a snapshot has the metadata. Call it when only that log is
 * open. Does nothing if the log has no vote: it may then be lost, and the snapshot outdated. */
void store_recover_note_snapshot(struct store_recovery *home);
/* Blocks. True if `home` has opened only a metadata log without records or a vote, and `r` has the folder of another log. */
bool store_recover_has_orphans(const struct store_recovery *r, const struct store_recovery *home);
/* Call before store_new() if the node can do without this disk. No core's thread then writes to it, so a hang cannot keep one from ending. */
void store_recover_expendable(struct store_recovery *r);
/* True if a startup on a full disk has deferred this log. Only this store may reopen it. */
bool store_has_deferred(const struct store *s, const struct plog_key *key);
/* The number of logs that are still deferred, in all stores of this disk. It can be a few seconds old. */
size_t store_deferred_on_disk(const struct store *s);

struct store *plog_store(const struct plog *l);
/* Creates the directory of a new log in the background, so that store_find_log() finds it even if it stays empty. Best effort. */
void plog_claim(struct plog *l);
/* Makes a placeholder for a log whose disk is offline. It refuses everything, and has no files in `s`. Can fail with ERR_NOMEM. */
enum err plog_new_offline(struct store *s, const struct plog_config *config, struct plog **out);
bool plog_is_offline(const struct plog *l);

/* A load of records or of an index that has not ended. */
struct pending_read {
    uint64_t since_us; /* 0: there is none */
    uintptr_t id;      /* distinguishes those with the same since_us */
    uint64_t extra_ms; /* it may take this much longer than others, to read a whole segment */
};

struct store_activity {
    uint64_t writes;   /* grows when a write is requested, even if it never completes */
    uint64_t errors;   /* changes with I/O errors */
    uint64_t progress; /* grows when an append becomes durable, or a read from the disk ends */
    bool is_waiting;   /* for one of those */
    uint64_t reads;    /* grows when any reading job ends */
    bool is_reading;   /* such a job is in flight */
    bool has_readers;  /* a caller waits for records */
    struct pending_read oldest_read;
    bool lacks_space; /* it is full, or its appends wait while it frees space */
    size_t logs;
    bool
        has_given_up; /* it refuses all appends until the next startup, or cannot remove a folder of a move */
};
struct store_activity store_activity(const struct store *s);

/* While a store is stalled, reads and timestamp lookups that need its disk fail with ERR_IO, including those that already wait. Writes
 * that were accepted still complete if the disk returns. */
void store_set_stalled(struct store *s, bool is_stalled);
/* Always false for the metadata log. */
bool plog_is_stalled(const struct plog *l);

/* Gives up a store whose disk has failed. Its journal files stay for the next startup. From now on call only store_job_done(),
 * plog_free(), and in the end stores_drain() and store_free(). */
void store_abandon(struct store *s);
/* Blocks. Takes back the jobs of all stores of a core; NULL entries are skipped. Call it before closing any of them, because
 * store_close() drops the events of other stores. */
void stores_drain(struct store *const *stores, int count);
/* Blocks until the own lanes of these stores have ended. Their jobs then wait in the poller. */
void stores_stop_lanes(struct store *const *stores, int count);

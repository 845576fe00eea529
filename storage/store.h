/* storage/store.h: what one core keeps on disk: its logs, its part in a journal, its memory for log bytes.
 *
 * START    1. store_recover() (B) reads every journal of the data directory, whichever core wrote it.
 *          2. store_new() per core, then plog_open() (B) for each log that the metadata knows (the
 *             metadata log first). Entries of keys nobody opens are dropped.
 *          3. store_recover_end() (B): the redone segments are synced (that may go on in the background),
 *             old journals go, directories of unknown topics are removed.
 *             On a full disk the old journals stay until every log has found room (plog_is_deferred()).
 *          The number of cores may differ at each start; ownership is nowhere on disk.
 * RUN      Appends collect in the open journal group; store_commit(), once per turn of the core's loop,
 *          hands the group to the journal's helper if it is free. Finished jobs come back as events;
 *          the loop gives each to store_job_done() first.
 * STOP     store_close() (B): flush, sync, checkpoint, so that the next start scans nothing.
 * TICKETS  One monotone sequence per store; they complete as prefixes and are never reused (I13).
 */
#pragma once

#include "base/env.h"
#include "base/expiry_clock.h"
#include "storage/plog.h"

struct store_recovery;

/* Descriptors of segment files per core. Beside them a journal has one per file (journal_bytes_max /
 * journal_file_bytes, and 8 as a rule), and a store up to STORE_FILES_BESIDE for what its helpers open and close at once. */
enum { STORE_BYPASS_BYTES = 512 << 10, STORE_FREED_BYTES = 1 << 20 };
enum { STORE_FILES_DEFAULT = 512, STORE_FILES_MIN = 32, STORE_FILES_BESIDE = 8 };

/* Journals per disk, which its stores share. With two, one writes while the other syncs. More
 * would only divide the same appends into more syncs. */
enum { STORE_JOURNALS = 2 };

struct store_config {
    struct env *env;
    struct env_poller *home; /* where finished jobs arrive */
    const char *data_dir;
    int core;
    /* The accounts of the core, indexed by enum memory_kind (base/memory_budget.h). NULL in tools and tests: no limits. */
    struct memory_account *memory;
    size_t memory_bytes_max;     /* chunks, dirty and clean */
    uint64_t journal_bytes_max;  /* bounds what a restart replays; 0: 8 files */
    uint64_t journal_file_bytes; /* 0: 8 MiB; multiples of 4096 */
    /* A log that gets as much in one group goes to its files at once (bypass.c); 0: STORE_BYPASS_BYTES */
    uint64_t bypass_bytes;
    uint64_t freed_bytes; /* of an old segment's file at a time; 0: STORE_FREED_BYTES */
    int files_max; /* descriptors of segment files, at least STORE_FILES_MIN; 0: STORE_FILES_DEFAULT */

    /* storage/journal/erasure.h. The delay from a deletion until the records are erased; 0: never. */
    uint64_t erase_delay_us;
    bool erases_trimmed;   /* also from a segment that the log start has passed only in part */
    bool witnesses_starts; /* see store_witness_starts() */
    /* storage/scrub.h. The stores of a disk share the rate; 0: off. */
    uint64_t scrub_bytes_per_second, scrub_interval_us;

    struct expiry_clock clock;       /* the store goes on with its own copy: store_now() */
    struct expiry_upgrade upgrade;   /* converts the segment ages of formats 2 and 3 */
    struct store_recovery *recovery; /* of this start; needed */
    struct env_lane *read_lane;      /* shared by all cores: cold reads */
    struct env_lane *slow_lane;      /* shared, width 1: unlink, rename, deferred logs */
    /* Something of the disk changed for the worse or the better; for the log line and metrics. */
    void (*on_state)(void *context, enum err e);
    void *context;
};

/* B. Makes the directories of a fresh node; takes the lock file (ERR_EXISTS: another process runs on
 * this directory); reads the journals. Damage below the durable floor is remembered, not repaired. */
enum err store_recover(struct env *env, const char *data_dir, struct store_recovery **out);
/* The last end left journals: logs may have lost what was written and not durable. */
bool store_recover_unclean(const struct store_recovery *r);
/* Returns the memory that the list of journal entries takes until the replay has ended. */
size_t store_recover_bytes(const struct store_recovery *r);
/* Until store_recover_end(), so many descriptors may be open beyond the stores' own. Many logs then open faster. */
void store_recover_lend_files(struct store_recovery *r, size_t count);
/* Before store_recover_end(), in a start that does not open all logs: the others keep their directories and their entries in
 * the journals for the next start. */
void store_recover_keep_others(struct store_recovery *r);
/* B. After all logs are opened and before store_recover_end(): moves the directories of unknown logs to <data>/<folder>/<topic>/,
 * durably, and logs each. After an error of the disk the remaining ones stay where they are: this start removes none. */
enum err store_recover_set_aside(struct store_recovery *r, const char *folder);
/* B. Frees it in any case. Directories of unknown logs are removed only when a log of the node itself was
 * opened and held something: without metadata nothing is known to be unknown. */
enum err store_recover_end(struct store_recovery *r);
/* A start that failed: nothing on disk changes. NULL is allowed. After the stores are freed. */
void store_recover_free(struct store_recovery *r);

/* config->recovery is needed. ERR_NOMEM, ERR_IO (no thread). */
enum err store_new(const struct store_config *config, struct store **out);
/* B. Frees the store in any case, also when something could not be written (then the journals stay, and the
 * next start replays them). Appends still pending complete here. Its logs become shells: nothing but
 * plog_free() may be called with them; chunks that readers hold stay valid. No core runs. It waits for the
 * store's jobs, however long the disk takes. */
enum err store_close(struct store *s);
/* Without writing anything, as after a crash (tests, failed start). Logs become shells. The read lane and
 * the slow lane have no job of it (any more). */
void store_free(struct store *s);

/* Other bounds than in the config from now on: for chunks, and for what the logs keep beside them (samples of
 * where offsets stand, producers, segments). Past the latter, samples are fewer. */
void store_memory_set(struct store *s, size_t memory_bytes_max, size_t state_bytes_max);
/* From now on, each log's start is also saved outside its folder (recovery/witness.h). Call it once no older build can use the
 * directory, because such a build would not lower that copy. */
void store_witness_starts(struct store *s);
size_t store_state_bytes(const struct store *s);
/* The memory of all chunks, dirty and clean. */
size_t store_cache_bytes(const struct store *s);

/* Once per turn, with the events: handles what other cores have done in the shared journal (durable events). True: there was news. */
bool store_take_news(struct store *s);
/* This turn is about to send appends to the cores with these bits, so the journals wait for all of them. Only the first call of a turn
 * counts: a core with more requests is busy enough to fill its groups anyway. */
void store_announce_appends(struct store *s, uint64_t cores);
/* Once per turn: begins the group commit of what was appended since, starts flushes that are due,
 * and tries to leave the refusing state. `now_us` as env_now_us(). */
void store_commit(struct store *s, uint64_t now_us);
/* When store_commit() wants to be called although nothing happens; UINT64_MAX for never. */
uint64_t store_deadline_us(const struct store *s);
/* True if the core is busy, and store_commit() has left its newest appends for a journal group that has not begun yet. */
bool store_is_collecting(const struct store *s);

/* True when the job was the store's (and is dealt with: durable events, reads done). */
bool store_job_done(struct store *s, struct env_job *job);

/* Reads the clock by which everything on this core is stamped and expires (base/expiry_clock.h). */
struct expiry_time store_now(struct store *s);
/* The time to resume that clock with after a restart. */
int64_t store_accepted_ms(struct store *s);

/* Do appends wait for space on the disk? */
bool store_is_full(const struct store *s);
/* True while logs refuse appends with ERR_NOSPACE because the kernel had no memory for a journal write. */
bool store_journal_lacks_memory(const struct store *s);
/* How many logs wait for their turn to write segments or a checkpoint. */
size_t store_flushes_waiting(const struct store *s);
/* Is a log of it being compacted? */
bool store_is_compacting(const struct store *s);
/* Replaces plog_compaction.io_bytes_per_second for the running compaction, if any. Its current pause is adjusted too. */
void store_compaction_limit(struct store *s, double io_bytes_per_second);

/* How much room the disk has. done() is called once, on the core; err is ERR_CLOSED when the store goes first. */
struct store_space {
    void (*done)(struct store_space *request);
    enum err err;
    struct env_disk_space space;
};
/* ERR_NOMEM: done() will not be called. */
enum err store_space_ask(struct store *s, struct store_space *request);

struct store_stats {
    uint64_t groups, group_bytes, appends, append_bytes, syncs, cold_reads, chunk_bytes,
        dirty_bytes;
    uint64_t journal_files, corrupt_ranges, mended_ranges;
    uint64_t bypass_rounds; /* of bypassing logs, which go to their files at once */
    uint64_t failed_logs;   /* take nothing until the next start */
};
void store_stats(const struct store *s, struct store_stats *out);

/* storage/plog_producers.h: keeps the producer state of a core's logs within MEMORY_PRODUCERS.
 *
 * Idle producers and aborted transactions are spilled to files (storage/producers/), on every replica and during startup. While the spills are behind,
 * plog_has_room() is false for logs with several producers. What cannot be spilled is limited by plog_admits_producer().
 * Everything runs on the log's core. There are no callbacks: after ERR_AGAIN, call again a little later.
 */
#pragma once

#include "storage/plog.h"

/* Returns OK if plog_producers() has all that the log knows about this producer. A leader needs that before it validates a batch or a
 * marker. Otherwise starts to load the producer and returns ERR_AGAIN, or returns the error of a recent attempt. */
enum err plog_load_producer(struct plog *l, int64_t producer_id);
/* Returns false if this batch needs memory that spilling cannot free. Counts the refusal. */
bool plog_admits_producer(struct plog *l, const struct batch_header *header);
/* Forgets the producers that have been idle since before `before_ms`, in memory and on disk. */
void plog_expire_producers(struct plog *l, int64_t before_ms);

enum plog_export { PLOG_EXPORT_FOR_REPLICA, PLOG_EXPORT_FOR_BUCKET, PLOG_EXPORT_COUNT };

/* Appends a producers_snapshot() as of the committed `offset`, which includes spilled producers. If there are too many, the longest
 * idle ones are left out as forgotten. Returns ERR_AGAIN while files are being read. */
enum err plog_export_producers(struct plog *l, enum plog_export purpose, int64_t offset,
                               struct buf *out);

/* Call before store_close() while a rollback to release 0.2.0 is possible. See storage/plog_rollback.c. */
void store_prepare_rollback(struct store *s);

/* ---- internal to storage ---- */

struct log_spill {
    size_t charged_bytes, pinned_bytes;
    size_t copy_bytes;     /* checkpoints in memory, charged to MEMORY_JOURNAL */
    size_t flushing_bytes; /* the checkpoint that the running flush writes */
    size_t count_at_open;  /* producers left in memory by the last spill of startup */
    /* No spill starts before this time, because the last spill failed or had nothing to write. */
    uint64_t write_after_us;
    int32_t files_on_disk;      /* number of spill files, including unlisted files */
    bool has_failed;            /* the last spill failed */
    struct aborted_poll *poll;  /* see plog_aborted_poll(); may be NULL */
    struct aborted_poll *peeks; /* see plog_aborted_peek(); newest first */
    struct spill_work *work;    /* NULL if the log has nothing to do */
};

struct store_spill {
    struct list works;
    uint64_t check_us;  /* when to look for logs that should spill */
    int running[2];     /* jobs that read, and jobs that write */
    bool has_news;      /* a job may be ready to start */
    bool is_behind;     /* the memory is full, and spills are running */
    bool has_large_log; /* a log may have too many producers for its checkpoint */
    bool prepares_rollback;
    uint64_t quiet_until_us; /* warnings are suppressed until this time */
};

/* Returns a number that changes when the log is truncated, reset or compacted, or when a spill file is dropped from its list. */
uint64_t spill_version(const struct plog *l);
/* Like plog_load_producer(), but does not wait for a rescan (storage/recovery/rescan.h). */
enum err spill_load_producer(struct plog *l, int64_t producer_id);
/* Limits the log lines about spill files to one a minute. */
bool spill_may_warn(struct store *s);
/* Call after the log's producer state has changed. */
void spill_count(struct plog *l);
/* Call after l->checkpoint or flushing_bytes has changed. */
void spill_count_copies(struct plog *l);
/* False if there is no memory now for a checkpoint that would only shorten the next startup. */
bool spill_allows_checkpoint(const struct plog *l);
/* True if the log's appends must wait for spills. */
bool spill_holds_back(const struct plog *l);
/* Blocks. Call after each batch that startup scans, and with `is_last` at the end. Returns ERR_NOSPACE if neither memory nor the disk has
 * room, and ERR_IO if what cannot be spilled does not fit. */
enum err spill_at_open(struct plog *l, bool is_last);
/* Call when the log or its store is being freed. */
void spill_detach(struct plog *l);
void spill_run(struct store *s);
uint64_t spill_deadline_us(const struct store *s);

/* True if the log's last checkpoint must come from rollback_checkpoint_take(). */
bool rollback_needs_checkpoint(const struct plog *l);
/* Blocks. Like checkpoint_take(), with the spilled state that release 0.2.0 would have kept in memory. */
enum err rollback_checkpoint_take(struct plog *l);

/* storage/recovery/recovered.h: the result of scanning the journal files: the files, and each log's entries. Internal to storage.
 *
 * Startup owns the state, and after it the jobs that open deferred logs. Blocking functions say so.
 */
#pragma once

#include "base/hash_map.h"
#include "storage/disk.h"
#include "storage/journal/journal_format.h"
#include "storage/plog.h"
#include "storage/recovery/checkpoint.h"
#include "storage/room.h"

/* journal_scan.c */
#define JOURNAL_UNFINISHED ".journal.new"
#define JOURNAL_DAMAGED    ".journal.damaged"
#define SEGMENT_UNFINISHED ".new" /* a segment that compaction is writing */

/* Flags in the core number of special journal files. Such a file is renamed into place only after it is synced. */
enum {
    CORE_ASIDE = 1 << 16, /* a file with the entries of failed logs (quarantine.c) */
    CORE_LAST = 1 << 17,  /* a copy of a journal's last group (last_group.c) */
};

struct recovered_entry {
    enum journal_kind kind;
    bool done;     /* a later SYNCED entry covers this entry, so it needs no replay */
    uint32_t file; /* index in recovery.files */
    uint32_t len;
    uint32_t crc; /* checksum of the payload */
    uint64_t at;  /* position of the payload in that file */
    int64_t segment_base, offset;
    int64_t append_ms;
    uint64_t position;
};

struct recovered_log {
    struct map_link link;
    struct plog_key key;
    struct recovered_entry *entries;
    size_t count, cap;
    struct plog *log;   /* NULL unless the log is open */
    bool failed;        /* the log's entries must be quarantined before the journals are removed */
    bool needs_rewrite; /* an fsync of the log's files failed, so they will be rewritten once */
    bool rewrite_begun; /* that rewrite has begun; the next failure is final */
    bool is_deferred;   /* the disk had no room to replay the log's entries */
    bool lacks_checkpoint; /* the disk had no room to rename the log's new checkpoint */
    struct room
        need; /* disk space for the replay and a checkpoint: measured, or an upper estimate */
};

struct recovered_file {
    char name[96];
    uint64_t incarnation, generation, live_from, salt, first_sequence, durable_before,
        last_sequence;
    uint64_t last_group_at, groups_end; /* file positions */
    uint32_t core;
    bool damaged;
    bool last_durable; /* the next file's header shows that the last group was synced */
};

struct store_recovery {
    struct env *env;
    char data_dir[ENV_PATH_BYTES], journal_dir[ENV_PATH_BYTES];
    uint64_t incarnation; /* number of this run */
    int lock;
    struct recovered_file *files; /* in replay order */
    uint32_t file_count, file_cap;
    struct map logs;       /* struct recovered_log of every key in the journals */
    struct map known;      /* struct recovered_log of every log that was opened */
    bool only_wanted_logs; /* ignore the entries of logs that are not already in `logs` */
    struct store *stores[DISK_STORES_MAX];
    int store_count;
    int open_file; /* descriptor of files[open_index], for reading payloads; -1: none */
    uint32_t open_index;
    uint32_t damaged_count; /* number of corrupt journal files */
    bool last_unsaved;      /* the last groups of the journals may exist only in the page cache */
    char unsaved_why[160];
    bool is_expendable; /* store_recover_expendable() */
    bool metadata_seen; /* the metadata was loaded and was not empty */
    struct portion *filling,
        *syncing;       /* replayed files: the batch being collected, and the one being synced */
    size_t spare_files; /* extra descriptors from store_recover_lend_files() */
    bool lacks_room;    /* the disk may be too full to replay all logs (redo_room.c) */
    /* Parts of the name of the quarantine file for failed logs; the number is 0 once it is written. */
    uint32_t quarantine_core, quarantine_number;

    /* True if startup ended with the old journal files still in place (deferred.c). */
    bool is_late;
    uint32_t stores_waiting; /* number of stores that may still need the old journal files */
    size_t unopened;         /* sum of deferred.unopened, as the stores last reported it */
    /* Result of removing the old journal files: ERR_NOSPACE if that is still to be done, ERR_IO if it failed for good. */
    enum err removal;

    char full_why[160];
};

/* Blocks. Scans all journals of the data directory. */
enum err recovery_scan(struct store_recovery *r);
/* Scans one more journal file, up to position `end`. Returns ERR_IO if a group before `end` is corrupt. Blocks. */
enum err recovery_scan_file(struct store_recovery *r, const char *name, uint64_t end);
/* Registers a file to be removed with the other journal files. It is scanned only if the caller sets (*out)->generation. Can fail with
 * ERR_NOMEM. */
enum err recovery_add_file(struct store_recovery *r, const char *name,
                           const struct journal_file_header *h, struct recovered_file **out);
/* Reads the last valid group of a file, or returns ERR_NOT_FOUND if there is none. *out points into `bytes`, which the caller frees.
 * Blocks. */
enum err recovery_last_group(const struct store_recovery *r, uint32_t file, struct buf *bytes,
                             struct journal_group *out);
/* Marks a log as failed, and restricts later scans to the logs marked this way. Can fail with ERR_NOMEM. */
enum err recovery_want(struct store_recovery *r, const struct plog_key *key);
void recovery_maps_free(struct store_recovery *r);

/* Returns the log's journal entries, or NULL if no journal has any. */
struct recovered_log *recovery_log(const struct store_recovery *r, const struct plog_key *key);
/* Records that this log was opened, so that its directory is not removed as an orphan. Can fail with ERR_NOMEM. */
enum err recovery_known(struct store_recovery *r, const struct plog_key *key);
bool recovery_is_known(const struct store_recovery *r, const struct plog_key *key);
/* Returns the record that recovery_known() made, or NULL. Its `log` is set while a log that was opened ahead
 * (open_ahead.h) waits for its owner. */
struct recovered_log *recovery_known_log(const struct store_recovery *r,
                                         const struct plog_key *key);
/* Blocks. Appends the directory of every log that was not opened, each with a NUL. */
enum err recovery_find_strays(const struct store_recovery *r, struct buf *strays);
/* Parses the name of a log's directory into its key. Returns false if the name has another form. */
bool recovery_parse_dir(const char *name, struct plog_key *key);
/* Call when a log is freed during startup. Does nothing if `r` is NULL. */
void recovery_forget(struct store_recovery *r, const struct plog *l);
/* Appends the payload of one of the log's entries to `out`. Blocks. Returns ERR_CORRUPT after logging corruption. Returns ERR_NOT_FOUND if
 * the payload never reached the disk. In that case a NOTE entry has been turned into a no-op. Any other entry, together with the later
 * entries in its file, has been turned into a TRUNCATE. */
enum err recovery_payload(struct store_recovery *r, struct recovered_log *log, size_t entry,
                          struct buf *out);
/* Drops the first `count` entries of the log. */
void recovery_skip(struct recovered_log *log, size_t count);

/* Restores the newest note from the checkpoint and from the journal entries in `from`, which may be NULL. Blocks. Can fail with ERR_IO or
 * ERR_NOMEM. Defined in raft_state.c. */
enum err raft_recover_note(struct plog *l, const struct checkpoint *c, struct recovered_log *from);

/* Syncs the last group of writes in each journal. If that fails, a power failure can still lose these writes.
 * Blocks. Can fail with ERR_NOMEM. Defined in last_group.c. */
enum err recovery_save_last(struct store_recovery *r);

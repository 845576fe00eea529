/* storage/recovery/recovered.h: the journal files as a scan has found them, with each log's entries. Internal to storage.
 *
 * Startup owns the state, and after it the jobs that open deferred logs. Calls marked B block.
 */
#pragma once

#include "base/hash_map.h"
#include "storage/journal/journal_format.h"
#include "storage/plog.h"
#include "storage/recovery/checkpoint.h"
#include "storage/room.h"
#include "storage/store_group.h"

/* journal_scan.c */
#define JOURNAL_UNFINISHED ".journal.new"
#define JOURNAL_DAMAGED    ".journal.damaged"
#define SEGMENT_UNFINISHED ".new" /* a segment that compaction is writing */

/* Journal files of cores that do not exist. They have their name only when all of them is synced. */
enum {
    CORE_ASIDE = 1 << 16, /* quarantine.c */
    CORE_LAST = 1 << 17,  /* last_group.c */
};

struct recovered_entry {
    enum journal_kind kind;
    bool done;     /* a later entry says that the files have it, synced */
    uint32_t file; /* number in recovery.files */
    uint32_t len;
    uint32_t crc; /* of the payload */
    uint64_t at;  /* of the payload in that file */
    int64_t segment_base, offset;
    int64_t append_ms;
    uint64_t position;
};

struct recovered_log {
    struct map_link link;
    struct plog_key key;
    struct recovered_entry *entries;
    size_t count, cap;
    struct plog *log; /* while it is open */
    bool failed;      /* its entries must outlive the journals they are in */
    bool unproved;    /* a sync of its files failed: they are to be written anew, once */
    bool anew;        /* that was begun: the next failure is final */
    bool is_deferred; /* there was no room for its entries */
    struct room need; /* for them and a checkpoint: measured, or an upper estimate */
};

struct recovered_file {
    char name[96];
    uint64_t incarnation, generation, live_from, salt, first_sequence, durable_before,
        last_sequence;
    uint64_t last_group_at, groups_end; /* in the file */
    uint32_t core;
    bool damaged;
    bool last_durable; /* its successor says so of the last group */
};

struct store_recovery {
    struct env *env;
    char data_dir[ENV_PATH_BYTES], journal_dir[ENV_PATH_BYTES];
    uint64_t incarnation; /* of this start */
    int lock;
    struct recovered_file *files; /* in the order of their entries */
    uint32_t file_count, file_cap;
    struct map logs;  /* struct recovered_log of every key in the journals */
    struct map known; /* the same struct for every log that was opened */
    bool choosy;      /* entries of other logs than those in `logs` are passed over */
    struct store *stores[STORE_GROUP_MAX];
    int store_count;
    int open_file; /* of files[open_index], for payloads; -1: none */
    uint32_t open_index;
    uint32_t damaged_count; /* journal files */
    bool last_unsaved; /* the last groups of the journals are perhaps in the page cache alone */
    char unsaved_why[160];
    bool metadata_seen;                /* a log of the node itself was opened and was not empty */
    struct portion *filling, *syncing; /* files that were written from the journals */
    size_t spare_files;                /* store_recover_lend_files() */
    bool lacks_room;                   /* the entries of all logs may not fit (redo_room.c) */
    uint32_t quarantine_core,
        quarantine_number; /* of the file for failed logs; number 0: it is written */

    /* When startup has ended with the journal files still there (deferred.c). */
    bool is_late;
    uint32_t stores_waiting; /* that may need them */
    enum err removal;        /* ERR_NOSPACE: still to be done; ERR_IO: it has failed for good */
    char full_why[160];
};

/* B. All journals of the data directory. */
enum err recovery_scan(struct store_recovery *r);
/* B. One file more, by its name, up to position `end`, where all groups are whole. ERR_IO: they are not. */
enum err recovery_scan_file(struct store_recovery *r, const char *name, uint64_t end);
/* A file that is not read, but goes with the others; out->generation != 0 has it read as well. ERR_NOMEM. */
enum err recovery_add_file(struct store_recovery *r, const char *name,
                           const struct journal_file_header *h, struct recovered_file **out);
/* B. The last good group in a file; a view into `bytes`, which the caller frees. ERR_NOT_FOUND: it has none. */
enum err recovery_last_group(const struct store_recovery *r, uint32_t file, struct buf *bytes,
                             struct journal_group *out);
/* ERR_NOMEM. From now on only entries of such logs are taken. */
enum err recovery_want(struct store_recovery *r, const struct plog_key *key);
void recovery_maps_free(struct store_recovery *r);

/* NULL: no journal mentions it. */
struct recovered_log *recovery_log(const struct store_recovery *r, const struct plog_key *key);
/* ERR_NOMEM. The directory of this key is not a stray one. */
enum err recovery_known(struct store_recovery *r, const struct plog_key *key);
bool recovery_is_known(const struct store_recovery *r, const struct plog_key *key);
/* B. Appends the directory of every log that was not opened, each with a NUL. */
enum err recovery_find_strays(const struct store_recovery *r, struct buf *strays);
/* The key in the name of a log's directory. False: it is no such name. */
bool recovery_parse_dir(const char *name, struct plog_key *key);
/* The log is freed while the node starts. No recovery: nothing to do. */
void recovery_forget(struct store_recovery *r, const struct plog *l);
/* B. Appends the payload of an entry of this log. ERR_NOT_FOUND: the disk never had it, and it is a TRUNCATE now, as what
 * follows it in its file (a NOTE: one that says nothing); ERR_CORRUPT: damage, which is reported. */
enum err recovery_payload(struct store_recovery *r, struct recovered_log *log, size_t entry,
                          struct buf *out);
/* The first entries are of no account any more. */
void recovery_skip(struct recovered_log *log, size_t count);

/* raft_state.c: B. Takes the newest note of checkpoint and journals. NULL: they have none. ERR_IO, ERR_NOMEM. */
enum err raft_recover_note(struct plog *l, const struct checkpoint *c, struct recovered_log *from);

/* last_group.c: B. Of every journal that was noted. After an error some of them may be lost with the power; ERR_NOMEM. */
enum err recovery_save_last(struct store_recovery *r);

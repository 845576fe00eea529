/* storage/storage_internal.h: what the files of storage know of each other: jobs, the log and the store.
 *
 * POSITIONS  `at` counts the bytes of a log from its first segment on, over all segments, since it was opened;
 *            a position counts within a segment. A mark is a batch boundary in both countings.
 *            Always: stable.at <= end.at, start <= stable.offset <= end.offset, and flushed_at <= stable.at but for a
 *            log that bypasses the journal (bypass.c).
 */
#pragma once

#include "storage/disk.h"
#include "storage/held_space.h"
#include "storage/journal/erasure.h"
#include "storage/journal/member.h"
#include "storage/journal/sync_set.h"
#include "storage/plog_load.h"
#include "storage/plog_raft.h"
#include "storage/recovery/checkpoint.h"
#include "storage/recovery/deferred.h"
#include "storage/recovery/recovered.h"
#include "storage/recovery/rescan.h"
#include "storage/recovery/segment_scan.h"
#include "storage/reserve.h"
#include "storage/room.h"
#include "storage/scrub.h"
#include "storage/segment.h"
#include "storage/store.h"
#include "storage/unlinked_file.h"

#include "base/hash_map.h"
#include "storage/plog_producers.h"

/* -- jobs -- */

struct store_job {
    struct env_job job; /* its run() is store_job_run() for all of them */
    struct store *store;
    struct env *env;
    struct list_link link;                              /* store.jobs, while in flight */
    void (*work)(struct store_job *j);                  /* on a helper; sets err */
    void (*done)(struct store *s, struct store_job *j); /* on the core; frees it */
    void (*drop)(struct store_job *j);                  /* frees it when the store goes first */
    bool is_read;                                       /* it runs on the read lane */
    enum err err;
    char why[160];    /* the helper's breadcrumb */
    uint64_t took_us; /* duration of work() */
    /* Set only by loads of records and indexes: see struct pending_read in several_disks.h. */
    uint64_t read_since_us, read_extra_ms;
};

/* -- the log -- */

struct mark {
    int64_t offset;
    uint64_t at;
    int64_t delta; /* internal batches before it, segment headers not counted */
    int64_t max_timestamp, max_timestamp_offset; /* so far in the segment that ends there */
};

static inline uint64_t mark_index(const struct mark *m)
{
    return (uint64_t)(m->offset + m->delta);
}

/* What must be done to files once the journal has it. */
struct file_cut {
    bool pending;
    bool all;     /* no old file stays */
    bool shorten; /* cut the file `base` to `position` */
    int64_t base;
    uint64_t position;
    uint64_t ticket;    /* not before this one is durable */
    struct buf removed; /* int64_t bases of segments to unlink */
};

/* How its bytes become durable (bypass.c). */
enum bypass_way { BYPASS_NOT, BYPASS_BEGINS, BYPASS_FLOWS, BYPASS_ENDS, BYPASS_LOST };

/* Zeroes past the end of the log in its active segment file, which let a bypassing log write whole blocks into preallocated space. They
 * exist only while the log flows, so the journal says where to cut them off after a crash. */
struct padding {
    bool exists, is_unwanted;
    int64_t base;        /* of the segment */
    uint64_t from, size; /* where they begin; how long the file may be */
};

struct bypass {
    enum bypass_way way;
    struct list_link link;        /* store.bypassing logs, unless BYPASS_NOT */
    struct mark goal;             /* being written and synced */
    bool has_goal, waits, synced; /* its files wait for a sync; have had it */
    bool broken;                  /* they could not be cut */
    uint64_t reached;             /* the files may hold the log up to here */
    uint64_t goal_from;           /* journal generation with the first entry past the goal */
    uint64_t named_from;          /* journal generation of the newest durable SYNCED entry */
    uint64_t named_next;          /* of one that is not durable yet; 0: none */
    uint64_t named_ticket;        /* with which that one is durable */
    struct padding padding;
    uint64_t acknowledged_at; /* the stable mark when the next two were set */
    uint64_t expected_bytes;  /* its producers had so much in flight then */
    uint64_t due_us;          /* it waits for that much until then */
    bool loose;     /* the journal has entries past the newest SYNCED one that are older than it */
    uint32_t heavy; /* groups in a row with much of it; while it flows, rounds with little */
};

/* The rounds of all bypassing logs of a store (bypass_policy.c). */
struct bypass_rounds {
    uint32_t count;   /* in flight */
    uint64_t took_us; /* by the last one */
    uint64_t due_us;  /* when a bypassing log that waits for more appends is due; 0: none waits */
    uint64_t waiting_bytes; /* that the next round could take */
    bool is_preferred;      /* bypass_is_preferred() as of this turn */
};

/* What a log has besides records (raft_state.c). */
enum { CONFIGURATIONS_KEPT = 4, INTERNAL_ENTRIES_MAX = INT32_MAX - 1 };

struct raft_entry {
    uint64_t index;
    uint8_t *payload;
    size_t len;
};

struct mirror_change {
    uint64_t index;
    struct mirror_entry entry;
};

struct plog_raft {
    uint64_t *internal; /* boundaries behind the internal entries in the kept files */
    uint32_t internal_count, internal_cap;
    struct raft_entry *configurations; /* oldest first */
    uint32_t configuration_count, configuration_cap;
    struct mirror_change *mirror; /* oldest first (plog_mirror.c) */
    uint32_t mirror_count, mirror_cap;
    uint64_t committed;    /* plog_committed_set(); 0: no limit */
    uint32_t resets;       /* how often the log began anew */
    uint64_t reset_ticket; /* of the last time; UINT64_MAX: the journal does not have it */
    uint32_t note_len;
    uint8_t note[PLOG_NOTE_BYTES_MAX];
};

static inline uint64_t run_index(const struct epoch_run *r)
{
    return (uint64_t)r->offset + r->delta;
}

static inline uint64_t segment_index(const struct segment *g)
{
    return (uint64_t)g->summary.base_offset + g->delta;
}

/* Damage in a file that a read has met (plog_repair.c). */
struct damage_place {
    uint64_t position; /* in the segment */
    int64_t offset;    /* that the batch there must have */
    bool exact;        /* this batch is damaged; else one of those from here on */
};

struct damage_met {
    bool busy, known; /* it is looked for, or mended; `place` says where it is */
    bool scanned;     /* plog_scan() could not go on from `place` */
    struct segment_name segment;
    struct damage_place place;
    uint64_t known_us; /* when it was met */
};

/* What a move to another disk keeps a log from doing (move/plog_move.c). Each level includes those before it. */
enum move_hold {
    HOLD_NOTHING,
    HOLD_COMPACTION,
    HOLD_JOBS,   /* appends that can wait, and all new work on its files except flushes */
    HOLD_WRITES, /* journal entries and flushes */
};

struct log_move {
    struct plog_move *running; /* NULL with HOLD_NOTHING */
    enum move_hold hold;
    uint32_t idle_users;     /* of plog.users, those that use no file */
    bool is_forgotten;       /* its last journal entry is a JOURNAL_FORGET */
    uint64_t copied_at;      /* below: the copy has the segments' bytes, or a job is copying them */
    uint64_t durable_ticket; /* tickets up to this one are from its earlier stores */
};

struct plog {
    struct store *store;
    struct list_link link; /* store.logs */
    struct plog_key key;
    char topic[256];
    struct plog_settings settings;
    enum plog_role role;
    void (*on_durable)(void *context, struct plog *l, enum err e);
    void (*on_damage)(void *context, enum err e);
    void *context;

    struct list segments;            /* struct segment, by base offset */
    struct ordered_set segment_tree; /* the same segments, for searches */
    int64_t segments_made;           /* orders segments with the same base offset */
    struct list chunks;              /* struct chunk, by position */
    struct mark end, flying, stable; /* assigned; being written; durable in the journal */
    uint64_t flushed_at;             /* below: in segment files */
    struct mark journaled; /* below: the journal names it, at the latest in the open group */
    struct bypass bypass;
    struct log_loads loads;
    struct log_move move;
    int64_t start;
    uint64_t start_ticket; /* of its last move */
    int64_t start_said;    /* by the log's own entries: the start follows (plog_start_follow()) */
    struct plog_start_entry start_entry;
    int64_t written_end; /* below: the kernel has it, and the owner was told so */
    bool wants_written, flying_wants_written; /* of the open group; of the one being written */
    struct epoch_run *epochs;
    uint32_t epoch_count, epoch_cap;
    int32_t first_term;     /* epoch of the entry before the first segment; -1: not known */
    struct plog_raft *raft; /* NULL: no internal entry, no note */
    struct producers *producers;
    size_t chunk_bytes; /* of the next tail chunk */
    size_t state_bytes; /* its part of the store's */
    struct log_spill spill;
    enum err damage; /* ERR_CORRUPT: its tail was not what it must be; appends are refused */
    struct damage_met met;
    struct log_rescan rescan;
    int64_t damage_end; /* offsets below may be asked for in vain: they are damaged, not missing */

    struct list_link open_link, flying_link; /* store.open_logs, .flying_logs: has entries there */
    struct list_link told_link;              /* store.told_logs: to hear of a failure */
    struct list_link failed_link; /* store.failed_logs: its last entries may be on disk */
    struct list_link dirty_link;  /* store.dirty_logs: unflushed_from != 0 */
    struct list_link flush_link;  /* store.flush_queue */
    uint64_t unflushed_from;      /* first journal generation whose entries files lack; 0: none */
    uint64_t after_flush;         /* what it becomes when the job in flight succeeds */
    bool flush_busy;
    uint64_t flush_limit;     /* cut below what the flush in flight writes */
    uint64_t flush_failed_at; /* below: a failed flush may have left bytes in the page cache */
    uint64_t checkpoint_at;   /* of the last one written or taken */
    bool stamps_unsaved; /* segment stamps changed without an append, and no checkpoint has them */
    int64_t checkpoint_end;                           /* next offset of the one on disk; 0: none */
    int64_t checkpoint_start, checkpoint_taken_start; /* their log starts */
    int64_t checkpoint_taken_end;                     /* and of the taken one */
    int64_t clean_to;                                 /* compacted up to there */
    uint64_t compact_from_us;                         /* monotonic time of the next try */
    int64_t compact_end; /* of what was compacted, or is: no cut goes below */
    int64_t held_end;    /* if not 0, no segment that ends here or later is rewritten */
    struct { /* erasure of the records below the log start (storage/compaction/trimmed.c) */
        int64_t erased_to, seen_start;
        uint64_t seen_us, waited_us;
    } trimmed;
    bool compacting;
    bool compact_stop;     /* what is being compacted is gone */
    bool dir_made;         /* its directory exists */
    bool dir_synced;       /* for good, with its name and the topic's */
    struct buf checkpoint; /* taken, to be written when flushed_at passes checkpoint_taken_at */
    uint64_t checkpoint_taken_at;
    bool must_checkpoint; /* a cut or a log start in the journal waits for one */
    bool taken_covers;    /* the taken one is younger than those */
    bool owes_checkpoint; /* deferred_checkpoint_add() */
    struct file_cut cut;
    /* ERR_IO: one of its files failed; it takes nothing before the next start. ERR_NOSPACE: plog_is_deferred(). */
    enum err failure;
    int32_t lost_epoch;          /* plog_lost_epoch(), if ends_at_loss */
    bool note_lost;              /* plog_note_lost() */
    bool end_lost, ends_at_loss; /* plog_end_was_lost(); plog_lost_epoch() */
    bool owes_lost_end;          /* plog_save_lost_end() waits for disk space */
    bool is_saving_lost_end;     /* its retry is running */
    bool file_lost;              /* plog_file_was_lost() */
    bool folder_lost;            /* storage/recovery/witness.h */
    bool blind;                  /* it failed while it was opened: what it holds is not known */
    struct list_link
        stranded_link;         /* store.stranded: only the journal surely has its last entries */
    uint64_t stranded_from;    /* the first journal generation with such an entry */
    uint32_t cut_count;        /* how often the end went back */
    uint64_t files_read_us;    /* when a read last went to its files; 0: never */
    uint64_t files_written_us; /* the same of a flush */
    uint32_t users;            /* jobs */
    bool gone;         /* plog_free() or plog_delete() was called; freed with its last user */
    bool delete_files; /* plog_delete() */
};

/* plog_raft.c: the first boundary at this offset, before the internal entries there. */
uint64_t plog_index_of(const struct plog *l, int64_t offset);

/* Would a start find it? It alone says where the log ends, when those before it are gone. */
static inline bool plog_is_found(const struct plog *l, const struct segment *g)
{
    return g->at < l->stable.at;
}

/* An unreplicated log has internal entries if it is a mirror or has skipped epochs, but it has no configuration. */
static inline bool plog_is_unreplicated(const struct plog *l)
{
    return l->raft == NULL ||
           (l->raft->configuration_count == 0 &&
            (l->raft->mirror_count > 0 || (l->raft->note_len == 0 && l->raft->committed == 0)));
}

/* True if all entries before this segment are known to be committed. The log start may be ahead of the commit index that this replica
 * knows, so it counts only until the replica knows one. */
static inline bool plog_is_committed(const struct plog *l, const struct segment *g)
{
    return plog_is_unreplicated(l) ||
           segment_index(g) <=
               (l->raft->committed > 0 ? l->raft->committed : plog_index_of(l, l->start));
}

/* -- the store -- */

/* I/O errors of the journal (commit.c). */
struct journal_errors {
    uint32_t count; /* since the last quiet period */
    bool
        switching; /* the first attempt with a new file is under way: appends wait and are not refused */
    bool restating; /* the state of the affected logs is being added to the open group */
};

struct store {
    struct store_config config;
    struct env *env;
    char data_dir[ENV_PATH_BYTES], journal_dir[ENV_PATH_BYTES];
    struct journal_member journal;
    struct env_lane *flush_lane;
    struct store_job write_job, journal_job; /* one group at a time */
    struct chunk_pool *chunks;
    struct list logs, jobs;
    struct list open_logs, flying_logs, failed_logs, told_logs;
    struct list dirty_logs, flush_queue, stranded;
    struct list bypasses;
    uint64_t crowded_us;           /* when the journal last had no room for a heavy append */
    struct list unsynced_segments; /* open, and not in the next list */
    struct list files, indexes;    /* least recently used first */
    struct store_loads loads;
    uint32_t flushes; /* logs whose flush is in flight, without those in rounds */
    struct bypass_rounds rounds;
    struct bypass_reporter reporter;
    struct flush_batch *batch; /* being filled; NULL between turns */
    struct env_slice stage;    /* store_stage() */
    uint64_t ticket_next, ticket_open, ticket_flying, ticket_durable;
    enum err journal_err, flush_err; /* why appends are refused */
    struct journal_errors journal_errors;
    bool journal_lacks_memory; /* journal_err stands for the kernel's ENOMEM */
    enum err state_told;
    uint64_t now_us, retry_us, idle_us;
    uint64_t
        no_memory_until_us; /* a job found no memory: flushes pause until then; 0: they do not */
    size_t buffers_charged; /* to MEMORY_JOURNAL */
    uint64_t kept_from; /* journal generation of logs closed before they were flushed; 0: none */
    bool sync_busy, quarantine_busy, trying, inline_jobs;
    bool told_written;         /* logs were told so of the group that is not synced yet */
    bool files_wanted;         /* a flush waits for a descriptor, hence for a sync */
    uint32_t opening, closing; /* descriptors of segments on their way */
    uint32_t quarantine_count; /* files with entries of failed logs */
    uint64_t quarantine_bytes;
    char cause[160];   /* of the newest failure */
    uint32_t gathered; /* entries of the open group when it last waited */
    uint64_t gather_until_us;
    bool group_ended, gathering; /* since the last commit; the open group waits for the next one */
    bool memory_wanted;          /* an append was turned away because too much is dirty */
    size_t state_bytes, state_bytes_max; /* of all logs: samples, segments */
    struct store_spill spill;
    struct disk *disk;
    uint32_t member; /* its index there */
    struct held_space held;
    struct deferred deferred;
    struct reserve reserve;
    struct erasure erasure;
    struct scrub scrub;
    struct list removals;               /* struct removal: files to be removed, by time */
    struct unlinked_file unlinked_file; /* the one that is being removed */
    bool has_stuck_copy;                /* see move_folder_discard() */
    uint64_t removal_rests_us;          /* until then */
    uint64_t removal_due_us;            /* of that file */
    uint64_t removal_appended;          /* stats.append_bytes when a step last made up for them */
    bool removing, removal_late, removal_keeps_pace;
    struct compaction *compaction; /* of one log at a time; NULL: none */
    struct compaction_claim compaction_claim;
    struct background_view background;
    struct store_recovery *recovery;
    size_t files_max;               /* descriptors of segments */
    bool has_copies, has_originals; /* the open part has appends from leaders; other appends */
    bool has_announced;             /* store_announce_appends() was called in this turn */
    struct store_stats stats;
};

/* Where positions in a log begin: there is room below for segments that grow when they are compacted. */
#define LOG_AT_FIRST (UINT64_C(1) << 40)

enum {
    INDEXES_LOADED_MAX = 32, /* of sealed segments, per core */
    LOADS_MAX = 8,           /* cold reads in flight per core */
    FLUSHES_MAX = 16,
    CLOSING_MAX = 8,
    FILES_BESIDE_MAX = LOADS_MAX + CLOSING_MAX + 1, /* of files_max; one is being removed */
    FLUSH_BYTES_MIN = 256 << 10,
    CHECKPOINT_BYTES_EVERY = 32 << 20,
    CHECKPOINT_BYTES_EVERY_MIN = 1 << 20,
    UNCHECKPOINTED_BYTES_MAX = 256 << 20, /* of all logs of a core: what a restart scans */
    RETRY_US = 1000000,
    PRODUCERS_PER_LOG_MAX = 10000,
};

/* store.c */
/* A store in which a helper opens logs for `of`, with the group's recovery. It has no journal and no lanes, and needs no deinit. */
void store_init_scratch(struct store *scratch, const struct store *of);
void store_submit(struct store *s, struct env_lane *lane, struct store_job *j);
/* The first part of that, for a caller that submits j->job itself. */
void store_job_prepare(struct store *s, struct store_job *j);
enum err store_refusal(const struct store *s);
/* Keeps why a helper failed, for the log lines that follow. */
void store_note_cause(struct store *s, enum err e, const char *why);
/* Scratch memory of the flush lane for direct writes. It is freed when the store is idle. Empty: no memory. */
struct env_slice store_stage(struct store *s);
/* How many descriptors the flush lane may open for direct writes. All but one count towards files_max. */
static inline int store_direct_files(const struct store *s)
{
    return (int)MIN(s->files_max / STORE_FILES_MIN, (size_t)ENV_WRITES_MAX);
}
/* The journal or a file failed, or works again. */
void store_state_changed(struct store *s, const char *what);
/* After ERR_NOMEM the job is only repeated a little later; the store refuses nothing. */
void store_flush_failed(struct store *s, enum err e, const char *what);
static inline bool store_lacks_memory(const struct store *s)
{
    return s->no_memory_until_us != 0 && !s->inline_jobs;
}
/* What may pass by itself is called ERR_NOSPACE, the rest ERR_IO. */
enum err store_refusal_of(enum err e);
uint64_t store_ticket(struct store *s);
size_t store_dirty_max(const struct store *s);
/* Closes descriptors in the background. */
void store_close_file(struct store *s, int file);

/* commit.c */
void commit_start(struct store *s);     /* the open group flies, if the journal is free */
void commit_try_again(struct store *s); /* after a failure, when it is time */
/* Has the journal failed, and will it try another file? */
bool commit_will_retry(const struct store *s);
static inline void plog_tell(struct plog *l, enum err e)
{
    if (l->on_durable != NULL) {
        l->on_durable(l->context, l, e);
    }
}

/* plog.c */
enum err plog_make(struct store *s, const struct plog_config *config, struct plog **out);
/* One whose files could not be opened; the caller sets its failure. */
enum err plog_make_blind(struct store *s, const struct plog_config *config, struct plog **out);
void plog_dir(const struct plog *l, char out[ENV_PATH_BYTES]);
/* Out of every list of the store, without its memory. */
void plog_detach(struct plog *l);
void plog_unuse(struct plog *l);
struct segment *plog_last_segment(const struct plog *l);
/* The last segment that begins at or before this offset, position or Raft index; or NULL. They take logarithmic time. */
struct segment *plog_segment_of(const struct plog *l, int64_t offset);
struct segment *plog_segment_at(const struct plog *l, uint64_t at);
struct segment *plog_segment_of_index(const struct plog *l, uint64_t index);
/* Takes one batch into the derived state: samples, epochs, timestamps, producers. ERR_NOMEM; ERR_MALFORMED for an internal
 * one that does not parse. */
enum err plog_note_batch(struct plog *l, struct segment *g, const struct batch *b,
                         int64_t append_time_ms);
/* Keeps the store's sum up to date. Where that is too large samples go: searches take longer then. */
void plog_count_state(struct plog *l);
/* Only if its epoch is larger than all before. ERR_NOMEM. */
enum err plog_epoch_add(struct plog *l, const struct epoch_run *run);
/* The end goes back to `to`, in memory only. */
void plog_take_back(struct plog *l, const struct mark *to);
/* Begins a new segment, which has no record yet; the last one must have some. Errors as plog_append(). */
enum err plog_roll(struct plog *l);
/* Puts an entry of the log into the open group. */
enum err plog_journal(struct plog *l, const struct journal_entry *entry);
/* Removes the segments that lie wholly below the start, once that is durable. */
void plog_drop_old(struct plog *l);
/* The start goes where the log's own entries say, once all before that is written. */
void plog_start_follow(struct plog *l);
/* The files may hold more than `to`: a flush shortens them. ERR_NOMEM. */
enum err plog_cut_files(struct plog *l, const struct mark *to);
/* What it is after a failure, durable with the next ticket: its end and start, its note. */
enum err plog_journal_state(struct plog *l);
bool plog_key_equal(const struct plog_key *a, const struct plog_key *b);
uint64_t plog_key_hash(const struct plog_key *k);

/* Room for the batch that opens a segment. */
enum { SEGMENT_HEADER_BATCH_BYTES_MAX = 256 };

/* What an append is, before anything changes. */
struct appending {
    struct bytes batches; /* valid ones */
    int32_t epoch;        /* of the first one */
    int64_t time_ms;      /* replaced by the stamp that the segment gets */
    bool copy;            /* offsets and epochs stand in the batches */
    bool is_urgent;       /* the Raft core cannot postpone it: see plog_raft.h */
    bool rolls;           /* from here on plog.c's own */
    bool is_over_limit;   /* urgent, and plog_has_room() is false */
    size_t bytes;         /* with the header of a new segment */
};
/* The rest of plog_append(), and its errors. */
enum err plog_append_measured(struct plog *l, struct appending *a, struct plog_appended *out);

/* plog_raft.c */
struct plog_entry {
    uint64_t begin, end; /* the boundaries around it */
};
/* Where the entry of this header stands. False: a segment header. */
bool plog_entry_of(const struct plog *l, const struct batch_header *h, struct plog_entry *out);
/* The boundary before the first segment. */
uint64_t raft_first_index(const struct plog *l);

/* plog_mirror.c */
/* The newest mirror entry up to this index; zeroed if there is none. */
struct mirror_change mirror_change_at(const struct plog *l, uint64_t index);
/* Takes what a segment header says, unless it is known already. ERR_NOMEM. */
enum err mirror_note_header(struct plog *l, const struct mirror_change *change);
/* Applies an INTERNAL_MIRROR entry that ends at `index`. ERR_MALFORMED, ERR_NOMEM. */
enum err mirror_note(struct plog *l, uint64_t index, struct bytes payload);
/* Does nothing unless this mirror entry, which is at `offset`, reopens a transaction. ERR_NOMEM. */
enum err mirror_reopen_transaction(struct transactions *t, struct bytes payload, int64_t offset);
/* True if a promotion after this index has made the log forget its producers. */
bool mirror_forgets_producers_after(const struct plog *l, uint64_t index);
/* Forgets the entries that a later one up to the index `first` has replaced. */
void mirror_first_moved(struct plog_raft *r, uint64_t first);
/* The form of a change in checkpoints and snapshots: index and payload. Reading adds it to the log: ERR_MALFORMED, ERR_NOMEM. */
enum { MIRROR_CHANGE_BYTES = 8 + MIRROR_ENTRY_BYTES };
void mirror_change_write(uint8_t at[MIRROR_CHANGE_BYTES], const struct mirror_change *change);
enum err mirror_change_read(struct plog *l, struct bytes from, uint64_t index_max);

/* plog_repair.c */
/* A read that began at `from` did not get to the offset `target`. */
void plog_damage_met(struct plog *l, struct segment *g, const struct damage_place *from,
                     int64_t target);

/* header_repair.c: what the header of a segment was, with the configuration that is known to have been in force, and without. */
struct segment_header_anew {
    int64_t base;
    bool sure; /* which of them it was */
    struct buf plain, configured;
};
/* To be freed also after an error: ERR_NOMEM. */
enum err header_anew(const struct plog *l, const struct segment *g, int64_t log_start,
                     struct segment_header_anew *out);
void header_anew_deinit(struct segment_header_anew *h);
/* Where the file does not tell which of them it was. Null: not known. */
struct bytes header_believed(const struct segment_header_anew *h);
/* B. It takes the place of the damaged one in this file, of which the log has `limit` bytes. ERR_NOT_FOUND: neither fits. */
enum err header_write_anew(struct env *env, const char *path, uint64_t limit,
                           const struct segment_header_anew *h);

/* raft_state.c */
/* l->raft is there. ERR_NOMEM. */
enum err raft_get(struct plog *l);
/* Only if it is newer than all that are known. ERR_NOMEM. */
enum err raft_configuration_add(struct plog *l, uint64_t index, struct bytes payload);
/* An internal entry follows the log's end. ERR_NOMEM, ERR_MALFORMED. */
enum err raft_note_internal(struct plog *l, const struct batch *b);
/* What an INTERNAL_LOG_START says. ERR_MALFORMED. */
enum err raft_read_start(const struct internal_batch *in, int64_t *out);
/* So many internal entries come before the log's end: what is missing was damaged. ERR_NOMEM, ERR_CORRUPT. */
enum err raft_skip_to(struct plog *l, int64_t delta);
/* What lies past the mark is forgotten. */
void raft_cut(struct plog *l, const struct mark *to);
/* The first segments went. */
void raft_first_moved(struct plog *l);
size_t raft_bytes(const struct plog_raft *r);
/* The first segment follows so many internal entries and this term, whatever was known before. */
void raft_begin(struct plog *l, int64_t delta, int32_t term);
/* All but the note. */
void raft_forget(struct plog *l);
/* In memory only. ERR_LIMIT, ERR_NOMEM. */
enum err raft_note_put(struct plog *l, struct bytes note);
/* For a checkpoint of the whole log; l->raft is there. ERR_LIMIT, ERR_NOMEM. */
enum err raft_write(const struct plog *l, struct buf *out);
/* Takes a checkpoint's state but for the note, also into c->epochs. ERR_CORRUPT, ERR_NOMEM. */
enum err raft_read(struct plog *l, struct checkpoint *c);
/* Internal entries before a segment of a checkpoint that raft_read() took. */
/* How often the log of a checkpoint had begun anew. */
uint32_t raft_read_resets(const struct checkpoint *c);
uint32_t raft_read_delta(const struct checkpoint *c, uint32_t segment);
/* NULL is allowed. */
void raft_free(struct plog_raft *r);

/* Whatever a failed sync said, it is final: a full disk, too, ends in ERR_IO, which is not tried again. */
static inline enum err sync_once(enum err e)
{
    return e == OK ? OK : ERR_IO;
}

/* flush.c */
void flush_want(struct plog *l);
void flush_note_entry(struct plog *l); /* something of it went into the journal */
void flush_run(struct store *s);       /* starts what is due */
void flush_durable(struct plog *l);    /* its stable mark moved */
void flush_cut(struct plog *l, uint64_t at);
/* The state at the end as bytes, to be written once all of it is flushed. ERR_LIMIT, ERR_NOMEM. */
enum err checkpoint_take(struct plog *l);
/* Adds what there is to do for the log to the open batch. The caller has checked segment_room(). */
void flush_add(struct plog *l);
uint64_t flush_added_bytes(const struct store *s);
/* Starts the open batch, which must happen before any other job is submitted. With inline jobs it is done on return. */
void flush_submit(struct store *s, bool is_round);

/* log_files.c */
/* B. A whole small file, from its beginning; it is not synced. */
enum err file_write_whole(struct env *env, const char *path, struct bytes content);
/* B. Writes a new checkpoint beside the old one and leaves it open. */
enum err checkpoint_prepare(struct env *env, const char *dir, struct bytes content, int *file);
/* B. It takes the old one's place. Durable with the next sync of the directory. */
enum err checkpoint_publish(struct env *env, const char *dir);
/* B. ERR_NOT_FOUND, ERR_LIMIT. */
enum err file_read_whole(struct env *env, const char *path, struct buf *out);
enum err log_dirs_make(struct env *env, const char *dir);
enum err segment_file_cut(struct env *env, const char *path, uint64_t bytes);

/* bypass.c, bypass_policy.c: bypassing logs go to their files once, and the journal only names how far they are synced. */
/* May a log that does not flow put so much into the journal now? */
bool bypass_journal_takes(const struct plog *l, size_t bytes);
/* So much of the log is in the group that takes off. */
void bypass_note_group(struct plog *l, uint64_t bytes);
/* Does an append go to the files alone? */
static inline bool bypass_flows(const struct plog *l)
{
    return l->bypass.way == BYPASS_FLOWS;
}
/* From this size on a file is compacted past the page cache. */
uint64_t bypass_large_file_bytes(const struct store *s);
/* Is a flush of so many bytes better written past the page cache? */
bool bypass_passes_cache(const struct plog *l, uint64_t bytes);
/* May the next write leave padding? */
bool bypass_may_pad(const struct plog *l);
/* The store is idle: bypassing logs remove their padding. */
void bypass_idle(struct store *s);
/* The disk is full: they remove it even if they are busy. */
void bypass_drop_padding(struct store *s);
/* When bypass_run() has something to do; UINT64_MAX for never. */
uint64_t bypass_deadline_us(const struct store *s);
/* Starts what is due. */
void bypass_run(struct store *s);
/* The log's stable mark moved. */
void bypass_durable(struct plog *l);
/* Bypassing logs that rest and hold a journal file older than this one end. */
void bypass_rest(struct store *s, uint64_t below);
/* The end went back to `to`. */
void bypass_cut(struct plog *l, const struct mark *to);
/* The log failed. A later turn takes back what the journal does not name, and tells the owner. */
void bypass_lose(struct plog *l);
/* The log begins anew: nothing of it is to be named any more. */
void bypass_drop(struct plog *l);
/* With inline jobs: all that was appended to bypassing logs is named, and they end. */
enum err bypass_close(struct store *s);
/* The files of the bypassing logs that waited are synced, but for logs that have failed. */
void bypass_synced(struct store *s);
/* The journal generation without which a start would not know where the log's files end; 0: none. */
uint64_t bypass_needed_from(const struct plog *l);

/* Ends the bypass if the log is idle, or prepares that. */
void bypass_leave(struct plog *l);

/* move/move_hold.c: with HOLD_JOBS, keeps a read or the job of a task until the hold ends. */
void move_hold_read(const struct plog *l, struct read_wait *w);
void move_hold_task(struct plog *l, struct store_job *j);
/* plog_task.c: submits such a job. */
void plog_task_submit(struct store_job *j);

/* stop.c: everything written, synced and checkpointed, here and now. */
enum err flush_all_now(struct store *s);

/* sync.c: recycling of journal files. */
void sync_run(struct store *s);
/* Syncs all that was written; with inline jobs it is done on return. */
void sync_start(struct store *s);
/* Syncs the files of bypassing logs that wait for it. */
void sync_start_bypasses(struct store *s);
/* Syncs the files of one log, unless a sync is running. */
void sync_start_log(const struct plog *l);
/* The first journal generation that is still needed; UINT64_MAX: none. */
uint64_t sync_oldest_needed(const struct store *s);

/* failure.c: one log's trouble. */
/* It takes nothing any more; what the journal has of it is kept for the next start. */
void plog_fail(struct plog *l, const char *why);
/* The first journal generation with an entry that its files may lack; 0: none. */
uint64_t plog_needed_from(const struct plog *l);
/* Why it takes no append; OK: it does. */
enum err plog_refusal(const struct plog *l);
/* The same for this append. On a full disk internal entries are accepted, and so are copies: the follower decides. */
enum err plog_append_refusal(const struct plog *l, const struct appending *a);
/* Why it can't be cut. A cut frees space, so a full disk is no reason. */
enum err plog_cut_refusal(const struct plog *l);
/* Copies the entries of failed logs out of the journal, so that it can go on without them. */
void quarantine_run(struct store *s);

/* removal.c: files of segments below the log start. */
/* Its files are removed after the delay, once the checkpoint has that log start. ERR_NOMEM. */
enum err removal_add(const struct plog *l, const struct segment *g, int64_t delay_ms,
                     int64_t checkpoint_start);
/* Call when checkpoint_start has changed. */
void removals_checkpointed(const struct plog *l);
/* Call when a log is freed. Files that still wait for its checkpoint stay until it is opened again. */
void removals_detach(const struct plog *l);
void removal_run(struct store *s);
/* When removal_run() has something to do; UINT64_MAX for never. */
uint64_t removal_deadline_us(const struct store *s);
/* Forgets them: the next start removes the files. */
void removals_free(struct store *s);
/* The same of one log: its files go at once. */
void removals_forget(const struct plog *l);

/* compaction.c */
void compaction_run(struct store *s);
/* When compaction_run() has something to do; UINT64_MAX for never. */
uint64_t compaction_deadline_us(const struct store *s);
/* B. Gives up what waits for its next step. */
void compaction_end(struct store *s);
/* Begins to rewrite the first segment without the records below the log start, or prepares that. The store is not compacting.
 * Errors as plog_compact(). */
enum err compaction_erase_trimmed(struct plog *l);
/* trimmed.c: calls that for a log whose time has come; returns when to be called again, 0 for never. */
uint64_t trimmed_erase_due(struct store *s);
/* What the names of the segments say: before it each key stands once. */
int64_t compaction_clean_to(const struct plog *l);

/* trash.c */
void trash_journals(struct store *s);
/* B. Durably, so that the next one may go. OK also if it is not there. */
enum err journal_remove(struct env *env, const char *dir, const char *path);
void trash_log(const struct plog *l);
/* B. A directory with its files; no directory below it. */
enum err remove_dir(struct env *env, const char *path, bool large);

/* plog_read.c */
/* False: no range is left. */
bool read_add_range(struct plog_read *r, struct chunk *c, struct bytes batch);
/* The one that goes on where this one ends; NULL: not in memory. */
struct chunk *read_chunk_after(const struct plog *l, const struct chunk *c);

/* plog_entries.c: the parts of plog_read.c for reads of entries. */
enum err entries_judge(const struct plog_read *r);
bool entries_collect(struct plog_read *r);
/* The segment with the next entry. */
struct segment *entries_segment(const struct plog_read *r);

/* index_load.c: loads the index of a sealed segment; w->resume() is called later. ERR_NOMEM. */
enum err segment_index_want(struct segment *g, struct store *s, struct read_wait *w);

/* plog_reset.c */
/* Its new beginning is not durable. */
bool reset_is_pending(const struct plog *l);
/* The journal failed, and does not have it: the old files stay, and memory does not know them any more. */
void reset_lose(struct plog *l, bool will_retry);
/* After a journal failure: the entry once more, durable with the next ticket. Errors as journal_add(). */
enum err reset_again(struct plog *l);
/* B. Takes what comes before the newest RESET out of the entries. *anew: the log begins with that one, and its checkpoint is in
 * place of the file's. ERR_IO: it cannot be read. ERR_NOMEM. */
enum err reset_recover(struct plog *l, struct recovered_log *from, struct checkpoint *c,
                       struct buf *checkpoint_bytes, bool *anew);

/* plog_redo.c */
/* B. struct segment_name of every segment file, rising. Files whose place another one took are removed. ERR_NOT_FOUND: no
 * directory. Sets *has_lost_end, which may be NULL, if it meets LOST_END_FILE. */
enum err segment_list(struct env *env, const char *dir, struct buf *names, bool *has_lost_end);
/* B. With its index; OK also if it is not there. */
enum err segment_remove(struct env *env, const char *dir, const struct segment_name *name);
/* B. Its end is cut off: what follows there will be something else, perhaps as long. */
enum err segment_remove_index(struct env *env, const char *dir, int64_t base);

/* recovery.c */
/* A store takes part in a start; the first one is given the lock and the background work. */
enum err recovery_join(struct store_recovery *r, struct store *s);
void recovery_leave(struct store_recovery *r, struct store *s);
/* From now on it hears when a file of it fails. */
void recovery_opened(const struct store_recovery *r, struct plog *l);
/* B. Syncs what was given so far. ERR_IO: a file of this log failed. */
enum err recovery_proved(struct store_recovery *r, const struct recovered_log *log);
/* B. True, once for a log: a sync of it failed, and opening it again may mend that. NULL is allowed. */
bool recovery_again(struct store_recovery *r, struct recovered_log *log);
/* B. A file that a log was given at its opening; it is synced before the journals go, and closed in any case. -1: the
 * directory alone. */
enum err recovery_redone(struct store_recovery *r, struct recovered_log *log, int file,
                         const char *dir, size_t files_max);

/* B. Syncs all that was given so far. */
void recovery_sync(struct store_recovery *r);
/* B. The same, and logs whose sync fails are written again. Afterwards each opened log is durable or has failed. */
void recovery_prove_all(struct store_recovery *r);
/* B. After that, for the logs of a store. */
void recovery_make_witnesses(const struct store_recovery *r, const struct store *s);
/* B. When no log is deferred: copies the entries of failed logs and removes the old files. May be repeated after ERR_NOSPACE. */
enum err recovery_remove_journals(struct store_recovery *r);
/* B. Closes the file that payloads were last read from. */
void recovery_close_journal(struct store_recovery *r);

/* redo_room.c */
/* B. After the scan: finds what each log needs, and sets lacks_room. On a full disk it shrinks the journal files. */
void recovery_room_prepare(struct store_recovery *r);
/* B. Sets lacks_room again, for the logs that are still to be opened. */
void recovery_room_plan(struct store_recovery *r);
/* B. ERR_NOSPACE: the entries that are not done must not be written now. */
enum err recovery_room_for(const struct plog *l, struct recovered_log *log, const char *dir);

/* plog_open.c: B. As plog_open(), but any error is returned, and no placeholder is made. */
enum err plog_open_late(struct store *s, const struct plog_config *config, struct plog **out);
/* B. Writes the files of an open log anew from the journals, with the checkpoint; as at its opening, they
 * are synced later. Only while the node starts: no job works with the log. */
enum err plog_renew(struct plog *l);

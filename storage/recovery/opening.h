/* storage/recovery/opening.h: the state of a log while it is being opened. Internal to storage.
 *
 *     plog_open.c   the steps, file names and checkpoint      opening_scan.c   scans the files past the checkpoint
 *     plog_redo.c   replays the journal into the files       opening_checkpoint.c   replaces the checkpoint
 *     opening_start.c   a start that is saved elsewhere      opening_producers.c   the producers of deleted segments
 */
#pragma once

#include "base/sort.h"
#include "storage/plog.h"
#include "storage/storage_internal.h"

#define LOST_END_FILE "lost-end"

struct redo_floor {
    bool known; /* else the journals say nothing of the log's end, so all of its files is synced */
    int64_t base; /* behind the last APPEND or at the last cut */
    uint64_t position;
    bool ends; /* the files were cut off there */
    /* The last place where an entry was written beyond the end of its file, unless that file was truncated afterwards. */
    struct redo_hole {
        bool exists;
        int64_t base;
        uint64_t position;
    } hole;
};
/* Blocks. Writes the journals' entries into the log's files; they are synced before the journals go. */
enum err plog_redo(struct plog *l, struct recovered_log *entries, const char *dir,
                   struct redo_floor *floor);

struct opening {
    struct plog *log;
    struct store_recovery *recovery;
    struct recovered_log *entries; /* NULL: the journals have no entries for this log */
    struct env *env;
    char dir[ENV_PATH_BYTES];
    struct buf names; /* struct segment_name of every segment file, sorted */
    struct checkpoint checkpoint;
    struct buf checkpoint_bytes;
    bool there; /* a checkpoint file exists */
    bool believed;
    bool has_lost_end_file;
    bool control;   /* a new checkpoint is needed, as after journal entries other than appends */
    bool has_start; /* a valid checkpoint has provided `start` */
    int64_t start;
    int64_t witnessed_start;        /* see witness.h; 0: none applies */
    struct segment_name empty_file; /* the only segment, if it is empty; base 0: none */
    struct redo_floor floor;
    int64_t now_ms; /* the stamp for data whose time is unknown */
    int64_t append_ms,
        header_ms; /* for the segment being scanned: times of its last append and of its header */
    const struct segment *header_rebuilt; /* the segment whose header was just rebuilt */
    const struct segment_summary
        *too_short; /* in `checkpoint`, the last one whose file is; or NULL */
};

static inline size_t opening_name_count(const struct opening *o)
{
    return o->names.len / sizeof(struct segment_name);
}

static inline const struct segment_name *opening_name(const struct opening *o, size_t i)
{
    ASSERT(i < opening_name_count(o));
    return (const struct segment_name *)(const void *)o->names.at + i;
}

/* The number of segment files that begin at or before the offset. */
static inline size_t opening_names_up_to(const struct opening *o, int64_t offset)
{
    return LOWER_BOUND(i, opening_name_count(o), opening_name(o, i)->base <= offset);
}

/* True if the checkpoint ends at or before `position` in the segment with base offset `base`. */
static inline bool opening_is_within(const struct checkpoint *c, int64_t base, uint64_t position)
{
    const struct segment_summary *last =
        c->segment_count == 0 ? NULL : &c->segments[c->segment_count - 1];

    return last == NULL || last->base_offset < base ||
           (last->base_offset == base && last->bytes <= position);
}

/* -- defined in recovery.c -- */
/* Queues the new checkpoint of a log that has journal entries, and takes its descriptor from checkpoint_prepare(). It durably replaces the
 * old checkpoint before the journals are removed. If that fails, the log fails. Blocks. Can fail with ERR_NOMEM. */
enum err recovery_checkpoint(const struct opening *o, int file);

/* -- defined in opening_checkpoint.c -- */
/* Blocks. Replaces or removes the checkpoint if it no longer describes the log, and then deletes o->empty_file. Returns ERR_NOMEM or the
 * errors of the disk. */
enum err opening_replace_checkpoint(struct opening *o);

/* -- defined in opening_start.c -- */
/* Blocks. Sets o->witnessed_start. It belongs to the folder that the log had last, so a new or restored folder gets none. */
enum err opening_read_witness(struct opening *o);
/* Uses the witness's start if the checkpoint is missing or corrupt, and the first segment, which begins at `first`, has earlier records.
 * Pass INT64_MAX for a log without segments. Sets end_lost if the log ends before a saved start. */
void opening_take_saved_start(struct opening *o, int64_t first);
/* Blocks. Lowers the witness's start to that of a shortened log. Call it after the loss is saved, because the witness may be its only
 * evidence. */
enum err opening_lower_witness(const struct opening *o);

/* -- defined in opening_producers.c -- */
/* Blocks. Sets the log's producers to their state at the beginning of `first`, which is one of o->names. `header` is that segment's, or
 * zeroed. */
enum err opening_recover_producers(struct opening *o, const struct segment_name *first,
                                   const struct segment_header *header);

/* -- defined in opening_scan.c -- */
/* Logs and counts corruption. The bytes are kept. */
void opening_report(struct opening *o, int64_t base, uint64_t position, const char *what);
/* Adds the next batch to `g`, which is the last segment so far. The batch must begin at the log's end offset. Returns ERR_CORRUPT if it
 * does not continue the log otherwise, or ERR_NOMEM. */
enum err opening_take(struct opening *o, struct segment *g, const struct batch *b);
/* Blocks. Scans and verifies the files from the checkpoint to their end. */
enum err opening_scan(struct opening *o);
/* Makes the segment count as corrupt before anything has read it. The scrubber then verifies it, which starts its repair. */
void opening_mark_corrupt(struct opening *o, struct segment *g);

/* lost_end_file.c: saves a new loss of the log's end, or restores an earlier one. Call it before the checkpoint is replaced. Blocks, and
 * returns the errors of the disk. */
enum err opening_remember_lost_end(const struct opening *o);
/* Blocks. True if the log has the mark of plog_mark_replaced(), and has not been opened since. */
bool folder_is_marked_replaced(struct env *env, const char *dir);
/* Blocks. The same, but only if an operator has written the mark. Without that, a changed folder may just be damaged. */
bool folder_is_marked_restored(struct env *env, const char *dir);

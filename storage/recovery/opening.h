/* storage/recovery/opening.h: a log while it is being opened: what plog_open.c and its parts share. Storage's own.
 *
 *     plog_open.c   the steps, names and checkpoint      opening_scan.c   what files hold past the checkpoint
 *     plog_redo.c   journals into files
 */
#pragma once

#include "storage/plog.h"
#include "storage/storage_internal.h"

struct opening {
    struct plog *log;
    struct store_recovery *recovery;
    struct recovered_log *entries; /* NULL: the journals do not mention it */
    struct env *env;
    char dir[ENV_PATH_BYTES];
    struct buf names; /* struct segment_name of every segment file, rising */
    struct checkpoint checkpoint;
    struct buf checkpoint_bytes;
    bool there; /* a checkpoint is */
    bool believed;
    bool control; /* the journals hold a cut or a log start, or all is written anew */
    int64_t start;
    struct redo_floor floor;
    int64_t now_ms;               /* the stamp for data whose time is unknown */
    int64_t append_ms, header_ms; /* of the segment being scanned: its last append, its header */
    const struct segment *headed; /* its header was written anew */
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

/* Does the checkpoint speak of nothing past this place? */
static inline bool opening_is_within(const struct checkpoint *c, int64_t base, uint64_t position)
{
    const struct segment_summary *last =
        c->segment_count == 0 ? NULL : &c->segments[c->segment_count - 1];

    return last == NULL || last->base_offset < base ||
           (last->base_offset == base && last->bytes <= position);
}

/* recovery.c */
/* B. For a log that the journals mention: this checkpoint durably replaces the old one before the journals go. If that fails,
 * the log fails. ERR_NOMEM. */
enum err recovery_checkpoint(const struct opening *o, struct bytes content);

/* opening_scan.c */
/* Damage: it is kept, and counted. */
void opening_report(struct opening *o, int64_t base, uint64_t position, const char *what);
/* The next batch of segment `g`, which is the last one so far. ERR_CORRUPT: it can't be; ERR_NOMEM. */
enum err opening_take(struct opening *o, struct segment *g, const struct batch *b);
/* B. From the checkpoint to the end of the files, with all checks. */
enum err opening_scan(struct opening *o);

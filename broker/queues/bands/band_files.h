/* broker/queues/bands/band_files.h: the files of the band index, `<first offset, 20 digits>.lanes` in the log's directory.
 *
 * A file is a sequence of blocks (broker/queues/bands/band_block.h). Crash damage is detected by a checksum or by a gap
 * in the offsets, and is rebuilt from the log. Only the ids of deleted records cannot be rebuilt, so a queue with de-duplication
 * syncs its blocks. All functions block.
 *
 * The file `outcomes` has the *used end*: the blocks rely on the outcome of no transaction that begins at or after this offset, and all
 * earlier transactions had ended. If one of those is open again, the log has lost its marker. Without the file, the used end is 0.
 *
 * The file `synced` has the *synced end*: each block below this offset was synced through the descriptor that wrote it. A later block may
 * exist only in the page cache, even after another sync, so its file is replaced by a copy. Without the file, the synced end is 0.
 */
#pragma once

#include "base/env.h"
#include "base/memory_budget.h"
#include "broker/queues/bands/band_saved_ids.h"

struct band_synced {
    int64_t end;  /* the synced end */
    int64_t file; /* files with a lower name need no sync */
};

/* A step of band_files_sync(). */
struct band_sync {
    struct band_synced synced; /* advanced by the step; invalid after an error */
    int64_t written_end;       /* the end of the newest written block */
    int64_t log_start;
    bool is_removed; /* the removal of all files was requested */
    bool is_retry;   /* the last write or sync has failed */
};

/* The index of the records from `log_start` to `log_end`, as loaded from the files. */
struct band_files {
    int64_t log_start, log_end;
    int64_t first_open; /* where the oldest open transaction begins, or INT64_MAX */
    bool retries_reads; /* a read error may be transient */
    bool has_source;    /* another replica should have the ids */
    bool allows_abort; /* set, also by a failed load, once no block relies on an open transaction */
    struct band_synced synced;
    int64_t
        lost_end; /* the blocks from synced.end to here were durable, but are gone, as are their records */
    struct band_id_rules rules;
    struct buf blocks; /* array of struct band_block, without gaps from `log_start` on */
    struct band_saved_ids saved_ids;
    struct band_ids ids; /* the unexpired ids, if `account` has room for them */
    struct memory_account account;
};

/* Loads files->blocks and files->ids. Loading stops at the first block that is damaged, missing, past the end of the log or
 * dependent on a lost marker, and the rest of the index is removed from disk. An unreadable block counts as damaged. But with
 * de-duplication it fails the load with ERR_IO if files->retries_reads is set, or if its ids may exist nowhere else. */
enum err band_files_load(struct env *env, const char *dir, struct band_files *files);
/* Writes an encoded block at `place`. Returns ERR_NOT_FOUND if the directory does not exist yet. May also return ERR_NOSPACE or
 * ERR_IO. */
enum err band_files_write(struct env *env, const char *dir, struct band_place place,
                          struct bytes block, bool syncs);
/* Makes one more file durable, which may need room for a copy of it. Repeat until s->synced.end reaches s->written_end. Fails as
 * band_files_write() does, or with ERR_NOMEM. After ERR_CORRUPT, load the files again. */
enum err band_files_sync(struct env *env, const char *dir, struct band_sync *s);
/* Raises the synced end. Neither a sync nor a result is needed, because an older value only causes a needless copy. */
void band_files_note_synced(struct env *env, const char *dir, int64_t end);
/* Stores the used end durably. Call before writing a block that needs it. Fails as band_files_write() does. */
enum err band_files_write_used_end(struct env *env, const char *dir, int64_t end);
/* Reads the block at `place`. Returns ERR_CORRUPT if the block is damaged or its file is missing. May also return ERR_NOMEM, ERR_LIMIT
 * or ERR_IO. */
enum err band_files_read(struct env *env, const char *dir, struct band_place place,
                         struct band_block *out);
/* Searches the planned blocks for the wanted ids. Fails as band_files_read() does. */
enum err band_files_look_up(struct env *env, const char *dir, struct band_lookup *l);
/* Removes each index file whose name is an offset below `offset`. */
enum err band_files_remove(struct env *env, const char *dir, int64_t offset);

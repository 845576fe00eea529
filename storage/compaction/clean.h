/* storage/compaction/clean.h: segments are written anew with the last value of each key: compaction as a helper sees it.
 *
 *     clean_step() again and again: CLEAN_MORE ... CLEAN_REPLACED (a file took the place of some) ... CLEAN_DONE
 *
 * Works with files only, in steps that take some milliseconds each; what the log makes of it is storage/compaction/compaction.c's.
 * Storage's own.
 */
#pragma once

#include "base/env.h"
#include "storage/compaction/clean_transactions.h"
#include "storage/compaction/key_map.h"
#include "storage/storage_internal.h"

struct compression;

struct clean_source {
    struct segment_name name;
    uint64_t bytes;
    int64_t end; /* where the next one begins */
};

/* The file that took the place of sources[first..end). */
struct clean_group {
    uint32_t first, end;
    struct segment_name name;
    uint64_t bytes;
    int64_t max_timestamp, max_timestamp_offset;
};

enum clean_next { CLEAN_MORE, CLEAN_REPLACED, CLEAN_DONE };

/* The upper part is the caller's to fill in, zeroes in the rest. */
struct cleaning {
    struct env *env;
    char dir[ENV_PATH_BYTES];
    struct clean_source *sources; /* without a gap; owned */
    uint32_t count;
    int64_t dirty_from;     /* before it each key stands once */
    int64_t limit;          /* the record before it stays in any case */
    struct expiry_time now; /* when the pass began */
    int64_t delete_retention_ms;
    size_t map_bytes_max;
    uint64_t group_bytes_max;
    uint64_t direct_bytes; /* files are read and written past the page cache from this size on */
    size_t piece_bytes;    /* of a step, a read, a write: whole blocks; may change between steps */
    uint64_t secret[2];
    struct buf
        remembered; /* int64_t last offsets of batches that must stay, if only empty; rising */
    struct clean_transactions transactions;
    bool trims; /* clean_trim() */

    uint64_t step_bytes; /* read and written by the last step */
    struct clean_group group;
    int64_t clean_to; /* known with the first group: before it each key will stand once */

    /* clean.c's own. */
    struct key_map map;
    bool mapped;
    uint32_t at; /* the source that is read */
    struct segment_scan scan;
    bool scanning;
    bool keeps_old; /* a batch could not be looked into, or a replica lacks some */
    int out_file;
    uint64_t unsynced;
    bool writing, out_direct;
    struct buf out; /* not written yet */
    struct buf plain, records, rebased;
    struct compression *compression;
    struct {
        int64_t base, next; /* equal: none */
        int32_t epoch;
    } hole; /* offsets that lost all records, not written yet */
};

void clean_init(struct cleaning *c);
/* Before the first step: no compaction by key. All records below `offset` go, and all others stay as they are. */
void clean_trim(struct cleaning *c, int64_t offset);
/* B. Closes and removes what is unfinished. */
void clean_deinit(struct cleaning *c);
/* B. After an error nothing may be called but clean_deinit(). */
enum err clean_step(struct cleaning *c, enum clean_next *next);

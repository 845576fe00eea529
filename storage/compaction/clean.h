/* storage/compaction/clean.h: the file work of compaction. It rewrites segments with the latest value of each key.
 *
 *     call clean_step() repeatedly: CLEAN_MORE ... CLEAN_REPLACED (a new file replaces some segments) ... CLEAN_DONE
 *
 * It runs on a helper thread and touches only files, in steps of a few milliseconds. compaction.c updates the log in memory.
 * Internal to storage. Blocking functions say so.
 */
#pragma once

#include "base/env.h"
#include "storage/compaction/clean_spilled.h"
#include "storage/compaction/clean_transactions.h"
#include "storage/compaction/key_map.h"
#include "storage/epochs.h"
#include "storage/storage_internal.h"

struct compression;

struct clean_source {
    struct segment_name name;
    uint64_t bytes;
    int64_t end; /* base offset of the next segment */
};

/* The new file that replaces sources[first..end). */
struct clean_group {
    uint32_t first, end;
    struct segment_name name;
    uint64_t bytes;
    int64_t max_timestamp, max_timestamp_offset;
};

enum clean_next { CLEAN_MORE, CLEAN_REPLACED, CLEAN_DONE };

/* One compaction pass. After clean_init(), the caller fills in the fields up to `transactions`. */
struct cleaning {
    struct env *env;
    char dir[ENV_PATH_BYTES];
    struct clean_source *sources; /* consecutive segments; this struct owns the array */
    uint32_t count;
    struct epochs epochs;   /* a copy, which this struct owns */
    int64_t dirty_from;     /* below this offset each key appears only once */
    int64_t limit;          /* the record just before this offset is always kept */
    struct expiry_time now; /* when the pass began */
    int64_t delete_retention_ms;
    size_t map_bytes_max;
    uint64_t group_bytes_max;
    uint64_t direct_bytes; /* files of at least this size use direct I/O */
    size_t
        piece_bytes; /* size of a step, read or write, in whole blocks; may change between steps */
    uint64_t secret[2];
    /* Sorted int64_t last offsets of the batches that producer state refers to. They are kept even if emptied. */
    struct buf remembered;
    struct clean_spilled spilled;

    struct clean_transactions transactions;
    bool trims; /* set by clean_trim() */

    uint64_t step_bytes; /* bytes that the last step read and wrote */
    struct clean_group group;
    int64_t
        clean_to; /* below this offset each key will appear only once; valid from the first CLEAN_REPLACED */

    /* Private to clean.c. */
    struct key_map map;
    bool mapped;
    uint32_t at; /* index of the source being read */
    struct segment_scan scan;
    bool scanning;
    bool keeps_old; /* keep tombstones: a batch was too large to inspect, or a replica lags */
    int out_file;
    uint64_t unsynced;
    bool writing, out_direct;
    struct buf out; /* output that is not written yet */
    struct buf plain, records, rebased;
    struct compression *compression;
    struct {
        int64_t base, next; /* equal if there is no hole */
        int32_t epoch;
    } hole; /* a range of offsets that lost all records, and whose empty batch is not written yet */
};

void clean_init(struct cleaning *c);
/* Call before the first step to drop the records below `offset` and keep all others, instead of compacting by key. */
void clean_trim(struct cleaning *c, int64_t offset);
/* Blocks. Closes the files, and removes an unfinished output file. */
void clean_deinit(struct cleaning *c);
/* Does the next few milliseconds of the pass, and sets *next. Blocks. After an error, only clean_deinit() may be called. */
enum err clean_step(struct cleaning *c, enum clean_next *next);

/* broker/queues/lane_files.h: the files of the lane index, `<first offset, 20 digits>.lanes` in the log's directory.
 *
 * A file is a sequence of blocks (broker/queues/lane_block.h). Nothing is synced: crash damage is detected by a checksum or by a gap
 * in the offsets, and is rebuilt from the log. The files may be deleted at any time. All functions block.
 */
#pragma once

#include "base/env.h"
#include "broker/queues/lane_ids.h"

struct lane_place {
    int64_t file; /* the offset in the file's name */
    uint32_t position, bytes;
};

struct lane_block {
    struct lane_summary summary;
    struct lane_place place;    /* zeroes: not written yet */
    struct lane_detail *detail; /* NULL: only on disk */
};

/* The index of the records from `log_start` to `log_end`, as loaded from the files. */
struct lane_files {
    int64_t log_start, log_end;
    struct lane_id_rules rules;
    struct buf blocks; /* struct lane_block, without gaps from `log_start` on */
    struct lane_ids ids;
};

/* Fills `blocks` and `ids`, and removes everything after the first block that is damaged, missing or past the log's end. */
enum err lane_files_load(struct env *env, const char *dir, struct lane_files *files);
/* ERR_NOT_FOUND: the directory does not exist yet. ERR_NOSPACE, ERR_IO. */
enum err lane_files_write(struct env *env, const char *dir, struct lane_place place,
                          struct bytes block);
/* ERR_CORRUPT: the block is damaged or its file is missing. ERR_NOMEM, ERR_LIMIT, ERR_IO. */
enum err lane_files_read(struct env *env, const char *dir, struct lane_place place,
                         struct lane_block *out);
/* Removes the files whose name is below `offset`. */
enum err lane_files_remove(struct env *env, const char *dir, int64_t offset);

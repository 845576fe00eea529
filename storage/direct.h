/* storage/direct.h: writes to segment files that bypass the page cache.
 * Internal to storage. The calls block, so only helper threads make them.
 */
#pragma once

#include "base/env.h"

enum { DIRECT_BLOCK_BYTES = 4096 };

/* One write, with the arguments of env_write(). A partial block at either end goes through the page cache. To avoid that, the caller
 * supplies the whole first block, and sets `pads` for the last block. A block that is written whole must not have unsynced bytes in the
 * page cache. */
struct direct_write {
    const char *path;
    int file; /* `path`, open for ordinary writes. Its next fsync makes the bytes durable or reports the failure. */
    const struct env_slice *slices;
    int count;
    uint64_t position;
    uint64_t
        aligned_slices; /* a bit for each slice whose blocks are page-aligned in memory, and may be written without a copy */
    bool pads;          /* zeroes may fill the last block, and so make the file longer */
    struct err_kept *outcome; /* receives the first error */

    /* Private to direct.c. */
    int direct;
    uint64_t end, next, blocks_end;
};

/* Executes up to ENV_WRITES_MAX writes, each to a different file. Each write opens one more descriptor during the call. `stage` is a
 * scratch buffer of whole blocks, from mem_table() or mem_pages(). If there is no such buffer or no free descriptor, the write goes
 * through the page cache. */
void direct_write_all(struct env *env, struct env_slice stage, struct direct_write *writes,
                      int count);

/* Like direct_write_all(), for one write without padding. Allocates its own scratch buffer. */
enum err direct_write(struct env *env, const char *path, int file, struct env_slice bytes,
                      uint64_t position);

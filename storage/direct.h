/* storage/direct.h: writes to segment files that bypass the page cache.
 * Storage's own. The calls block, so they are for helpers only.
 */
#pragma once

#include "base/env.h"

enum { DIRECT_BLOCK_BYTES = 4096 };

/* One write, as for env_write(). A partial block at either end goes through the page cache. The caller avoids that at the start
 * by supplying the whole block, and at the end with `pads`. No block that is written whole may have unsynced bytes in the cache. */
struct direct_write {
    const char *path;
    int file; /* open for writing at `path`, not direct. Its next sync makes the bytes durable, or reports that they are not */
    const struct env_slice *slices;
    int count;
    uint64_t position;
    bool pads;                /* zeroes may fill the last block, and so make the file longer */
    struct err_kept *outcome; /* receives the first error */

    /* Private to direct.c. */
    int direct;
    uint64_t end, next, blocks_end;
};

/* Makes up to ENV_WRITES_MAX writes to different files, with one more descriptor for each during the call. `stage` is scratch
 * memory of whole blocks, from mem_table() or mem_pages(). Without it or without a descriptor, the page cache takes the write. */
void direct_write_all(struct env *env, struct env_slice stage, struct direct_write *writes,
                      int count);

/* The same for one write without padding. It allocates its own scratch memory. */
enum err direct_write(struct env *env, const char *path, int file, struct env_slice bytes,
                      uint64_t position);

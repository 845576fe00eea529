/* storage/direct.c: writes that bypass the page cache.
 *
 * WHY      The page cache needs pages that the kernel must find, write and free again. For a busy log that takes more CPU time
 *          than everything else together.
 * STAGE    The bytes are copied into one buffer first, because chunks are neither aligned nor contiguous. The buffer is a huge
 *          page if possible: the disk then gets each write as one piece, which was measured at twice the rate of 4 KiB pages.
 *          Whatever fits into the buffer is submitted together.
 * IN PLACE A long run of blocks that is already aligned is not copied. The blocks around it then need requests of their own. That pays
 *          only for padded writes: their space is preallocated, so the file system runs the requests at the same time.
 * BLOCKS   open(2) advises against cached and direct writes to the same bytes. So a partial block goes through the cache, as the
 *          rest of that block will:
 *              ..[ end of the last write | begin ] [ block ] [ block ] [ end | ..
 *                       page cache                    direct             page cache
 * PROOF    A direct write reports its own failure. Later failures are reported to the ordinary descriptor, which was open before
 *          the write.
 */
#include "storage/direct.h"

#include "base/mem.h"

enum { OWN_STAGE_BYTES_MAX = 1 << 20, IN_PLACE_BYTES_MIN = 256 << 10 };

static uint64_t block_floor(uint64_t position)
{
    return position / DIRECT_BLOCK_BYTES * DIRECT_BLOCK_BYTES;
}

static uint64_t block_ceiling(uint64_t position)
{
    return block_floor(position + DIRECT_BLOCK_BYTES - 1);
}

/* The part of slice `i`, which starts at `at` in the file, that lies between two positions. */
static struct env_slice overlap(const struct env_slice *s, uint64_t at, uint64_t from, uint64_t to)
{
    uint64_t begin = MAX(at, from), end = MIN(at + s->len, to);

    return begin < end ? (struct env_slice){(uint8_t *)s->at + (begin - at), (size_t)(end - begin)}
                       : (struct env_slice){0};
}

static void write_cached(struct env *env, const struct direct_write *w, uint64_t from, uint64_t to)
{
    uint64_t at = w->position;

    for (int i = 0; i < w->count && w->outcome->err == OK; at += w->slices[i++].len) {
        struct env_slice part = overlap(&w->slices[i], at, from, to);

        if (part.len > 0) {
            err_keep(w->outcome, env_write(env, w->file, &part, 1, MAX(at, from)));
        }
    }
}

/* Fills `to` with the next blocks of the write, and with zeroes past its end. */
static void copy_next(const struct direct_write *w, struct env_slice to)
{
    uint64_t at = w->position;
    size_t done = 0;

    for (int i = 0; i < w->count; at += w->slices[i++].len) {
        struct env_slice part = overlap(&w->slices[i], at, w->next, w->next + to.len);

        if (part.len > 0) {
            mem_copy_away((uint8_t *)to.at + done, part.at, part.len);
            done += part.len;
        }
    }
    ASSERT(done == to.len || (w->pads && to.len - done < DIRECT_BLOCK_BYTES));
    memset((uint8_t *)to.at + done, 0, to.len - done);
}

/* Leaves the range from `next` to `blocks_end` for direct writes, and writes what precedes it. */
static void begin(struct env *env, struct direct_write *w, bool has_stage)
{
    w->direct = -1;
    w->end = w->position;
    for (int i = 0; i < w->count; i++) {
        w->end += w->slices[i].len;
    }
    w->next = block_ceiling(w->position);
    w->blocks_end = w->pads ? block_ceiling(w->end) : block_floor(w->end);
    enum err e = has_stage && w->next < w->blocks_end
                     ? env_open(env, w->path, ENV_OPEN_WRITE | ENV_OPEN_DIRECT, &w->direct)
                     : ERR_LIMIT;
    if (e != OK) {
        err_keep(w->outcome, e == ERR_IO ? e : OK);
        w->direct = -1;
        w->next = w->blocks_end = w->end;
    }
    write_cached(env, w, w->position, w->next);
}

/* Returns the next blocks of the write, at most stage.len bytes: in place, or copied into `stage`. */
static struct env_slice next_part(const struct direct_write *w, struct env_slice stage)
{
    uint64_t at = w->position, end = MIN(w->blocks_end, w->next + stage.len);
    uint64_t aligned = w->pads ? w->aligned_slices : 0;

    for (int i = 0; aligned != 0; at += w->slices[i++].len, aligned >>= 1) {
        const uint64_t from = block_ceiling(at), to = block_floor(at + w->slices[i].len);

        if ((aligned & 1) == 0 || to <= w->next || to < from + IN_PLACE_BYTES_MIN) {
            continue;
        }
        if (from <= w->next) {
            return overlap(&w->slices[i], at, w->next, MIN(to, end));
        }
        end = MIN(end, from);
    }
    stage.len = (size_t)(end - w->next);
    copy_next(w, stage);
    return stage;
}

/* Submits as many of the remaining blocks as fit into the staging buffer. Returns false if no blocks were left. */
static bool write_some(struct env *env, struct env_slice stage, struct direct_write *writes,
                       int count)
{
    struct env_write parts[ENV_WRITES_MAX];
    size_t used = 0;
    int n = 0;

    for (int i = 0; i < count; i++) {
        struct direct_write *w = &writes[i];

        while (w->next < w->blocks_end && w->outcome->err == OK && used < stage.len &&
               n < ENV_WRITES_MAX) {
            const struct env_slice part =
                next_part(w, (struct env_slice){(uint8_t *)stage.at + used, stage.len - used});

            ASSERT(w->direct >= 0 && w->next >= w->position);
            ASSERT(w->next % DIRECT_BLOCK_BYTES == 0 && part.len % DIRECT_BLOCK_BYTES == 0);
            ASSERT((uintptr_t)part.at % DIRECT_BLOCK_BYTES == 0);
            parts[n++] = (struct env_write){w->direct, part, w->next, w->outcome};
            w->next += part.len;
            used += part.len;
        }
    }
    if (n > 0) {
        env_write_all(env, parts, n);
    }
    return n > 0;
}

void direct_write_all(struct env *env, struct env_slice stage, struct direct_write *writes,
                      int count)
{
    ASSERT(count <= ENV_WRITES_MAX && stage.len % DIRECT_BLOCK_BYTES == 0);
    for (int i = 0; i < count; i++) {
        begin(env, &writes[i], stage.at != NULL);
    }
    while (write_some(env, stage, writes, count)) {
    }
    for (int i = 0; i < count; i++) {
        struct direct_write *w = &writes[i];

        ASSERT(w->next == w->blocks_end || w->outcome->err != OK);
        write_cached(env, w, w->blocks_end, w->end);
        if (w->direct >= 0) {
            err_keep(w->outcome, env_close(env, w->direct));
        }
    }
}

enum err direct_write(struct env *env, const char *path, int file, struct env_slice bytes,
                      uint64_t position)
{
    struct err_kept outcome = {0};
    struct direct_write w = {.path = path,
                             .file = file,
                             .slices = &bytes,
                             .count = 1,
                             .position = position,
                             .outcome = &outcome};
    size_t len = (size_t)MIN(block_ceiling(bytes.len + 1), (uint64_t)OWN_STAGE_BYTES_MAX);
    struct env_slice stage = {mem_pages(len), len};

    direct_write_all(env, stage, &w, 1);
    mem_free(stage.at);
    if (outcome.err != OK) {
        err_cause_restore(outcome.err, outcome.why);
    }
    return outcome.err;
}

/* storage/direct.c: large pieces go to the disk past the page cache.
 *
 * WHY      The page cache costs a copy of every byte, and pages that the kernel must find, write and give up again: for a
 *          large stream more processor time than all else together.
 * BLOCKS   open(2) advises against cached and direct writes to the same bytes. So whole blocks go past the cache, once,
 *          and the parts of a block at both ends go through it, as the rest of such a block will:
 *              ..[ end of the last write | begin ] [ block ] [ block ] [ end | ..
 *                       page cache                    direct             page cache
 * JOINTS   Two slices share a block as a rule. That one is put together in memory of its own, and so are blocks that lie
 *          otherwise in memory than the kernel may want it.
 * PROOF    A direct write says itself that it failed. What a later sync finds, and what the cache did not write back, hears
 *          the ordinary descriptor, open since before the write.
 * FAILURE  No memory or no descriptor: everything goes through the cache.
 */
#include "storage/direct.h"

#include "base/mem.h"

enum { BLOCK_BYTES = 4096, SLICES_MAX = 160 };

/* A range of whole blocks, as slices that env may write directly. */
struct blocks {
    uint64_t begin, end; /* in the file */
    struct env_slice slices[SLICES_MAX];
    int count;
    uint8_t *joints; /* blocks put together */
    size_t joined;   /* bytes of them that are full */
};

static bool lies_right(const struct env_slice *s, uint64_t position)
{
    return ((uintptr_t)s->at - position) % BLOCK_BYTES == 0;
}

static size_t joints_bytes(const struct env_slice *slices, int count, uint64_t position)
{
    size_t bytes = BLOCK_BYTES;

    for (int i = 0; i < count; i++) {
        bytes += lies_right(&slices[i], position) ? BLOCK_BYTES : slices[i].len;
        position += slices[i].len;
    }
    return bytes;
}

static void add(struct blocks *b, uint8_t *at, size_t len)
{
    struct env_slice *last = b->count == 0 ? NULL : &b->slices[b->count - 1];

    if (last != NULL && (uint8_t *)last->at + last->len == at) {
        last->len += len;
    } else {
        ASSERT(b->count < SLICES_MAX);
        b->slices[b->count++] = (struct env_slice){at, len};
    }
}

static void join(struct blocks *b, const uint8_t *at, size_t len)
{
    size_t before = b->joined / BLOCK_BYTES;

    memcpy(b->joints + b->joined, at, len);
    b->joined += len;
    size_t full = b->joined / BLOCK_BYTES - before;
    if (full > 0) {
        add(b, b->joints + before * BLOCK_BYTES, full * BLOCK_BYTES);
    }
}

/* Takes what of the slice at `position` lies in the range. */
static void take(struct blocks *b, const struct env_slice *s, uint64_t position)
{
    uint64_t from = MAX(position, b->begin), to = MIN(position + s->len, b->end);

    if (from >= to) {
        return;
    }
    uint8_t *at = (uint8_t *)s->at + (from - position);
    size_t len = (size_t)(to - from);
    size_t head = MIN((size_t)((BLOCK_BYTES - from % BLOCK_BYTES) % BLOCK_BYTES), len);
    size_t whole = lies_right(s, position) ? (len - head) / BLOCK_BYTES * BLOCK_BYTES : 0;
    if (head > 0) {
        join(b, at, head);
    }
    if (whole > 0) {
        add(b, at + head, whole);
    }
    if (len > head + whole) {
        join(b, at + head + whole, len - head - whole);
    }
}

/* What is to be written. */
struct pieces {
    const struct env_slice *slices;
    int count;
    uint64_t position, end; /* in the file */
};

/* Through the page cache, what lies between two positions of the file. */
static enum err write_cached(struct env *env, int file, const struct pieces *p, uint64_t from,
                             uint64_t to)
{
    uint64_t at = p->position;

    for (int i = 0; i < p->count; i++) {
        const struct env_slice *s = &p->slices[i];
        uint64_t begin = MAX(at, from), end = MIN(at + s->len, to);

        if (begin < end) {
            struct env_slice part = {(uint8_t *)s->at + (begin - at), (size_t)(end - begin)};
            TRY(env_write(env, file, &part, 1, begin));
        }
        at += s->len;
    }
    return OK;
}

static enum err write_blocks(struct env *env, int direct, struct blocks *b, const struct pieces *p)
{
    uint64_t at = p->position;

    for (int i = 0; i < p->count; i++) {
        take(b, &p->slices[i], at);
        at += p->slices[i].len;
    }
    return env_write(env, direct, b->slices, b->count, b->begin);
}

static enum err write_both_ways(struct env *env, int file, int direct, struct blocks *b,
                                const struct pieces *p)
{
    TRY(write_cached(env, file, p, p->position, b->begin));
    TRY(write_blocks(env, direct, b, p));
    return write_cached(env, file, p, b->end, p->end);
}

enum err direct_write(struct env *env, const char *path, int file, const struct env_slice *slices,
                      int count, uint64_t position)
{
    struct pieces p = {slices, count, position, position};
    int direct;

    ASSERT(count > 0 && 2 * count < SLICES_MAX);
    for (int i = 0; i < count; i++) {
        p.end += slices[i].len;
    }
    struct blocks b = {.begin = (position + BLOCK_BYTES - 1) / BLOCK_BYTES * BLOCK_BYTES,
                       .end = p.end / BLOCK_BYTES * BLOCK_BYTES};
    if (b.begin >= b.end || (b.joints = mem_pages(joints_bytes(slices, count, position))) == NULL) {
        return env_write(env, file, slices, count, position);
    }
    enum err e = env_open(env, path, ENV_OPEN_WRITE | ENV_OPEN_DIRECT, &direct);
    if (e != OK) {
        mem_free(b.joints);
        return e == ERR_IO ? e : env_write(env, file, slices, count, position);
    }
    e = write_both_ways(env, file, direct, &b, &p);
    enum err closed = env_close(env, direct);
    mem_free(b.joints);
    return e != OK ? e : closed;
}

/* storage/chunk.c: memory for log bytes, counted and bounded per core.
 *
 * WHY      Copies are what a broker pays for. One copy out of the request buffer frees that buffer at once and
 *          gives journal, segment writer and readers the same stable bytes.
 * STATES   dirty: pinned, in its log's list. clean: in its log's list and in the pool's, may go. uncached:
 *          only readers hold it; it dies with the last of them.
 * GROWTH   Until a consumer misses the cache, clean chunks take only a part of the budget. Readers at the tail need no more, and
 *          reused memory is much cheaper than new pages.
 * BUFFERS  Read-ahead buffers are chunks of one size, in huge pages if the budget allows: the disk fills those at twice the rate, for
 *          a quarter of the CPU time. They have their own list, so that appends do not evict them before they are read.
 * HUGE     A huge chunk is one huge page. Its content has the same offset within a page as within a block of its segment file,
 *          so the disk can take whole blocks straight from it (direct.c).
 * LIMITS   The pool drops clean chunks until a new one fits. It never refuses: what may be dirty is judged by
 *          plog_has_room(), what may be read at once by the number of loads in flight.
 */
#include "storage/chunk.h"

#include "base/mem.h"
#include "storage/direct.h"

enum {
    UNMISSED_PART = 8,
    BUFFERS_PART = 2, /* of the budget, for all buffers */
    BUFFERS_MIN = 4,  /* that fit into that part */
    BUFFERS_MAX = 64,
    BUFFER_BYTES_MIN = 256 << 10,
};

static struct list *lru_of(const struct chunk *c)
{
    return c->is_buffer ? &c->pool->buffers : &c->pool->clean;
}

enum err chunk_pool_new(uint32_t core, size_t bytes_max, struct chunk_pool **out)
{
    struct chunk_pool *p = mem_zalloc(1, sizeof(*p));

    if (p == NULL) {
        return fail(ERR_NOMEM, "out of memory for a pool of chunks");
    }
    p->core = core;
    p->bytes_max = bytes_max;
    list_init(&p->clean);
    list_init(&p->buffers);
    *out = p;
    return OK;
}

static void drop_oldest(struct list *lru)
{
    chunk_uncache(CONTAINER_OF(list_first(lru), struct chunk, lru));
}

/* Drops cached chunks, buffers last, until `more` bytes fit into the budget. */
static void make_room(struct chunk_pool *p, size_t more)
{
    while (p->bytes + more > p->bytes_max && p->clean.len + p->buffers.len > 0) {
        drop_oldest(list_empty(&p->clean) ? &p->buffers : &p->clean);
    }
}

void chunk_pool_limit(struct chunk_pool *p, size_t bytes_max)
{
    p->bytes_max = bytes_max;
    make_room(p, 0);
}

void chunk_pool_free(struct chunk_pool *p)
{
    if (p == NULL) {
        return;
    }
    chunk_pool_limit(p, 0);
    ASSERT(p->dirty_bytes == 0);
    p->closed = true;
    if (p->bytes == 0) {
        mem_free(p);
    }
}

static struct chunk *init(struct chunk *c, struct chunk_pool *p, uint8_t *memory, size_t bytes)
{
    *c = (struct chunk){.references = 1, .core = p->core, .bytes = bytes, .pool = p};
    c->at = c->memory = memory;
    return c;
}

struct chunk *chunk_reuse(struct chunk *c)
{
    bool is_buffer = c->is_buffer, is_huge = c->is_huge;

    ASSERT(c->references == 1 && !c->dirty);
    chunk_ref(c);
    chunk_uncache(c);
    init(c, c->pool, c->memory, c->bytes)->is_buffer = is_buffer;
    c->is_huge = is_huge;
    return c;
}

/* Drops clean chunks until a new one fits. Stops at a chunk of the wanted kind, and returns it for reuse. Otherwise returns NULL. */
static struct chunk *evict_for(struct chunk_pool *p, size_t bytes, bool is_huge)
{
    size_t unmissed = p->dirty_bytes + p->buffer_bytes + p->bytes_max / UNMISSED_PART;
    size_t limit = p->has_missed ? p->bytes_max : MIN(p->bytes_max, unmissed);

    ASSERT(bytes > 0);
    while (p->bytes + bytes > limit && !list_empty(&p->clean)) {
        struct chunk *oldest = CONTAINER_OF(list_first(&p->clean), struct chunk, lru);

        if (oldest->bytes == bytes && oldest->is_huge == is_huge && oldest->references == 1) {
            return chunk_reuse(oldest); /* spares the allocator and the page tables */
        }
        chunk_uncache(oldest);
    }
    make_room(p, bytes);
    return NULL;
}

struct chunk *chunk_new(struct chunk_pool *p, size_t bytes)
{
    struct chunk *c = evict_for(p, bytes, false);

    if (c != NULL) {
        return c;
    }
    c = bytes <= SIZE_MAX - sizeof(*c) ? mem_alloc(sizeof(*c) + bytes) : NULL;
    if (c == NULL) {
        return NULL;
    }
    p->bytes += bytes;
    return init(c, p, (uint8_t *)(c + 1), bytes);
}

struct chunk *chunk_huge_new(struct chunk_pool *p, uint64_t position)
{
    static_assert(CHUNK_BYTES_HUGE + DIRECT_BLOCK_BYTES == MEM_HUGE_PAGE_BYTES,
                  "room for any offset");
    struct chunk *c = evict_for(p, CHUNK_BYTES_HUGE, true);

    if (c == NULL) {
        c = mem_alloc(sizeof(*c));
        uint8_t *memory = c == NULL ? NULL : mem_huge_page();

        if (memory == NULL) {
            mem_free(c);
            return NULL;
        }
        p->bytes += CHUNK_BYTES_HUGE;
        init(c, p, memory, CHUNK_BYTES_HUGE)->is_huge = true;
    }
    c->at = c->memory + position % DIRECT_BLOCK_BYTES;
    return c;
}

size_t chunk_buffer_bytes(const struct chunk_pool *p)
{
    size_t bytes = MEM_HUGE_PAGE_BYTES;

    while (bytes > p->bytes_max / BUFFERS_PART / BUFFERS_MIN) {
        bytes /= 2;
    }
    return bytes < BUFFER_BYTES_MIN ? 0 : bytes;
}

bool chunk_buffer_fits(const struct chunk_pool *p)
{
    size_t bytes = chunk_buffer_bytes(p);

    return bytes > 0 &&
           p->buffer_bytes + bytes <= MIN(p->bytes_max / BUFFERS_PART, BUFFERS_MAX * bytes);
}

struct chunk *chunk_buffer_new(struct chunk_pool *p)
{
    size_t bytes = chunk_buffer_bytes(p);
    struct chunk *c = chunk_buffer_fits(p) ? mem_alloc(sizeof(*c)) : NULL;

    if (c == NULL) {
        return NULL;
    }
    make_room(p, bytes);
    uint8_t *memory = bytes == MEM_HUGE_PAGE_BYTES ? mem_huge_page() : mem_pages(bytes);
    if (memory == NULL) {
        mem_free(c);
        return NULL;
    }
    p->bytes += bytes;
    p->buffer_bytes += bytes;
    init(c, p, memory, bytes)->is_buffer = true;
    return c;
}

void chunk_ref(struct chunk *c)
{
    ASSERT(c->references > 0 && c->references < UINT32_MAX);
    c->references++;
}

void chunk_unref(struct chunk *c)
{
    ASSERT(c->references > 0);
    if (--c->references > 0) {
        return;
    }
    struct chunk_pool *p = c->pool;
    ASSERT(c->log == NULL && !c->dirty && p->bytes >= c->bytes);
    p->bytes -= c->bytes;
    p->buffer_bytes -= c->is_buffer ? c->bytes : 0;
    if (c->is_buffer || c->is_huge) {
        mem_free(c->memory);
    }
    mem_free(c);
    if (p->closed && p->bytes == 0) {
        mem_free(p);
    }
}

void chunk_cache(struct chunk *c, struct list *log)
{
    struct list_link *before = list_last(log);

    ASSERT(c->log == NULL);
    while (before != NULL && CONTAINER_OF(before, struct chunk, in_log)->log_at >= c->log_at) {
        before = before->prev == &log->head ? NULL : before->prev;
    }
    if (before == NULL) {
        list_add_first(log, &c->in_log);
    } else {
        list_insert_before_(log, before->next, &c->in_log);
    }
    c->log = log;
    list_add_last(lru_of(c), &c->lru);
}

void chunk_uncache(struct chunk *c)
{
    ASSERT(c->log != NULL);
    chunk_set_clean(c);
    list_remove(lru_of(c), &c->lru);
    list_remove(c->log, &c->in_log);
    c->log = NULL;
    chunk_unref(c);
}

void chunk_set_dirty(struct chunk *c)
{
    ASSERT(c->log != NULL && !c->is_buffer);
    if (c->dirty) {
        return;
    }
    list_remove(lru_of(c), &c->lru);
    c->dirty = true;
    c->pool->dirty_bytes += c->bytes;
}

void chunk_set_clean(struct chunk *c)
{
    ASSERT(c->log != NULL);
    if (!c->dirty) {
        return;
    }
    c->dirty = false;
    c->pool->dirty_bytes -= c->bytes;
    list_add_last(lru_of(c), &c->lru);
}

void chunk_touch(struct chunk *c)
{
    if (list_linked(&c->lru)) {
        list_remove(lru_of(c), &c->lru);
        list_add_last(lru_of(c), &c->lru);
    }
}

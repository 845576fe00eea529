/* storage/load_source.c: decides whether a load goes through the page cache or reads the disk directly.
 *
 * DIRECT    Large or sequential reads of records that the page cache lacks bypass it (load_fill.c), and are read ahead
 *           (read_ahead.c). The page cache is asked first, because even a read that fails there starts the kernel's read-ahead.
 * SLOW DISK Where the disk limits the rate, the page cache is worth its CPU time, because it spares later readers the disk. So
 *           direct reads are timed. On a slow disk direct I/O is used only for a log's sole reader while producers write, because the
 *           kernel's read-ahead would delay their writes.
 * REPEATS   Direct reads leave nothing in the page cache, so every further consumer group would read the disk again. A segment
 *           counts its direct reads. Once they clearly exceed the range that they cover, it is treated like one on a slow disk.
 */
#include "storage/load_source.h"

#include "storage/storage_internal.h"

enum {
    DIRECT_BYTES_MIN = 64 << 10,
    /* A disk counts as slow for SLOW_US after SLOW_BYTES in a row came at less than SLOW_BYTES_PER_US. */
    SLOW_BYTES = 32 << 20,
    SLOW_BYTES_PER_US = 200,
    SLOW_US = 30 * 1000 * 1000,
    /* A segment counts as read repeatedly once REPEAT_BYTES, or 1/REPEAT_PART of the segment, were read again. A retried fetch stays
     * below that threshold. */
    REPEAT_BYTES = 8 << 20,
    REPEAT_PART = 4,
    REPEAT_US = 300 * 1000 * 1000,
};

bool load_is_disk_slow(const struct store *s)
{
    return s->now_us < s->loads.slow_until_us;
}

/* Decides from the duration of a direct load whether the disk is slow. One fast load outweighs many slow ones, because a busy CPU or
 * newly allocated memory can also make a load slow. */
static void rate_disk(struct store *s, const struct load *d, uint32_t depth)
{
    struct store_loads *loads = &s->loads;
    uint64_t bytes = d->position - d->from.position + d->have;

    loads->slow_bytes =
        bytes * depth < d->direct_us * SLOW_BYTES_PER_US ? loads->slow_bytes + bytes : 0;
    if (loads->slow_bytes >= SLOW_BYTES) {
        loads->slow_until_us = s->now_us + SLOW_US;
        loads->slow_bytes = 0;
    }
}

static void count_read(const struct store *s, const struct load *d)
{
    struct direct_reads *reads = &d->segment->direct_reads;

    if (s->now_us >= reads->until_us) {
        *reads = (struct direct_reads){.begin = d->position};
    }
    reads->begin = MIN(reads->begin, d->position);
    reads->end = MAX(reads->end, d->position + d->used);
    reads->bytes += d->used;
    reads->until_us = s->now_us + REPEAT_US;
}

void load_note_direct(struct store *s, const struct load *d, uint32_t depth)
{
    rate_disk(s, d, depth);
    count_read(s, d);
}

static bool is_read_repeatedly(const struct segment *g)
{
    const struct direct_reads *reads = &g->direct_reads;
    uint64_t excess = MIN((uint64_t)REPEAT_BYTES, (uint64_t)g->summary.bytes / REPEAT_PART);

    return g->log->store->now_us < reads->until_us &&
           reads->bytes > reads->end - reads->begin + excess;
}

bool load_is_cached(const struct segment *g, uint64_t at, uint64_t len)
{
    return g->file >= 0 && env_is_cached(g->log->store->env, g->file, at - g->at, (size_t)len);
}

bool load_prefers_direct(const struct segment *g, int64_t offset)
{
    const struct plog *l = g->log;
    bool is_single = offset == l->loads.end_offset && l->loads.keep_count == 0;
    bool is_worth_caching = load_is_disk_slow(l->store) || is_read_repeatedly(g);

    return l->role == PLOG_RECORDS && l->failure == OK &&
           (!is_worth_caching || (is_single && background_is_busy(l->store)));
}

/* Small and scattered reads use the page cache, which keeps their bytes for later reads. */
enum load_source load_source_of(const struct load *d)
{
    bool is_bulk = d->run_bytes > 0 || d->work->read->bytes_max >= LOAD_PIECE_BYTES;

    if (!is_bulk || d->is_jump || !load_prefers_direct(d->segment, d->target) ||
        d->limit - d->position < DIRECT_BYTES_MIN ||
        load_is_cached(d->segment, d->segment->at + d->position, d->bytes_max)) {
        return LOAD_BUFFERED;
    }
    return d->file >= 0 ? LOAD_DIRECT : LOAD_UNDECIDED;
}

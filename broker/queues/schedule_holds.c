/* broker/queues/schedule_holds.c: sorted runs that are merged as they grow.
 *
 * RUNS     Each run has at least twice as many pages as the next newer run. So there are few runs, and an entry is rewritten only a
 *          few times.
 * PRUNING  A run omits entries that cannot affect a lookup. These are entries that are already due, and entries that are due no later
 *          than an earlier entry of their key. So the remaining entries of a key ascend in due time as well as in offset, and a lookup
 *          needs only the last entry before its own offset.
 * FILTERS  A small Bloom filter for each page saves most reads for keys that the page does not have.
 */
#include "broker/queues/schedule_holds.h"

#include "base/hash_map.h"
#include "base/mem.h"
#include "base/sort.h"

#include <stdlib.h>

enum { FENCES_BYTES_MAX = 1 << 30, FILTER_BYTES = 44, FILTER_BITS = 8 * FILTER_BYTES };

struct fence {
    uint64_t key_hash; /* the key hash of the page's first entry */
    int64_t offset;
    uint32_t slot;
    uint8_t filter[FILTER_BYTES];
};

static size_t fence_count(const struct schedule_run *run)
{
    return run->fences.len / sizeof(struct fence);
}

static const struct fence *fence_at(const struct schedule_run *run, size_t i)
{
    return (const struct fence *)(const void *)run->fences.at + i;
}

static bool is_before(uint64_t key_hash, int64_t offset, const struct schedule_entry *e)
{
    return key_hash != e->key_hash ? key_hash < e->key_hash : offset < e->offset;
}

/* Returns the position of one of the key's two bits in a Bloom filter. `which` is 0 or 1. */
static uint32_t filter_bit(uint64_t key_hash, int which)
{
    return (uint32_t)(map_hash_u64(key_hash, 0) >> (32 * which)) % FILTER_BITS;
}

void schedule_holds_deinit(struct schedule_holds *h)
{
    for (int i = 0; i < h->run_count; i++) {
        buf_deinit(&h->runs[i].fences);
    }
    h->run_count = 0;
}

size_t schedule_holds_memory(const struct schedule_holds *h)
{
    size_t bytes = 0;

    for (int i = 0; i < h->run_count; i++) {
        bytes += h->runs[i].fences.len;
    }
    return bytes;
}

/* ---- writing a run ---- */

struct writer {
    struct schedule_file *file;
    int64_t now_ms;
    struct schedule_run run;
    struct schedule_entry last;
    struct schedule_page page;
};

static enum err write_page(struct writer *w)
{
    if (w->page.count == 0) {
        return OK;
    }
    struct fence fence = {.key_hash = w->page.entries[0].key_hash,
                          .offset = w->page.entries[0].offset};

    for (size_t i = 0; i < 2 * w->page.count; i++) {
        uint32_t bit = filter_bit(w->page.entries[i / 2].key_hash, (int)(i % 2));

        fence.filter[bit / 8] |= (uint8_t)(1U << (bit % 8));
    }
    TRY(schedule_file_add(w->file, &w->page, &fence.slot));
    w->page.count = 0;
    return buf_add(&w->run.fences, (struct bytes){(const uint8_t *)&fence, sizeof(fence)});
}

/* Entries must arrive sorted by key and offset. */
static enum err write_entry(struct writer *w, const struct schedule_entry *e)
{
    ASSERT(is_before(w->last.key_hash, w->last.offset, e));
    if (e->due_ms <= w->now_ms ||
        (e->key_hash == w->last.key_hash && e->due_ms <= w->last.due_ms)) {
        return OK;
    }
    w->last = w->page.entries[w->page.count++] = *e;
    w->run.first_offset = w->run.count++ == 0 ? e->offset : MIN(w->run.first_offset, e->offset);
    w->run.due_max = MAX(w->run.due_max, e->due_ms);
    return w->page.count == SCHEDULE_PAGE_ENTRIES ? write_page(w) : OK;
}

/* ---- merging ---- */

/* One input of a merge: a run, whose pages are freed as they are read, or a sorted array. */
struct source {
    const struct schedule_run *run; /* NULL if the source is an array */
    size_t next_fence;
    const struct schedule_entry *at, *end;
    struct schedule_page page;
};

static enum err refill(struct schedule_file *f, struct source *s)
{
    if (s->at == s->end && s->run != NULL && s->next_fence < fence_count(s->run)) {
        uint32_t slot = fence_at(s->run, s->next_fence++)->slot;

        TRY(schedule_file_read(f, slot, &s->page));
        schedule_file_free(f, slot);
        s->at = s->page.entries;
        s->end = s->at + s->page.count;
    }
    return OK;
}

static enum err merge_sources(struct writer *w, struct source *sources, int count)
{
    for (;;) {
        struct source *first = NULL;

        for (struct source *s = sources; s < sources + count; s++) {
            TRY(refill(w->file, s));
            if (s->at != s->end &&
                (first == NULL || is_before(s->at->key_hash, s->at->offset, first->at))) {
                first = s;
            }
        }
        if (first == NULL) {
            return write_page(w);
        }
        TRY(write_entry(w, first->at++));
    }
}

static int64_t pages_for(int64_t count)
{
    return (count + SCHEDULE_PAGE_ENTRIES - 1) / SCHEDULE_PAGE_ENTRIES;
}

/* Merges the sorted entries, and the newest runs that are not much larger, into one run. */
static enum err merge(struct schedule_holds *h, struct schedule_file *f,
                      const struct schedule_entry *sorted, size_t count, int64_t now_ms)
{
    int kept = h->run_count;
    int64_t sum = (int64_t)count;

    while (kept > 0 && pages_for(h->runs[kept - 1].count) < 2 * pages_for(sum)) {
        sum += h->runs[--kept].count;
    }
    int source_count = 1 + h->run_count - kept;
    struct source *sources = mem_zalloc((size_t)source_count, sizeof(*sources));
    struct writer w = {.file = f, .now_ms = now_ms};

    if (sources == NULL) {
        return fail(ERR_NOMEM, "out of memory for the schedule of a share group");
    }
    sources[0].at = sorted;
    sources[0].end = sorted + count;
    for (int i = 1; i < source_count; i++) {
        sources[i].run = &h->runs[kept + i - 1];
    }
    buf_init(&w.run.fences, FENCES_BYTES_MAX);
    enum err e = buf_reserve(&w.run.fences, (size_t)pages_for(sum) * sizeof(struct fence));

    e = e == OK ? merge_sources(&w, sources, source_count) : e;
    mem_free(sources);
    while (h->run_count > kept) {
        buf_deinit(&h->runs[--h->run_count].fences);
    }
    ASSERT(kept < SCHEDULE_RUNS_MAX);
    h->runs[h->run_count++] = w.run;
    return e;
}

static void drop_due_runs(struct schedule_holds *h, struct schedule_file *f, int64_t now_ms)
{
    int kept = 0;

    for (struct schedule_run *run = h->runs; run < h->runs + h->run_count; run++) {
        if (run->due_max > now_ms) {
            h->runs[kept++] = *run;
            continue;
        }
        for (size_t i = 0; i < fence_count(run); i++) {
            schedule_file_free(f, fence_at(run, i)->slot);
        }
        buf_deinit(&run->fences);
    }
    h->run_count = kept;
}

static int compare(const void *left, const void *right)
{
    const struct schedule_entry *a = left, *b = right;

    return is_before(a->key_hash, a->offset, b) ? -1 : is_before(b->key_hash, b->offset, a);
}

enum err schedule_holds_add(struct schedule_holds *h, struct schedule_file *f,
                            const struct schedule_entry *entries, size_t count, int64_t now_ms)
{
    struct schedule_entry *sorted = mem_alloc(MAX(count, (size_t)1) * sizeof(*sorted));
    size_t holding = 0;

    if (sorted == NULL) {
        return fail(ERR_NOMEM, "out of memory for the schedule of a share group");
    }
    for (size_t i = 0; i < count; i++) {
        if (entries[i].key_hash != 0 && entries[i].due_ms > now_ms) {
            sorted[holding++] = entries[i];
        }
    }
    qsort(sorted, holding, sizeof(*sorted), compare);
    drop_due_runs(h, f, now_ms);

    enum err e = holding == 0 ? OK : merge(h, f, sorted, holding, now_ms);

    mem_free(sorted);
    return e;
}

/* ---- finding ---- */

/* Returns the fence of the page that holds the run's last entry before `e`. Returns NULL if that entry cannot have the key of `e`. */
static const struct fence *fence_for(const struct schedule_run *run, const struct schedule_entry *e)
{
    size_t low = LOWER_BOUND(i, fence_count(run),
                             is_before(fence_at(run, i)->key_hash, fence_at(run, i)->offset, e));

    for (int which = 0; low > 0 && which < 2; which++) {
        uint32_t bit = filter_bit(e->key_hash, which);

        low = (fence_at(run, low - 1)->filter[bit / 8] >> (bit % 8) & 1) != 0 ? low : 0;
    }
    return low == 0 ? NULL : fence_at(run, low - 1);
}

enum err schedule_holds_find(const struct schedule_holds *h, struct schedule_file *f,
                             const struct schedule_entry *entry, int64_t now_ms, int64_t *out_ms)
{
    *out_ms = now_ms;
    for (const struct schedule_run *run = h->runs; run < h->runs + h->run_count; run++) {
        /* Runs cover ascending ranges of offsets, so a newer run has no record that precedes an entry of an older run. */
        const struct fence *fence = run->due_max > *out_ms && run->first_offset < entry->offset
                                        ? fence_for(run, entry)
                                        : NULL;
        struct schedule_page page;

        if (fence == NULL) {
            continue;
        }
        TRY(schedule_file_read(f, fence->slot, &page));
        for (const struct schedule_entry *e = page.entries;
             e < page.entries + page.count && is_before(e->key_hash, e->offset, entry); e++) {
            *out_ms = e->key_hash == entry->key_hash ? MAX(*out_ms, e->due_ms) : *out_ms;
        }
    }
    return OK;
}

/* broker/queues/bands/bands_skipped.c: the delayed records that a band has skipped, and the order in which they are yielded.
 *
 * BOUNDS   For each index block with skipped records, the band keeps a lower bound of their due times and offsets. The band reads a
 *          block only when that bound is due, so records that are due next week cost 40 bytes per block and no I/O.
 * PASSES   While the due records lie in only a few blocks, they are yielded by due time. If they lie in more blocks, that order would
 *          read an index block and a log batch for every record. The band then makes a pass: it yields all records that are due at
 *          that moment in offset order, which reads each block and batch once. The further a group falls behind, the less a record
 *          costs.
 * PREVIEWS A group that keeps up finds only one due record in a block. So reading a block also caches its next few records in a
 *          preview of about 250 bytes. The block is not read again until the last record of the preview is due.
 */
#include "broker/queues/bands/bands_internal.h"

#include "base/mem.h"
#include "base/sort.h"

enum {
    DUE_BLOCKS_MAX = 4
}; /* a pass starts if more blocks than this are due; half the index's cache size */

const struct band_block *bands_block_of(const struct band_table *t, const struct skipped *s)
{
    size_t i = band_table_find(t, s->block);

    return i < band_table_count(t) && band_table_at(t, i)->summary.first == s->block
               ? band_table_at(t, i)
               : NULL;
}

static void preview_drop(struct skipped *s)
{
    mem_counted_free(s->preview);
    s->preview = NULL;
}

void skipped_clear(struct band_state *l)
{
    for (size_t i = 0; i < skipped_count(l); i++) {
        preview_drop(skipped_at(l, i));
    }
    buf_reset(&l->skipped);
}

enum err skipped_add(struct band_state *l, struct skipped more)
{
    struct skipped *last = skipped_count(l) == 0 ? NULL : skipped_at(l, skipped_count(l) - 1);

    if (last != NULL && last->block == more.block) {
        last->next = band_key_less(more.next, last->next) ? more.next : last->next;
        last->count += more.count;
        preview_drop(last);
    } else {
        TRY(buf_add(&l->skipped, (struct bytes){(const uint8_t *)&more, sizeof(more)}));
    }
    l->next_due_ms = MIN(l->next_due_ms, more.next.due_ms);
    return OK;
}

static void skipped_remove(struct band_state *l, size_t i)
{
    preview_drop(skipped_at(l, i));
    l->skipped.len -= sizeof(struct skipped);
    memmove(skipped_at(l, i), skipped_at(l, i + 1), l->skipped.len - i * sizeof(struct skipped));
}

/* The index of the first entry whose block does not begin before `block`. */
static size_t skipped_find(const struct band_state *l, int64_t block)
{
    return LOWER_BOUND(i, skipped_count(l), skipped_at(l, i)->block < block);
}

enum err skipped_build(struct bands_reader *r, const struct band_table *t, int band)
{
    const struct band_position *at = &r->position.bands[band];
    const int64_t floor = bands_floor(r);
    struct band_state *l = &r->bands[band];

    skipped_clear(l);
    l->next_due_ms = INT64_MAX;
    for (size_t i = band_table_find(t, floor); i < band_table_count(t); i++) {
        const struct band_summary *s = &band_table_at(t, i)->summary;

        if (MAX(s->first, floor) >= at->offset) {
            break;
        }
        if (band_timed(r, band, s) > 0 &&
            !band_key_less((struct band_key){s->due_max, s->end - 1}, band_point(at))) {
            bool whole = s->first >= floor && s->end <= at->offset && s->due_min > at->due_ms &&
                         (s->first >= at->pass_offset || s->due_min >= at->pass_ms);
            const struct skipped all = {
                s->first, {whole ? s->due_min : 0, 0}, s->timed[band], NULL};

            TRY(skipped_add(l, all));
            r->has_uncounted = r->has_uncounted || !whole;
        }
    }
    return OK;
}

/* ---- records that became due ---- */

static bool is_skipped(const struct band_peek *k, const struct band_detail *d, int64_t floor,
                       uint32_t place)
{
    int64_t offset = band_ordered(d, place);

    return offset >= floor && offset < k->at->offset &&
           band_is_pending(k->at, band_key_at(d, offset));
}

/* Builds the preview from d->order[first] up to d->order[end]. If memory is short, the block is read again when needed. */
static void preview_make(const struct band_peek *k, const struct band_detail *d, struct skipped *s,
                         uint32_t first, uint32_t end)
{
    const int64_t floor = bands_floor(k->reader);
    struct memory_account *memory = &k->reader->partition->core->memory[MEMORY_QUEUES];
    struct preview *p = s->preview;

    if (p == NULL && memory_excess(memory, PREVIEW_MEMORY_PERCENT) == 0) {
        p = mem_counted_alloc(&memory->bytes, sizeof(*p));
    }
    s->preview = p;
    if (p == NULL) {
        return;
    }
    p->count = 0;
    for (uint32_t i = first; i < end && p->count < PREVIEW_KEYS_MAX; i++) {
        if (is_skipped(k, d, floor, i)) {
            p->due_ms[p->count] = band_key_at(d, band_ordered(d, i)).due_ms;
            p->at[p->count++] = d->order[i];
        }
    }
    p->has_more = s->count > p->count;
}

static struct band_key preview_key(const struct skipped *s, int i)
{
    return (struct band_key){s->preview->due_ms[i], s->block + s->preview->at[i]};
}

/* Returns true if the preview can be used instead of reading the block. That requires that the block's detail is only on disk, and
 * that the preview has all skipped records of the block that are due before `end_ms`. */
static bool preview_suffices(const struct band_peek *k, const struct band_block *b,
                             const struct skipped *s, int64_t end_ms)
{
    const struct preview *p = s->preview;

    if (b == NULL || b->detail != NULL || p == NULL || s->block < bands_floor(k->reader)) {
        return false;
    }
    return !p->has_more || (p->due_ms[p->count - 1] >= end_ms &&
                            band_is_pending(k->at, preview_key(s, p->count - 1)));
}

/* Sets s->next to the block's exact next record, using the preview. preview_suffices() must be true. */
static void inspect_preview(const struct band_peek *k, struct skipped *s)
{
    for (int i = 0; i < s->preview->count; i++) {
        if (band_is_pending(k->at, preview_key(s, i))) {
            s->next = preview_key(s, i);
            return;
        }
    }
    s->count = 0;
}

/* Sets the exact count and next record of `s`. Returns that record's index in d->order. */
static uint32_t inspect_block(const struct band_peek *k, const struct band_detail *d,
                              struct skipped *s)
{
    const int64_t floor = bands_floor(k->reader);
    uint32_t first = band_detail_search(d, k->band, band_point(k->at));
    uint32_t end = band_detail_search(d, k->band + 1, (struct band_key){0, 0});

    while (first < end && !is_skipped(k, d, floor, first)) {
        first++;
    }
    s->count = (int32_t)(end - first);
    if (d->first < floor || d->first + d->count > k->at->offset || d->first < k->at->pass_offset) {
        for (uint32_t i = first; i < end; i++) {
            s->count -= !is_skipped(k, d, floor, i);
        }
    }
    if (s->count > 0) {
        s->next = band_key_at(d, band_ordered(d, first));
        preview_make(k, d, s, first, end);
    }
    return first;
}

/* Returns the entry with the lowest bound, and sets *rival to the second lowest bound. The list must not be empty. */
static size_t find_earliest(const struct band_state *l, struct band_key *rival)
{
    size_t best = 0;

    *rival = (struct band_key){INT64_MAX, INT64_MAX};
    for (size_t i = 1; i < skipped_count(l); i++) {
        struct band_key key = skipped_at(l, i)->next;

        if (!band_key_less(key, *rival)) {
            continue;
        }
        if (band_key_less(key, skipped_at(l, best)->next)) {
            *rival = skipped_at(l, best)->next;
            best = i;
        } else {
            *rival = key;
        }
    }
    return best;
}

/* Builds a run from d->order[place] on, while the records are consecutive both in offset and in due order. */
static void due_run(const struct band_peek *k, const struct band_detail *d, uint32_t place,
                    struct band_key rival)
{
    struct bands_run *run = k->out;

    *run = (struct bands_run){
        .offset = band_ordered(d, place), .priority = k->band, .became_due = true};
    k->reader->run_block = d->first;
    for (; place < d->timed_count && run->count < BANDS_DUE_RUN_MAX; place++) {
        struct band_key key = band_key_at(d, band_ordered(d, place));

        if (key.offset != run->offset + run->count || key.offset >= k->at->offset ||
            band_at(d, key.offset) != k->band || key.due_ms > k->now_ms ||
            band_key_less(rival, key)) {
            break;
        }
        k->reader->run_due_ms[run->count++] = key.due_ms;
    }
}

/* Builds a run of only the block's next record. */
static void due_record(const struct band_peek *k, const struct skipped *s)
{
    *k->out = (struct bands_run){
        .offset = s->next.offset, .count = 1, .priority = k->band, .became_due = true};
    k->reader->run_block = s->block;
    k->reader->run_due_ms[0] = s->next.due_ms;
}

static bool needs_pass(const struct band_peek *k)
{
    int due_blocks = 0;

    if (k->reader->partition->core->feature_level < FEATURE_LEVEL_2 || k->at->due_ms > k->now_ms) {
        return false;
    }
    for (size_t i = 0; i < skipped_count(k->state) && due_blocks <= DUE_BLOCKS_MAX; i++) {
        int64_t due_ms = skipped_at(k->state, i)->next.due_ms;

        due_blocks += due_ms != 0 && due_ms <= k->now_ms;
    }
    return due_blocks > DUE_BLOCKS_MAX;
}

/* Finds the skipped records with the earliest due time. Returns ERR_NOT_FOUND if none is due, and also if it has started a pass. */
static enum err peek_earliest(const struct band_peek *k)
{
    struct band_state *l = k->state;

    while (l->next_due_ms <= k->now_ms) {
        if (skipped_count(l) == 0) {
            l->next_due_ms = INT64_MAX;
            break;
        }
        struct band_key rival;
        size_t i = find_earliest(l, &rival);
        struct skipped *s = skipped_at(l, i);

        l->next_due_ms = s->next.due_ms;
        if (s->next.due_ms > k->now_ms) {
            break;
        }
        if (needs_pass(k)) {
            k->at->pass_ms = k->now_ms + 1;
            k->at->pass_offset = 0;
            break;
        }
        const struct band_block *b = bands_block_of(k->table, s);
        if (preview_suffices(k, b, s, k->now_ms + 1)) {
            inspect_preview(k, s);
            if (s->count == 0) {
                skipped_remove(l, i);
            } else if (s->next.due_ms <= k->now_ms && !band_key_less(rival, s->next)) {
                due_record(k, s);
                return OK;
            }
            continue;
        }
        const struct band_detail *d = b == NULL ? NULL : band_index_detail(k->reader->index, b);
        if (b != NULL && d == NULL) {
            return ERR_AGAIN;
        }
        uint32_t place = d == NULL ? 0 : inspect_block(k, d, s);
        if (d == NULL || s->count == 0) {
            skipped_remove(l, i);
        } else if (s->next.due_ms <= k->now_ms && !band_key_less(rival, s->next)) {
            due_run(k, d, place, rival);
            return OK;
        }
    }
    return ERR_NOT_FOUND;
}

/* ---- passes ---- */

static bool is_in_pass(const struct band_peek *k, const struct band_detail *d, int64_t offset)
{
    struct band_key key = band_key_at(d, offset);

    return key.due_ms < k->at->pass_ms && band_at(d, offset) == k->band &&
           band_is_pending(k->at, key);
}

/* Moves the pass to `first`, and fills in the run. Returns false if the run is empty. */
static bool pass_yield(const struct band_peek *k, int64_t block, int64_t first, int64_t count)
{
    k->at->pass_offset = MAX(k->at->pass_offset, first);
    if (count > 0) {
        *k->out = (struct bands_run){.offset = first,
                                     .count = count,
                                     .priority = k->band,
                                     .became_due = true,
                                     .ascends = true};
        k->reader->run_block = block;
    }
    return count > 0;
}

/* Finds the pass's next run in this block. Returns false if there is none; the pass has then moved past the block. */
static bool pass_run(const struct band_peek *k, const struct band_detail *d)
{
    int64_t first = MAX(MAX(k->at->pass_offset, d->first), bands_floor(k->reader));
    int64_t end = MIN(d->first + d->count, k->at->offset), count = 0;

    while (first < end && !is_in_pass(k, d, first)) {
        first++;
    }
    while (first + count < end && count < BANDS_RUN_MAX && is_in_pass(k, d, first + count)) {
        count++;
    }
    return pass_yield(k, d->first, MIN(first, end), count);
}

/* Like pass_run(), for a single record from the preview. Requires preview_suffices(). */
static bool pass_record(const struct band_peek *k, const struct band_block *b,
                        const struct skipped *s)
{
    int64_t end = MIN(b->summary.end, k->at->offset), first = end;

    for (int i = 0; i < s->preview->count && s->preview->due_ms[i] < k->at->pass_ms; i++) {
        struct band_key key = preview_key(s, i);

        first = band_is_pending(k->at, key) ? MIN(first, key.offset) : first;
    }
    return pass_yield(k, s->block, first, first < end ? 1 : 0);
}

/* Continues the pass in one block. If it returns ERR_NOT_FOUND, the pass has moved past the block, and the values in `s` are exact. */
static enum err pass_block(const struct band_peek *k, struct skipped *s)
{
    const struct band_block *b = bands_block_of(k->table, s);

    if (b == NULL) {
        s->count = 0;
        return ERR_NOT_FOUND;
    }
    if (preview_suffices(k, b, s, k->at->pass_ms)) {
        if (pass_record(k, b, s)) {
            return OK;
        }
        inspect_preview(k, s);
        return ERR_NOT_FOUND;
    }
    const struct band_detail *d = band_index_detail(k->reader->index, b);
    if (d == NULL) {
        return ERR_AGAIN;
    }
    if (pass_run(k, d)) {
        return OK;
    }
    (void)inspect_block(k, d, s);
    return ERR_NOT_FOUND;
}

/* Finds the next run of the current pass. Returns ERR_NOT_FOUND if the pass has ended. */
static enum err peek_pass(const struct band_peek *k)
{
    struct band_state *l = k->state;
    /* A block whose last record was just taken still has to be counted. */
    size_t block = band_table_find(k->table, k->at->pass_offset - 1);
    size_t i = block == band_table_count(k->table)
                   ? skipped_count(l)
                   : skipped_find(l, band_table_at(k->table, block)->summary.first);

    while (i < skipped_count(l)) {
        struct skipped *s = skipped_at(l, i);

        if (s->next.due_ms >= k->at->pass_ms) {
            i++;
            continue;
        }
        enum err e = pass_block(k, s);
        if (e != ERR_NOT_FOUND) {
            return e;
        }
        if (s->count == 0) {
            skipped_remove(l, i);
        } else {
            i++;
        }
    }
    *k->at = (struct band_position){.offset = k->at->offset, .due_ms = k->at->pass_ms};
    return ERR_NOT_FOUND;
}

/* ---- called by the reader ---- */

enum err skipped_peek(const struct band_peek *k)
{
    /* A finished pass leaves no record that is due before pass_ms, so this loop starts at most one new pass. */
    for (;;) {
        int64_t early_ms = k->at->pass_ms - 1 - k->now_ms;

        if (k->at->pass_ms != 0 && early_ms > 0 && early_ms <= BANDS_SKEW_MS_MAX) {
            k->out->next_due_ms = MIN(k->out->next_due_ms, k->at->pass_ms - 1);
            return ERR_NOT_FOUND;
        }
        enum err e = k->at->pass_ms != 0 ? peek_pass(k) : ERR_NOT_FOUND;

        e = e == ERR_NOT_FOUND ? peek_earliest(k) : e;
        if (e != ERR_NOT_FOUND || k->at->pass_ms == 0) {
            return e;
        }
    }
}

void skipped_take(struct bands_reader *r, const struct bands_run *run, int64_t count)
{
    struct band_position *at = &r->position.bands[run->priority];
    const struct band_state *l = &r->bands[run->priority];
    size_t i = skipped_find(l, r->run_block);

    ASSERT(run->offset + count <= at->offset && run->ascends == (at->pass_ms != 0));
    if (run->ascends) {
        ASSERT(at->pass_offset == run->offset);
        at->pass_offset += count;
    } else {
        ASSERT(!band_key_less((struct band_key){r->run_due_ms[0], run->offset}, band_point(at)));
        at->due_ms = r->run_due_ms[count - 1];
        at->due_offset = run->offset + count;
    }
    if (i < skipped_count(l) && skipped_at(l, i)->block == r->run_block) {
        skipped_at(l, i)->count -= (int32_t)count;
    }
}

void bands_count_skipped(struct bands_reader *r)
{
    struct band_peek k = {.reader = r, .table = bands_table(r)};

    for (; k.table != NULL && r->has_uncounted && k.band < BANDS_MAX; k.band++) {
        k.at = &r->position.bands[k.band];
        k.state = &r->bands[k.band];
        for (size_t i = skipped_count(k.state); i > 0; i--) {
            struct skipped *s = skipped_at(k.state, i - 1);

            if (s->next.due_ms != 0) {
                continue;
            }
            const struct band_block *b = bands_block_of(k.table, s);
            const struct band_detail *d = b == NULL ? NULL : band_index_detail(r->index, b);
            if (b != NULL && d == NULL) {
                return;
            }
            if (d != NULL) {
                (void)inspect_block(&k, d, s);
            }
            if (d == NULL || s->count == 0) {
                skipped_remove(k.state, i - 1);
            }
        }
    }
    r->has_uncounted = r->has_uncounted && k.table == NULL;
}

/* broker/queues/bands/bands.c: moves a reader's position over the band index. bands.h explains the offset cursor and the time cursor.
 *
 * INVARIANT  The position alone determines which records were yielded: see band_is_pending(). The rest of the reader is derived
 *            from it, and is rebuilt when the index is reloaded.
 * CLOCK SKEW The time cursor moves only to due times that the clock has reached. If a previous leader's clock was ahead, this node's
 *            clock may be earlier than the cursor. A new record that is due before the cursor cannot be skipped, even if it is not
 *            due yet by this clock. The band then waits for that record, but at most BANDS_SKEW_MS_MAX.
 */
#include "broker/queues/bands/bands_internal.h"

#include "base/mem.h"
#include "storage/store.h"

enum { SKIPPED_BYTES_MAX = 1 << 30 };

int64_t bands_now_ms(const struct partition *p)
{
    return store_now(p->core->store).earliest_ms;
}

int band_records(const struct bands_reader *r, int band, const struct band_summary *s)
{
    int sum = 0;

    if (r->position.order == BANDS_PRIORITY) {
        return s->records[band];
    }
    for (int i = 0; i < BAND_COUNT; i++) {
        sum += s->records[i];
    }
    return sum;
}

int band_timed(const struct bands_reader *r, int band, const struct band_summary *s)
{
    return r->position.order == BANDS_PRIORITY ? s->timed[band] : 0;
}

/* Returns true if the index has every block that a band has passed. Without those blocks, their skipped records would be lost. */
static bool covers_position(const struct bands_reader *r, const struct band_table *t)
{
    for (int i = 0; i < BANDS_MAX; i++) {
        if (r->position.bands[i].offset > MAX(t->end, bands_floor(r))) {
            return r->position.order != BANDS_PRIORITY;
        }
    }
    return true;
}

const struct band_table *bands_table(struct bands_reader *r)
{
    if (!list_linked(&r->listener.link)) { /* the partition is being closed */
        return NULL;
    }
    uint64_t generation;
    const struct band_table *t = band_index_table(r->index, &generation);

    if (t == NULL || generation == r->generation) {
        return t;
    }
    if (!covers_position(r, t)) {
        return NULL;
    }
    for (int i = 0; i < BANDS_MAX; i++) {
        if (skipped_build(r, t, i) != OK) {
            band_index_wake_later(r->index);
            return NULL;
        }
    }
    r->generation = generation;
    return t;
}

/* ---- records that the offset cursor has not reached ---- */

enum decision { YIELD, SKIP, WAIT };

static enum decision decide(const struct band_peek *k, struct band_key key)
{
    if (k->reader->position.order != BANDS_PRIORITY || key.due_ms <= k->now_ms) {
        return YIELD;
    }
    if (!band_key_less(key, band_point(k->at))) {
        return SKIP;
    }
    return key.due_ms - k->now_ms <= BANDS_SKEW_MS_MAX ? WAIT : YIELD;
}

/* Builds the next run of new records. No skipped record is due, so the time cursor may move past the run's due times. */
static void fresh_run(const struct band_peek *k, const struct band_detail *d, int64_t end)
{
    int64_t offset = k->at->offset;

    for (; offset < end && band_holds(k->reader, k->band, band_at(d, offset)); offset++) {
        struct band_key key = band_key_at(d, offset);

        if (decide(k, key) != YIELD || offset - k->at->offset == BANDS_RUN_MAX) {
            break;
        }
        if (k->reader->position.order == BANDS_PRIORITY && key.due_ms != 0 &&
            !band_key_less(key, band_point(k->at))) {
            k->at->due_ms = key.due_ms + 1;
            k->at->due_offset = 0;
        }
    }
    *k->out = (struct bands_run){
        .offset = k->at->offset, .count = offset - k->at->offset, .priority = k->band};
}

/* Looks for the next run in a block's detail. If it returns ERR_NOT_FOUND while the band's offset is still below `end`, the band is
 * waiting for the clock (see CLOCK SKEW). */
static enum err peek_detail(const struct band_peek *k, const struct band_detail *d, int64_t end)
{
    for (; k->at->offset < end; k->at->offset++) {
        if (!band_holds(k->reader, k->band, band_at(d, k->at->offset))) {
            continue;
        }
        struct band_key key = band_key_at(d, k->at->offset);
        enum decision decision = decide(k, key);

        if (decision == YIELD) {
            fresh_run(k, d, end);
            return OK;
        }
        if (decision == WAIT) {
            k->out->next_due_ms = MIN(k->out->next_due_ms, key.due_ms);
            break;
        }
        TRY(skipped_add(k->state, (struct skipped){d->first, key, 1, NULL}));
    }
    return ERR_NOT_FOUND;
}

/* Uses only the block's summary where possible, to avoid reading its detail from disk. */
static enum err peek_block(const struct band_peek *k, const struct band_block *b, int64_t end)
{
    const struct band_summary *s = &b->summary;
    int records = band_records(k->reader, k->band, s), timed = band_timed(k->reader, k->band, s);

    if (records == 0) {
        k->at->offset = end;
        return ERR_NOT_FOUND;
    }
    if (records == s->end - s->first && timed == 0) {
        *k->out = (struct bands_run){
            .offset = k->at->offset, .count = end - k->at->offset, .priority = k->band};
        return OK;
    }
    if (timed == records && k->at->offset == s->first && end == s->end &&
        s->due_min > MAX(k->now_ms, k->at->due_ms)) {
        TRY(skipped_add(k->state, (struct skipped){s->first, {s->due_min, 0}, timed, NULL}));
        k->at->offset = end;
        return ERR_NOT_FOUND;
    }
    const struct band_detail *d = band_index_detail(k->reader->index, b);
    return d == NULL ? ERR_AGAIN : peek_detail(k, d, end);
}

static enum err peek_fresh(const struct band_peek *k)
{
    if (k->at->offset >= k->end) {
        return ERR_NOT_FOUND;
    }
    for (size_t i = band_table_find(k->table, k->at->offset); i < band_table_count(k->table); i++) {
        const struct band_block *b = band_table_at(k->table, i);
        int64_t end = MIN(b->summary.end, k->end);

        if (b->summary.first >= k->end) {
            break;
        }
        k->at->offset = MAX(k->at->offset, b->summary.first);
        enum err e = peek_block(k, b, end);
        if (e != ERR_NOT_FOUND || k->at->offset < end) {
            return e;
        }
    }
    k->at->offset = k->end;
    return ERR_NOT_FOUND;
}

/* ---- public functions ---- */

/* Returns true once the index has caught up with the log. The reader waits for that, because a record that is not indexed yet may have
 * a higher priority. New appends do not extend the wait. */
static bool has_caught_up(struct bands_reader *r, const struct band_table *t, int64_t end)
{
    int64_t goal = MIN(end, band_index_goal(r->index));

    if (r->position.order != BANDS_PRIORITY || r->caught_up_us == r->partition->core->now_us) {
        return true;
    }
    r->awaited_end = r->awaited_end == 0 ? goal : MIN(r->awaited_end, goal);
    if (t->end < r->awaited_end) {
        return false;
    }
    r->awaited_end = 0;
    r->caught_up_us = r->partition->core->now_us;
    return true;
}

static enum err peek_indexed(struct bands_reader *r, int64_t end, struct bands_run *out)
{
    const struct band_table *t = bands_table(r);

    if (t != NULL && r->is_merging) {
        enum err e = bands_merge_peek(r, t, end, out);

        if (r->is_merging) {
            return e;
        }
        t = bands_table(r);
    }
    if (t == NULL || !has_caught_up(r, t, end)) {
        return ERR_AGAIN;
    }
    struct band_peek k = {.reader = r,
                          .table = t,
                          .now_ms = bands_now_ms(r->partition),
                          .end = MIN(end, t->end),
                          .out = out};

    for (k.band = r->position.order == BANDS_PRIORITY ? BANDS_MAX - 1 - r->ignored_bands : 0;
         k.band >= 0; k.band--) {
        k.at = &r->position.bands[k.band];
        k.state = &r->bands[k.band];
        k.at->offset = MAX(k.at->offset, bands_floor(r));
        enum err e = skipped_peek(&k);

        if (e == ERR_NOT_FOUND && k.at->pass_ms != 0) {
            continue;
        }
        e = e == ERR_NOT_FOUND ? peek_fresh(&k) : e;
        if (e != ERR_NOT_FOUND) {
            return e;
        }
        out->next_due_ms = MIN(out->next_due_ms, k.state->next_due_ms);
    }
    return ERR_NOT_FOUND;
}

enum err bands_peek_position(struct bands_reader *r, int64_t end, struct bands_run *out)
{
    *out = (struct bands_run){.next_due_ms = INT64_MAX};
    if (r->position.order == BANDS_PLAIN) {
        struct band_position *at = &r->position.bands[0];

        at->offset = MAX(at->offset, bands_floor(r));
        out->offset = at->offset;
        out->count = MAX(end - at->offset, 0);
        return out->count > 0 ? OK : ERR_NOT_FOUND;
    }
    enum err e = peek_indexed(r, end, out);
    if (e == OK || e == ERR_NOT_FOUND || e == ERR_AGAIN) {
        ASSERT(e != OK || out->count > 0);
        return e;
    }
    band_index_wake_later(r->index);
    return ERR_AGAIN;
}

enum err bands_peek_oldest(struct bands_reader *r, int64_t end, struct bands_run *out)
{
    int64_t lowest = INT64_MAX;
    int ignored = 0;
    enum err e;

    if (bands_ascend(r)) {
        return bands_peek(r, end, out);
    }
    while ((e = bands_peek(r, end, out)) == OK) {
        ignored = out->offset < lowest ? r->ignored_bands : ignored;
        lowest = MIN(lowest, out->offset);
        r->ignored_bands = BANDS_MAX - out->priority;
    }
    r->ignored_bands = ignored;
    e = e == ERR_NOT_FOUND ? bands_peek(r, end, out) : e;
    r->ignored_bands = 0;
    return e;
}

void bands_take(struct bands_reader *r, const struct bands_run *run, int64_t count)
{
    struct band_position *at = &r->position.bands[run->priority];

    ASSERT(count >= 0 && count <= run->count && run->offset >= r->position.floor);
    if (r->is_merging) {
        bands_merge_take(r, run->offset + count);
    } else if (!run->became_due) {
        ASSERT(at->offset == run->offset && at->pass_ms == 0);
        at->offset += count;
    } else if (count > 0) {
        skipped_take(r, run, count);
    }
}

const struct bands_position *bands_position(const struct bands_reader *r)
{
    return &r->position;
}

int64_t bands_lowest_pending(const struct bands_reader *r)
{
    int64_t lowest = INT64_MAX;
    uint64_t generation;

    if (r->position.order != BANDS_PRIORITY) {
        return MAX(r->position.bands[0].offset, r->position.floor);
    }
    if (r->is_merging || !list_linked(&r->listener.link) ||
        band_index_table(r->index, &generation) == NULL || generation != r->generation) {
        return r->position.floor;
    }
    for (int i = 0; i < BANDS_MAX; i++) {
        lowest = MIN(lowest, r->position.bands[i].offset);
        if (skipped_count(&r->bands[i]) > 0) {
            lowest = MIN(lowest, skipped_at(&r->bands[i], 0)->block);
        }
    }
    return MAX(lowest, r->position.floor);
}

static void woken(struct band_listener *l)
{
    struct bands_reader *r = CONTAINER_OF(l, struct bands_reader, listener);

    bands_count_skipped(r);
    if (r->wake != NULL) {
        r->wake(r->context);
    }
}

enum err bands_adopt(struct bands_reader *r, const struct bands_position *position)
{
    if (position->order != BANDS_PLAIN && r->index == NULL) {
        TRY(band_index_join(r->partition, &r->listener, &r->index));
    }
    if (position->order == BANDS_PLAIN && r->index != NULL) {
        band_index_leave(r->index, &r->listener);
        r->index = NULL;
    }
    r->position = *position;
    r->is_merging = false;
    r->generation = 0;
    return OK;
}

enum err bands_open(struct partition *p, const struct bands_position *position,
                    void (*wake)(void *context), void *context, struct bands_reader **out)
{
    struct bands_reader *r = mem_counted_alloc(&p->core->memory[MEMORY_QUEUES].bytes, sizeof(*r));

    if (r == NULL) {
        return fail(ERR_NOMEM, "out of memory for the position of a share group");
    }
    r->partition = p;
    r->wake = wake;
    r->context = context;
    r->listener.wake = woken;
    for (int i = 0; i < BANDS_MAX; i++) {
        buf_init(&r->bands[i].skipped, SKIPPED_BYTES_MAX);
    }
    enum err e = bands_adopt(r, position);
    if (e != OK) {
        mem_counted_free(r);
        return e;
    }
    *out = r;
    return OK;
}

void bands_close(struct bands_reader *r)
{
    if (r == NULL) {
        return;
    }
    band_index_leave(r->index, &r->listener);
    for (int i = 0; i < BANDS_MAX; i++) {
        skipped_clear(&r->bands[i]);
        buf_deinit(&r->bands[i].skipped);
    }
    mem_counted_free(r);
}

/* broker/queues/lanes.c: moves a reader's position over the lane index.
 *
 * INVARIANT  The position alone determines which records were yielded: see lane_is_pending(). The rest of the reader is derived
 *            from it, and is rebuilt when the index is reloaded.
 * CLOCK SKEW The time cursor moves only to due times that the clock has reached. If the clock is earlier than the cursor (a previous
 *            leader's clock was ahead), a new record that is due before the cursor cannot be skipped. The lane then waits for that
 *            record, but at most LANES_SKEW_MS_MAX.
 */
#include "broker/queues/lanes_internal.h"

#include "base/mem.h"
#include "storage/store.h"

enum { SKIPPED_BYTES_MAX = 1 << 30 };

int64_t lanes_now_ms(const struct partition *p)
{
    return store_now(p->core->store).earliest_ms;
}

int lane_records(const struct lanes_reader *r, int lane, const struct lane_summary *s)
{
    int sum = 0;

    if (r->position.order == LANES_PRIORITY) {
        return s->records[lane];
    }
    for (int i = 0; i < LANE_COUNT; i++) {
        sum += s->records[i];
    }
    return sum;
}

int lane_timed(const struct lanes_reader *r, int lane, const struct lane_summary *s)
{
    return r->position.order == LANES_PRIORITY ? s->timed[lane] : 0;
}

/* The index must have every block that a lane has passed, or their skipped records would be lost. */
static bool covers_position(const struct lanes_reader *r, const struct lane_table *t)
{
    for (int i = 0; i < LANES_MAX; i++) {
        if (r->position.lanes[i].offset > MAX(t->end, lanes_floor(r))) {
            return r->position.order != LANES_PRIORITY;
        }
    }
    return true;
}

const struct lane_table *lanes_table(struct lanes_reader *r)
{
    if (!list_linked(&r->listener.link)) { /* the partition is being closed */
        return NULL;
    }
    uint64_t generation;
    const struct lane_table *t = lane_index_table(r->index, &generation);

    if (t == NULL || generation == r->generation) {
        return t;
    }
    if (!covers_position(r, t)) {
        return NULL;
    }
    for (int i = 0; i < LANES_MAX; i++) {
        if (skipped_build(r, t, i) != OK) {
            lane_index_wake_later(r->index);
            return NULL;
        }
    }
    r->generation = generation;
    return t;
}

/* ---- records that the offset cursor has not reached ---- */

enum verdict { YIELD, SKIP, WAIT };

static enum verdict judge(const struct look *k, struct lane_key key)
{
    if (k->reader->position.order != LANES_PRIORITY || key.due_ms <= k->now_ms) {
        return YIELD;
    }
    if (!lane_key_less(key, lane_point(k->at))) {
        return SKIP;
    }
    return key.due_ms - k->now_ms <= LANES_SKEW_MS_MAX ? WAIT : YIELD;
}

/* Builds the next run of new records. No skipped record is due, so the time cursor may move past the run's due times. */
static void fresh_run(const struct look *k, const struct lane_detail *d, int64_t end)
{
    int64_t offset = k->at->offset;

    for (; offset < end && lane_holds(k->reader, k->lane, lane_at(d, offset)); offset++) {
        struct lane_key key = lane_key_at(d, offset);

        if (judge(k, key) != YIELD || offset - k->at->offset == LANES_RUN_MAX) {
            break;
        }
        if (k->reader->position.order == LANES_PRIORITY && key.due_ms != 0 &&
            !lane_key_less(key, lane_point(k->at))) {
            k->at->due_ms = key.due_ms + 1;
            k->at->due_offset = 0;
        }
    }
    *k->out = (struct lanes_run){
        .offset = k->at->offset, .count = offset - k->at->offset, .priority = k->lane};
}

/* If it returns ERR_NOT_FOUND with the lane's offset below `end`, the lane is waiting for the clock. */
static enum err peek_detail(const struct look *k, const struct lane_detail *d, int64_t end)
{
    for (; k->at->offset < end; k->at->offset++) {
        if (!lane_holds(k->reader, k->lane, lane_at(d, k->at->offset))) {
            continue;
        }
        struct lane_key key = lane_key_at(d, k->at->offset);
        enum verdict verdict = judge(k, key);

        if (verdict == YIELD) {
            fresh_run(k, d, end);
            return OK;
        }
        if (verdict == WAIT) {
            k->out->next_due_ms = MIN(k->out->next_due_ms, key.due_ms);
            break;
        }
        TRY(skipped_add(k->state, (struct skipped){d->first, key, 1, NULL}));
    }
    return ERR_NOT_FOUND;
}

/* Uses only the block's summary where possible, to avoid reading its detail from disk. */
static enum err peek_block(const struct look *k, const struct lane_block *b, int64_t end)
{
    const struct lane_summary *s = &b->summary;
    int records = lane_records(k->reader, k->lane, s), timed = lane_timed(k->reader, k->lane, s);

    if (records == 0) {
        k->at->offset = end;
        return ERR_NOT_FOUND;
    }
    if (records == s->end - s->first && timed == 0) {
        *k->out = (struct lanes_run){
            .offset = k->at->offset, .count = end - k->at->offset, .priority = k->lane};
        return OK;
    }
    if (timed == records && k->at->offset == s->first && end == s->end &&
        s->due_min > MAX(k->now_ms, k->at->due_ms)) {
        TRY(skipped_add(k->state, (struct skipped){s->first, {s->due_min, 0}, timed, NULL}));
        k->at->offset = end;
        return ERR_NOT_FOUND;
    }
    const struct lane_detail *d = lane_index_detail(k->reader->index, b);
    return d == NULL ? ERR_AGAIN : peek_detail(k, d, end);
}

static enum err peek_fresh(const struct look *k)
{
    if (k->at->offset >= k->end) {
        return ERR_NOT_FOUND;
    }
    for (size_t i = lane_table_find(k->table, k->at->offset); i < lane_table_count(k->table); i++) {
        const struct lane_block *b = lane_table_at(k->table, i);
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

/* Waits for the index, because a record that is not indexed yet may have a higher priority. New appends do not extend the wait. */
static bool has_caught_up(struct lanes_reader *r, const struct lane_table *t, int64_t end)
{
    int64_t goal = MIN(end, lane_index_goal(r->index));

    if (r->position.order != LANES_PRIORITY || r->caught_up_us == r->partition->core->now_us) {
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

static enum err peek_indexed(struct lanes_reader *r, int64_t end, struct lanes_run *out)
{
    const struct lane_table *t = lanes_table(r);

    if (t != NULL && r->is_merging) {
        enum err e = lanes_merge_peek(r, t, end, out);

        if (r->is_merging) {
            return e;
        }
        t = lanes_table(r);
    }
    if (t == NULL || !has_caught_up(r, t, end)) {
        return ERR_AGAIN;
    }
    struct look k = {.reader = r,
                     .table = t,
                     .now_ms = lanes_now_ms(r->partition),
                     .end = MIN(end, t->end),
                     .out = out};

    for (k.lane = r->position.order == LANES_PRIORITY ? LANES_MAX - 1 : 0; k.lane >= 0; k.lane--) {
        k.at = &r->position.lanes[k.lane];
        k.state = &r->lanes[k.lane];
        k.at->offset = MAX(k.at->offset, lanes_floor(r));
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

enum err lanes_peek(struct lanes_reader *r, int64_t end, struct lanes_run *out)
{
    *out = (struct lanes_run){.next_due_ms = INT64_MAX};
    if (r->position.order == LANES_PLAIN) {
        struct lane_position *at = &r->position.lanes[0];

        at->offset = MAX(at->offset, lanes_floor(r));
        out->offset = at->offset;
        out->count = MAX(end - at->offset, 0);
        return out->count > 0 ? OK : ERR_NOT_FOUND;
    }
    enum err e = peek_indexed(r, end, out);
    if (e == OK || e == ERR_NOT_FOUND || e == ERR_AGAIN) {
        ASSERT(e != OK || out->count > 0);
        return e;
    }
    lane_index_wake_later(r->index);
    return ERR_AGAIN;
}

void lanes_take(struct lanes_reader *r, const struct lanes_run *run, int64_t count)
{
    struct lane_position *at = &r->position.lanes[run->priority];

    ASSERT(count >= 0 && count <= run->count && run->offset >= r->position.floor);
    if (r->is_merging) {
        lanes_merge_take(r, run->offset + count);
    } else if (!run->became_due) {
        ASSERT(at->offset == run->offset && at->pass_ms == 0);
        at->offset += count;
    } else if (count > 0) {
        skipped_take(r, run, count);
    }
}

const struct lanes_position *lanes_position(const struct lanes_reader *r)
{
    return &r->position;
}

static void woken(struct lane_listener *l)
{
    struct lanes_reader *r = CONTAINER_OF(l, struct lanes_reader, listener);

    lanes_count_skipped(r);
    if (r->wake != NULL) {
        r->wake(r->context);
    }
}

enum err lanes_adopt(struct lanes_reader *r, const struct lanes_position *position)
{
    if (position->order != LANES_PLAIN && r->index == NULL) {
        TRY(lane_index_join(r->partition, &r->listener, &r->index));
    }
    if (position->order == LANES_PLAIN && r->index != NULL) {
        lane_index_leave(r->index, &r->listener);
        r->index = NULL;
    }
    r->position = *position;
    r->is_merging = false;
    r->generation = 0;
    return OK;
}

enum err lanes_open(struct partition *p, const struct lanes_position *position,
                    void (*wake)(void *context), void *context, struct lanes_reader **out)
{
    struct lanes_reader *r = mem_zalloc(1, sizeof(*r));

    if (r == NULL) {
        return fail(ERR_NOMEM, "out of memory for the position of a share group");
    }
    r->partition = p;
    r->wake = wake;
    r->context = context;
    r->listener.wake = woken;
    for (int i = 0; i < LANES_MAX; i++) {
        buf_init(&r->lanes[i].skipped, SKIPPED_BYTES_MAX);
    }
    enum err e = lanes_adopt(r, position);
    if (e != OK) {
        mem_free(r);
        return e;
    }
    *out = r;
    return OK;
}

void lanes_close(struct lanes_reader *r)
{
    if (r == NULL) {
        return;
    }
    lane_index_leave(r->index, &r->listener);
    for (int i = 0; i < LANES_MAX; i++) {
        skipped_clear(&r->lanes[i]);
        buf_deinit(&r->lanes[i].skipped);
    }
    mem_free(r);
}

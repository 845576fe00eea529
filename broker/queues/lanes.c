/* broker/queues/lanes.c: moves a reader's position over the lane index.
 *
 * INVARIANT  A record of a lane was yielded if and only if it is below the lane's offset and either has no due time or is
 *            before the lane's point. Everything else in the reader is derived from that, and is built again when the index is.
 * SKIPPED    For each block with skipped records the lane knows a lower bound of their keys. It looks into a block only when that
 *            bound is due, so records that are due next week cost 32 bytes per block and no I/O.
 * POINT      It moves only to due times that the clock has reached. If the clock is behind it (another leader's clock was ahead),
 *            a fresh record before the point cannot be skipped. The lane then waits for it, but at most SKEW_MS_MAX.
 */
#include "broker/queues/lanes_internal.h"

#include "base/mem.h"
#include "storage/store.h"

enum { SKEW_MS_MAX = 60 * 1000, SKIPPED_BYTES_MAX = 1 << 30 };

/* One look at one lane. */
struct look {
    struct lanes_reader *reader;
    const struct lane_table *table;
    int lane;
    struct lane_position *at;
    struct lane_state *state;
    int64_t now_ms, end;
    struct lanes_run *out;
};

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

/* ---- skipped records ---- */

const struct lane_block *lanes_block_of(const struct lane_table *t, const struct skipped *s)
{
    size_t i = lane_table_find(t, s->block);

    return i < lane_table_count(t) && lane_table_at(t, i)->summary.first == s->block
               ? lane_table_at(t, i)
               : NULL;
}

/* ERR_NOMEM. */
static enum err skipped_add(struct lane_state *l, struct skipped more)
{
    struct skipped *last = skipped_count(l) == 0 ? NULL : skipped_at(l, skipped_count(l) - 1);

    if (last != NULL && last->block == more.block) {
        last->next = lane_key_less(more.next, last->next) ? more.next : last->next;
        last->count += more.count;
    } else {
        TRY(buf_add(&l->skipped, (struct bytes){(const uint8_t *)&more, sizeof(more)}));
    }
    l->next_due_ms = MIN(l->next_due_ms, more.next.due_ms);
    return OK;
}

static void skipped_remove(struct lane_state *l, size_t i)
{
    l->skipped.len -= sizeof(struct skipped);
    memmove(skipped_at(l, i), skipped_at(l, i + 1), l->skipped.len - i * sizeof(struct skipped));
}

static enum err build_lane(struct lanes_reader *r, const struct lane_table *t, int lane)
{
    const struct lane_position *at = &r->position.lanes[lane];
    const int64_t floor = lanes_floor(r);
    struct lane_state *l = &r->lanes[lane];

    buf_reset(&l->skipped);
    l->next_due_ms = INT64_MAX;
    for (size_t i = lane_table_find(t, floor); i < lane_table_count(t); i++) {
        const struct lane_summary *s = &lane_table_at(t, i)->summary;

        if (MAX(s->first, floor) >= at->offset) {
            break;
        }
        if (lane_timed(r, lane, s) > 0 &&
            !lane_key_less((struct lane_key){s->due_max, s->end - 1}, lane_point(at))) {
            bool whole = s->first >= floor && s->end <= at->offset && s->due_min > at->due_ms;
            const struct skipped all = {s->first, {whole ? s->due_min : 0, 0}, s->timed[lane]};

            TRY(skipped_add(l, all));
            r->has_uncounted = r->has_uncounted || !whole;
        }
    }
    return OK;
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
        if (build_lane(r, t, i) != OK) {
            lane_index_wake_later(r->index);
            return NULL;
        }
    }
    r->generation = generation;
    return t;
}

/* ---- records that became due ---- */

static bool is_skipped(const struct look *k, int64_t floor, int64_t offset)
{
    return offset >= floor && offset < k->at->offset;
}

/* Makes `s` exact, and returns the place of its first record in the block's order. */
static uint32_t look_into(const struct look *k, const struct lane_detail *d, struct skipped *s)
{
    const int64_t floor = lanes_floor(k->reader);
    uint32_t first = lane_detail_search(d, k->lane, lane_point(k->at));
    uint32_t end = lane_detail_search(d, k->lane + 1, (struct lane_key){0, 0});

    while (first < end && !is_skipped(k, floor, lane_ordered(d, first))) {
        first++;
    }
    s->count = (int32_t)(end - first);
    if (d->first < floor || d->first + d->count > k->at->offset) {
        for (uint32_t i = first; i < end; i++) {
            s->count -= !is_skipped(k, floor, lane_ordered(d, i));
        }
    }
    if (s->count > 0) {
        s->next = lane_key_at(d, lane_ordered(d, first));
    }
    return first;
}

/* The block with the lowest bound; *rival is the lowest bound of the others. There is at least one. */
static size_t find_earliest(const struct lane_state *l, struct lane_key *rival)
{
    size_t best = 0;

    *rival = (struct lane_key){INT64_MAX, INT64_MAX};
    for (size_t i = 1; i < skipped_count(l); i++) {
        struct lane_key key = skipped_at(l, i)->next;

        if (!lane_key_less(key, *rival)) {
            continue;
        }
        if (lane_key_less(key, skipped_at(l, best)->next)) {
            *rival = skipped_at(l, best)->next;
            best = i;
        } else {
            *rival = key;
        }
    }
    return best;
}

/* From `place` on, while the records follow each other both in offset and in time. */
static void due_run(const struct look *k, const struct lane_detail *d, uint32_t place,
                    struct lane_key rival)
{
    struct lanes_run *run = k->out;

    *run = (struct lanes_run){
        .offset = lane_ordered(d, place), .priority = k->lane, .became_due = true};
    k->reader->run_block = d->first;
    for (; place < d->timed_count && run->count < LANES_DUE_RUN_MAX; place++) {
        struct lane_key key = lane_key_at(d, lane_ordered(d, place));

        if (key.offset != run->offset + run->count || key.offset >= k->at->offset ||
            lane_at(d, key.offset) != k->lane || key.due_ms > k->now_ms ||
            lane_key_less(rival, key)) {
            break;
        }
        k->reader->run_due_ms[run->count++] = key.due_ms;
    }
}

static enum err peek_due(const struct look *k)
{
    struct lane_state *l = k->state;

    while (l->next_due_ms <= k->now_ms) {
        if (skipped_count(l) == 0) {
            l->next_due_ms = INT64_MAX;
            break;
        }
        struct lane_key rival;
        size_t i = find_earliest(l, &rival);
        struct skipped *s = skipped_at(l, i);

        l->next_due_ms = s->next.due_ms;
        if (s->next.due_ms > k->now_ms) {
            break;
        }
        const struct lane_block *b = lanes_block_of(k->table, s);
        const struct lane_detail *d = b == NULL ? NULL : lane_index_detail(k->reader->index, b);
        if (b != NULL && d == NULL) {
            return ERR_AGAIN;
        }
        uint32_t place = d == NULL ? 0 : look_into(k, d, s);
        if (d == NULL || s->count == 0) {
            skipped_remove(l, i);
        } else if (s->next.due_ms <= k->now_ms && !lane_key_less(rival, s->next)) {
            due_run(k, d, place, rival);
            return OK;
        }
    }
    return ERR_NOT_FOUND;
}

void lanes_count_skipped(struct lanes_reader *r)
{
    struct look k = {.reader = r, .table = lanes_table(r)};

    for (; k.table != NULL && r->has_uncounted && k.lane < LANES_MAX; k.lane++) {
        k.at = &r->position.lanes[k.lane];
        k.state = &r->lanes[k.lane];
        for (size_t i = skipped_count(k.state); i > 0; i--) {
            struct skipped *s = skipped_at(k.state, i - 1);

            if (s->next.due_ms != 0) {
                continue;
            }
            const struct lane_block *b = lanes_block_of(k.table, s);
            const struct lane_detail *d = b == NULL ? NULL : lane_index_detail(r->index, b);
            if (b != NULL && d == NULL) {
                return;
            }
            if (d != NULL) {
                (void)look_into(&k, d, s);
            }
            if (d == NULL || s->count == 0) {
                skipped_remove(k.state, i - 1);
            }
        }
    }
    r->has_uncounted = r->has_uncounted && k.table == NULL;
}

/* ---- fresh records ---- */

enum verdict { YIELD, SKIP, WAIT };

static enum verdict judge(const struct look *k, struct lane_key key)
{
    if (k->reader->position.order != LANES_PRIORITY || key.due_ms <= k->now_ms) {
        return YIELD;
    }
    if (!lane_key_less(key, lane_point(k->at))) {
        return SKIP;
    }
    return key.due_ms - k->now_ms <= SKEW_MS_MAX ? WAIT : YIELD;
}

/* No skipped record is due, so the point may move past the due times of the run. */
static void fresh_run(const struct look *k, const struct lane_detail *d, int64_t end)
{
    int64_t offset = k->at->offset;

    for (; offset < end && lane_holds(k->reader, k->lane, lane_at(d, offset)); offset++) {
        struct lane_key key = lane_key_at(d, offset);

        if (judge(k, key) != YIELD || offset - k->at->offset == LANES_DUE_RUN_MAX * 4) {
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

/* ERR_NOT_FOUND with the lane's offset below `end`: it waits for the clock. */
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
        TRY(skipped_add(k->state, (struct skipped){d->first, key, 1}));
    }
    return ERR_NOT_FOUND;
}

/* The summary decides wherever it can. */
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
        TRY(skipped_add(k->state, (struct skipped){s->first, {s->due_min, 0}, timed}));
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

/* ---- the user's side ---- */

/* A record of high priority may be among those that are not indexed yet. Records that arrive during the wait do not prolong it. */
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
        enum err e = peek_due(&k);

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
    const struct lane_state *l = &r->lanes[run->priority];

    ASSERT(count >= 0 && count <= run->count);
    if (!run->became_due) {
        ASSERT(at->offset == run->offset);
        at->offset += count;
        return;
    }
    if (count == 0) {
        return;
    }
    at->due_ms = r->run_due_ms[count - 1];
    at->due_offset = run->offset + count;
    for (size_t i = 0; i < skipped_count(l); i++) {
        if (skipped_at(l, i)->block == r->run_block) {
            skipped_at(l, i)->count -= (int32_t)count;
            break;
        }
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

/* ERR_NOMEM: nothing has changed. */
static enum err adopt(struct lanes_reader *r, const struct lanes_position *position)
{
    if (position->order != LANES_PLAIN && r->index == NULL) {
        TRY(lane_index_join(r->partition, &r->listener, &r->index));
    }
    if (position->order == LANES_PLAIN && r->index != NULL) {
        lane_index_leave(r->index, &r->listener);
        r->index = NULL;
    }
    r->position = *position;
    r->generation = 0;
    return OK;
}

/* Judged by the summaries of the blocks, so it may be true although the lane has no record in the range itself. */
static bool may_have_records(const struct lane_table *t, int lane, int64_t from, int64_t end)
{
    for (size_t i = lane_table_find(t, from);
         from < end && i < lane_table_count(t) && lane_table_at(t, i)->summary.first < end; i++) {
        if (lane_table_at(t, i)->summary.records[lane] > 0) {
            return true;
        }
    }
    return false;
}

/* The offset that has all yielded records below it and all others from it on. -1: there is none, or the index is not ready. */
static int64_t dividing_offset(struct lanes_reader *r)
{
    if (r->position.order != LANES_PRIORITY) {
        return r->position.lanes[0].offset;
    }
    const struct lane_table *t = lanes_table(r);
    int64_t lowest = INT64_MAX;

    for (int i = 0; i < LANES_MAX; i++) {
        if (t == NULL || skipped_count(&r->lanes[i]) > 0) {
            return -1;
        }
        lowest = MIN(lowest, MAX(r->position.lanes[i].offset, lanes_floor(r)));
    }
    for (int i = 0; i < LANES_MAX; i++) {
        if (may_have_records(t, i, lowest, r->position.lanes[i].offset)) {
            return -1;
        }
    }
    return lowest;
}

void lanes_reorder(struct lanes_reader *r, enum lanes_order order)
{
    int64_t offset = order == r->position.order ? -1 : dividing_offset(r);

    if (offset >= 0) {
        const struct lanes_position position = lanes_position_at(order, offset);

        (void)adopt(r, &position); /* or with the next call */
    }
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
    enum err e = adopt(r, position);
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
        buf_deinit(&r->lanes[i].skipped);
    }
    mem_free(r);
}

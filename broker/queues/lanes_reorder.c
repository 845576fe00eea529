/* broker/queues/lanes_reorder.c: changes a reader's order without repeating or dropping a record.
 *
 * A position with one lane converts to any order at once. So does a position with priorities, if one offset separates the yielded
 * records from the others. Otherwise the reader merges its lanes: it yields their remaining records in offset order, ignoring
 * priorities and due times, by raising the floor. The position keeps its priorities until the floor has passed every lane.
 *
 * A plain reader ignores due times, so a reader with priorities becomes plain only when no record ahead of it is scheduled either.
 */
#include "broker/queues/lanes_internal.h"

/* Uses only the block summaries, so it may return true although the lane has no record in the range itself. */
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

/* The offset that separates the yielded records from all others. -1: there is none, or the index is not ready. */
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

/* Any record that is not indexed yet may be scheduled. New appends do not extend the wait for the index. */
static bool may_have_scheduled(struct lanes_reader *r, int64_t from)
{
    const struct lane_table *t = lanes_table(r);
    int64_t end = plog_end(r->partition->log), now_ms = lanes_now_ms(r->partition);

    r->queue_end = r->queue_end == 0 ? end : MIN(r->queue_end, end);
    if (t == NULL || MAX(t->end, from) < r->queue_end) {
        return true;
    }
    for (size_t i = lane_table_find(t, from); i < lane_table_count(t); i++) {
        if (lane_table_at(t, i)->summary.due_max > now_ms) {
            return true;
        }
    }
    return false;
}

void lanes_reorder(struct lanes_reader *r, enum lanes_order order)
{
    r->queue_end = order == LANES_PLAIN ? r->queue_end : 0;
    if (r->is_merging && order == LANES_IN_ORDER) {
        return;
    }
    if (r->is_merging) {
        r->is_merging = false;
        r->generation =
            0; /* rebuild `lanes`: merging did not update the counts of skipped records */
    }
    if (order == r->position.order) {
        return;
    }
    int64_t offset = dividing_offset(r);

    if (offset >= 0 && order == LANES_PLAIN && r->position.order == LANES_PRIORITY &&
        may_have_scheduled(r, offset)) {
        return;
    }
    if (offset >= 0) {
        const struct lanes_position position = lanes_position_at(order, offset);

        (void)lanes_adopt(r, &position); /* on failure, the next call retries */
    } else {
        r->is_merging =
            order == LANES_IN_ORDER && r->partition->core->feature_level >= FEATURE_LEVEL_2;
    }
}

bool lanes_ascend(const struct lanes_reader *r)
{
    return r->position.order != LANES_PRIORITY || r->is_merging;
}

/* ---- merging ---- */

void lanes_merge_take(struct lanes_reader *r, int64_t next)
{
    ASSERT(r->is_merging && next >= r->position.floor);
    r->position.floor = next;
    for (int i = 0; i < LANES_MAX; i++) {
        r->position.lanes[i].offset = MAX(r->position.lanes[i].offset, next);
    }
}

static bool may_owe(const struct lanes_reader *r, const struct lane_summary *s)
{
    for (int i = 0; i < LANES_MAX; i++) {
        const struct lane_position *at = &r->position.lanes[i];

        if ((s->records[i] > 0 && s->end > at->offset) ||
            (s->timed[i] > 0 && s->due_max >= at->due_ms)) {
            return true;
        }
    }
    return false;
}

static bool owes(const struct lanes_reader *r, const struct lane_detail *d, int64_t offset)
{
    int lane = lane_at(d, offset);

    return lane != LANE_NONE && lane_owes(&r->position.lanes[lane], lane_key_at(d, offset));
}

/* ERR_NOT_FOUND: this block has no record left to yield below `end`. */
static enum err merge_block(struct lanes_reader *r, const struct lane_block *b, int64_t end,
                            struct lanes_run *out)
{
    if (!may_owe(r, &b->summary)) {
        return ERR_NOT_FOUND;
    }
    const struct lane_detail *d = lane_index_detail(r->index, b);
    int64_t first = MAX(r->position.floor, b->summary.first), count = 0;

    if (d == NULL) {
        return ERR_AGAIN;
    }
    while (first < end && !owes(r, d, first)) {
        first++;
    }
    while (first + count < end && count < LANES_RUN_MAX && owes(r, d, first + count)) {
        count++;
    }
    if (count == 0) {
        return ERR_NOT_FOUND;
    }
    *out = (struct lanes_run){.offset = first, .count = count};
    return OK;
}

enum err lanes_merge_peek(struct lanes_reader *r, const struct lane_table *t, int64_t end,
                          struct lanes_run *out)
{
    int64_t highest = lanes_position_end(&r->position);

    end = MIN(MIN(end, highest), t->end);
    lanes_merge_take(r, lanes_floor(r));
    for (size_t i = lane_table_find(t, r->position.floor);
         r->position.floor < end && i < lane_table_count(t); i++) {
        const struct lane_block *b = lane_table_at(t, i);
        enum err e = merge_block(r, b, MIN(b->summary.end, end), out);

        if (e != ERR_NOT_FOUND) {
            return e;
        }
        lanes_merge_take(r, MIN(b->summary.end, end));
    }
    lanes_merge_take(r, MAX(r->position.floor, end));
    if (r->position.floor >= highest) {
        const struct lanes_position position = lanes_position_at(LANES_IN_ORDER, r->position.floor);

        TRY(lanes_adopt(r, &position));
    }
    return ERR_NOT_FOUND;
}

/* broker/queues/lanes_backlog.c: counts the records that a reader has yet to yield, without disk reads.
 *
 * A block whose detail is in memory is counted exactly. In any other block, records are assumed to be spread evenly over its offsets
 * and due times. That estimate matters only if the position or the current time falls inside the block.
 */
#include "broker/queues/lanes_internal.h"

struct counting {
    const struct lanes_reader *reader;
    int lane;
    int64_t now_ms, floor, end;
    struct lanes_backlog sum;
};

/* Counts the offsets from `from` to `to`; those below the lane's offset only if they were skipped. */
static void count_exactly(struct counting *c, const struct lane_detail *d, int64_t from, int64_t to)
{
    const struct lane_position *at = &c->reader->position.lanes[c->lane];
    bool delays = c->reader->position.order == LANES_PRIORITY;

    for (int64_t offset = from; offset < to; offset++) {
        struct lane_key key = lane_key_at(d, offset);

        if (lane_holds(c->reader, c->lane, lane_at(d, offset)) && lane_owes(at, key)) {
            *(delays && key.due_ms > c->now_ms ? &c->sum.scheduled : &c->sum.ready) += 1;
            c->sum.lowest_offset = MIN(c->sum.lowest_offset, offset);
        }
    }
}

/* Splits `count` records, due between `first_ms` and `last_ms`, into ready and scheduled ones. */
static void count_timed(struct counting *c, int64_t count, int64_t first_ms, int64_t last_ms)
{
    int64_t ready = c->now_ms >= last_ms ? count : 0;

    if (count > 0 && c->now_ms >= first_ms && c->now_ms < last_ms) {
        ready = 1 + (int64_t)((double)(count - 1) * (double)(c->now_ms - first_ms) /
                              (double)(last_ms - first_ms));
    }
    c->sum.ready += ready;
    c->sum.scheduled += count - ready;
}

static void count_skipped(struct counting *c, const struct lane_table *t)
{
    const struct lane_state *l = &c->reader->lanes[c->lane];
    const struct lane_position *at = &c->reader->position.lanes[c->lane];

    for (size_t i = 0; i < skipped_count(l); i++) {
        const struct skipped *s = skipped_at(l, i);
        const struct lane_block *b = lanes_block_of(t, s);

        if (b == NULL || b->summary.end <= c->floor || s->count <= 0) {
            continue;
        }
        int64_t from = MAX(b->summary.first, c->floor);
        if (b->detail != NULL) {
            count_exactly(c, b->detail, from, MIN(b->summary.end, at->offset));
        } else {
            count_timed(c, s->count, MAX(s->next.due_ms, b->summary.due_min), b->summary.due_max);
            c->sum.lowest_offset = MIN(c->sum.lowest_offset, from);
        }
    }
}

static void count_fresh(struct counting *c, const struct lane_table *t)
{
    int64_t offset = MAX(c->reader->position.lanes[c->lane].offset, c->floor);

    for (size_t i = lane_table_find(t, offset); i < lane_table_count(t); i++) {
        const struct lane_block *b = lane_table_at(t, i);
        const struct lane_summary *s = &b->summary;
        int64_t from = MAX(s->first, offset), to = MIN(s->end, c->end), size = s->end - s->first;
        int64_t records = lane_records(c->reader, c->lane, s),
                timed = lane_timed(c->reader, c->lane, s);

        if (from >= to || records == 0) {
            continue;
        }
        if (b->detail != NULL && (records < size || timed > 0)) {
            count_exactly(c, b->detail, from, to);
            continue;
        }
        records = records * (to - from) / size;
        timed = timed * (to - from) / size;
        c->sum.ready += records - timed;
        count_timed(c, timed, s->due_min, s->due_max);
        c->sum.lowest_offset = MIN(c->sum.lowest_offset, from);
    }
}

/* Records that no index covers count as ready. */
static void count_unindexed(struct counting *c, int64_t from)
{
    from = MAX(from, c->floor);
    if (from < c->end) {
        c->sum.ready += c->end - from;
        c->sum.lowest_offset = MIN(c->sum.lowest_offset, from);
    }
}

struct lanes_backlog lanes_backlog(struct lanes_reader *r, int64_t end)
{
    const struct lane_table *t = r->index == NULL ? NULL : lanes_table(r);
    const int lanes = r->position.order == LANES_PRIORITY ? LANES_MAX : 1;
    struct counting c = {
        .reader = r, .floor = lanes_floor(r), .end = end, .sum.lowest_offset = end};
    int64_t offset = INT64_MAX;

    c.now_ms = t == NULL ? 0 : lanes_now_ms(r->partition);
    if (t != NULL) {
        lanes_count_skipped(r);
    }
    for (c.lane = 0; c.lane < lanes; c.lane++) {
        offset = MIN(offset, r->position.lanes[c.lane].offset);
        if (t != NULL) {
            count_skipped(&c, t);
            count_fresh(&c, t);
        }
    }
    /* Without the index, any record that a lane has passed may have been skipped. */
    c.sum.is_unknown = t == NULL && lanes > 1 && lanes_position_end(&r->position) > c.floor;
    count_unindexed(&c, t != NULL ? MAX(offset, t->end) : lanes > 1 ? c.floor : offset);
    return c.sum;
}

enum lanes_index_state lanes_index_state(struct lanes_reader *r)
{
    if (r->index == NULL || !list_linked(&r->listener.link)) {
        return LANES_INDEX_READY;
    }
    if (lane_index_has_failed(r->index)) {
        return LANES_INDEX_FAILED;
    }
    const struct lane_table *t = lanes_table(r);

    return t == NULL || t->end < lanes_position_end(&r->position) ? LANES_INDEX_BEHIND
                                                                  : LANES_INDEX_READY;
}

int64_t lanes_corrupt_offset(struct lanes_reader *r)
{
    return lanes_index_state(r) == LANES_INDEX_FAILED ? lane_index_corrupt_offset(r->index) : -1;
}

/* broker/queues/bands/bands_backlog.c: counts the records that a reader has yet to yield, without disk reads.
 *
 * A block whose detail is in memory is counted exactly. In any other block, records are assumed to be spread evenly over its offsets
 * and due times. That estimate matters only if the position or the current time falls inside the block.
 */
#include "broker/queues/bands/bands_internal.h"

struct counting {
    const struct bands_reader *reader;
    int band;
    int64_t now_ms, floor, end;
    struct bands_backlog sum;
    int64_t fewer, more; /* by how much sum.ready may be too high, and too low */
};

/* Counts the offsets from `from` to `to`. An offset below the band's offset counts only if the band has skipped it. */
static void count_exactly(struct counting *c, const struct band_detail *d, int64_t from, int64_t to)
{
    const struct band_position *at = &c->reader->position.bands[c->band];
    bool delays = c->reader->position.order != BANDS_PLAIN;

    for (int64_t offset = from; offset < to; offset++) {
        struct band_key key = band_key_at(d, offset);

        if (band_holds(c->reader, c->band, band_at(d, offset)) && band_is_pending(at, key)) {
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
        c->fewer += ready;
        c->more += count - ready;
    }
    c->sum.ready += ready;
    c->sum.scheduled += count - ready;
}

static void count_skipped(struct counting *c, const struct band_table *t)
{
    const struct band_state *l = &c->reader->bands[c->band];
    const struct band_position *at = &c->reader->position.bands[c->band];

    for (size_t i = 0; i < skipped_count(l); i++) {
        const struct skipped *s = skipped_at(l, i);
        const struct band_block *b = bands_block_of(t, s);

        if (b == NULL || b->summary.end <= c->floor || s->count <= 0) {
            continue;
        }
        int64_t from = MAX(b->summary.first, c->floor);
        if (b->detail != NULL) {
            count_exactly(c, b->detail, from, MIN(b->summary.end, at->offset));
        } else {
            count_timed(c, s->count, MAX(s->next.due_ms, b->summary.due_min), b->summary.due_max);
            c->sum.is_unknown |= s->next.due_ms == 0; /* the block is still being read */
            c->sum.lowest_offset = MIN(c->sum.lowest_offset, from);
        }
    }
}

/* A reader in offset order yields delayed records at once, but its group delivers them only when they are due. */
static int timed_in(const struct counting *c, const struct band_summary *s)
{
    int sum = 0;

    if (c->reader->position.order != BANDS_IN_ORDER) {
        return band_timed(c->reader, c->band, s);
    }
    for (int i = 0; i < BAND_COUNT; i++) {
        sum += s->timed[i];
    }
    return sum;
}

static void count_fresh(struct counting *c, const struct band_table *t)
{
    int64_t offset = MAX(c->reader->position.bands[c->band].offset, c->floor);

    for (size_t i = band_table_find(t, offset); i < band_table_count(t); i++) {
        const struct band_block *b = band_table_at(t, i);
        const struct band_summary *s = &b->summary;
        int64_t from = MAX(s->first, offset), to = MIN(s->end, c->end), size = s->end - s->first;
        int64_t records = band_records(c->reader, c->band, s), timed = timed_in(c, s);

        if (from >= to || records == 0) {
            continue;
        }
        if (b->detail != NULL && (records < size || timed > 0)) {
            count_exactly(c, b->detail, from, to);
            continue;
        }
        const int64_t fewer = c->fewer, before = c->sum.ready;
        const bool is_uneven = to - from < size && (records < size || timed > 0);
        const int64_t untimed_min = MAX(records - timed - (size - (to - from)), 0);
        const int64_t estimate = records * (to - from) / size;

        c->more += is_uneven ? records : 0;
        c->sum.overcount_max += estimate - MAX(records - (size - (to - from)), 0);
        c->sum.undercount_max += MIN(records, to - from) - estimate;
        records = estimate;
        timed = timed * (to - from) / size;
        c->sum.ready += records - timed;
        count_timed(c, timed, s->due_min, s->due_max);
        c->fewer = is_uneven ? fewer + c->sum.ready - before - untimed_min : c->fewer;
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

struct bands_backlog bands_backlog(struct bands_reader *r, int64_t end)
{
    const struct band_table *t = r->index == NULL ? NULL : bands_table(r);
    const int bands = r->position.order == BANDS_PRIORITY ? BANDS_MAX : 1;
    struct counting c = {
        .reader = r, .floor = bands_floor(r), .end = end, .sum.lowest_offset = end};
    int64_t offset = INT64_MAX;

    c.now_ms = t == NULL ? 0 : bands_now_ms(r->partition);
    if (t != NULL) {
        bands_count_skipped(r);
    }
    for (c.band = 0; c.band < bands; c.band++) {
        offset = MIN(offset, r->position.bands[c.band].offset);
        if (t != NULL) {
            count_skipped(&c, t);
            count_fresh(&c, t);
        }
    }
    /* Without the index, any record that a band has passed may have been skipped. */
    c.sum.is_unknown |= t == NULL && bands > 1 && bands_position_end(&r->position) > c.floor;
    count_unindexed(&c, t != NULL ? MAX(offset, t->end) : bands > 1 ? c.floor : offset);
    c.sum.ready_max = c.sum.ready + c.more;
    if (r->ahead != NULL) {
        const int64_t ready = c.sum.ready - r->ahead->count;

        c.sum.ready = MAX(ready, 0);
        c.sum.scheduled = MAX(c.sum.scheduled + MIN(ready, 0), 0);
    }
    c.sum.ready_min = MAX(c.sum.ready - c.fewer, 0);
    return c.sum;
}

enum bands_index_state bands_index_state(struct bands_reader *r)
{
    if (r->index == NULL || !list_linked(&r->listener.link)) {
        return BANDS_INDEX_READY;
    }
    if (band_index_has_failed(r->index)) {
        return BANDS_INDEX_FAILED;
    }
    const struct band_table *t = bands_table(r);

    return t == NULL || t->end < bands_position_end(&r->position) ? BANDS_INDEX_BEHIND
                                                                  : BANDS_INDEX_READY;
}

int64_t bands_corrupt_offset(struct bands_reader *r)
{
    return bands_index_state(r) == BANDS_INDEX_FAILED ? band_index_corrupt_offset(r->index) : -1;
}

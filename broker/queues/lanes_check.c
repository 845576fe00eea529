/* broker/queues/lanes_check.c: the invariants of a partition's lane index and of its readers.
 *
 * It reads only summaries, so its cost grows with the blocks and not with the records.
 */
#include "broker/queues/lanes_internal.h"

static const char *check_block(const struct lane_block *b, int64_t after)
{
    const struct lane_summary *s = &b->summary;
    int records = 0, timed = 0;

    for (int lane = 0; lane < LANE_COUNT; lane++) {
        records += s->records[lane];
        timed += s->timed[lane];
    }
    if (s->first < after || s->first >= s->end || s->end - s->first > LANE_BLOCK_RECORDS) {
        return "blocks overlap, or a block is empty or too large";
    }
    if (timed > records || records > s->end - s->first || (timed > 0) != (s->due_min > 0) ||
        s->due_min > s->due_max) {
        return "a block's counts and due times disagree";
    }
    if (b->detail == NULL) {
        return b->place.bytes == 0 ? "a block is neither in memory nor in a file" : NULL;
    }
    return b->detail->first != s->first || b->detail->count != s->end - s->first ||
                   b->detail->timed_count != (uint32_t)timed
               ? "a block's detail and summary disagree"
               : NULL;
}

static const char *check_table(const struct partition *p, const struct lane_table *t,
                               int64_t promised)
{
    int64_t end = t->from;

    for (size_t i = 0; i < lane_table_count(t); i++) {
        const char *why = check_block(lane_table_at(t, i), end);

        if (why != NULL) {
            return why;
        }
        end = lane_table_at(t, i)->summary.end;
    }
    if (end > t->end) {
        return "a block ends after the index";
    }
    /* Only the open block is checked: sealed ones may come from files, before a restarted replica knows its commit offset. */
    return t->last_is_open && end > MAX(promised, plog_start(p->log))
               ? "the index has records that are not committed"
               : NULL;
}

/* The lane's `skipped` list must include every block whose summary shows skipped records that are not yielded yet. */
static const char *check_skipped(const struct lanes_reader *r, const struct lane_table *t, int lane)
{
    const struct lane_position *at = &r->position.lanes[lane];
    const struct lane_state *l = &r->lanes[lane];
    size_t next = 0;

    for (size_t i = 1; i < skipped_count(l); i++) {
        if (skipped_at(l, i - 1)->block >= skipped_at(l, i)->block) {
            return "a lane's skipped blocks do not ascend";
        }
    }
    for (size_t i = 0; i < lane_table_count(t); i++) {
        const struct lane_summary *s = &lane_table_at(t, i)->summary;

        if (s->timed[lane] == 0 || s->first < lanes_floor(r) || s->end > at->offset ||
            s->due_min <= MAX(at->due_ms, at->pass_ms)) {
            continue;
        }
        while (next < skipped_count(l) && skipped_at(l, next)->block < s->first) {
            next++;
        }
        if (next == skipped_count(l) || skipped_at(l, next)->block != s->first ||
            skipped_at(l, next)->count < s->timed[lane]) {
            return "a lane has forgotten records that it skipped";
        }
    }
    return NULL;
}

static const char *check_reader(const struct lanes_reader *r, const struct lane_table *t)
{
    const struct lanes_position *position = &r->position;
    const char *why = NULL;

    if (position->order != LANES_PRIORITY) {
        return r->is_merging ? "a reader with one lane is merging" : NULL;
    }
    for (int lane = 0; why == NULL && lane < LANES_MAX; lane++) {
        const struct lane_position *at = &position->lanes[lane];

        if (at->offset < position->floor || at->pass_offset > at->offset ||
            (at->pass_ms != 0 && at->pass_ms <= at->due_ms)) {
            return "a reader's position is invalid";
        }
        if (t != NULL && at->offset > MAX(t->end, lanes_floor(r))) {
            return "a lane has passed records that are not indexed";
        }
        why = t == NULL ? NULL : check_skipped(r, t, lane);
    }
    return why;
}

const char *lanes_check(const struct partition *p)
{
    const struct lane_index *x = lane_index_find(p);
    uint64_t generation;

    if (x == NULL) {
        return NULL;
    }
    const struct lane_table *t = lane_index_table(x, &generation);
    const char *why = t == NULL ? NULL : check_table(p, t, lane_index_promised(x));

    list_for_each (lane_index_listeners(x), link) {
        const struct lanes_reader *r = CONTAINER_OF(link, const struct lanes_reader, listener.link);

        why = why != NULL ? why : check_reader(r, r->generation == generation ? t : NULL);
    }
    return why;
}

/* broker/queues/bands/bands_check.c: the invariants of a partition's band index and of its readers.
 *
 * It reads only summaries, so its cost grows with the blocks and not with the records.
 */
#include "broker/queues/bands/bands_internal.h"

static const char *check_block(const struct band_block *b, int64_t after)
{
    const struct band_summary *s = &b->summary;
    int records = 0, timed = 0;

    for (int band = 0; band < BAND_COUNT; band++) {
        records += s->records[band];
        timed += s->timed[band];
    }
    if (s->first < after || s->first >= s->end || s->end - s->first > BAND_BLOCK_RECORDS) {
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

static const char *check_table(const struct partition *p, const struct band_table *t,
                               int64_t promised)
{
    int64_t end = t->from;

    for (size_t i = 0; i < band_table_count(t); i++) {
        const char *why = check_block(band_table_at(t, i), end);

        if (why != NULL) {
            return why;
        }
        end = band_table_at(t, i)->summary.end;
    }
    if (end > t->end) {
        return "a block ends after the index";
    }
    /* Only the open block is checked. Sealed blocks may have been loaded from files before a restarted replica knows its commit
     * offset. */
    return t->last_is_open && end > MAX(promised, plog_start(p->log))
               ? "the index has records that are not committed"
               : NULL;
}

/* The band's `skipped` list must include every block whose summary shows skipped records that are not yielded yet. */
static const char *check_skipped(const struct bands_reader *r, const struct band_table *t, int band)
{
    const struct band_position *at = &r->position.bands[band];
    const struct band_state *l = &r->bands[band];
    size_t next = 0;

    for (size_t i = 1; i < skipped_count(l); i++) {
        if (skipped_at(l, i - 1)->block >= skipped_at(l, i)->block) {
            return "a band's skipped blocks do not ascend";
        }
    }
    for (size_t i = 0; i < band_table_count(t); i++) {
        const struct band_summary *s = &band_table_at(t, i)->summary;

        if (s->timed[band] == 0 || s->first < bands_floor(r) || s->end > at->offset ||
            s->due_min <= MAX(at->due_ms, at->pass_ms)) {
            continue;
        }
        while (next < skipped_count(l) && skipped_at(l, next)->block < s->first) {
            next++;
        }
        if (next == skipped_count(l) || skipped_at(l, next)->block != s->first ||
            skipped_at(l, next)->count < s->timed[band]) {
            return "a band has forgotten records that it skipped";
        }
    }
    return NULL;
}

static const char *check_reader(const struct bands_reader *r, const struct band_table *t)
{
    const struct bands_position *position = &r->position;
    const char *why = NULL;

    if (position->order != BANDS_PRIORITY) {
        return r->is_merging ? "a reader with one band is merging" : NULL;
    }
    for (int band = 0; why == NULL && band < BANDS_MAX; band++) {
        const struct band_position *at = &position->bands[band];

        if (at->offset < position->floor || at->pass_offset > at->offset ||
            (at->pass_ms != 0 && at->pass_ms <= at->due_ms)) {
            return "a reader's position is invalid";
        }
        if (t != NULL && at->offset > MAX(t->end, bands_floor(r))) {
            return "a band has passed records that are not indexed";
        }
        why = t == NULL ? NULL : check_skipped(r, t, band);
    }
    return why;
}

const char *bands_check(const struct partition *p)
{
    const struct band_index *x = band_index_find(p);
    uint64_t generation;

    if (x == NULL) {
        return NULL;
    }
    const struct band_table *t = band_index_table(x, &generation);
    const char *why = t == NULL ? NULL : check_table(p, t, band_index_promised(x));

    list_for_each (band_index_listeners(x), link) {
        const struct bands_reader *r = CONTAINER_OF(link, const struct bands_reader, listener.link);

        why = why != NULL ? why : check_reader(r, r->generation == generation ? t : NULL);
    }
    return why;
}

/* storage/retention.c: decides which segments of a log have expired, by age and by size.
 *
 * AGE      Measured from a segment's last client append, by the guarded wall clock (store_now). That time is in checkpoints and
 *          journal entries, and followers get it with the records. With `from_record` the largest record timestamp is used, as in
 *          Kafka, but capped at the append time, so a record from the year 3000 does not stop retention.
 * SIZE     As in Kafka, a segment is deleted if the rest of the log is still at least as large as the limit.
 * ACTIVE   The active segment expires like any other. An empty segment replaces it, to preserve the next offset.
 * CRASH    An append time that is in neither a checkpoint nor a journal is reset to the time of the restart. The journal drops the
 *          entries of an idle log, so such a log gets a checkpoint after a small fraction of its retention time.
 */
#include "storage/retention.h"

#include "storage/storage_internal.h"

enum { QUIET_PART = 16, QUIET_MS_MIN = 1000, QUIET_MS_MAX = 60 * 60 * 1000 };

static const struct segment *segment_after(const struct plog *l, const struct segment *g)
{
    const struct list_link *next = list_next(&l->segments, &g->link);

    return next == NULL ? NULL : CONTAINER_OF(next, const struct segment, link);
}

static int64_t age_ms(const struct segment *g, const struct plog_retention *r,
                      struct expiry_time now)
{
    int64_t since_ms = expiry_stamp_checked(now, g->summary.append_ms);

    if (r->from_record && g->summary.max_timestamp > 0) {
        since_ms = MIN(since_ms, g->summary.max_timestamp);
    }
    return now.earliest_ms - MAX(since_ms, 0);
}

static bool is_old(const struct segment *g, const struct plog_retention *r, struct expiry_time now)
{
    return r->ms >= 0 && age_ms(g, r, now) > r->ms;
}

/* True if a log of `bytes` bytes would still reach the size limit without this segment. */
static bool is_too_much(const struct segment *g, uint64_t bytes, const struct plog_retention *r)
{
    return r->bytes >= 0 && bytes >= (uint64_t)r->bytes &&
           bytes - (uint64_t)r->bytes >= g->summary.bytes;
}

/* The new log start offset after all expired segments; at most `limit`. */
static int64_t kept_from(const struct plog *l, const struct plog_retention *r, int64_t limit,
                         struct expiry_time now)
{
    int64_t from = l->start;
    uint64_t bytes = plog_bytes(l);

    list_for_each (&l->segments, link) {
        const struct segment *g = CONTAINER_OF(link, const struct segment, link);
        const struct segment *next = segment_after(l, g);
        int64_t end = next == NULL ? l->end.offset : next->summary.base_offset;
        bool expired = is_old(g, r, now) && !(r->holds && end > r->held_from);

        if (end > limit || (!expired && !is_too_much(g, bytes, r))) {
            break;
        }
        bytes -= g->summary.bytes;
        from = MAX(from, end);
    }
    return from;
}

/* Corrects segment timestamps that came from a wrong clock, so that the age of those segments counts from now. */
static void correct_stamps(struct plog *l, struct expiry_time now)
{
    list_for_each (&l->segments, link) {
        struct segment_summary *s = &CONTAINER_OF(link, struct segment, link)->summary;
        int64_t append_ms = expiry_stamp_checked(now, s->append_ms);

        l->stamps_unsaved = l->stamps_unsaved || append_ms != s->append_ms;
        s->append_ms = append_ms;
        s->created_ms = expiry_stamp_checked(now, s->created_ms);
    }
}

static void save_stamps(struct plog *l, const struct plog_retention *r, struct expiry_time now)
{
    int64_t quiet_ms = r->ms < 0 ? QUIET_MS_MAX : MAX(r->ms / QUIET_PART, QUIET_MS_MIN);
    bool quiet =
        now.latest_ms - plog_last_segment(l)->summary.append_ms > MIN(quiet_ms, QUIET_MS_MAX);
    bool appended = l->end.offset > MAX(l->checkpoint_end, l->checkpoint_taken_end);

    if (l->stamps_unsaved || (quiet && appended)) {
        l->must_checkpoint = true;
        l->taken_covers = false;
        flush_want(l);
    }
}

enum err plog_retain(struct plog *l, const struct plog_retention *r, int64_t limit)
{
    uint64_t ticket;

    if (l->store == NULL || l->damage != OK || plog_cut_refusal(l) != OK ||
        list_empty(&l->segments)) {
        return OK;
    }
    struct expiry_time now = store_now(l->store);
    correct_stamps(l, now);
    save_stamps(l, r, now);
    int64_t from = kept_from(l, r, MIN(limit, plog_written_end(l)), now);
    if (from == l->end.offset && plog_last_segment(l)->summary.base_offset < from) {
        TRY(plog_roll(l));
    }
    return from == l->start ? OK : plog_start_set(l, from, &ticket);
}

int64_t plog_retained_ms(const struct plog *l, const struct plog_retention *r, bool *by_size)
{
    *by_size = false;
    if (l->store == NULL || l->damage != OK || l->start == l->end.offset) {
        return INT64_MAX;
    }
    const struct segment *first =
        CONTAINER_OF(list_first(&l->segments), const struct segment, link);
    struct expiry_time now = store_now(l->store);
    if (!is_old(first, r, now) && is_too_much(first, plog_bytes(l), r)) {
        *by_size = true;
        return 0;
    }
    return r->ms < 0 ? INT64_MAX : MAX(r->ms - MAX(age_ms(first, r, now), 0), 0);
}

int64_t plog_retained_from(const struct plog *l, const struct plog_retention *r, int64_t limit)
{
    if (l->store == NULL || l->damage != OK) {
        return l->start;
    }
    return kept_from(l, r, MIN(limit, plog_written_end(l)), store_now(l->store));
}

enum err plog_roll_if_expired(struct plog *l, const struct plog_retention *r, int64_t limit)
{
    const int64_t end = l->end.offset;

    return l->start < end && plog_retained_from(l, r, limit) == end &&
                   plog_last_segment(l)->summary.base_offset < end
               ? plog_roll(l)
               : OK;
}

/* Interpolates between the index samples around `offset`. */
static uint64_t position_of(const struct segment *g, int64_t end, int64_t offset)
{
    const struct index_sample *s = g->index_loaded ? index_find_offset(&g->index, offset) : NULL;
    uint32_t next = s == NULL ? 0 : (uint32_t)(s - g->index.at) + 1;
    struct index_sample low =
        s == NULL ? (struct index_sample){.offset = g->summary.base_offset} : *s;
    struct index_sample high =
        g->index_loaded && next < g->index.count
            ? g->index.at[next]
            : (struct index_sample){.offset = end, .position = g->summary.bytes};

    if (offset == g->summary.base_offset || high.offset <= low.offset ||
        high.position < low.position) {
        return offset == g->summary.base_offset ? 0 : low.position;
    }
    return low.position +
           (uint64_t)((double)(high.position - low.position) * (double)(offset - low.offset) /
                      (double)(high.offset - low.offset));
}

uint64_t plog_bytes_from(const struct plog *l, int64_t offset)
{
    if (offset >= l->end.offset) {
        return 0;
    }
    const struct segment *g = plog_segment_of(l, offset);

    if (g == NULL) {
        return plog_bytes(l);
    }
    const struct segment *next = segment_after(l, g);
    uint64_t position =
        position_of(g, next == NULL ? l->end.offset : next->summary.base_offset, offset);

    return segment_end(plog_last_segment(l)) - g->at - MIN(position, g->summary.bytes);
}

int64_t plog_segment_created_ms(const struct plog *l, int64_t offset)
{
    const struct segment *g = plog_segment_of(l, offset);

    return g == NULL ? 0 : g->summary.created_ms;
}

int64_t plog_surviving_timestamp(const struct plog *l)
{
    int64_t most = BATCH_NO_TIMESTAMP;

    list_for_each (&l->segments, link) {
        const struct segment_summary *s = &CONTAINER_OF(link, const struct segment, link)->summary;

        most = MAX(most, s->max_timestamp_offset < l->end.offset
                             ? s->max_timestamp
                             : plog_time_bounds(l, l->end.offset - 1).earliest_ms);
    }
    return most;
}

/* storage/plog_cut.c: the two ends of a log move inwards: the start with retention, the end by truncation.
 *
 * WHY      Both are journal entries, so they are ordered with the appends and durable with their group. Only then
 *          are files touched (flush.c): a crash in between finds the entry and does it again.
 * CLAIMS   A checkpoint older than a truncation claims batches that are gone. Recovery does not believe it while
 *          the entry is in a journal, and no journal file that holds one is recycled before a younger
 *          checkpoint is on disk.
 * LIMITS   Where the new end is in its file must be known at once, so the entry behind it must be in memory.
 */
#include "storage/plog.h"

#include "storage/producers/aborted_spill.h"
#include "storage/storage_internal.h"

/* -- the start -- */

static enum err removed_later(struct plog *l, int64_t base_offset)
{
    return buf_add(&l->cut.removed,
                   (struct bytes){(const uint8_t *)&base_offset, sizeof(base_offset)});
}

void plog_drop_old(struct plog *l)
{
    if (l->compacting || l->move.hold >= HOLD_JOBS || l->start_ticket > l->store->ticket_durable) {
        return;
    }
    transactions_start_moved(producers_transactions(l->producers), l->start);
    aborted_spill_drop(l->producers, l->start);
    spill_count(l);

    const size_t count = l->segments.len;
    list_for_each (&l->segments, link) {
        struct segment *g = CONTAINER_OF(link, struct segment, link);
        const struct segment *next =
            link_next == NULL ? NULL : CONTAINER_OF(link_next, struct segment, link);

        if (next == NULL || next->summary.base_offset > l->start || !plog_is_found(l, next) ||
            !plog_is_committed(l, next) || l->flushed_at < segment_end(g)) {
            break;
        }
        if (removal_add(l, g, l->settings.delete_delay_ms, next->summary.base_offset) != OK) {
            break; /* it goes with the next flush */
        }
        segment_drop(g);
    }
    if (l->segments.len < count) {
        raft_first_moved(l);
        flush_want(l); /* its checkpoint is to say so soon */
    }
}

enum err plog_start_set(struct plog *l, int64_t offset, uint64_t *ticket)
{
    struct journal_entry entry = {.kind = JOURNAL_LOGSTART,
                                  .topic_id = l->key.topic_id,
                                  .partition = l->key.partition,
                                  .offset = offset};

    if (offset < l->start || offset > plog_written_end(l)) {
        return fail(ERR_USAGE, "invalid log start offset %" PRId64 ": it is outside the log",
                    offset);
    }
    TRY(plog_cut_refusal(l));
    l->must_checkpoint = true;
    l->taken_covers = false;
    TRY(plog_journal(l, &entry));
    l->start = offset;
    *ticket = l->start_ticket = store_ticket(l->store);
    return OK;
}

/* Without memory or room in the journal it follows with the next durable event; until then a checkpoint says it. */
void plog_start_follow(struct plog *l)
{
    uint64_t ticket;

    if (l->start_said > l->start && l->start_said <= plog_written_end(l) &&
        !l->store->inline_jobs) {
        (void)plog_start_set(l, l->start_said, &ticket);
    }
}

/* -- the end -- */

/* The entry behind the boundary, if it begins in this chunk. ERR_NOT_FOUND; ERR_USAGE: there is no such boundary. */
static enum err find_in(const struct plog *l, const struct chunk *c, uint64_t index,
                        struct mark *out)
{
    struct bytes rest = {c->at, c->used};
    struct plog_entry entry;
    struct batch b;

    while (batch_next(&rest, &b) == OK) {
        if (!plog_entry_of(l, &b.header, &entry) || entry.end <= index) {
            continue;
        }
        if (entry.begin != index) {
            return entry.begin > index
                       ? ERR_NOT_FOUND
                       : fail(ERR_USAGE, "%" PRIu64 " is not at an entry boundary", index);
        }
        *out = (struct mark){.offset = b.header.base_offset,
                             .at = c->log_at + (uint64_t)(b.bytes.at - c->at),
                             .delta = (int64_t)index - b.header.base_offset};
        return OK;
    }
    return ERR_NOT_FOUND;
}

/* A segment's own header stays before its first boundary. */
static enum err find_mark(const struct plog *l, uint64_t index, struct mark *out)
{
    int64_t offset = plog_offset_at(l, index);

    list_for_each (&l->chunks, link) {
        const struct chunk *c = CONTAINER_OF(link, struct chunk, in_log);

        if (c->base_offset <= offset && c->next_offset >= offset) {
            enum err e = find_in(l, c, index, out);

            if (e != ERR_NOT_FOUND) {
                return e;
            }
        }
    }
    return ERR_AGAIN;
}

/* What the page cache has is read here: the boundary is one of the last, as a rule. */
static enum err find_or_read(struct plog *l, uint64_t index, struct mark *out)
{
    enum err e = find_mark(l, index, out);

    if (e != ERR_AGAIN) {
        return e;
    }
    struct plog_read r = {
        .log = l, .entries = true, .after = index, .at_once = true, .first_whole = true};
    bool done = plog_read_start(&r);
    ASSERT(done);
    plog_read_release(&r);
    return r.err == OK ? find_mark(l, index, out) : ERR_AGAIN;
}

static enum err remove_segments_past(struct plog *l, const struct mark *to)
{
    list_for_each (&l->segments, link) {
        const struct segment *g = CONTAINER_OF(link, struct segment, link);

        if (g->at >= to->at) {
            TRY(removed_later(l, g->summary.base_offset));
        }
    }
    return OK;
}

/* Timestamps before the cut: exact when the largest lay before it, else perhaps too large, which only makes
 * a search longer. */
static void keep_timestamps(struct mark *to, const struct segment *g)
{
    to->max_timestamp = g->summary.max_timestamp;
    to->max_timestamp_offset = g->summary.max_timestamp_offset;
}

static void shorten(struct plog *l, const struct segment *g, const struct mark *to)
{
    if (!l->cut.shorten || g->summary.base_offset < l->cut.base ||
        (g->summary.base_offset == l->cut.base && to->at - g->at < l->cut.position)) {
        l->cut.base = g->summary.base_offset;
        l->cut.position = to->at - g->at;
    }
    l->cut.shorten = l->cut.pending = true;
}

enum err plog_cut_files(struct plog *l, const struct mark *to)
{
    ASSERT(to->at > 0);
    TRY(remove_segments_past(l, to));
    shorten(l, plog_segment_at(l, to->at - 1), to);
    return OK;
}

/* Of what a bypassing log has not named yet the journal knows nothing: to it the log ends before that. */
static enum err journal_cut(struct plog *l, const struct mark *to)
{
    const struct mark *end = to->at > l->journaled.at ? &l->journaled : to;
    const struct segment *g = plog_segment_at(l, end->at - 1);

    return plog_journal(
        l, &(struct journal_entry){.kind = JOURNAL_TRUNCATE,
                                   .topic_id = l->key.topic_id,
                                   .partition = l->key.partition,
                                   .segment_base = g == NULL ? 0 : g->summary.base_offset,
                                   .position = g == NULL ? 0 : end->at - g->at,
                                   .offset = end->offset});
}

bool plog_end_was_lost(const struct plog *l)
{
    return l->end_lost;
}

int32_t plog_lost_epoch(const struct plog *l)
{
    return l->ends_at_loss ? MAX(l->lost_epoch, 0) : -1;
}

bool plog_file_was_lost(const struct plog *l)
{
    return l->file_lost;
}

/* Without any entry it is not known either where the log begins. */
bool plog_end_is_hidden(const struct plog *l)
{
    return l->damage != OK && l->end.at > 0;
}

static enum err cut(struct plog *l, struct mark *to, uint64_t *ticket)
{
    size_t removed = l->cut.removed.len;
    const struct segment *g = plog_segment_at(l, to->at - 1);

    if (g == NULL) { /* nothing was ever appended */
        *ticket = l->store->ticket_durable;
        return OK;
    }
    l->must_checkpoint = true;
    l->taken_covers = false;
    enum err e = remove_segments_past(l, to);
    if (e == OK) {
        e = journal_cut(l, to);
    }
    if (e != OK) {
        l->cut.removed.len = removed;
        return e;
    }
    keep_timestamps(to, g);
    shorten(l, g, to);
    *ticket = l->cut.ticket = store_ticket(l->store);
    plog_take_back(l, to);
    l->damage = OK;
    l->damage_end = 0;
    return OK;
}

enum err plog_truncate_index(struct plog *l, uint64_t index, uint64_t *ticket)
{
    struct mark to = l->end;

    if (index < plog_index_of(l, MAX(l->start, l->compact_end)) || index > mark_index(&l->end)) {
        return fail(ERR_USAGE, "invalid end index %" PRIu64 ": it is outside the log", index);
    }
    TRY(plog_cut_refusal(l));
    if (index < mark_index(&l->end)) {
        TRY(find_or_read(l, index, &to));
    }
    return cut(l, &to, ticket);
}

enum err plog_start_segment(struct plog *l)
{
    uint64_t ticket;

    if (l->damage != OK) {
        TRY(plog_truncate_index(l, mark_index(&l->end), &ticket));
        TRY(l->damage);
    }
    return list_empty(&l->segments) || plog_last_segment(l)->summary.base_offset == l->end.offset
               ? OK
               : plog_roll(l);
}

enum err plog_journal_state(struct plog *l)
{
    const struct segment *g = plog_last_segment(l);
    struct journal_entry start = {.kind = JOURNAL_LOGSTART,
                                  .topic_id = l->key.topic_id,
                                  .partition = l->key.partition,
                                  .offset = l->start};

    bool anew = reset_is_pending(l); /* the files hold another log */

    if (l->cut.pending) {
        l->cut.ticket = l->store->ticket_next + 1;
    }
    TRY(anew ? reset_again(l) : OK);
    l->must_checkpoint = true;
    l->taken_covers = false;
    TRY(plog_journal(l, &start));
    start.kind = JOURNAL_TRUNCATE;
    start.offset = l->end.offset;
    start.segment_base = g == NULL ? 0 : g->summary.base_offset;
    start.position = g == NULL ? 0 : g->summary.bytes;
    TRY(anew ? OK : plog_journal(l, &start));
    start.kind = JOURNAL_NOTE;
    start.payload = plog_note(l);
    return l->raft == NULL ? OK : plog_journal(l, &start);
}

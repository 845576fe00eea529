/* broker/replica/raft_group_log.c: implements struct raft_log, through which the Raft core reads the log.
 *
 * WHY      The Raft core first looks up a span of entries, and then sends a message with them. So the entries read for the lookup
 *          are kept for the message.
 * TERMS    Batches written before replication existed have leader epoch 0, which is treated as term 1 (storage/plog_raft.h).
 */
#include "broker/replica/raft_group_internal.h"

static uint32_t term_at(const void *context, uint64_t index)
{
    const struct raft_group *g = context;

    return (uint32_t)plog_term_at(g->log, index);
}

static struct raft_bound run_end(const void *context, uint32_t term_max)
{
    const struct raft_group *g = context;
    struct plog_bound b = plog_run_end(g->log, (int32_t)term_max);

    return (struct raft_bound){b.index, (uint32_t)b.term};
}

static uint64_t internal_index(const void *context)
{
    const struct raft_group *g = context;

    return plog_bound_last(g->log).index + 1;
}

bool raft_group_follows_log(const struct raft_group *g, const struct raft_message_append *a)
{
    return a->prev.index < plog_bound_first(g->log).index ||
           (a->prev.index <= plog_bound_last(g->log).index &&
            (uint32_t)plog_term_at(g->log, a->prev.index) == a->prev.term);
}

/* ---- iterating ---- */

enum err raft_group_walk_next(struct raft_group_walk *w)
{
    TRY(batch_next(&w->rest, &w->entry));
    if (batch_is_internal(&w->entry.header)) {
        w->delta++;
    }
    w->at.index = (uint64_t)(batch_next_offset(&w->entry.header) + w->delta);
    w->at.term = (uint32_t)MAX(w->entry.header.leader_epoch, 1);
    return OK;
}

/* ---- reading ---- */

void raft_group_read_end(struct raft_group_read *r)
{
    if (r->open) {
        plog_read_release(&r->read);
        r->open = false;
    }
}

void raft_group_read_begin(struct raft_group *g, struct raft_group_read *r, uint64_t after,
                           uint32_t bytes_max)
{
    void (*done)(struct plog_read *) = r->read.done;

    raft_group_read_end(r);
    r->group = g;
    r->after = after;
    r->bytes_max = bytes_max;
    r->read = (struct plog_read){.log = g->log,
                                 .entries = true,
                                 .after = after,
                                 .bytes_max = bytes_max,
                                 .first_whole = true,
                                 .done = done};
    r->open = true;
}

/* Adds one entry to the span. Returns false if the entry begins a new term and the span has no room for another term. */
static bool span_add(struct raft_span *s, struct raft_bound at, uint32_t bytes)
{
    if (s->run_count == 0 || s->runs[s->run_count - 1].term != at.term) {
        if (s->run_count == RAFT_RUN_MAX) {
            return false;
        }
        s->run_count++;
    }
    s->runs[s->run_count - 1] = at;
    s->bytes += bytes;
    return true;
}

enum raft_read raft_group_span(struct raft_group_read *r, struct raft_span *out)
{
    const struct plog *log = r->read.log;
    struct raft_group_walk w = {.delta = (int64_t)r->after - plog_offset_at(log, r->after)};
    /* A message carries one append time for all its entries, so it must not extend past the end of the segment. */
    int64_t segment_end = plog_stamp_at(log, (int64_t)r->after - w.delta).end;
    int configurations = 0;

    *out = (struct raft_span){0};
    if (r->read.err != OK) {
        return r->read.err == ERR_NOT_FOUND ? RAFT_READ_GONE : RAFT_READ_NONE;
    }
    for (int i = 0; i < r->read.range_count; i++) {
        w.rest = r->read.ranges[i].at;
        while (raft_group_walk_next(&w) == OK) {
            configurations += batch_is_internal(&w.entry.header) ? 1 : 0;
            if (configurations > RAFT_GROUP_CONFIGURATIONS ||
                w.entry.header.base_offset >= segment_end ||
                !span_add(out, w.at, (uint32_t)w.entry.bytes.len)) {
                return RAFT_READ_READY;
            }
        }
    }
    return out->run_count == 0 ? RAFT_READ_NONE : RAFT_READ_READY;
}

static enum raft_read after(const void *context, uint64_t prev, uint32_t bytes_max,
                            struct raft_span *out)
{
    struct raft_group *g = (struct raft_group *)(uintptr_t)
        context; /* const is cast away because the read is cached in g->hot */

    if (g->broken) {
        return RAFT_READ_COLD; /* an action of this step failed, so nothing more is read or sent */
    }
    if (prev < plog_bound_first(g->log).index) {
        return RAFT_READ_GONE;
    }
    if (raft_group_throttle_is_at(g, prev) || !raft_group_window_admits(g, prev, &bytes_max)) {
        return RAFT_READ_COLD; /* forces a RAFT_OUT_FETCH, which identifies the follower that must wait */
    }
    if (!g->hot.open || g->hot.after != prev) {
        raft_group_read_begin(g, &g->hot, prev, bytes_max);
        g->hot.read.at_once = true;
        (void)plog_read_start(&g->hot.read);
        if (g->hot.read.err != OK && g->hot.read.err != ERR_NOT_FOUND) {
            raft_group_read_end(&g->hot); /* out of memory, or the entries are only on disk */
            return RAFT_READ_COLD;
        }
    }
    return raft_group_span(&g->hot, out);
}

const struct raft_log raft_group_log_functions = {term_at, run_end, internal_index, after};

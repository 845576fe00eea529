/* storage/plog_reset.c: discards a log and restarts it from a leader's snapshot.
 *
 * WHY      A follower cannot catch up if the leader has deleted the entries that it needs next. It discards its log and starts at
 *          the leader's log start.
 * ATOMIC   The RESET journal entry holds a whole checkpoint: no segments, the new start and the log's note. So a crash leaves all
 *          of it or nothing. Only when it is durable are the old files removed, in the same job that writes that checkpoint.
 * REPLAY   Checkpoints count the log's resets. One whose count has reached the entry's was written after it, and is used instead.
 * FAILURE  If the journal fails before the entry is durable, the old segments are already gone from memory. The entry is written
 *          again to the next journal file. If the journal gives up, the log accepts no writes until the next startup, which finds
 *          the old log or the new one.
 */
#include "base/mem.h"
#include "storage/producers/letter_marks.h"
#include "storage/storage_internal.h"

/* In plog_origin.producers, this precedes a mirror entry. A producer snapshot begins with other bytes. */
#define MIRROR_MAGIC BYTES("WMIR")

bool reset_is_pending(const struct plog *l)
{
    return l->raft != NULL && l->raft->reset_ticket > l->store->ticket_durable;
}

static void wait_for(struct plog *l, uint64_t ticket)
{
    l->cut.ticket = l->start_ticket = l->raft->reset_ticket = ticket;
}

void reset_lose(struct plog *l, bool will_retry)
{
    wait_for(l, UINT64_MAX);
    if (!will_retry) {
        plog_fail(l, "the journal failed before the log reset was written");
    }
}

static enum err check_origin(const struct plog_origin *o)
{
    uint64_t delta = o->index - (uint64_t)o->offset;

    return o->offset >= 0 && o->index >= (uint64_t)o->offset && delta <= INTERNAL_ENTRIES_MAX &&
                   o->term >= 0 && o->configuration.len <= PLOG_CONFIGURATION_BYTES_MAX &&
                   o->configuration_index <= o->index
               ? OK
               : fail(ERR_MALFORMED, "a log cannot begin at index %" PRIu64 ", offset %" PRId64,
                      o->index, o->offset);
}

/* The state of the log after the reset, built before anything is changed. */
struct beginning {
    struct plog log;
    struct buf producers, raft, checkpoint;
};

static void beginning_deinit(struct beginning *b)
{
    raft_free(b->log.raft);
    producers_free(b->log.producers);
    buf_deinit(&b->producers);
    buf_deinit(&b->raft);
    buf_deinit(&b->checkpoint);
}

static enum err fill(const struct plog *l, const struct plog_origin *o, struct beginning *b)
{
    struct plog *to = &b->log;
    struct bytes producers = o->producers;

    if (producers.len > 0 &&
        bytes_equal(bytes_slice(producers, 0, MIRROR_MAGIC.len), MIRROR_MAGIC)) {
        TRY(mirror_change_read(to, bytes_slice(producers, MIRROR_MAGIC.len, MIRROR_CHANGE_BYTES),
                               o->index));
        producers = bytes_slice(producers, MIRROR_MAGIC.len + MIRROR_CHANGE_BYTES, SIZE_MAX);
    }
    TRY(producers_new(env_random(l->store->env), &to->producers));
    if (producers.len > 0) {
        enum err e = producers_restore(to->producers, producers);
        TRY(e == ERR_CORRUPT || e == ERR_UNSUPPORTED ? ERR_MALFORMED : e);
    } else {
        letter_marks_lose(to->producers, o->offset);
    }
    TRY(raft_note_put(to, plog_note(l)));
    to->raft->resets = l->raft == NULL ? 1 : l->raft->resets + 1;
    to->first_term = o->term;
    to->start_said = o->log_start;
    to->end.offset = o->offset;
    to->end.delta = (int64_t)o->index - o->offset;
    TRY(o->configuration.len == 0
            ? OK
            : raft_configuration_add(to, o->configuration_index, o->configuration));
    TRY(producers_snapshot(to->producers, &b->producers));
    TRY(raft_write(to, &b->raft));
    return checkpoint_write(&(struct checkpoint){.start_offset = o->offset,
                                                 .next_offset = o->offset,
                                                 .delta = to->end.delta,
                                                 .raft = buf_view(&b->raft),
                                                 .producers = buf_view(&b->producers)},
                            &b->checkpoint);
}

static enum err journal_it(struct plog *l, struct bytes checkpoint)
{
    const struct segment *g = plog_last_segment(l);

    return plog_journal(
        l, &(struct journal_entry){.kind = JOURNAL_RESET,
                                   .topic_id = l->key.topic_id,
                                   .partition = l->key.partition,
                                   .segment_base = g == NULL ? 0 : g->summary.base_offset,
                                   .position = g == NULL ? 0 : g->summary.bytes,
                                   .offset = l->end.offset,
                                   .payload = checkpoint});
}

enum err reset_again(struct plog *l)
{
    TRY(journal_it(l, buf_view(&l->checkpoint)));
    wait_for(l, l->store->ticket_next + 1);
    return OK;
}

static void forget_all(struct plog *l)
{
    bypass_drop(l);
    removals_forget(l);
    rescan_forget(l);
    while (!list_empty(&l->chunks)) {
        chunk_uncache(CONTAINER_OF(list_first(&l->chunks), struct chunk, in_log));
    }
    while (!list_empty(&l->segments)) {
        segment_drop(CONTAINER_OF(list_first(&l->segments), struct segment, link));
    }
    l->cut_count++;
    l->compact_stop = l->compacting;
    l->epoch_count = 0;
    l->damage = OK;
    l->damage_end = l->written_end = l->checkpoint_end = 0;
}

/* Swaps the new state into the log. The old state is left in `b`, to be freed. */
static void take(struct plog *l, struct beginning *b)
{
    struct mark begin = {.offset = b->log.end.offset,
                         .at = l->flushed_at, /* a flush in flight ends at this position */
                         .delta = b->log.end.delta,
                         .max_timestamp = BATCH_NO_TIMESTAMP};
    struct plog_raft *raft = l->raft;
    struct producers *producers = l->producers;
    struct buf checkpoint = l->checkpoint;

    l->raft = b->log.raft;
    l->producers = b->log.producers;
    l->checkpoint = b->checkpoint;
    b->log.raft = raft;
    b->log.producers = producers;
    b->checkpoint = checkpoint;
    l->first_term = b->log.first_term;
    l->end = l->flying = l->stable = l->journaled = begin;
    l->start = l->clean_to = l->compact_end = l->checkpoint_taken_end = begin.offset;
    l->checkpoint_taken_start = begin.offset;
    l->checkpoint_taken_at = begin.at;
    flush_cut(l, begin.at);
    l->checkpoint_at = begin.at;
    l->must_checkpoint = l->taken_covers = true;
    l->start_said = b->log.start_said;
    l->start_entry = (struct plog_start_entry){0};
}

static enum err reset(struct plog *l, const struct plog_origin *o, struct beginning *b)
{
    TRY(fill(l, o, b));
    TRY(journal_it(l, buf_view(&b->checkpoint)));
    forget_all(l);
    take(l, b);
    buf_reset(&l->cut.removed);
    l->cut.pending = l->cut.all = true;
    l->cut.shorten = false;
    wait_for(l, store_ticket(l->store));
    plog_count_state(l);
    return OK;
}

enum err plog_reset(struct plog *l, const struct plog_origin *o, uint64_t *ticket)
{
    struct beginning *b;

    TRY(plog_cut_refusal(l));
    TRY(check_origin(o));
    b = mem_zalloc(1, sizeof(*b));
    if (b == NULL) {
        return fail(ERR_NOMEM, "out of memory for a log reset");
    }
    list_init(&b->log.segments);
    buf_init(&b->producers, CHECKPOINT_BYTES_MAX);
    buf_init(&b->raft, CHECKPOINT_BYTES_MAX);
    buf_init(&b->checkpoint, CHECKPOINT_BYTES_MAX);
    enum err e = reset(l, o, b);
    beginning_deinit(b);
    mem_free(b);
    if (e == OK) {
        *ticket = l->cut.ticket;
    }
    return e;
}

enum err plog_origin_get(struct plog *l, struct buf *memory, struct plog_origin *out)
{
    struct plog_bound first = plog_bound_first(l);

    *out = (struct plog_origin){.offset = plog_offset_at(l, first.index),
                                .index = first.index,
                                .term = first.term,
                                .log_start = l->start};
    for (uint32_t i = 0; l->raft != NULL && i < l->raft->configuration_count; i++) {
        const struct raft_entry *c = &l->raft->configurations[i];

        if (c->index <= first.index) {
            out->configuration_index = c->index;
            out->configuration = (struct bytes){c->payload, c->len};
        }
    }
    size_t before = memory->len;
    struct mirror_change mirror = mirror_change_at(l, first.index);
    if (mirror.entry.mode != MIRROR_LOG_NEVER) {
        uint8_t change[MIRROR_CHANGE_BYTES];

        mirror_change_write(change, &mirror);
        TRY(buf_add(memory, MIRROR_MAGIC));
        TRY(buf_add(memory, (struct bytes){change, sizeof(change)}));
    }
    TRY(plog_export_producers(l, PLOG_EXPORT_FOR_REPLICA, out->offset, memory));
    out->producers = bytes_slice(buf_view(memory), before, SIZE_MAX);
    return OK;
}

/* -- at startup -- */

static enum err read_entry(struct plog *l, struct recovered_log *from, size_t i,
                           struct checkpoint *c, struct buf *bytes)
{
    enum err e = recovery_payload(l->store->recovery, from, i, bytes);

    if (e == OK) {
        e = checkpoint_read(buf_view(bytes), c);
    }
    return e == ERR_CORRUPT || e == ERR_UNSUPPORTED
               ? fail(ERR_IO, "a log reset entry in the journal has no valid start position")
               : e;
}

enum err reset_recover(struct plog *l, struct recovered_log *from, struct checkpoint *c,
                       struct buf *checkpoint_bytes, bool *anew)
{
    struct checkpoint begins = {0};
    struct buf bytes;
    enum err e = ERR_NOT_FOUND;
    size_t i = from->count;

    *anew = false;
    buf_init(&bytes, CHECKPOINT_BYTES_MAX);
    while (e == ERR_NOT_FOUND && i > 0) {
        if (from->entries[--i].kind == JOURNAL_RESET) {
            buf_reset(&bytes);
            e = read_entry(l, from, i, &begins, &bytes);
        }
    }
    if (e == OK && raft_read_resets(c) >= raft_read_resets(&begins)) {
        recovery_skip(from, i + 1);
    } else if (e == OK) {
        recovery_skip(from, i);
        checkpoint_deinit(c);
        buf_deinit(checkpoint_bytes);
        *c = begins;
        *checkpoint_bytes = bytes;
        *anew = true;
        return OK;
    }
    checkpoint_deinit(&begins);
    buf_deinit(&bytes);
    return e == ERR_NOT_FOUND ? OK : e;
}

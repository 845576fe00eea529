/* storage/move/move_hold.c: brings a log to rest, and passes it from one store to another in memory.
 *
 * TICKETS  Owners keep tickets of the old store, which are all durable. The new store skips ahead, so that its tickets are higher.
 */
#include "storage/move/move_internal.h"
#include "storage/spill_work.h"

bool plog_is_paused(const struct plog *l)
{
    return l->move.hold >= HOLD_JOBS;
}

void move_hold_read(const struct plog *l, struct read_wait *w)
{
    list_add_last(&l->move.running->held_reads, &w->link);
}

void move_hold_task(struct plog *l, struct store_job *j)
{
    l->move.idle_users++;
    list_add_last(&l->move.running->held_tasks, &j->link);
}

void move_hold_set(struct plog_move *m, enum move_hold hold)
{
    struct plog *l = m->config.log;
    const bool resumes = plog_is_paused(l) && hold < HOLD_JOBS;

    l->move.hold = hold;
    l->move.running = hold == HOLD_NOTHING ? NULL : m;
    if (!resumes) {
        return;
    }
    /* An abandoned store has no turns any more. */
    struct store *turns = l->store->flush_err == ERR_IO ? m->copy.store : l->store;

    while (!list_empty(&m->held_reads)) {
        list_add_last(&turns->loads.turn_queue, list_take(&m->held_reads));
    }
    while (!list_empty(&m->held_tasks)) {
        l->move.idle_users--;
        plog_task_submit(CONTAINER_OF(list_take(&m->held_tasks), struct store_job, link));
    }
    if (!l->gone && l->failure == OK) {
        corrupt_marks_changed(l->store);
        plog_drop_old(l);
        flush_want(l);
        plog_tell(l, OK);
    }
}

bool move_settle(struct plog *l)
{
    if (list_linked(&l->open_link) || list_linked(&l->flying_link) ||
        list_linked(&l->failed_link) || l->flush_busy || l->stable.at < l->end.at ||
        l->owes_lost_end) {
        return false;
    }
    bypass_leave(l);
    if (l->unflushed_from != 0 || l->flushed_at < l->end.at || l->must_checkpoint ||
        l->checkpoint.len > 0 || l->cut.pending) {
        flush_want(l);
        return false;
    }
    if (plog_needed_from(l) != 0) {
        sync_start_log(l);
        return false;
    }
    list_for_each (&l->segments, link) {
        if (CONTAINER_OF(link, struct segment, link)->users > 0) {
            return false;
        }
    }
    return l->bypass.way == BYPASS_NOT && l->users == l->move.idle_users;
}

static void hand_over_segment(struct segment *g, struct store *from, struct store *to)
{
    ASSERT(g->users == 0 && !list_linked(&g->unsynced_link));
    if (g->file >= 0) {
        list_remove(&from->files, &g->file_lru);
        store_close_file(from, g->file);
        g->file = -1;
    }
    if (list_linked(&g->index_lru)) {
        list_remove(&from->indexes, &g->index_lru);
        segment_index_loaded(g, to, NULL);
    }
}

static void hand_over_spills(const struct plog *l, struct store *to)
{
    struct store_spill *from = &l->store->spill;
    struct spill_work *w = l->spill.work;

    if (w == NULL) {
        return;
    }
    if (w->task != NULL) {
        from->running[w->task->job.kind == SPILL_WRITE]--;
        to->spill.running[w->task->job.kind == SPILL_WRITE]++;
    }
    list_remove(&from->works, &w->link);
    list_add_last(&to->spill.works, &w->link);
    from->has_news = to->spill.has_news = true;
}

void move_hand_over(struct plog *l, struct store *to)
{
    struct store *from = l->store;

    ASSERT(l->users == l->move.idle_users && plog_needed_from(l) == 0);
    ASSERT(l->flushed_at == l->end.at && l->bypass.way == BYPASS_NOT);
    while (!list_empty(&l->chunks)) {
        chunk_uncache(CONTAINER_OF(list_first(&l->chunks), struct chunk, in_log));
    }
    list_for_each (&l->segments, link) {
        hand_over_segment(CONTAINER_OF(link, struct segment, link), from, to);
    }
    if (list_linked(&l->flush_link)) {
        list_remove(&from->flush_queue, &l->flush_link);
    }
    removals_forget(l);
    hand_over_spills(l, to);
    list_remove(&from->logs, &l->link);
    list_add_last(&to->logs, &l->link);
    from->state_bytes -= l->state_bytes;
    to->state_bytes += l->state_bytes;
    l->store = to;
    l->dir_synced = true;
    list_for_each (&from->loads.callers, link) {
        struct disk_wait *w = CONTAINER_OF(link, struct disk_wait, link);

        if (w->log == l) {
            disk_wait_end(w);
            disk_wait_begin(w, l);
        }
    }

    l->move.durable_ticket = MAX(from->ticket_next, UINT64_C(1)); /* 0 means never moved */
    to->ticket_next = MAX(to->ticket_next, from->ticket_next) + 1;
    l->start_ticket = l->cut.ticket = 0;
    if (l->raft != NULL) {
        l->raft->reset_ticket = 0;
    }
    erasure_schedule(from); /* later deletions would not reach the records in its journal */
    erasure_schedule(to);   /* the log may have trimmed records */
}

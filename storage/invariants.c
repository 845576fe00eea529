/* storage/invariants.c: the invariants of journal bypass, of the journal and its replay, and of disk space.
 *
 * WHY      A crash exposes a broken invariant only if it happens at that moment. These checks find it in every simulated step.
 */
#include "storage/invariants.h"

#include "storage/storage_internal.h"

/* -- journal bypass -- */

static void check_marks(const struct plog *l)
{
    ASSERT(l->stable.at <= l->flying.at && l->flying.at <= l->journaled.at);
    ASSERT(l->journaled.at <= l->end.at && l->flushed_at <= l->end.at);
    ASSERT(l->stable.offset <= l->journaled.offset && l->journaled.offset <= l->end.offset);
}

static void check_bypass(const struct plog *l)
{
    const struct bypass *m = &l->bypass;

    check_marks(l);
    ASSERT(m->way != BYPASS_NOT);
    ASSERT((m->way == BYPASS_LOST) == (l->failure != OK));
    if (m->way == BYPASS_LOST) {
        return;
    }
    /* Only in BYPASS_FLOWS does a log have appends that the journal lacks, or unacknowledged bytes in its files. */
    ASSERT(m->way == BYPASS_FLOWS || l->journaled.at == l->end.at);
    ASSERT(m->way == BYPASS_FLOWS || !m->padding.exists);
    ASSERT(m->way != BYPASS_BEGINS || l->flushed_at <= l->stable.at);
    ASSERT(l->flushed_at <= MAX(m->reached, l->stable.at));
    /* After BYPASS_BEGINS, a SYNCED entry must record where the log ends, for the next startup. */
    ASSERT(m->way == BYPASS_BEGINS || m->named_from != 0);
    ASSERT(m->named_next == 0 || m->named_next >= m->named_from);
    ASSERT(m->named_next == 0 || list_linked(&l->open_link) || list_linked(&l->flying_link));
    ASSERT(!m->has_goal || (m->goal.at <= l->end.at && m->goal_from >= m->named_from));
}

void bypass_check(const struct store *s)
{
    ASSERT(s->bypasses.len <= s->journal.bypass_count);
    ASSERT(s->batch == NULL);
    list_for_each (&s->bypasses, link) {
        check_bypass(CONTAINER_OF(link, const struct plog, bypass.link));
    }
}

/* -- the journal -- */

static void check_files(const struct journal *j)
{
    uint64_t bytes = 0, generation = j->recycled;

    list_for_each (&j->used, link) {
        const struct journal_file *f = CONTAINER_OF(link, const struct journal_file, link);

        ASSERT(f->generation > generation && f->generation < j->generation_next);
        ASSERT(f->durable <= f->bytes && f->durable % JOURNAL_BLOCK_BYTES == 0);
        ASSERT(!f->abandoned || (f->retired && f != j->current)); /* never written again */
        ASSERT(f != j->current || link == list_last(&j->used));
        generation = f->generation;
        bytes += f->bytes;
    }
    list_for_each (&j->spare, link) {
        const struct journal_file *f = CONTAINER_OF(link, const struct journal_file, link);

        ASSERT(!f->retired && f->file >= 0 && f->generation <= j->recycled);
        bytes += f->bytes;
    }
    ASSERT(bytes == j->bytes);
}

static void check_members(const struct shared_journal *j)
{
    uint64_t promised = 0;

    for (uint64_t rest = j->present; rest != 0; rest &= rest - 1) {
        const struct journal_member *m = shared_journal_first(j, rest);

        ASSERT(list_linked(&m->link) == ((j->handed_in & m->bit) != 0));
        ASSERT(m->busy || ((j->handed_in | j->in_group) & m->bit) == 0);
        ASSERT(m->pin > j->files.recycled && m->open.len <= m->credit && !(m->busy && m->kept));
        promised += m->credit + (list_linked(&m->link) ? journal_padded(m->flying.len) : 0);
    }
    ASSERT(promised == j->files.promised && (j->handed_in & j->in_group) == 0);
    ASSERT(j->files.busy ? (j->owing & ~j->in_group) == 0 : (j->in_group | j->queued) == 0);
    ASSERT(j->bypass_count <= journal_kept_bytes(&j->files) / JOURNAL_BLOCK_BYTES);
}

static void check_groups(const struct store *s)
{
    const struct journal_member *m = &s->journal;
    const struct journal *j = &m->shared->files;

    ASSERT(j->sequence_durable < j->sequence_next);
    ASSERT(!j->busy || j->current != NULL);
    /* The next group begins where the last synced one ends, so no acknowledged block is written again. */
    ASSERT(j->current == NULL || j->position <= j->current->bytes);
    ASSERT(j->current == NULL || j->current->durable == 0 ||
           j->current->durable == (j->busy ? j->write.position : j->position));
    ASSERT(list_empty(&s->flying_logs) || m->busy || m->kept);
    ASSERT(list_empty(&s->open_logs) || m->open.entry_count > 0);
    ASSERT(s->ticket_durable <= s->ticket_flying && s->ticket_flying <= s->ticket_next);
}

static void check_failure(const struct store *s)
{
    const struct journal_member *j = &s->journal;

    ASSERT(s->journal_err != OK || (list_empty(&s->failed_logs) && !s->trying && !j->kept));
    /* After a journal failure, only a retry writes: the failed group if it is kept, and the state of the affected logs. */
    ASSERT(s->journal_err == OK || s->trying || (!j->busy && j->open.entry_count == 0));
    ASSERT(!j->kept || s->told_written);
    ASSERT(!s->journal_errors.switching || (s->journal_err == ERR_IO && commit_will_retry(s)));
    ASSERT(!s->journal_errors.restating && list_empty(&s->told_logs));
}

void journal_check(const struct store *s)
{
    const struct deferred *d = &s->deferred;

    check_files(&s->journal.shared->files);
    check_members(s->journal.shared);
    check_groups(s);
    check_failure(s);
    ASSERT(sync_oldest_needed(s) >= s->journal.pin);
    list_for_each (&s->dirty_logs, link) {
        const struct plog *l = CONTAINER_OF(link, const struct plog, dirty_link);

        check_marks(l);
        ASSERT(l->unflushed_from != 0);
    }
    ASSERT(d->queue.len <= d->unopened && d->unopened <= d->logs.len);
    ASSERT(d->checkpoints_owed == 0 || (d->keeps_journals && !d->has_reported));
    ASSERT(d->unopened == 0 || s->recovery != NULL || (d->keeps_journals && !d->has_reported));
    ASSERT(!d->keeps_journals || s->disk->recovery != NULL);
}

static void check_entries(const struct store_recovery *r, const struct recovered_log *l)
{
    ASSERT(l->count <= l->cap);
    for (size_t i = 0; i < l->count; i++) {
        const struct recovered_entry *e = &l->entries[i];

        ASSERT(e->file < r->file_count && r->files[e->file].generation != 0);
        ASSERT(e->at > JOURNAL_BLOCK_BYTES && e->at + e->len <= r->files[e->file].groups_end);
        ASSERT(i == 0 || e[-1].file < e->file || (e[-1].file == e->file && e[-1].at < e->at));
    }
}

void recovery_check(const struct store_recovery *r)
{
    for (uint32_t i = 1; i < r->file_count; i++) {
        const struct recovered_file *f = &r->files[i], *before = f - 1;

        ASSERT(before->incarnation <= f->incarnation);
        ASSERT(before->incarnation < f->incarnation || before->core <= f->core);
    }
    map_for_each(&r->logs, link)
    {
        check_entries(r, CONTAINER_OF(link, const struct recovered_log, link));
    }
}

/* -- space -- */

void space_check(const struct store *s)
{
    const struct reserve *r = &s->reserve;
    const bool reclaims = held_space_is_reclaiming(s);

    ASSERT(!r->wanted || (r->lent && (r->there || r->busy)));
    ASSERT(!r->lent || s->journal.sparing);
    /* While the reserve file is released, appends of records are refused or wait. */
    ASSERT(!r->lent || reclaims || reserve_refusal(s, PLOG_RECORDS) != OK);
    ASSERT(!reclaims || s->journal_err != OK || reserve_refusal(s, PLOG_RECORDS) != ERR_NOSPACE);
    /* A full disk refuses metadata only if the journal itself cannot be written. */
    ASSERT(s->journal_err != OK || reserve_refusal(s, PLOG_METADATA) != ERR_NOSPACE);
    ASSERT(!s->deferred.keeps_journals || (r->lent && !r->there && !reclaims));
    list_for_each (&s->bypasses, link) {
        const struct padding *p =
            &CONTAINER_OF(link, const struct plog, bypass.link)->bypass.padding;

        ASSERT(!p->exists || p->from <= p->size);
        ASSERT(!p->exists || p->size - p->from < bypass_large_file_bytes(s) + JOURNAL_BLOCK_BYTES);
    }
}

void store_check(const struct store *s)
{
    bypass_check(s);
    journal_check(s);
    space_check(s);
}

/* storage/failure.c: isolates a log whose write or fsync failed. It refuses appends, and its journal entries are preserved.
 *
 * WHY        After a failed write or fsync the file's content is unknown, and a retry proves nothing, because the kernel marks the
 *            pages clean. The next startup rewrites them from the journal. Until then the log accepts no writes, and the other
 *            logs of the core must not wait for it.
 * QUARANTINE Journal files with its entries cannot be reused, and the journal has only a few files. So once none of its entries is
 *            in flight, a job copies them to a separate file (journal/quarantine.c), and the journal continues without them.
 *            A log that owes a checkpoint also needs the files of earlier runs (recovery/deferred.c), so the copy includes those.
 * LIMIT      Quarantine files may be as large as the journal itself. If the entries do not fit or cannot be written, all logs of the
 *            journal refuse appends until the next startup. On a full disk the copy is retried.
 * READS      Records in memory are served until other logs need the space. The rest is read from the file. A bad checksum there is
 *            ERR_IO and not corruption, because the journal has the data.
 */
#include "base/log.h"
#include "base/mem.h"
#include "storage/journal/quarantine.h"
#include "storage/storage_internal.h"

#include <stdio.h>

/* -- one log -- */

/* A log with entries in a failed journal group refuses writes until its state has been written to the journal again. */
static enum err refusal(const struct plog *l, enum plog_role role)
{
    if (l->failure != OK) {
        return l->failure;
    }
    if (l->owes_lost_end) {
        return ERR_NOSPACE;
    }
    return list_linked(&l->failed_link) ? l->store->journal_err : reserve_refusal(l->store, role);
}

enum err plog_refusal(const struct plog *l)
{
    return refusal(l, l->role);
}

enum err plog_cut_refusal(const struct plog *l)
{
    return refusal(l, PLOG_METADATA);
}

enum err plog_append_refusal(const struct plog *l, const struct appending *a)
{
    struct batch_header h;
    enum err e = plog_refusal(l);

    if (e == ERR_NOSPACE &&
        (a->copy || (batch_header_read(a->batches, &h) == OK && batch_is_internal(&h)))) {
        return plog_cut_refusal(l);
    }
    return e;
}

bool plog_takes_internal_entries(const struct plog *l)
{
    return l->damage == OK && l->store != NULL && plog_cut_refusal(l) == OK;
}

uint64_t plog_needed_from(const struct plog *l)
{
    uint64_t oldest = l->unflushed_from == 0 ? UINT64_MAX : l->unflushed_from;

    list_for_each (&l->segments, link) {
        const struct segment *g = CONTAINER_OF(link, struct segment, link);

        if (list_linked(&g->unsynced_link)) {
            oldest = MIN(oldest, g->needed_from);
        }
    }
    uint64_t named = bypass_needed_from(l);
    oldest = named == 0 ? oldest : MIN(oldest, named);
    return oldest == UINT64_MAX ? 0 : oldest;
}

/* Releases the memory of a failed log, whose chunks will never be flushed. If they stayed dirty, they would reduce the other logs'
 * memory for ever. */
static void release_memory(struct plog *l)
{
    list_for_each (&l->chunks, link) {
        chunk_set_clean(CONTAINER_OF(link, struct chunk, in_log));
    }
}

void plog_fail(struct plog *l, const char *why)
{
    struct store *s = l->store;

    if (l->failure != OK) {
        return;
    }
    l->failure = ERR_IO;
    s->stats.failed_logs++;
    if (why != NULL) {
        (void)snprintf(s->cause, sizeof(s->cause), "%s", why);
    }
    log_error(
        "a write or fsync failed; the partition accepts no writes on this broker until it restarts",
        "log=%s-%" PRId32 " core=%d cause=\"%s\"", l->topic, l->key.partition, s->config.core,
        why == NULL ? "" : why);
    /* The entries of earlier runs are replayed again, so all of this run must follow them. */
    l->stranded_from = l->owes_checkpoint ? 1 : plog_needed_from(l);
    if (l->stranded_from != 0) {
        list_add_last(&s->stranded, &l->stranded_link);
    }
    if (list_linked(&l->dirty_link)) {
        list_remove(&s->dirty_logs, &l->dirty_link);
    }
    if (list_linked(&l->flush_link)) {
        list_remove(&s->flush_queue, &l->flush_link);
    }
    l->unflushed_from = l->after_flush = 0;
    bypass_lose(l);
    list_for_each (&l->segments, link) {
        segment_settled(CONTAINER_OF(link, struct segment, link), s);
    }
    release_memory(l);
}

/* -- quarantine -- */

struct quarantine_job {
    struct store_job job;
    struct quarantine_order order;
    bool has_old_files; /* it also reads the journals of earlier runs */
};

static void quarantine_work(struct store_job *j)
{
    j->err = quarantine_copy(j->env, &CONTAINER_OF(j, struct quarantine_job, job)->order);
}

static void quarantine_drop(struct store_job *j)
{
    struct quarantine_job *x = CONTAINER_OF(j, struct quarantine_job, job);

    quarantine_order_deinit(&x->order);
    mem_free(x);
}

static bool ordered(const struct quarantine_order *o, const struct plog *l)
{
    for (size_t i = 0; i < o->key_count; i++) {
        if (plog_key_equal(&o->keys[i], &l->key)) {
            return true;
        }
    }
    return false;
}

static void quarantine_done(struct store *s, struct store_job *j)
{
    const struct quarantine_job *x = CONTAINER_OF(j, struct quarantine_job, job);
    const struct quarantine_order *o = &x->order;

    s->quarantine_busy = false;
    if (j->err == OK) {
        s->quarantine_bytes += o->bytes;
        list_for_each (&s->stranded, link) {
            struct plog *l = CONTAINER_OF(link, struct plog, stranded_link);

            if (ordered(o, l)) {
                list_remove(&s->stranded, link);
                l->stranded_from = 0;
            }
            if (x->has_old_files && ordered(o, l)) {
                deferred_checkpoint_done(l);
            }
        }
    } else {
        store_flush_failed(s, j->err, "journal of failed logs");
    }
    quarantine_drop(j);
}

/* True if the log has no journal entries in flight. The copy waits for that, because it must include the last entry. */
static bool has_no_entries_in_flight(const struct plog *l)
{
    return !list_linked(&l->open_link) && !list_linked(&l->flying_link) &&
           !list_linked(&l->failed_link);
}

static enum err quarantine_fill(struct store *s, const struct journal *j, struct quarantine_job *x)
{
    struct quarantine_order *o = &x->order;
    uint64_t from = UINT64_MAX;
    bool wants_old_files = false;

    list_for_each (&s->stranded, link) {
        const struct plog *l = CONTAINER_OF(link, struct plog, stranded_link);

        /* A copy reads the same files for all its logs, and only those that owe a checkpoint may get old entries. */
        if (has_no_entries_in_flight(l) &&
            (o->key_count == 0 || l->owes_checkpoint == wants_old_files)) {
            wants_old_files = l->owes_checkpoint;
            TRY(quarantine_order_key(o, &l->key));
            from = MIN(from, l->stranded_from);
        }
    }
    o->bytes_max = j->bytes_max - MIN(j->bytes_max, s->quarantine_bytes);
    /* A corrupt file would fail the copy, and with it the whole store. The old files then stay until the next startup. */
    x->has_old_files = wants_old_files && s->disk->recovery->damaged_count == 0;
    TRY(x->has_old_files ? quarantine_order_old_files(o, s->disk->recovery) : OK);
    list_for_each (&j->used, link) {
        const struct journal_file *f = CONTAINER_OF(link, struct journal_file, link);

        if (o->key_count > 0 && f->generation >= from) {
            TRY(quarantine_order_file(o, j, f));
        }
    }
    o->incarnation = j->incarnation;
    o->core = (uint32_t)s->config.core;
    o->number = ++s->quarantine_count;
    return OK;
}

void quarantine_run(struct store *s)
{
    if (list_empty(&s->stranded) || s->quarantine_busy || store_refusal(s) != OK ||
        store_lacks_memory(s)) {
        return;
    }
    struct quarantine_job *x = mem_zalloc(1, sizeof(*x));
    if (x == NULL) {
        return; /* out of memory: the next turn retries */
    }
    x->job = (struct store_job){
        .work = quarantine_work, .done = quarantine_done, .drop = quarantine_drop, .store = s};
    quarantine_order_init(&x->order, s->journal_dir);
    enum err e = quarantine_fill(s, journal_lock(&s->journal), x);
    journal_unlock(&s->journal);
    if (e != OK || x->order.key_count == 0) {
        quarantine_drop(&x->job);
        return;
    }
    s->quarantine_busy = true;
    store_submit(s, s->flush_lane, &x->job);
}

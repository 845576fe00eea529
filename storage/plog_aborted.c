/* storage/plog_aborted.c: reads the spilled part of a lookup on a helper thread.
 *
 * The part in memory and the list of files are copied at the same moment, so a spill that ends meanwhile hides nothing.
 */
#include "storage/plog_aborted.h"

#include "base/log.h"
#include "base/mem.h"
#include "storage/plog_task.h"
#include "storage/producers/aborted_spill.h"
#include "storage/storage_internal.h"

enum { PEEKS_MAX = 4, PEEK_BYTES_MAX = 8192 };

struct aborted_task {
    struct plog_task task;
    struct plog *log;
    struct aborted_lookup *lookup; /* NULL if the lookup was cancelled */
    uint64_t version;
    int64_t from, end;
    struct spill_files files;
    struct buf found;
};

struct aborted_poll {
    struct aborted_poll *next;
    struct aborted_lookup lookup;
    uint64_t version;
    struct buf found;
};

static enum err task_work(struct plog_task *pt, struct env *env, const char *dir)
{
    struct aborted_task *t = CONTAINER_OF(pt, struct aborted_task, task);

    return aborted_files_read(env, dir, &t->files, t->from, t->end, &t->found);
}

/* Puts the spilled transactions before those from memory, and applies count_max. */
static enum err combine(struct aborted_lookup *k, struct buf *spilled)
{
    TRY(buf_add(spilled, buf_view(k->out)));
    buf_reset(k->out);
    if (k->count_max > 0 && aborted_count(spilled) > k->count_max) {
        k->end = MIN(k->end, aborted_at(spilled, k->count_max).last_offset + 1);
    }
    for (size_t i = 0; i < aborted_count(spilled); i++) {
        const struct aborted_transaction a = aborted_at(spilled, i);

        if (a.first_offset < k->end) {
            TRY(buf_add(k->out, (struct bytes){(const uint8_t *)&a, sizeof(a)}));
        }
    }
    return OK;
}

static enum err result_of(struct aborted_task *t, enum err e)
{
    const struct plog *l = t->log;

    if (l->gone || t->version != spill_version(l)) {
        return fail(ERR_LIMIT, "the log has changed during a lookup of aborted transactions");
    }
    if (e == OK) {
        return combine(t->lookup, &t->found);
    }
    if (spill_may_warn(l->store)) {
        log_error(
            "cannot read a file of aborted transactions; read_committed consumers cannot pass this "
            "offset",
            "topic=%s partition=%d offset=%" PRId64
            " error=%s do=\"restart the broker to rebuild a corrupt file\"",
            l->topic, l->key.partition, t->from, err_name(e));
    }
    return fail(e == ERR_NOMEM ? e : ERR_IO, "cannot read a file of aborted transactions");
}

static void task_free(struct aborted_task *t)
{
    mem_free(t->files.at);
    buf_deinit(&t->found);
    mem_free(t);
}

static void task_done(struct plog_task *pt, enum err e)
{
    struct aborted_task *t = CONTAINER_OF(pt, struct aborted_task, task);
    struct aborted_lookup *k = t->lookup;

    if (k != NULL) {
        k->task = NULL;
        k->err = e == ERR_CLOSED ? e : result_of(t, e);
    }
    task_free(t);
    if (k != NULL && k->done != NULL && e != ERR_CLOSED) {
        k->done(k);
    }
}

static enum err task_start(struct plog *l, struct aborted_lookup *k)
{
    const struct spill_files *files = aborted_spill_files(l->producers);
    struct aborted_task *t = mem_alloc(sizeof(*t));
    enum err e = OK;

    if (t == NULL) {
        return fail(ERR_NOMEM, "out of memory for a lookup of aborted transactions");
    }
    *t = (struct aborted_task){.task = {task_work, task_done},
                               .log = l,
                               .lookup = k,
                               .version = spill_version(l),
                               .from = k->from,
                               .end = k->end};
    buf_init(&t->found, k->out->max);
    for (int32_t i = 0; e == OK && i < files->len; i++) {
        if (aborted_file_overlaps(&files->at[i], k->from, k->end) &&
            !ARRAY_APPEND(ARRAY_HEAP, t->files.at, t->files.len, t->files.capacity, files->at[i])) {
            e = fail(ERR_NOMEM, "out of memory for the list of spill files");
        }
    }
    if (e == OK && t->files.len > 0 && (e = plog_task_start(l, &t->task)) == OK) {
        k->task = t;
    } else {
        task_free(t);
    }
    return e;
}

bool plog_aborted_start(struct plog *l, struct aborted_lookup *k)
{
    const struct transactions *t = producers_transactions(l->producers);
    const int64_t step = aborted_files_step(aborted_spill_files(l->producers), k->from);

    ASSERT(k->task == NULL && k->out->len == 0);
    if (k->from < k->end && rescan_is_awaited(l)) {
        k->err = ERR_LIMIT;
        return true;
    }
    if (k->count_max > 0 && k->from < l->rescan.doubt_from) {
        k->end = MIN(k->end, l->rescan.doubt_from);
    }
    if (MAX(k->from, l->rescan.doubt_from) < MIN(k->end, l->rescan.doubt_end)) {
        k->err = fail(ERR_CORRUPT,
                      "corruption hides the outcome of a transaction; continue at offset %" PRId64,
                      l->rescan.doubt_end);
        return true;
    }
    if (k->count_max > 0) {
        k->end = transactions_read_end(t, k->from, MIN(k->end, step), k->count_max);
    }
    k->err = transactions_aborted(t, k->from, k->end, k->out);
    if (k->err == OK && step != INT64_MAX) {
        k->err = task_start(l, k);
    }
    return k->task == NULL;
}

void plog_aborted_cancel(struct aborted_lookup *k)
{
    if (k->task != NULL) {
        k->task->lookup = NULL;
        k->task = NULL;
    }
}

void aborted_polls_drop(struct aborted_poll **first)
{
    while (*first != NULL) {
        struct aborted_poll *p = *first;

        *first = p->next;
        plog_aborted_cancel(&p->lookup);
        buf_deinit(&p->found);
        mem_free(p);
    }
}

/* Returns NULL if out of memory. */
static struct aborted_poll *poll_start(struct plog *l, int64_t from, int64_t end, size_t bytes_max)
{
    struct aborted_poll *p = mem_zalloc(1, sizeof(*p));

    if (p != NULL) {
        p->lookup = (struct aborted_lookup){.from = from, .end = end, .out = &p->found};
        p->version = spill_version(l);
        buf_init(&p->found, bytes_max);
        (void)plog_aborted_start(l, &p->lookup);
    }
    return p;
}

static bool is_for(const struct plog *l, const struct aborted_poll *p, int64_t from, int64_t end)
{
    return p->lookup.from == from && p->lookup.end == end && p->version == spill_version(l);
}

const struct buf *plog_aborted_peek(struct plog *l, int64_t from, int64_t end)
{
    struct aborted_poll **at = &l->spill.peeks;

    for (int i = 1; *at != NULL; i++, at = &(*at)->next) {
        if (is_for(l, *at, from, end) && (*at)->lookup.err == OK) {
            return (*at)->lookup.task == NULL ? &(*at)->found : NULL;
        }
        if (i == PEEKS_MAX) {
            break;
        }
    }
    aborted_polls_drop(at);
    struct aborted_poll *p = poll_start(l, from, end, PEEK_BYTES_MAX);

    if (p != NULL) {
        p->next = l->spill.peeks;
        l->spill.peeks = p;
    }
    return NULL;
}

enum err plog_aborted_poll(struct plog *l, int64_t from, int64_t end, struct buf *out)
{
    struct aborted_poll *p = l->spill.poll;

    if (p == NULL || !is_for(l, p, from, end)) {
        aborted_polls_drop(&l->spill.poll);
        p = l->spill.poll = poll_start(l, from, end, out->max);
        if (p == NULL) {
            return fail(ERR_NOMEM, "out of memory for a lookup of aborted transactions");
        }
    }
    if (p->lookup.task != NULL) {
        return ERR_AGAIN;
    }
    const enum err e = p->lookup.err == OK
                           ? buf_add(out, buf_view(&p->found))
                           : fail(p->lookup.err, "cannot list the aborted transactions");

    aborted_polls_drop(&l->spill.poll);
    return e;
}

enum err aborted_files_check(const struct plog *l, int64_t start)
{
    const struct spill_files *files = aborted_spill_files(l->producers);
    char dir[ENV_PATH_BYTES];

    aborted_spill_drop(l->producers, start);
    for (int32_t i = 0; i < files->len; i++) {
        plog_dir(l, dir);
        TRY(spill_file_check(l->store->env, dir, &files->at[i]));
    }
    return OK;
}

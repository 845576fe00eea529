/* storage/plog_producers.c: decides when producers are spilled, and runs the jobs on their files.
 *
 * POLICY   Above SPILL_PERCENT of the limit, the core's log with the most producers spills the half that was idle longest. A log with more than
 *          LARGE_LOG_PRODUCERS spills all but PRODUCERS_PER_LOG_MAX, which bounds the size of its checkpoint.
 *          While pinned state takes more than ABORTED_PERCENT of the limit, the log with the most aborted transactions spills those.
 * ROLLBACK Release 0.2.0 reads no spill files, and keeps the newest PRODUCERS_PER_LOG_MAX. So only a lack of memory spills those.
 * JOBS     A log runs one job at a time. Jobs start only in spill_run(), and the logs take turns.
 * COPIES   A checkpoint holds a copy of the state until it is written. Optional checkpoints wait while there is no memory for that.
 */
#include "storage/plog_producers.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/memory_budget.h"
#include "protocol/batch_copy_range.h"
#include "storage/plog_aborted.h"
#include "storage/plog_mirror.h"
#include "storage/plog_task.h"
#include "storage/producers/aborted_spill.h"
#include "storage/producers/spill_job.h"
#include "storage/rollback_guard.h"
#include "storage/spill_work.h"
#include "storage/storage_internal.h"

enum {
    COPIES = 2, /* of a log's state, while its checkpoint is being built */
    SMALL_COPY_BYTES = 4096,
    SPILL_PERCENT = 90,
    ABORTED_PERCENT = 33,
    PINNED_PERCENT = 88, /* of the limit, for state that cannot be spilled */
    LARGE_LOG_PRODUCERS = PRODUCERS_PER_LOG_MAX * 5 / 4,
    SPILL_CHUNKS_MIN = 4, /* a core with fewer chunks of the budget leaves spilling to the others */
    /* A log with at most this many producers is not throttled when spills fall behind. */
    FEW_PRODUCERS = 4,
    PINNED_BYTES_FREE = 2048, /* a log may always have this much state that cannot be spilled */
    PINNED_PART = 2,          /* one log may pin 1/2 of the node's limit */
    OTHER_STATE_PART = 8,     /* of state_bytes: what stored transactions leave to other state */
    MARKS_MAX = PRODUCERS_PER_LOG_MAX * 3 / 2,
    OPEN_STEP_PRODUCERS = 2048,
    OPEN_STEP_ABORTED = 8192,
    SCRATCH_PRODUCERS_MAX = 256,
    SCRATCH_PART = 4,
    RUNNING_MAX = 2, /* most read jobs per core, and most write jobs per core */
    /* A producer.id.expiration.ms up to this also ends the refusals for forgotten marks, which otherwise last COPY_RANGE_KEPT_MS. */
    OVERRIDE_EXPIRATION_MS = 15 * 60 * 1000,
    CHECK_US = US_PER_S,
    EXPORT_KEPT_US = 10 * US_PER_S,
    WARN_US = 60 * US_PER_S,
};

/* ---- accounting ---- */

/* A scratch store is used by a helper thread, which must not touch the core's account. */
static bool is_scratch(const struct store *s)
{
    return s->chunks == NULL;
}

static struct memory_account *account_of(const struct store *s)
{
    return s->config.memory == NULL || is_scratch(s) ? NULL : &s->config.memory[MEMORY_PRODUCERS];
}

static bool holds_much(const struct memory_account *a)
{
    return a != NULL && a->bytes > SPILL_CHUNKS_MIN * a->chunk_bytes;
}

static bool is_above(const struct store *s, int percent)
{
    return holds_much(account_of(s)) && memory_excess(account_of(s), percent) > 0;
}

/* `more_bytes` are pinned, but not charged yet. */
static bool pins_much(const struct store *s, size_t more_bytes)
{
    const struct memory_budget *b =
        s->config.memory == NULL ? NULL : s->config.memory[MEMORY_PRODUCERS].budget;

    return b != NULL &&
           b->pinned_bytes + more_bytes > MIN(memory_budget_limit(b, MEMORY_PRODUCERS),
                                              memory_budget_limit_max(b, MEMORY_PRODUCERS)) /
                                              100 * ABORTED_PERCENT;
}

static void pinned_set(struct plog *l, size_t bytes)
{
    struct memory_account *a = account_of(l->store);

    if (a != NULL) {
        memory_pinned_set(a, a->pinned_bytes - l->spill.pinned_bytes + bytes);
        l->spill.pinned_bytes = bytes;
    }
}

static void copies_set(struct plog *l, size_t bytes)
{
    if (bytes != l->spill.copy_bytes && account_of(l->store) != NULL) {
        struct memory_account *a = &l->store->config.memory[MEMORY_JOURNAL];

        a->bytes += bytes - l->spill.copy_bytes;
        l->spill.copy_bytes = bytes;
        memory_settle(a);
    }
}

void spill_count_copies(struct plog *l)
{
    copies_set(l, l->gone ? 0 : l->checkpoint.len + l->spill.flushing_bytes);
}

bool spill_allows_checkpoint(const struct plog *l)
{
    const struct memory_budget *b =
        account_of(l->store) == NULL ? NULL : l->store->config.memory[MEMORY_JOURNAL].budget;
    const size_t bytes = l->spill.charged_bytes;

    if (b == NULL || bytes <= SMALL_COPY_BYTES) {
        return true;
    }
    /* A few small copies at a time always fit, and a single large one may take all that is free. */
    const size_t writing = memory_budget_used(b, MEMORY_JOURNAL);
    const size_t margin = writing < bytes ? 0 : b->ceiling_bytes - memory_budget_safe_bytes(b);

    return writing + bytes <= COPIES * b->minimum_bytes[MEMORY_JOURNAL] ||
           COPIES * bytes + margin <= memory_budget_headroom(b);
}

void spill_count(struct plog *l)
{
    const size_t bytes = producers_bytes(l->producers), before = l->spill.charged_bytes;
    const size_t pinned = producers_pinned_bytes(l->producers);
    struct store *s = l->store;

    if ((bytes == before && pinned == l->spill.pinned_bytes) || l->gone || is_scratch(s)) {
        return;
    }
    struct memory_account *a = account_of(s);

    l->spill.charged_bytes = a == NULL ? 0 : bytes;
    pinned_set(l, pinned);
    l->spill.files_on_disk = MAX(l->spill.files_on_disk, producers_file_count(l->producers));
    if (producers_count(l->producers) > LARGE_LOG_PRODUCERS && !s->spill.has_large_log) {
        s->spill.has_large_log = true;
        s->spill.check_us = 0;
    }
    if (a != NULL && bytes < before) {
        memory_release(a, before - bytes);
    } else if (a != NULL) {
        const size_t borrowed = a->borrowed_bytes;

        memory_charge(a, bytes - before);
        memory_user_adds(a, MEMORY_USER_TOPIC, bytes_of(l->topic), bytes - before);
        if (a->borrowed_bytes != borrowed && is_above(s, SPILL_PERCENT)) {
            s->spill.check_us = 0;
            s->spill.is_behind = s->spill.running[true] > 0 && is_above(s, 100);
        } else if (a->borrowed_bytes != borrowed && pins_much(s, 0)) {
            s->spill.check_us = 0;
        }
    }
}

bool spill_holds_back(const struct plog *l)
{
    if (l->store->spill.is_behind) {
        return l->role == PLOG_RECORDS && producers_count(l->producers) > FEW_PRODUCERS;
    }
    return l->spill.work != NULL && l->spill.work->wants_write &&
           producers_count(l->producers) > 2 * (size_t)PRODUCERS_PER_LOG_MAX;
}

static bool may_pin_more(const struct plog *l, const struct memory_account *a)
{
    const size_t pinned = producers_pinned_bytes(l->producers);

    return pinned <= PINNED_BYTES_FREE ||
           (a->budget->pinned_bytes <=
                memory_budget_limit(a->budget, a->kind) / 100 * PINNED_PERCENT &&
            pinned <= memory_budget_limit_max(a->budget, a->kind) / PINNED_PART);
}

bool plog_admits_producer(struct plog *l, const struct batch_header *header)
{
    const int64_t id = header->producer_id;
    const bool is_mark = copy_range_first(id, header->base_sequence) >= 0;
    struct memory_account *a = account_of(l->store);
    bool admits = true;

    if (a == NULL || a->budget == NULL) {
        return true;
    }
    if ((is_mark || l->spill.has_failed) && producers_epoch(l->producers, id) < 0) {
        admits = is_mark ? producers_count(l->producers) < MARKS_MAX && may_pin_more(l, a)
                         : !is_above(l->store, 100);
    }
    if (admits && batch_is_transactional(header) &&
        transactions_begun_at(producers_transactions(l->producers), id) < 0) {
        admits = may_pin_more(l, a);
    }
    a->refusals += !admits;
    return admits;
}

/* ---- jobs ---- */

uint64_t spill_version(const struct plog *l)
{
    return ((uint64_t)l->cut_count << 32) + producers_generation(l->producers);
}

bool spill_may_warn(struct store *s)
{
    const bool may = s->now_us >= s->spill.quiet_until_us;

    s->spill.quiet_until_us = may ? s->now_us + WARN_US : s->spill.quiet_until_us;
    return may;
}

/* Returns true if unlisted spill files may be removed. Until a reset is durable, the checkpoint on disk still needs them. */
static bool may_sweep(const struct plog *l)
{
    return !l->cut.pending && !l->must_checkpoint;
}

/* Returns the percentage of the log's producers that exceeds PRODUCERS_PER_LOG_MAX, rounded down. */
static int surplus_percent(const struct plog *l)
{
    const size_t count = producers_count(l->producers);

    return count <= PRODUCERS_PER_LOG_MAX ? 0
                                          : (int)((count - PRODUCERS_PER_LOG_MAX) * 100 / count);
}

static enum err write_begin(struct plog *l, int percent, struct spill_job *j)
{
    const uint64_t random = env_random(l->store->env);

    j->kind = SPILL_WRITE;
    TRY(j->is_aborted ? aborted_spill_begin(l->producers, random, &j->spill)
                      : producers_spill_begin(l->producers, percent, random, &j->spill));
    j->sweeps = j->spill.file.count == 0 && may_sweep(l);
    return producers_files(l->producers, &j->files);
}

static void write_end(struct plog *l, const struct spill_job *j, enum err e)
{
    struct store *s = l->store;
    const size_t count =
        e == OK ? (j->is_aborted ? aborted_spill_end : producers_spill_end)(l->producers, &j->spill)
                : 0;

    if (j->is_aborted ? account_of(s) != NULL : is_above(s, SPILL_PERCENT)) {
        s->config.memory[MEMORY_PRODUCERS].evictions += count;
    }
    l->spill.write_after_us = e == OK ? 0 : s->now_us + CHECK_US;
    l->spill.has_failed = e != OK && j->spill.batches.len > 0;
    if (l->spill.has_failed && spill_may_warn(s)) {
        log_warn("cannot move producer state to disk; it stays in memory",
                 "topic=%s partition=%d error=%s: %s", l->topic, l->key.partition, err_name(e),
                 err_cause(e));
    }
    spill_count(l);
}

static enum err load_end(struct plog *l, const struct spill_job *j)
{
    for (int32_t i = 0; i < j->found.len; i++) {
        TRY(producers_merge(l->producers, &j->found.at[i]));
    }
    for (size_t i = 0; i < j->id_count; i++) {
        TRY(producers_set_loaded(l->producers, j->ids[i]));
    }
    return OK;
}

static enum err export_begin(const struct plog *l, int64_t offset, struct spill_job *j)
{
    j->kind = SPILL_EXPORT;
    j->offset = offset;
    j->now_ms = store_now(l->store).latest_ms;
    j->seed = env_random(l->store->env);
    buf_init(&j->snapshot, CHECKPOINT_BYTES_MAX);
    return producers_snapshot(l->producers, &j->snapshot);
}

static void export_drop(struct spill_export *x)
{
    buf_deinit(&x->snapshot);
    *x = (struct spill_export){0};
}

static void export_end(struct plog *l, struct spill_job *j)
{
    for (int i = 0; i < PLOG_EXPORT_COUNT; i++) {
        struct spill_export *x = &l->spill.work->exports[i];

        if (x->state != EXPORT_WANTED || x->offset != j->offset) {
            continue;
        }
        *x = (struct spill_export){EXPORT_READY, j->offset, spill_version(l),
                                   l->store->now_us + EXPORT_KEPT_US, j->snapshot};
        j->snapshot = (struct buf){0};
        if (j->omitted_ms != 0 && (i == PLOG_EXPORT_FOR_REPLICA || spill_may_warn(l->store))) {
            log_warn(
                "too many producers to copy; the copy will refuse retries of producers "
                "that have been idle for longer than this",
                "topic=%s partition=%d copy=%s idle_ms=%" PRId64, l->topic, l->key.partition,
                i == PLOG_EXPORT_FOR_REPLICA ? "replica" : "bucket",
                store_now(l->store).latest_ms - j->omitted_ms);
        }
        return;
    }
}

/* Applies the result of a job, or the error that kept it from starting. */
static void job_end(struct plog *l, struct spill_job *j, enum err e)
{
    struct spill_work *w = l->spill.work;

    if (j->kind == SPILL_WRITE) {
        w->wants_write = false;
        l->store->spill.check_us = 0;
        write_end(l, j, e);
        return;
    }
    if (e == OK && j->kind == SPILL_LOAD) {
        producers_lose(l->producers, j->lost, store_now(l->store).latest_ms);
        e = load_end(l, j);
        spill_count(l);
    } else if (e == OK && j->kind == SPILL_EXPORT) {
        export_end(l, j);
    }
    w->read_err = e;
    w->read_after_us = l->store->now_us + CHECK_US;
    if (e != OK && spill_may_warn(l->store)) {
        log_warn("cannot read the state of idle producers; their requests fail and are retried",
                 "topic=%s partition=%d error=%s", l->topic, l->key.partition, err_name(e));
    } else if (j->lost.end > 0 && spill_may_warn(l->store)) {
        log_error(
            "a file with the state of idle producers is corrupt or missing; a retry by one of "
            "them is refused",
            "topic=%s partition=%d below_offset=%" PRId64, l->topic, l->key.partition, j->lost.end);
    }
}

static enum err task_work(struct plog_task *pt, struct env *env, const char *dir)
{
    struct spill_task *t = CONTAINER_OF(pt, struct spill_task, task);

    TRY(t->job.kind == SPILL_WRITE ? rollback_guard_set(env, t->data_dir) : OK);
    return spill_job_run(&t->job, env, dir);
}

static void task_done(struct plog_task *pt, enum err e)
{
    struct spill_task *t = CONTAINER_OF(pt, struct spill_task, task);
    struct plog *l = t->log;

    if (l->spill.work != NULL) {
        struct store_spill *all = &l->store->spill;

        l->spill.work->task = NULL;
        list_remove(&all->works, &l->spill.work->link);
        list_add_last(&all->works, &l->spill.work->link);
        all->running[t->job.kind == SPILL_WRITE]--;
        all->has_news = true;
        if (e != ERR_CLOSED && t->version == spill_version(l)) {
            job_end(l, &t->job, e);
        }
        all->is_behind = all->is_behind && is_above(l->store, 100);
    }
    spill_job_deinit(&t->job);
    mem_free(t);
}

static const struct spill_export *wanted_export(const struct spill_work *w)
{
    for (int i = 0; i < PLOG_EXPORT_COUNT; i++) {
        if (w->exports[i].state == EXPORT_WANTED) {
            return &w->exports[i];
        }
    }
    return NULL;
}

static bool wants_read(const struct spill_work *w)
{
    return w->read_err == OK &&
           (w->id_count > 0 || wanted_export(w) != NULL || (w->wants_sweep && may_sweep(w->log)));
}

static enum err read_begin(struct spill_work *w, struct spill_job *j)
{
    const struct spill_export *x = wanted_export(w);
    const struct plog *l = w->log;

    j->sweeps = w->wants_sweep && may_sweep(l);
    w->wants_sweep = w->wants_sweep && !j->sweeps;
    if (x != NULL) {
        TRY(export_begin(l, x->offset, j));
    } else {
        for (size_t i = 0; i < w->id_count; i++) {
            j->ids[j->id_count] = w->ids[i];
            j->id_count += !producers_is_loaded(l->producers, w->ids[i]);
        }
        w->id_count = 0;
        j->kind = SPILL_LOAD;
    }
    return producers_files(l->producers, &j->files);
}

static void task_start(struct spill_work *w, bool writes)
{
    struct plog *l = w->log;
    struct spill_task *t = mem_zalloc(1, sizeof(*t));

    if (t == NULL) {
        return; /* the next check tries again */
    }
    t->task = (struct plog_task){task_work, task_done};
    t->log = l;
    memcpy(t->data_dir, l->store->data_dir, strlen(l->store->data_dir) + 1);
    t->job.is_aborted = writes && w->writes_aborted;
    t->version = spill_version(l);
    const int percent = is_above(l->store, SPILL_PERCENT) ? 50 : surplus_percent(l);
    enum err e = writes ? write_begin(l, percent, &t->job) : read_begin(w, &t->job);

    e = e == OK ? (writes ? plog_task_start_writing : plog_task_start)(l, &t->task) : e;
    if (e == OK) {
        w->task = t;
        l->store->spill.running[writes]++;
        return;
    }
    job_end(l, &t->job, e);
    spill_job_deinit(&t->job);
    mem_free(t);
}

/* ---- scheduling ---- */

static enum err work_get(struct plog *l, struct spill_work **out)
{
    if (l->spill.work == NULL) {
        l->spill.work = mem_zalloc(1, sizeof(*l->spill.work));
        if (l->spill.work == NULL) {
            return fail(ERR_NOMEM, "out of memory for work on spilled producers");
        }
        l->spill.work->log = l;
        list_add_last(&l->store->spill.works, &l->spill.work->link);
    }
    l->store->spill.has_news = true;
    *out = l->spill.work;
    return OK;
}

static void work_free(struct spill_work *w)
{
    struct store_spill *all = &w->log->store->spill;

    if (w->task != NULL) {
        all->running[w->task->job.kind == SPILL_WRITE]--;
        all->has_news = true;
    }
    for (int i = 0; i < PLOG_EXPORT_COUNT; i++) {
        export_drop(&w->exports[i]);
    }
    list_remove(&all->works, &w->link);
    w->log->spill.work = NULL;
    mem_free(w);
}

void spill_detach(struct plog *l)
{
    aborted_polls_drop(&l->spill.poll);
    aborted_polls_drop(&l->spill.peeks);
    if (l->spill.work != NULL) {
        work_free(l->spill.work);
    }
    if (account_of(l->store) != NULL) {
        memory_release(account_of(l->store), l->spill.charged_bytes);
    }
    l->spill.charged_bytes = 0;
    pinned_set(l, 0);
    copies_set(l, 0);
}

/* Drops old errors and exports, and frees `w` if nothing is left. */
static void work_tidy(struct spill_work *w, uint64_t now_us)
{
    w->read_err = now_us < w->read_after_us ? w->read_err : OK;
    bool is_needed =
        w->task != NULL || w->wants_write || w->wants_sweep || w->id_count > 0 || w->read_err != OK;

    for (int i = 0; i < PLOG_EXPORT_COUNT; i++) {
        if (w->exports[i].state == EXPORT_READY && now_us >= w->exports[i].until_us) {
            export_drop(&w->exports[i]);
        }
        is_needed = is_needed || w->exports[i].state != EXPORT_NONE;
    }
    if (!is_needed) {
        work_free(w);
    }
}

/* Selects the log with the most aborted transactions or producers for a spill, if a spill is needed. */
static void select_log(struct store *s)
{
    size_t most = is_above(s, SPILL_PERCENT) ? 1 : LARGE_LOG_PRODUCERS;
    const bool spills_aborted = holds_much(account_of(s)) && pins_much(s, 0);
    size_t most_aborted = 0;
    struct plog *selected = NULL, *aborting = NULL;
    struct spill_work *w;
    int writers = 0;

    s->spill.check_us = s->now_us + CHECK_US;
    if ((most > 1 && !s->spill.has_large_log && !spills_aborted) ||
        s->spill.running[true] == RUNNING_MAX) {
        return;
    }
    s->spill.has_large_log = false;
    list_for_each (&s->logs, link) {
        struct plog *l = CONTAINER_OF(link, struct plog, link);
        const size_t count = l->gone ? 0 : producers_count(l->producers);

        spill_count(l); /* ended transactions are freed without a recount */
        s->spill.has_large_log = s->spill.has_large_log || count > LARGE_LOG_PRODUCERS;
        if (l->spill.work != NULL && l->spill.work->wants_write) {
            writers++;
            continue;
        }
        if (l->gone || s->now_us < l->spill.write_after_us) {
            continue;
        }
        if (count > most) {
            most = count;
            selected = l;
        }
        if (spills_aborted && aborted_spill_count(l->producers) > most_aborted) {
            most_aborted = aborted_spill_count(l->producers);
            aborting = l;
        }
    }
    const bool is_aborted = selected == NULL || most_aborted > most;

    selected = is_aborted ? aborting : selected;
    if (selected != NULL && writers < RUNNING_MAX && work_get(selected, &w) == OK) {
        w->wants_write = true;
        w->writes_aborted = is_aborted;
        s->spill.check_us = 0;
    }
}

void spill_run(struct store *s)
{
    struct store_spill *all = &s->spill;

    if (s->now_us >= all->check_us) {
        select_log(s);
    } else if (!all->has_news) {
        return;
    }
    all->has_news = false;
    list_for_each (&all->works, link) {
        struct spill_work *w = CONTAINER_OF(link, struct spill_work, link);
        /* Reads and writes alternate, so that a flood cannot starve either. */
        const bool reads = wants_read(w) && all->running[false] < RUNNING_MAX &&
                           (w->wrote_last || !w->wants_write);

        if (w->task == NULL && (reads || w->wants_write)) {
            w->wrote_last = !reads;
            task_start(w, !reads);
        }
        work_tidy(w, s->now_us);
    }
    const bool was_behind = all->is_behind;

    all->is_behind = all->running[true] > 0 && is_above(s, 100);
    all->has_news = was_behind && !all->is_behind; /* one more turn, for the appends that wait */
}

uint64_t spill_deadline_us(const struct store *s)
{
    const struct store_spill *all = &s->spill;

    if (all->has_news) {
        return s->now_us;
    }
    return !list_empty(&all->works) || all->has_large_log || holds_much(account_of(s))
               ? MAX(all->check_us, s->now_us)
               : UINT64_MAX;
}

/* ---- startup ---- */

/* The producer state of the log that is being opened, and of the others in its store. */
static size_t scratch_bytes(const struct plog *l)
{
    size_t bytes = producers_bytes(l->producers);

    list_for_each (&l->store->logs, link) {
        bytes += producers_bytes(CONTAINER_OF(link, const struct plog, link)->producers);
    }
    return bytes;
}

/* The logs of a scratch store are not charged yet, so they take only a part of the free memory. */
static bool lacks_memory_at_open(const struct plog *l)
{
    const struct store *s = l->store;
    const struct memory_budget *b =
        s->config.memory == NULL ? NULL : s->config.memory[MEMORY_PRODUCERS].budget;

    if (!is_scratch(s) || b == NULL) {
        return is_above(s, SPILL_PERCENT);
    }
    return producers_count(l->producers) > SCRATCH_PRODUCERS_MAX &&
           memory_budget_used(b, MEMORY_PRODUCERS) + SCRATCH_PART * scratch_bytes(l) >
               memory_budget_limit(b, MEMORY_PRODUCERS);
}

/* Spills until nothing is left to spill, which returns ERR_NOT_FOUND. */
static enum err write_all(struct plog *l, bool is_aborted, bool keeps_newest)
{
    char dir[ENV_PATH_BYTES];
    enum err e = OK;

    plog_dir(l, dir);
    while (e == OK) {
        struct spill_job j = {.is_aborted = is_aborted};

        e = write_begin(l, keeps_newest ? surplus_percent(l) : 100, &j);
        e = e == OK ? spill_job_run(&j, l->store->env, dir) : e;
        write_end(l, &j, e);
        spill_job_deinit(&j);
    }
    return e;
}

/* After a failure they stay in memory, and cannot_fit() decides. */
static void spill_aborted_blocking(struct plog *l, bool is_last)
{
    if (aborted_spill_count(l->producers) >= (is_last ? 1 : OPEN_STEP_ABORTED) &&
        !l->spill.has_failed &&
        pins_much(l->store, is_scratch(l->store) ? SCRATCH_PART * scratch_bytes(l) : 0)) {
        (void)write_all(l, true, false);
    }
}

static enum err spill_blocking(struct plog *l, bool is_last)
{
    const size_t count = producers_count(l->producers);
    const struct store *s = l->store;
    enum err e = OK;

    if (count < (is_last ? FEW_PRODUCERS : l->spill.count_at_open + OPEN_STEP_PRODUCERS)) {
        return OK;
    }
    const bool is_short = lacks_memory_at_open(l);

    if (is_short || count > 2 * (size_t)PRODUCERS_PER_LOG_MAX) {
        e = write_all(l, false, !is_short);
    }
    l->spill.count_at_open = producers_count(l->producers);
    return e == ERR_NOSPACE && l->role == PLOG_RECORDS && (is_scratch(s) || is_above(s, 100)) ? e
                                                                                              : OK;
}

/* True if the state that cannot be spilled exceeds the node's memory, and this log has a notable amount of it. */
static bool cannot_fit(const struct plog *l)
{
    const struct memory_account *a = account_of(l->store);

    return a != NULL && a->budget != NULL && l->role == PLOG_RECORDS &&
           strncmp(l->topic, "__", 2) != 0 &&
           producers_pinned_bytes(l->producers) > PINNED_BYTES_FREE &&
           a->budget->pinned_bytes >
               MAX(a->budget->ceiling_bytes - a->budget->state_bytes / OTHER_STATE_PART,
                   memory_budget_limit_max(a->budget, a->kind));
}

enum err spill_at_open(struct plog *l, bool is_last)
{
    spill_count(l);
    if (is_above(l->store, SPILL_PERCENT / 2) && plog_mirror(l, NULL).mode == MIRROR_LOG_NEVER) {
        transactions_forget_superseded(producers_transactions(l->producers));
    }
    spill_count(l);
    spill_aborted_blocking(l, is_last);
    TRY(spill_blocking(l, is_last));
    if (is_last && producers_file_count(l->producers) > 0) {
        TRY(rollback_guard_set(l->store->env, l->store->data_dir));
    }
    spill_count(l);
    return is_last && cannot_fit(l) ? fail(ERR_IO,
                                           "its transactions do not fit in memory, and cannot move "
                                           "to disk; free disk space, or restart with more memory")
                                    : OK;
}

/* ---- requests of the log's owner ---- */

enum err plog_load_producer(struct plog *l, int64_t producer_id)
{
    return rescan_is_awaited(l) ? ERR_AGAIN : spill_load_producer(l, producer_id);
}

enum err spill_load_producer(struct plog *l, int64_t producer_id)
{
    struct spill_work *w = NULL;

    if (producers_is_loaded(l->producers, producer_id)) {
        return OK;
    }
    TRY(l->store == NULL ? ERR_CLOSED : work_get(l, &w));
    TRY(w->read_err);
    for (size_t i = 0; w->id_count < PRODUCERS_LOAD_MAX && i < w->id_count; i++) {
        if (w->ids[i] == producer_id) {
            return ERR_AGAIN;
        }
    }
    if (w->id_count < PRODUCERS_LOAD_MAX) {
        w->ids[w->id_count++] = producer_id;
    }
    return ERR_AGAIN;
}

void plog_expire_producers(struct plog *l, int64_t before_ms)
{
    struct spill_work *w;

    producers_expire(l->producers, before_ms, INT32_MAX);
    if (before_ms >= store_now(l->store).earliest_ms - OVERRIDE_EXPIRATION_MS) {
        producers_expire_lost(l->producers, before_ms);
    }
    if (producers_file_count(l->producers) < l->spill.files_on_disk && work_get(l, &w) == OK) {
        l->spill.files_on_disk = producers_file_count(l->producers);
        w->wants_sweep = true;
    }
    spill_count(l);
}

enum err plog_export_producers(struct plog *l, enum plog_export purpose, int64_t offset,
                               struct buf *out)
{
    struct spill_work *w;
    enum err e;

    TRY(rescan_is_awaited(l) ? ERR_AGAIN : OK);
    if (producers_file_count(l->producers) == aborted_spill_files(l->producers)->len ||
        offset == 0) {
        struct spill_job j = {0};

        e = export_begin(l, offset, &j);
        e = e == OK ? spill_job_run(&j, NULL, NULL) : e;
        e = e == OK ? buf_add(out, buf_view(&j.snapshot)) : e;
        spill_job_deinit(&j);
        return e;
    }
    TRY(work_get(l, &w));
    struct spill_export *x = &w->exports[purpose];

    if (x->state == EXPORT_READY && x->offset == offset && x->version == spill_version(l)) {
        e = buf_add(out, buf_view(&x->snapshot));
        export_drop(x);
        return e;
    }
    export_drop(x);
    TRY(w->read_err);
    *x = (struct spill_export){.state = EXPORT_WANTED, .offset = offset};
    return ERR_AGAIN;
}

/* storage/recovery/deferred.c: opens deferred logs on a helper thread when the disk has room for their journal entries.
 *
 * KEEP     The entries stay in the journal files of earlier runs. The next startup would replay those for all logs, which is correct
 *          only if every later entry follows them. So no journal file of this run is recycled or removed before the old ones.
 *          Meanwhile the disk is treated as full, and only the node's own logs and Raft's internal entries are written.
 * OPEN     A job opens some logs as startup does, in a scratch store, and syncs their files. The core moves them into its store and
 *          notifies the owners, which replace their placeholders.
 * OWED     A log that was opened, but whose checkpoint could not be renamed, also needs the old files. Its flushes retry the checkpoint.
 *          If it fails before that, its entries are copied from them (failure.c).
 * SHARED   All stores share the recovery state from startup. Only jobs touch it, and they run one at a time on the slow lane. The job
 *          that finds no store waiting any more removes the old files. Each store learns of that with its next job.
 */
#include "storage/recovery/deferred.h"

#include "base/log.h"
#include "base/mem.h"
#include "storage/several_disks.h"
#include "storage/storage_internal.h"

#include <stdio.h>

enum { JOB_LOGS_MAX = 64 };

struct deferred_log {
    struct map_link link;
    struct list_link queue_link;
    struct plog_key key;
    struct plog *placeholder; /* NULL if its owner has freed it */
    struct plog *opened;      /* the opened log, until the owner takes it */
    bool is_unopened;
};

struct attempt {
    struct plog *placeholder; /* in use by the job; the helper reads only its key, topic and role */
    struct plog_settings settings;
    struct plog *opened; /* in the scratch store */
    enum err err;        /* after ERR_NOSPACE the log is tried again */
    char why[160];
};

struct deferred_job {
    struct store_job job;
    struct store scratch;
    bool reports; /* the job records that this store has no deferred logs left */
    /* result: the old journal files still exist; if job.err is set, they will stay. */
    bool journals_left;
    size_t settled; /* logs that were opened, failed or deleted since this store's last job began */
    size_t unopened_on_disk; /* result */

    int count;
    struct attempt attempts[JOB_LOGS_MAX];
};

/* -- the list -- */

static bool has_key(const struct map_link *link, const void *key)
{
    return plog_key_equal(&CONTAINER_OF(link, const struct deferred_log, link)->key, key);
}

static struct deferred_log *find(const struct store *s, const struct plog_key *key)
{
    struct map_link *link = s->deferred.logs.len == 0
                                ? NULL
                                : map_find(&s->deferred.logs, plog_key_hash(key), has_key, key);

    return link == NULL ? NULL : CONTAINER_OF(link, struct deferred_log, link);
}

void deferred_init(struct deferred *d)
{
    *d = (struct deferred){.due_us = UINT64_MAX, .lost_ends_due_us = UINT64_MAX};
    list_init(&d->queue);
}

void deferred_deinit(struct deferred *d)
{
    map_for_each(&d->logs, link)
    {
        struct deferred_log *one = CONTAINER_OF(link, struct deferred_log, link);

        map_remove(&d->logs, link);
        plog_free(one->opened);
        mem_free(one);
    }
    map_deinit(&d->logs);
}

enum err deferred_add(struct plog *l)
{
    struct deferred *d = &l->store->deferred;
    struct deferred_log *one = find(l->store, &l->key);

    ASSERT(l->blind && l->role != PLOG_METADATA);
    if (one == NULL) {
        one = mem_zalloc(1, sizeof(*one));
        if (one == NULL) {
            return fail(ERR_NOMEM, "out of memory for an offline log");
        }
        *one = (struct deferred_log){.key = l->key, .is_unopened = true};
        map_add(&d->logs, plog_key_hash(&l->key), &one->link);
        d->unopened++;
    }
    ASSERT(one->is_unopened && one->placeholder == NULL);
    one->placeholder = l;
    list_add_last(&d->queue, &one->queue_link);
    l->failure = ERR_NOSPACE;
    return OK;
}

void deferred_checkpoint_add(struct plog *l)
{
    ASSERT(!l->owes_checkpoint && l->checkpoint.len == 0);
    l->owes_checkpoint = l->must_checkpoint = true;
    l->taken_covers = false;
    l->checkpoint_start = 0; /* the old checkpoint may have any earlier start */
    l->store->deferred.checkpoints_owed++;
}

void deferred_checkpoint_done(struct plog *l)
{
    if (l->owes_checkpoint) {
        ASSERT(l->store->deferred.checkpoints_owed > 0);
        l->store->deferred.checkpoints_owed--;
        l->owes_checkpoint = false;
    }
}

void deferred_begin(struct store *s, const char *why)
{
    s->deferred.keeps_journals = s->reserve.lent = true;
    s->deferred.unopened_reported = s->deferred.unopened;
    s->deferred.unopened_on_disk = s->disk->recovery->unopened;
    journal_pin_set(&s->journal, sync_oldest_needed(s));
    journal_sparing_set(&s->journal, true);
    s->deferred.due_us = env_now_us(s->env) + RETRY_US;
    (void)snprintf(s->cause, sizeof(s->cause), "%s", why);
}

bool store_has_deferred(const struct store *s, const struct plog_key *key)
{
    return find(s, key) != NULL;
}

size_t store_deferred_on_disk(const struct store *s)
{
    return s->deferred.unopened_on_disk;
}

bool plog_is_deferred(const struct plog *l)
{
    return l->failure == ERR_NOSPACE;
}

bool plog_can_reopen(const struct plog *l)
{
    const struct deferred_log *one =
        plog_is_deferred(l) && l->store != NULL ? find(l->store, &l->key) : NULL;

    return one != NULL && one->opened != NULL;
}

enum err deferred_take(struct store *s, const struct plog_config *config, struct plog **out)
{
    struct deferred_log *one = find(s, &config->key);

    if (one == NULL) {
        return ERR_NOT_FOUND;
    }
    ASSERT(one->placeholder == NULL);
    if (one->opened ==
        NULL) { /* return a failed log, because a new empty log must not replace the existing files */
        TRY(plog_make_blind(s, config, out));
        plog_fail(*out, "the partition was closed after its log had been opened");
        return OK;
    }
    *out = one->opened;
    one->opened = NULL;
    (*out)->settings = config->settings;
    (*out)->on_durable = config->on_durable;
    (*out)->on_damage = config->on_damage;
    (*out)->context = config->context;
    return OK;
}

static void stop_waiting(struct deferred *d, struct deferred_log *one)
{
    d->unopened -= one->is_unopened;
    one->is_unopened = false;
}

void deferred_forget(struct plog *l)
{
    struct deferred *d = &l->store->deferred;
    struct deferred_log *one = find(l->store, &l->key);

    if (l->delete_files) {
        deferred_checkpoint_done(l);
    }
    if (one == NULL) {
        return;
    }
    if (list_linked(&one->queue_link)) {
        list_remove(&d->queue, &one->queue_link);
    }
    one->placeholder = NULL;
    if (!l->delete_files) {
        return;
    }
    stop_waiting(d, one);
    map_remove(&d->logs, &one->link);
    if (one->opened != NULL) {
        l->dir_made = false; /* deleting the opened log removes the files */
        plog_delete(one->opened);
    }
    mem_free(one);
}

/* -- on a helper -- */

static void open_one(struct store *scratch, struct attempt *a)
{
    const struct plog *l = a->placeholder;
    const struct plog_config config = {
        .key = l->key, .topic = bytes_of(l->topic), .settings = a->settings, .role = l->role};
    enum err e = plog_open_late(scratch, &config, &a->opened);

    a->err = e == OK ? OK : store_refusal_of(e);
    if (e != OK) {
        (void)snprintf(a->why, sizeof(a->why), "%s", err_cause(e));
    }
}

static void open_all(struct deferred_job *x)
{
    struct store_recovery *r = x->scratch.recovery;

    recovery_room_plan(r);
    for (int i = 0; i < x->count; i++) {
        open_one(&x->scratch, &x->attempts[i]);
    }
    recovery_prove_all(r);
    for (int i = 0; i < x->count; i++) {
        struct attempt *a = &x->attempts[i];
        struct recovered_log *entries = recovery_log(r, &a->placeholder->key);

        if (a->opened != NULL && a->opened->failure != OK) {
            (void)snprintf(a->why, sizeof(a->why), "%s", x->scratch.cause);
            plog_free(a->opened);
            a->opened = NULL;
            a->err = ERR_IO;
        } else if (a->opened != NULL && entries != NULL && entries->lacks_checkpoint) {
            plog_free(a->opened);
            a->opened = NULL;
            a->err = ERR_NOSPACE;
        }
        if (entries != NULL) {
            entries->log = NULL;
            entries->failed = entries->failed || a->err == ERR_IO;
            entries->is_deferred = a->err == ERR_NOSPACE;
        }
    }
    recovery_make_witnesses(r, &x->scratch);
}

static void deferred_work(struct store_job *j)
{
    struct deferred_job *x = CONTAINER_OF(j, struct deferred_job, job);
    struct store_recovery *r = x->scratch.recovery;

    if (x->count > 0) {
        ASSERT(r->stores_waiting > 0);
        open_all(x);
    }
    ASSERT(r->stores_waiting >= x->reports && r->unopened >= x->settled);
    r->unopened -= x->settled;
    x->unopened_on_disk = r->unopened;
    r->stores_waiting -= x->reports;
    if (r->stores_waiting == 0 && r->removal == ERR_NOSPACE) {
        enum err e = recovery_remove_journals(r);

        r->removal = e == OK ? OK : store_refusal_of(e);
        (void)snprintf(r->full_why, sizeof(r->full_why), "%s", e == OK ? "" : err_cause(e));
    }
    recovery_close_journal(r);
    x->journals_left = r->removal != OK;
    j->err = r->removal == ERR_IO ? fail(ERR_IO, "%s", r->full_why) : OK;
    x->scratch.recovery = NULL; /* the core must not touch the recovery state */
}

/* -- on the core -- */

static void deferred_drop(struct store_job *j)
{
    struct deferred_job *x = CONTAINER_OF(j, struct deferred_job, job);

    for (int i = 0; i < x->count; i++) {
        plog_free(x->attempts[i].opened);
        plog_unuse(x->attempts[i].placeholder);
    }
    ASSERT(list_empty(&x->scratch.logs));
    mem_free(x);
}

/* Moves a log from the scratch store. It was just opened, so it is in no other list of that store. */
static void move_log(struct plog *l, struct store *to)
{
    struct store *from = l->store;

    ASSERT(l->failure == OK && l->users == 0 && list_empty(&l->chunks) && plog_needed_from(l) == 0);
    list_remove(&from->logs, &l->link);
    list_add_last(&to->logs, &l->link);
    l->store = to;
    spill_count(l);
    to->state_bytes += l->state_bytes;
    list_for_each (&l->segments, link) {
        struct segment *g = CONTAINER_OF(link, struct segment, link);

        ASSERT(g->file < 0);
        if (g->unverified || rescan_is_needed(l)) {
            corrupt_marks_changed(to);
        }
        if (list_linked(&g->index_lru)) {
            list_remove(&from->indexes, &g->index_lru);
            segment_index_loaded(g, to, NULL);
        }
    }
}

/* Applies the result of an attempt to open a log. Returns true if the log is no longer deferred. */
static bool take_result(struct store *s, struct attempt *a)
{
    struct plog *l = a->placeholder;
    struct deferred_log *one = l->gone ? NULL : find(s, &l->key);

    if (one == NULL) {
        return true;
    }
    if (a->err == ERR_NOSPACE) {
        list_add_last(&s->deferred.queue, &one->queue_link);
        return false;
    }
    stop_waiting(&s->deferred, one);
    if (a->err != OK) {
        l->failure = OK;
        plog_fail(l, a->why);
        return true;
    }
    move_log(a->opened, s);
    one->opened = a->opened;
    a->opened = NULL;
    plog_tell(l, OK);
    return true;
}

static void deferred_done(struct store *s, struct store_job *j)
{
    struct deferred_job *x = CONTAINER_OF(j, struct deferred_job, job);
    struct deferred *d = &s->deferred;
    bool progress = false;

    d->busy = false;
    d->unopened_on_disk = x->unopened_on_disk;
    s->stats.corrupt_ranges += x->scratch.stats.corrupt_ranges;
    s->stats.mended_ranges += x->scratch.stats.mended_ranges;
    for (int i = 0; i < x->count; i++) {
        progress = take_result(s, &x->attempts[i]) || progress;
    }
    d->due_us = progress ? s->now_us : env_now_us(s->env) + RETRY_US;
    if (j->err != OK) {
        d->due_us = UINT64_MAX;
        store_flush_failed(s, ERR_IO, "journals of earlier runs");
    } else if (!x->journals_left) {
        ASSERT(d->unopened == 0 && d->checkpoints_owed == 0 && d->has_reported);
        d->due_us = UINT64_MAX;
        d->keeps_journals = false;
        s->reserve.due_us = s->now_us;
        if (s->erasure.deleted_keys.len > 0) {
            erasure_schedule(s);
        }
        log_info("the journal is replayed; no partition waits for disk space any more", "core=%d",
                 s->config.core);
    }
    deferred_drop(j);
}

static uint64_t job_deadline_us(const struct deferred *d)
{
    return d->busy ? UINT64_MAX : d->due_us;
}

uint64_t deferred_deadline_us(const struct store *s)
{
    return MIN(job_deadline_us(&s->deferred), s->deferred.lost_ends_due_us);
}

static void want_owed_checkpoints(struct store *s)
{
    list_for_each (&s->logs, link) {
        struct plog *l = CONTAINER_OF(link, struct plog, link);

        if (l->owes_checkpoint) {
            flush_want(l);
        }
    }
}

void deferred_run(struct store *s)
{
    struct deferred *d = &s->deferred;

    if (job_deadline_us(d) > s->now_us) {
        return;
    }
    struct deferred_job *x = mem_zalloc(1, sizeof(*x));
    if (x == NULL) {
        d->due_us = s->now_us + RETRY_US;
        return;
    }
    x->job =
        (struct store_job){.work = deferred_work, .done = deferred_done, .drop = deferred_drop};
    store_init_scratch(&x->scratch, s);
    while (x->count < JOB_LOGS_MAX && !list_empty(&d->queue)) {
        struct plog *l =
            CONTAINER_OF(list_take(&d->queue), struct deferred_log, queue_link)->placeholder;

        l->users++;
        x->attempts[x->count++] = (struct attempt){.placeholder = l, .settings = l->settings};
    }
    if (d->checkpoints_owed > 0) {
        want_owed_checkpoints(s);
    }
    /* A copy may still read the old files for a log that was deleted meanwhile. */
    x->reports =
        d->unopened == 0 && d->checkpoints_owed == 0 && !s->quarantine_busy && !d->has_reported;
    x->settled = d->unopened_reported - d->unopened;
    d->unopened_reported = d->unopened;
    d->has_reported = d->has_reported || x->reports;
    d->busy = true;
    store_submit(s, s->config.slow_lane != NULL ? s->config.slow_lane : s->flush_lane, &x->job);
}

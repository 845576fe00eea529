/* storage/journal/erasure.c: removes deleted records from the files in the journal directory.
 *
 * ROUND    All files of the core's journal are marked as retired, and new groups go to a new file. sync.c flushes and syncs what
 *          the retired files cover, as it does when the journal fills up, and then removes them instead of reusing them.
 * REUSE    Reuse does not erase a file: when a large group does not fit, the file's old tail stays.
 * COST     One round serves all deletions of a delay, on all cores of the journal.
 *          It costs one early sync of the written segments, and new journal files.
 * CRASH    The schedule is in memory only. Startup removes the old journal files anyway.
 */
#include "storage/journal/erasure.h"

#include "base/log.h"
#include "base/mem.h"
#include "storage/journal/quarantine.h"
#include "storage/storage_internal.h"

#include <stdio.h>

enum {
    NAMES_BYTES_MAX = 1 << 20,
    KEYS_BYTES_MAX = 64 << 20,
    FIRST_CHECK_US_MAX = 60 * 1000 * 1000
};

void erasure_init(struct store *s)
{
    const uint64_t wait_us = MIN(s->config.erase_delay_us, (uint64_t)FIRST_CHECK_US_MAX);
    struct erasure *e = &s->erasure;

    /* The previous process may have left trimmed records in its segments. This one may not run for a whole delay either. */
    *e =
        (struct erasure){.trimmed_us = s->config.erases_trimmed ? env_now_us(s->env) + wait_us : 0};
    buf_init(&e->deleted_keys, KEYS_BYTES_MAX);
}

void erasure_deinit(struct erasure *e)
{
    buf_deinit(&e->deleted_keys);
}

void erasure_schedule(struct store *s)
{
    if (s->erasure.due_us == 0 && s->config.erase_delay_us != 0) {
        s->erasure.due_us = journal_erasure_due_us(&s->journal, s->config.erase_delay_us);
    }
}

static void remember_keys(struct store *s, struct bytes keys)
{
    if (buf_add(&s->erasure.deleted_keys, keys) != OK) {
        log_warn(
            "out of memory: records of a deleted partition stay in the journal until the "
            "broker restarts",
            "core=%d", s->config.core);
    }
}

void erasure_log_deleted(const struct plog *l)
{
    if (l->failure != OK) { /* only failed logs are in quarantine files */
        remember_keys(l->store, (struct bytes){(const uint8_t *)&l->key, sizeof(l->key)});
    }
    erasure_schedule(l->store);
}

void erasure_release_journal(struct store *s)
{
    const struct journal_member *m = &s->journal;

    s->erasure.retire_wanted = true;
    s->erasure.retire_after = m->parts_durable + (m->busy || m->kept) + (m->open.entry_count > 0);
}

/* -- corrupt journal files and quarantine files -- */

struct erasure_job {
    struct store_job job;
    struct buf keys;
};

static bool has_extension(const char *name, const char *suffix)
{
    return strlen(name) > strlen(suffix) && bytes_ends_with(bytes_of(name), bytes_of(suffix));
}

static enum err erase_file(const struct erasure_job *x, const char *name)
{
    const char *dir = x->job.store->journal_dir;
    char path[ENV_PATH_BYTES];

    if (has_extension(name, JOURNAL_DAMAGED)) {
        (void)snprintf(path, sizeof(path), "%.900s/%.100s", dir, name);
        log_info("removing a corrupt journal file because it may hold deleted records", "file=%s",
                 path);
        return journal_remove(x->job.env, dir, path);
    }
    if (x->keys.len == 0 || !has_extension(name, ".journal") || !quarantine_has_name(name)) {
        return OK;
    }
    return quarantine_drop_logs(x->job.env, dir, name,
                                (const struct plog_key *)(const void *)x->keys.at,
                                x->keys.len / sizeof(struct plog_key));
}

static void erasure_work(struct store_job *j)
{
    const struct erasure_job *x = CONTAINER_OF(j, struct erasure_job, job);
    struct buf names;

    buf_init(&names, NAMES_BYTES_MAX);
    j->err = env_list(j->env, j->store->journal_dir, &names);
    for (size_t at = 0; j->err == OK && at < names.len;
         at += strlen((const char *)names.at + at) + 1) {
        j->err = erase_file(x, (const char *)names.at + at);
    }
    buf_deinit(&names);
}

static void erasure_drop(struct store_job *j)
{
    struct erasure_job *x = CONTAINER_OF(j, struct erasure_job, job);

    buf_deinit(&x->keys);
    mem_free(x);
}

static void erasure_done(struct store *s, struct store_job *j)
{
    s->erasure.busy = false;
    if (j->err != OK) {
        log_warn("cannot erase deleted records from the journal; will retry",
                 "core=%d error=%s cause=\"%s\"", s->config.core, err_name(j->err), j->why);
        remember_keys(s, buf_view(&CONTAINER_OF(j, struct erasure_job, job)->keys));
        erasure_schedule(s);
    }
    erasure_drop(j);
}

/* The slow lane is shared and runs one job at a time, so two cores never rewrite the same quarantine file at once. */
static void begin_round(struct store *s)
{
    struct erasure *e = &s->erasure;
    struct erasure_job *x = e->busy || s->quarantine_busy ? NULL : mem_zalloc(1, sizeof(*x));

    if (x == NULL) {
        e->due_us = s->now_us + RETRY_US;
        return;
    }
    x->job = (struct store_job){.work = erasure_work, .done = erasure_done, .drop = erasure_drop};
    buf_init(&x->keys, KEYS_BYTES_MAX);
    /* Deferred logs know the positions of their entries in old quarantine files, so those are not rewritten yet. */
    if (!s->deferred.keeps_journals) {
        x->keys = e->deleted_keys;
        buf_init(&e->deleted_keys, KEYS_BYTES_MAX);
    }
    e->due_us = 0;
    e->trimmed_us = s->config.erases_trimmed ? s->now_us : 0;
    e->busy = true;
    erasure_release_journal(s);
    store_submit(s, s->config.slow_lane != NULL ? s->config.slow_lane : s->flush_lane, &x->job);
}

/* -- the journal's own files -- */

/* False while deleted records in memory could still reach a newer file. */
static bool are_entries_in_files(const struct store *s)
{
    const struct journal_member *m = &s->journal;

    return m->parts_durable >= s->erasure.retire_after ||
           (!m->busy && !m->kept && m->open.entry_count == 0);
}

void erasure_run(struct store *s)
{
    struct erasure *e = &s->erasure;
    struct journal_member *j = &s->journal;

    if (j->has_deletion) {
        j->has_deletion = false;
        erasure_schedule(s);
    }
    if (e->due_us != 0 && s->now_us >= e->due_us) {
        begin_round(s);
    }
    if (e->trimmed_us != 0 && s->now_us >= e->trimmed_us) {
        e->trimmed_us = trimmed_erase_due(s);
    }
    if (e->poll_us != 0 && s->now_us >= e->poll_us) {
        trash_journals(s); /* retries any removal that failed */
        e->poll_us = j->view.is_draining || j->view.has_gone ? s->now_us + RETRY_US : 0;
    }
    /* While old files cannot be removed, new ones would only fill the disk. */
    if (e->retire_wanted && !j->view.has_gone && are_entries_in_files(s)) {
        journal_retire(j);
        e->retire_wanted = false;
        e->poll_us = s->now_us + RETRY_US;
        trash_journals(s);
    } else if (e->retire_wanted && e->poll_us == 0) {
        e->poll_us = s->now_us + RETRY_US;
    }
}

uint64_t erasure_deadline_us(const struct store *s)
{
    const struct erasure *e = &s->erasure;
    uint64_t at = e->due_us == 0 ? UINT64_MAX : e->due_us;

    at = e->poll_us == 0 ? at : MIN(at, e->poll_us);
    return e->trimmed_us == 0 ? at : MIN(at, e->trimmed_us);
}

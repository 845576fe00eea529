/* storage/trash.c: closes descriptors and removes files in the background.
 *
 * WHY      The last close of a file and the removal of a large one can be slow, and no consumer or producer should wait for them.
 *          The next startup retries what could not be removed.
 * LIMIT    Descriptors that wait to be closed still count against the process limit. Beyond CLOSING_MAX they are closed inline.
 * JOURNALS Each removal is durable before the next one. A newer file may truncate what an older one appended, so recovery must never
 *          find the older one alone, and a power failure may undo unsynced removals in any order (btrfs).
 * TOPICS   A topic's directory is removed with its last log. Another core may be creating a log in it at that moment, which
 *          log_dirs_make() handles.
 */
#include "base/log.h"
#include "base/mem.h"
#include "storage/recovery/witness.h"
#include "storage/storage_internal.h"

#include <stdio.h>

enum { NAMES_BYTES_MAX = 64 << 20 };

struct trash_job {
    struct store_job job;
    struct buf paths; /* NUL-terminated paths to unlink */
    struct buf files; /* descriptors to close */
    bool dir;         /* the path is a directory, to be removed with its files */
    bool large;       /* those files are large, so their space is freed in steps */
    uint32_t counted; /* descriptors counted in store.closing */
    size_t removed;   /* out: number of paths removed */
};

static void close_all(struct env *env, const struct buf *files)
{
    for (size_t at = 0; at < files->len; at += sizeof(int)) {
        int file;

        memcpy(&file, files->at + at, sizeof(file));
        (void)env_close(env, file);
    }
}

enum err remove_dir(struct env *env, const char *path, bool large)
{
    char file[ENV_PATH_BYTES];
    struct buf names;

    witness_remove(env, path);
    buf_init(&names, NAMES_BYTES_MAX);
    enum err e = env_list(env, path, &names);
    for (size_t at = 0; e == OK && at < names.len; at += strlen((const char *)names.at + at) + 1) {
        (void)snprintf(file, sizeof(file), "%.700s/%.300s", path, (const char *)names.at + at);
        e = large ? unlink_in_steps(env, file) : env_unlink(env, file);
    }
    buf_deinit(&names);
    if (e == OK) {
        e = env_rmdir(env, path);
    }
    if (e == OK) {
        char *slash = strrchr(memcpy(file, path, strlen(path) + 1), '/');
        if (slash != NULL) {
            *slash = '\0';
            (void)env_rmdir(env, file); /* the topic's directory, if this was its last log */
        }
    }
    return e == ERR_NOT_FOUND ? OK : e;
}

enum err journal_remove(struct env *env, const char *dir, const char *path)
{
    enum err e = env_unlink(env, path);

    return e == OK ? sync_once(env_sync_dir(env, dir)) : e == ERR_NOT_FOUND ? OK : e;
}

/* Stops at the first path that cannot be removed. */
static void trash_work(struct store_job *j)
{
    struct trash_job *t = CONTAINER_OF(j, struct trash_job, job);

    close_all(j->env, &t->files);
    for (size_t at = 0; j->err == OK && at < t->paths.len;
         at += strlen((const char *)t->paths.at + at) + 1) {
        const char *path = (const char *)t->paths.at + at;

        j->err = t->dir ? remove_dir(j->env, path, t->large)
                        : journal_remove(j->env, j->store->journal_dir, path);
        t->removed += j->err == OK;
    }
}

static void trash_drop(struct store_job *j)
{
    struct trash_job *t = CONTAINER_OF(j, struct trash_job, job);

    buf_deinit(&t->paths);
    buf_deinit(&t->files);
    mem_free(t);
}

static void trash_done(struct store *s, struct store_job *j)
{
    s->closing -= CONTAINER_OF(j, struct trash_job, job)->counted;
    if (j->err != OK) {
        log_warn("cannot remove the files of a deleted partition; will retry at the next startup",
                 "core=%d cause=\"%s\"", s->config.core, j->why);
    }
    trash_drop(j);
}

static struct trash_job *trash_new(struct store *s)
{
    struct trash_job *t = mem_zalloc(1, sizeof(*t));

    if (t != NULL) {
        t->job = (struct store_job){
            .work = trash_work, .done = trash_done, .drop = trash_drop, .store = s};
        buf_init(&t->paths, NAMES_BYTES_MAX);
        buf_init(&t->files, NAMES_BYTES_MAX);
    }
    return t;
}

static enum err trash_file(struct trash_job *t, int file)
{
    return buf_add(&t->files, (struct bytes){(const uint8_t *)&file, sizeof(file)});
}

static enum err trash_path(struct trash_job *t, const char *path)
{
    return buf_add(&t->paths, (struct bytes){(const uint8_t *)path, strlen(path) + 1});
}

void store_close_file(struct store *s, int file)
{
    struct trash_job *t = s->flush_lane == NULL || s->closing >= CLOSING_MAX ? NULL : trash_new(s);

    if (t == NULL || trash_file(t, file) != OK) {
        if (t != NULL) {
            trash_drop(&t->job);
        }
        (void)env_close(s->env, file); /* a short wait is better than a leaked descriptor */
        return;
    }
    t->counted = 1;
    s->closing++;
    store_submit(s, s->flush_lane, &t->job);
}

/* A file stays in journal.gone until it is removed, so that no newer one is removed before it. */
static void journals_done(struct store *s, struct store_job *j)
{
    struct journal *files = journal_lock(&s->journal);

    for (size_t n = CONTAINER_OF(j, struct trash_job, job)->removed; n > 0; n--) {
        mem_free(CONTAINER_OF(list_take(&files->gone), struct journal_file, link));
    }
    files->removing = false;
    journal_unlock(&s->journal);
    if (j->err != OK) {
        log_warn("cannot remove a journal file; will retry", "core=%d cause=\"%s\"", s->config.core,
                 j->why);
    } else if (s->flush_lane != NULL) {
        trash_journals(s);
    }
    trash_drop(j);
}

/* Creates a job that removes journal files. Returns NULL if there is nothing to remove, or if out of memory. The
 * caller holds the journal's lock. */
static struct trash_job *journals_job(struct store *s, struct journal *files)
{
    char path[ENV_PATH_BYTES];
    struct trash_job *t = files->removing || list_empty(&files->gone) ? NULL : trash_new(s);

    if (t == NULL) {
        return NULL;
    }
    list_for_each (&files->gone, link) {
        struct journal_file *f = CONTAINER_OF(link, struct journal_file, link);

        journal_path(files, f->number, path);
        enum err e = f->file < 0 ? OK : trash_file(t, f->file);
        f->file = e == OK ? -1 : f->file;
        if (e != OK || trash_path(t, path) != OK) {
            break; /* the next job takes the rest */
        }
    }
    t->job.done = journals_done;
    files->removing = true;
    return t;
}

void trash_journals(struct store *s)
{
    struct trash_job *t = journals_job(s, journal_lock(&s->journal));

    s->journal.has_garbage = false;
    journal_unlock(&s->journal);
    if (t != NULL) {
        store_submit(s, s->flush_lane, &t->job);
    }
}

void trash_log(const struct plog *l)
{
    char dir[ENV_PATH_BYTES];
    struct store *s = l->store;
    struct trash_job *t =
        (l->dir_made || l->folder_lost) && s->flush_lane != NULL ? trash_new(s) : NULL;

    erasure_log_deleted(l);
    if (t == NULL) {
        return;
    }
    plog_dir(l, dir);
    t->dir = true;
    t->large = l->end.at - LOG_AT_FIRST > STORE_FREED_BYTES;
    if (trash_path(t, dir) != OK) {
        trash_drop(&t->job);
        return;
    }
    store_submit(s, s->config.slow_lane != NULL ? s->config.slow_lane : s->flush_lane, &t->job);
}

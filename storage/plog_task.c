/* storage/plog_task.c: runs a task in the read lane.
 *
 * The task counts as a user of the log, so the directory of a deleted log is removed after it.
 */
#include "storage/plog_task.h"

#include "base/mem.h"
#include "storage/several_disks.h"
#include "storage/storage_internal.h"

struct task_job {
    struct store_job job;
    struct plog *log;
    struct plog_task *task;
    bool makes_dir, made_dir;
    char dir[ENV_PATH_BYTES];
};

static void task_work(struct store_job *j)
{
    struct task_job *t = CONTAINER_OF(j, struct task_job, job);

    j->err = t->makes_dir ? log_dirs_make(j->env, t->dir) : OK;
    t->made_dir = t->makes_dir && j->err == OK;
    j->err = j->err == OK ? t->task->work(t->task, j->env, t->dir) : j->err;
}

static void task_end(struct store_job *j, enum err e)
{
    struct task_job *t = CONTAINER_OF(j, struct task_job, job);

    t->log->dir_made = t->log->dir_made || t->made_dir;
    t->task->done(t->task, e);
    plog_unuse(t->log);
    mem_free(t);
}

static void task_done(struct store *s, struct store_job *j)
{
    (void)s;
    task_end(j, j->err);
}

static void task_drop(struct store_job *j)
{
    task_end(j, ERR_CLOSED);
}

void plog_task_submit(struct store_job *j)
{
    struct task_job *t = CONTAINER_OF(j, struct task_job, job);

    plog_dir(t->log, t->dir);
    store_submit(t->log->store, t->log->store->config.read_lane, j);
}

static enum err start(struct plog *l, struct plog_task *t, bool makes_dir)
{
    struct task_job *j = mem_zalloc(1, sizeof(*j));

    ASSERT(l->store != NULL && !l->store->inline_jobs);
    if (j == NULL) {
        return fail(ERR_NOMEM, "out of memory for work on the files of a log");
    }
    j->job = (struct store_job){.work = task_work, .done = task_done, .drop = task_drop};
    j->log = l;
    j->task = t;
    j->makes_dir = makes_dir;
    l->users++;
    if (l->move.hold >= HOLD_JOBS) {
        move_hold_task(l, &j->job);
    } else {
        plog_task_submit(&j->job);
    }
    return OK;
}

enum err plog_task_start(struct plog *l, struct plog_task *t)
{
    return start(l, t, false);
}

enum err plog_task_start_writing(struct plog *l, struct plog_task *t)
{
    return start(l, t, !l->dir_made && !plog_is_offline(l));
}

enum err plog_task_sync_names(struct env *env, const char *dir)
{
    enum { DIRECTORIES = 3 }; /* the log's, the topic's, and the one with all topics */
    char path[ENV_PATH_BYTES];

    TRY(bytes_to_cstr(bytes_of(dir), path, sizeof(path)));
    for (int i = 0; i < DIRECTORIES; i++) {
        char *slash = strrchr(path, '/');

        ASSERT(slash != NULL);
        TRY(env_sync_dir(env, path));
        *slash = '\0';
    }
    return OK;
}

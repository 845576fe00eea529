/* storage/plog_task.c: runs a task in the read lane.
 *
 * The task counts as a user of the log, so the directory of a deleted log is removed after it.
 */
#include "storage/plog_task.h"

#include "base/mem.h"
#include "storage/storage_internal.h"

struct task_job {
    struct store_job job;
    struct plog *log;
    struct plog_task *task;
    char dir[ENV_PATH_BYTES];
};

static void task_work(struct store_job *j)
{
    struct task_job *t = CONTAINER_OF(j, struct task_job, job);

    j->err = t->task->work(t->task, j->env, t->dir);
}

static void task_end(struct store_job *j, enum err e)
{
    struct task_job *t = CONTAINER_OF(j, struct task_job, job);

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

enum err plog_task_start(struct plog *l, struct plog_task *t)
{
    struct task_job *j = mem_zalloc(1, sizeof(*j));

    ASSERT(l->store != NULL && !l->store->inline_jobs);
    if (j == NULL) {
        return fail(ERR_NOMEM, "out of memory for work on the files of a log");
    }
    j->job = (struct store_job){.work = task_work, .done = task_done, .drop = task_drop};
    j->log = l;
    j->task = t;
    plog_dir(l, j->dir);
    l->users++;
    store_submit(l->store, l->store->config.read_lane, &j->job);
    return OK;
}

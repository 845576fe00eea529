/* storage/space.c: measures the free disk space.
 *
 * WHY      The file system may be remote, so a helper thread makes the call. done() runs on the core, with ERR_CLOSED if the store
 *          is freed first, so that the caller can always free its request.
 */
#include "base/mem.h"
#include "storage/storage_internal.h"

struct space_job {
    struct store_job job;
    struct store_space *request;
    struct env_disk_space space;
};

static void space_work(struct store_job *j)
{
    j->err = env_space(j->env, j->store->data_dir, &CONTAINER_OF(j, struct space_job, job)->space);
}

static void complete(struct store_job *j, enum err e)
{
    struct space_job *x = CONTAINER_OF(j, struct space_job, job);
    struct store_space *request = x->request;

    request->err = e;
    request->space = x->space;
    mem_free(x);
    request->done(request);
}

static void space_drop(struct store_job *j)
{
    complete(j, ERR_CLOSED);
}

static void space_done(struct store *s, struct store_job *j)
{
    (void)s;
    complete(j, j->err);
}

enum err store_space_ask(struct store *s, struct store_space *request)
{
    struct space_job *x = mem_zalloc(1, sizeof(*x));

    if (x == NULL) {
        return fail(ERR_NOMEM, "out of memory for a free space check");
    }
    x->request = request;
    x->job =
        (struct store_job){.work = space_work, .done = space_done, .drop = space_drop, .store = s};
    store_submit(s, s->config.slow_lane != NULL ? s->config.slow_lane : s->flush_lane, &x->job);
    return OK;
}

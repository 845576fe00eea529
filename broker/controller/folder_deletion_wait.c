/* broker/controller/folder_deletion_wait.c: polls the core's image.
 *
 * A deletion never becomes pending again, so each poll looks only at the topics that are left.
 */
#include "broker/controller/folder_deletion_wait.h"

#include "broker/calls/task.h"
#include "broker/image/remote_folders.h"

enum { POLL_US = 10 * US_PER_MS };

struct deletion_wait {
    struct task task;
    struct request *rq;
    const struct uuid *topic_ids;
    int32_t count; /* the later topics are confirmed */
    void (*done)(void *context);
    void *context;
};

static void cancel(struct request *rq)
{
    task_deinit(&((struct deletion_wait *)rq->handler_state)->task);
}

static void check(struct task *t)
{
    struct deletion_wait *w = CONTAINER_OF(t, struct deletion_wait, task);
    struct request *rq = w->rq;

    while (w->count > 0 &&
           !remote_deletion_is_pending(t->core->image, w->topic_ids[w->count - 1])) {
        w->count--;
    }
    if (w->count == 0 || !task_retry(t, POLL_US, check)) {
        task_deinit(t);
        rq->sent = NULL;
        rq->handler_state = NULL;
        w->done(w->context);
        request_release(rq);
    }
}

void folder_deletion_wait(struct request *rq, const struct uuid *topic_ids, int32_t count,
                          void (*done)(void *context), void *context)
{
    struct deletion_wait *w =
        rq->arena->exhausted ? NULL : ARENA_NEW(rq->arena, struct deletion_wait);

    if (w == NULL) {
        return;
    }
    *w = (struct deletion_wait){
        .rq = rq, .topic_ids = topic_ids, .count = count, .done = done, .context = context};
    task_init_in(&w->task, rq->core, rq->arena);
    task_set_timeout(&w->task, FOLDER_DELETION_WAIT_US);
    rq->handler_state = w;
    rq->sent = cancel;
    request_hold(rq);
    check(&w->task);
}

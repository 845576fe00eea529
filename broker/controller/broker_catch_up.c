/* broker/controller/broker_catch_up.c: asks one live broker after another to catch up with the controller.
 *
 * The request is a DescribeConfigs with weir_catch_up_ms. Older builds ignore that field and respond at once.
 */
#include "broker/controller/broker_catch_up.h"

#include "broker/calls/task.h"
#include "broker/core/node.h"
#include "broker/image/image.h"
#include "schema/apis.h"
#include "schema/describe_configs.h"

enum { ATTEMPT_MS = 1000, CALL_US = 2 * ATTEMPT_MS * US_PER_MS, RETRY_US = 100 * US_PER_MS };

struct broker_catch_up {
    struct task task;
    struct request *rq;
    broker_catch_up_done *done;
    void *context;
    int32_t caught_up_to; /* live brokers with an id up to this one have caught up */
    int32_t asked;
    struct describe_configs_response out;
};

static void responded(struct task *t);

static void cancel(struct request *rq)
{
    task_deinit(&((struct broker_catch_up *)rq->handler_state)->task);
}

static void finish(struct broker_catch_up *w, int32_t lagging)
{
    struct request *rq = w->rq;

    task_deinit(&w->task);
    rq->sent = NULL;
    rq->handler_state = NULL;
    w->done(w->context, lagging);
    request_release(rq);
}

static void ask_next(struct task *t)
{
    struct broker_catch_up *w = CONTAINER_OF(t, struct broker_catch_up, task);
    const struct describe_configs_request in = {.weir_catch_up_ms = ATTEMPT_MS};
    const struct image *image = t->core->image;

    for (int32_t i = 0; i < image_broker_count(image); i++) {
        const struct image_broker *b = image_broker_at(image, i);

        if (b->id > w->caught_up_to && b->id != t->core->node->broker_id &&
            image_broker_is_live(b)) {
            w->asked = b->id;
            task_call(t,
                      (struct task_call){.to = task_node(b->id),
                                         .api = API_DESCRIBE_CONFIGS,
                                         .in = &in,
                                         .out = &w->out,
                                         .timeout_us = CALL_US},
                      responded);
            return;
        }
    }
    finish(w, BROKER_CATCH_UP_NONE);
}

static void responded(struct task *t)
{
    struct broker_catch_up *w = CONTAINER_OF(t, struct broker_catch_up, task);

    if (t->err == ERR_UNSUPPORTED || (t->err == OK && !w->out.weir_is_behind)) {
        w->caught_up_to = w->asked;
        ask_next(t);
    } else if (!task_retry(t, RETRY_US, ask_next)) {
        finish(w, w->asked);
    }
}

void broker_catch_up_start(struct request *rq, broker_catch_up_done *done, void *context)
{
    struct broker_catch_up *w = ARENA_NEW(rq->arena, struct broker_catch_up);

    if (w == NULL) {
        return;
    }
    *w = (struct broker_catch_up){
        .rq = rq, .done = done, .context = context, .caught_up_to = BROKER_CATCH_UP_NONE};
    task_init_in(&w->task, rq->core, rq->arena);
    task_set_timeout(&w->task, BROKER_CATCH_UP_US);
    rq->handler_state = w;
    rq->sent = cancel;
    request_hold(rq);
    ask_next(&w->task);
}

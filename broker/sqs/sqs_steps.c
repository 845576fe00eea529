/* broker/sqs/sqs_steps.c: waits for current metadata, for the controller's decision, or for the leaders of a queue.
 *
 * Each step allocates its task in the call's arena, so the frequent operations, which take no step, do not pay for one.
 */
#include "broker/sqs/sqs_steps.h"

#include "protocol/frame.h"

enum {
    CATCH_UP_US = 1 * US_PER_S, /* short, because the image is useful even without a controller */
    MISSING_CATCH_UP_US = 10 * US_PER_S,
    CHANGE_US = 15 * US_PER_S,
    CHANGE_RETRY_US = 100 * US_PER_MS,
    /* the time allowed for an accepted change to reach this core's image */
    CHANGE_ARRIVAL_US = 5 * US_PER_S,
};

void *sqs_task_new(struct sqs_call *call, size_t bytes, sqs_step *then)
{
    struct sqs_task *s = sqs_alloc(call, bytes);

    ASSERT(call->task == NULL || !task_is_pending(call->task));
    if (s != NULL) {
        task_init_in(&s->task, call->core, call->arena);
        s->task.caller = &call->caller;
        s->call = call;
        s->then = then;
        call->task = &s->task;
    }
    return s;
}

void sqs_task_finish(struct task *t)
{
    struct sqs_task *s = CONTAINER_OF(t, struct sqs_task, task);

    s->then(s->call);
}

/* ---- reading metadata ---- */

static void sync_metadata(struct sqs_call *call, bool is_missing, task_step *next, sqs_step *then)
{
    struct sqs_task *s = sqs_task_new(call, sizeof(*s), then);

    if (s != NULL && metadata_sync_is_needed(call->core)) {
        task_sync_metadata(&s->task, is_missing ? MISSING_CATCH_UP_US : CATCH_UP_US, next);
    } else if (s != NULL) {
        next(&s->task);
    }
}

static void caught_up(struct task *t)
{
    CONTAINER_OF(t, struct sqs_task, task)->call->is_image_current = t->err == OK;
    sqs_task_finish(t);
}

void sqs_catch_up(struct sqs_call *call, bool is_missing, sqs_step *then)
{
    sync_metadata(call, is_missing, caught_up, then);
}

void sqs_fail_missing(struct sqs_call *call, enum sqs_error error, const char *message)
{
    if (call->is_image_current) {
        sqs_fail(call, error, "%s", message);
    } else {
        sqs_fail(call, SQS_UNAVAILABLE,
                 "This node has no contact with the cluster's controller. Try again.");
    }
}

const struct sqs_queue_record *sqs_queue_of(const struct sqs_call *call)
{
    return image_sqs_queue(call->core->image, call->queue_name);
}

static void check_queue_exists(struct task *t)
{
    struct sqs_call *call = CONTAINER_OF(t, struct sqs_task, task)->call;

    if (sqs_queue_of(call) != NULL) {
        sqs_task_finish(t);
    } else if (t->err == OK) {
        sqs_fail_with(call, SQS_NO_SUCH_QUEUE);
    } else {
        sqs_fail(call, SQS_UNAVAILABLE,
                 "Cannot tell whether the queue exists, because this node has no contact "
                 "with the cluster's controller. Try again.");
    }
}

void sqs_find_queue(struct sqs_call *call, sqs_step *then)
{
    sync_metadata(call, sqs_queue_of(call) == NULL, check_queue_exists, then);
}

/* ---- changing metadata ---- */

struct change_task {
    struct sqs_task base;
    struct sqs_change change;
    struct client_request encoded;
};

static void send_change(struct task *t);
static void change_decided(struct task *t);

void sqs_send_change(struct sqs_call *call, struct sqs_change change, sqs_step *then)
{
    struct bytes request = message_bytes(call->arena, api_find(change.api)->request, 0, change.in);
    struct change_task *c = sqs_task_new(call, sizeof(*c), then);

    if (c != NULL) {
        c->change = change;
        c->encoded.request = request;
        task_set_timeout(&c->base.task, CHANGE_US);
        send_change(&c->base.task);
    }
}

static void send_change(struct task *t)
{
    struct change_task *c = CONTAINER_OF(t, struct change_task, base.task);

    task_call(
        t,
        (struct task_call){.to = task_controller(),
                           .api = c->change.api,
                           .of_client = &c->encoded,
                           .out = c->change.out,
                           .timeout_us = MAX(task_time_left_us(t), (uint64_t)CHANGE_RETRY_US)},
        change_decided);
}

static void change_decided(struct task *t)
{
    const struct change_task *c = CONTAINER_OF(t, struct change_task, base.task);
    const enum kafka_error error = *c->change.error;
    const struct bytes message = *c->change.message;

    if (t->err != OK) {
        sqs_fail(c->base.call, SQS_UNAVAILABLE,
                 "The cluster's controller did not confirm the change. Try again.");
    } else if (error == KAFKA_NONE) {
        task_await_metadata(t, *c->change.metadata_version, CHANGE_ARRIVAL_US, caught_up);
    } else if (error != KAFKA_NOT_CONTROLLER || !task_retry(t, CHANGE_RETRY_US, send_change)) {
        c->change.refused(c->base.call, error,
                          message.at != NULL ? message : bytes_of(kafka_error_info(error)->text));
    }
}

/* ---- queue leaders ---- */

struct admin_task {
    struct sqs_task base;
    struct queue_admin op;
    sqs_admin_step *then;
};

static void end_admin(struct task *t)
{
    queue_admin_end(&CONTAINER_OF(t, struct admin_task, base.task)->op);
}

static void admin_done(struct queue_admin *op)
{
    queue_admin_end(op);
    task_end_step(&CONTAINER_OF(op, struct admin_task, op)->base.task, OK);
}

static void report_admin(struct task *t)
{
    const struct admin_task *a = CONTAINER_OF(t, struct admin_task, base.task);

    ASSERT(t->err == OK); /* the arena had room for the task just before the step began */
    a->then(a->base.call, &a->op);
}

void sqs_run_admin(struct sqs_call *call, struct queue_target target,
                   enum queue_admin_action action, sqs_admin_step *then)
{
    struct admin_task *a = sqs_task_new(call, sizeof(*a), NULL);

    if (a != NULL && task_begin_step(&a->base.task, end_admin, report_admin)) {
        a->then = then;
        a->op = (struct queue_admin){.target = target, .action = action, .done = admin_done};
        queue_admin_start(call->core, &a->op);
    }
}

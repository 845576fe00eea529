/* broker/sqs/sqs_steps.h: the steps in which an operation of SQS or SNS waits for another node.
 *
 * A step either fails the call or calls `then`, possibly before the step's function returns. A call has one step at a time, which
 * runs on the call's core. Releasing the call cancels the step.
 */
#pragma once

#include "broker/calls/task.h"
#include "broker/image/sqs_catalog.h"
#include "broker/sqs/route/queue_ops.h"
#include "broker/sqs/sqs_call.h"

typedef void sqs_step(struct sqs_call *call);

/* ---- reading metadata ---- */

/* Waits until the core's image has every acknowledged change, and sets call->is_image_current. Calls `then` even if the controller does
 * not respond. Set `is_missing` if the image lacks what the request names; the wait is then longer. */
void sqs_catch_up(struct sqs_call *call, bool is_missing, sqs_step *then);
/* Fails the call with this error if the image is current, and otherwise with an error that clients retry. */
void sqs_fail_missing(struct sqs_call *call, enum sqs_error error, const char *message);

/* Returns the queue call->queue_name from the core's image, or NULL. The record is valid until the operation next waits. */
const struct sqs_queue_record *sqs_queue_of(const struct sqs_call *call);
/* Catches up, and calls `then` if sqs_queue_of() finds the queue. Check the caller's rights first, so that a denial does not reveal
 * whether the queue exists. */
void sqs_find_queue(struct sqs_call *call, sqs_step *then);

/* ---- changing metadata ---- */

struct sqs_change {
    int16_t api;
    const void *in;
    /* The response and three of its fields; SQS_CHANGE_OUT() sets them. The response must live as long as the call. */
    void *out;
    const enum kafka_error *error;
    const struct bytes *message;
    const int64_t *metadata_version;
    /* Fails the call after the controller has refused the change. `message` is never null. */
    void (*refused)(struct sqs_call *call, enum kafka_error error, struct bytes message);
};

#define SQS_CHANGE_OUT(response)                                                                \
    .out = (response), .error = &(response)->error_code, .message = &(response)->error_message, \
    .metadata_version = &(response)->metadata_version

/* Sends a change to the controller as the call's user, and waits until the core's image has the result. The request is sent again if
 * the controller changes, so its handler must be idempotent. */
void sqs_send_change(struct sqs_call *call, struct sqs_change change, sqs_step *then);

/* ---- queue leaders ---- */

typedef void sqs_admin_step(struct sqs_call *call, const struct queue_admin *result);

/* Counts or purges the messages of a queue. Calls `then` after an error too. */
void sqs_run_admin(struct sqs_call *call, struct queue_target target,
                   enum queue_admin_action action, sqs_admin_step *then);

/* ---- for steps in other files ---- */

struct sqs_task {
    struct task task; /* uses the call's arena, and makes requests as the call's user */
    struct sqs_call *call;
    sqs_step *then;
};

/* Allocates `bytes` of zeroed state, which begins with a struct sqs_task. If out of memory, fails the call and returns NULL. */
void *sqs_task_new(struct sqs_call *call, size_t bytes, sqs_step *then);
/* Ends the step by calling its `then`. */
void sqs_task_finish(struct task *t);

/* broker/calls/task.h: runs a sequence of steps that wait, such as requests to other nodes, one step at a time.
 *
 * Embed a task in the state of an operation. A function that starts a step takes the callback `next`, which runs when the step has
 * ended, never before that function returns. `next` finds the result in t->err, and may start another step or free the task.
 *
 *     static void delete_group(struct task *t)
 *     {
 *         ...
 *         task_call(t, (struct task_call){.to = task_coordinator(r->group), .api = API_DELETE_GROUPS, .in = &in, .out = &r->out},
 *                   group_deleted);
 *     }
 *
 *     static void group_deleted(struct task *t)
 *     {
 *         if (t->err == OK || !task_retry(t, RETRY_US, delete_group)) {
 *             respond(t);
 *         }
 *     }
 *
 * MEMORY   A request that was built in an exhausted arena is incomplete. It is not sent, and its step ends with ERR_NOMEM.
 * OWNER    The task's core. A task must not be moved. Call task_deinit() before its memory is freed, even at shutdown.
 */
#pragma once

#include "broker/calls/broker_call.h"
#include "broker/calls/metadata_sync.h"

enum { TASK_FAILURE_BYTES = 500, TASK_NO_API = -1 };

#define TASK_NO_DEADLINE UINT64_MAX

struct task;
typedef void task_step(struct task *t);

struct task {
    struct core *core;
    struct arena *arena; /* for requests and responses; may be reset between steps */

    /* The owner may set these three after task_init(). */
    const struct caller *caller; /* on whose behalf calls are made; NULL means CALLER_NODE */
    uint64_t deadline_us;        /* limits retries and calls; on the clock of core->now_us */
    /* If set, runs in place of `next` after a step that ended with an error. It may call next(t) to continue. */
    void (*on_error)(struct task *t, task_step *next);

    enum err err; /* the result of the latest step */
    int16_t api;  /* the API that the latest step called with task_call(), or TASK_NO_API */
    char failure[TASK_FAILURE_BYTES]; /* the first message given to task_fail(), or empty */

    /* Private from here on. */
    task_step *next, *cancel; /* set while a step is pending */
    struct arena own_arena;
    union {
        struct timer timer;
        struct broker_call call;
        struct metadata_sync sync;
    };
};

/* Gives the task an arena of its own, which allocates nothing until it is used. */
void task_init(struct task *t, struct core *c, size_t arena_bytes_max);
/* Makes the task use the caller's arena, which must outlive the task's steps. */
void task_init_in(struct task *t, struct core *c, struct arena *arena);
/* Cancels the pending step and frees the task's own arena. May be repeated, and called on a zeroed task. */
void task_deinit(struct task *t);
/* Cancels the pending step, if any, so that `next` is not called. A request may still take effect. */
void task_cancel(struct task *t);
/* Cancels the pending step, empties the task's own arena, and clears the failure and the deadline. */
void task_reset(struct task *t);
bool task_is_pending(const struct task *t);

/* Stores the message in t->failure, unless the task has already failed. Further steps are allowed. */
void task_fail(struct task *t, const char *format, ...) PRINTF_LIKE(2, 3);
/* Returns t->failure, or NULL if the task has not failed. */
const char *task_failure(const struct task *t);

/* ---- time ---- */

/* Sets the deadline to `timeout_us` from now. */
void task_set_timeout(struct task *t, uint64_t timeout_us);
/* Returns 0 if the deadline has passed. */
uint64_t task_time_left_us(const struct task *t);
/* Waits regardless of the deadline, and ends with OK. */
void task_sleep(struct task *t, uint64_t delay_us, task_step *next);
/* Runs `attempt` after the delay. Returns false and starts nothing if the delay would reach the deadline, or the core is stopping. */
bool task_retry(struct task *t, uint64_t delay_us, task_step *attempt);

/* ---- requests to this cluster ---- */

/* Where a request goes. Each task_call() looks the node up in the core's current image, so a retry follows a change of leader. */
struct task_target {
    enum { TASK_TO_CONTROLLER, TASK_TO_NODE, TASK_TO_LEADER, TASK_TO_COORDINATOR } kind;
    int32_t node, partition;
    struct uuid topic_id;
    struct bytes group;
};

/* Like BROKER_CALL_ANY: this node serves an API that does not need the controller. */
struct task_target task_controller(void);
struct task_target task_node(int32_t node);
struct task_target task_leader(struct uuid topic_id, int32_t partition);
struct task_target task_coordinator(struct bytes group);

struct task_call {
    struct task_target to;
    int16_t api;
    const void *in; /* read only during task_call() */
    void *out;      /* filled in if the step ends with OK */
    /* Optional: an encoded request to send in place of `in`, under the caller's quotas. `out` may then be NULL. */
    struct client_request *of_client;
    struct arena *arena; /* NULL means the task's arena */
    /* 0 means the time until the deadline but at least 1 ms, or BROKER_CALL_US if the task has no deadline. */
    uint64_t timeout_us;
};

/* Sends one request. The errors are listed in struct broker_call. ERR_NOT_FOUND also means that no leader or coordinator is known. */
void task_call(struct task *t, struct task_call call, task_step *next);

/* ---- metadata; the errors are listed in struct metadata_sync ---- */

/* Waits until the core's image has every change that was acknowledged before now. */
void task_sync_metadata(struct task *t, uint64_t timeout_us, task_step *next);
/* Waits until the core's image has at least this version. */
void task_await_metadata(struct task *t, int64_t version, uint64_t timeout_us, task_step *next);

/* ---- other kinds of step ----
 *
 * A higher layer keeps its request beside the task, and calls task_end_step() from the request's callback:
 *
 *     if (task_begin_step(&s->task, cancel_request, next)) {
 *         start_request(&s->request);
 *     }
 *
 * If a cancelled request still calls back, its owner must keep the memory until then, and check task_is_pending() in the callback.
 */

/* task_cancel() calls `cancel`, which may be NULL. Returns false if the arena is exhausted; the step then ends with ERR_NOMEM. */
bool task_begin_step(struct task *t, task_step *cancel, task_step *next);
/* Sets t->err and calls `next` or t->on_error, which may free the task. */
void task_end_step(struct task *t, enum err e);

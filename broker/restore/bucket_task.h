/* broker/restore/bucket_task.h: runs a sequence of object store requests and broker calls, one at a time, with one arena.
 *
 * Each function starts one step and later calls `then`, never from inside. `then` finds the result in t->err and t->why. If the arena
 * is exhausted, the step is not started and fails with ERR_NOMEM, so callers need not check their allocations before a step.
 * Everything runs on the task's core.
 */
#pragma once

#include "broker/calls/broker_call.h"
#include "broker/core/request.h"
#include "broker/objects/object_store.h"

struct bucket_task;
typedef void bucket_step(struct bucket_task *t);
/* The entry is valid only during the call. */
typedef void bucket_visit(struct bucket_task *t, const struct object_entry *entry);

struct bucket_task {
    struct core *core;
    struct arena arena;

    enum err err;
    char why[OBJECT_WHY_BYTES];
    struct bytes content;         /* of bucket_task_get(); valid until the next one */
    struct object_entry *entries; /* of bucket_task_list(); in the arena */
    uint32_t entry_count;

    /* Private. */
    struct request *rq;
    bucket_step *then;
    bucket_visit *visit;
    void (*deinit)(struct bucket_task *t);
    struct buf buffer;
    struct object_request request;
    struct bytes slice;
    struct broker_call call;
    struct timer timer;
    uint32_t entry_room;
};

void bucket_task_init(struct bucket_task *t, struct core *c);
/* Frees the arena. A step may be pending only at teardown. The task can be used again. */
void bucket_task_clear(struct bucket_task *t);

/* Makes the task serve a request, which it holds until bucket_task_respond(). `t` must be in the request's arena. The response may
 * point into the task's arena. `deinit` frees the caller's other memory, and may be NULL. */
void bucket_task_serve(struct bucket_task *t, struct request *rq, bucket_step *deinit);
void bucket_task_respond(struct bucket_task *t);
/* Sets t->err and t->why. */
void bucket_task_fail(struct bucket_task *t, enum err e, const char *format, ...) PRINTF_LIKE(3, 4);
/* Translates t->err for a response. */
enum kafka_error bucket_task_error(struct bucket_task *t, struct bytes *message);

/* Keys and contents must stay valid until `then`. */
void bucket_task_get(struct bucket_task *t, struct bytes key, bucket_step *then);
/* Like bucket_task_get(), but with a single request, because a listing has given the object's size. */
void bucket_task_get_listed(struct bucket_task *t, struct object_entry entry, bucket_step *then);
void bucket_task_put(struct bucket_task *t, struct bytes key, struct bytes content,
                     bucket_step *then);
void bucket_task_delete(struct bucket_task *t, const struct bytes *keys, uint32_t count,
                        bucket_step *then);
/* Lists all pages of a folder, with each subfolder as one entry. */
void bucket_task_list(struct bucket_task *t, struct bytes folder, bucket_step *then);
/* The same from the key `after` on, without keeping the entries. */
void bucket_task_scan(struct bucket_task *t, struct bytes folder, struct bytes after,
                      bucket_visit *visit, bucket_step *then);
void bucket_task_sleep(struct bucket_task *t, uint64_t us, bucket_step *then);
/* Uses the api, in and out of `call`, and its arena if it has one. */
void bucket_task_call(struct bucket_task *t, int32_t node, struct broker_call call,
                      bucket_step *then);

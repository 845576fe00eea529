/* broker/tiering/store_task.h: a task (broker/calls/task.h) whose steps can also be requests to the object store.
 *
 * Every `struct task` that is passed here must be the member of a store_task. After any step that fails, t->failure describes t->err.
 * A failed task_call() has ERR_AGAIN. To ignore a failure, set t->err to OK. A store request may be cancelled only at shutdown.
 */
#pragma once

#include "broker/calls/task.h"
#include "broker/core/request.h"
#include "broker/objects/object_store.h"

/* The entry is valid only during the call. */
typedef void store_visit(struct task *t, const struct object_entry *entry);

/* A PUT, or with `keys` a DELETE, that waits for a read of the heartbeat (store_fence.h). */
struct store_change {
    struct bytes key, content;
    const struct bytes *keys;
    uint32_t key_count;
    int reads;
    task_step *next;
};

struct store_task {
    struct task task;
    struct bytes content; /* the result of store_task_get(); valid until the next download */
    bool is_copy;         /* with it, as in struct object_get */
    struct object_entry *entries; /* the result of store_task_list(); in the arena */
    uint32_t entry_count;
    bool has_key; /* the result of store_task_find_key() */

    /* Private. */
    struct request *rq;
    task_step *deinit;
    store_visit *visit;
    struct buf buffer;
    struct object_request request;
    struct bytes slice;
    uint32_t entry_room;
    bool is_range;
    struct store_change fenced;
};

static inline struct store_task *store_task_of(struct task *t)
{
    return CONTAINER_OF(t, struct store_task, task);
}

void store_task_init(struct store_task *s, struct core *c);
/* Frees the task's memory. The task can be used again. */
void store_task_clear(struct task *t);
/* Replaces t->err and t->failure. */
#define store_task_fail(t, e, ...) \
    ((t)->err = (e), (t)->failure[0] = 0, task_fail((t), __VA_ARGS__))

/* Initializes a task that holds a request until store_task_respond(). `s` must be in the request's arena. The response may point into
 * the task's arena. `deinit` frees the caller's other memory after the response is sent, and may be NULL. */
void store_task_serve(struct store_task *s, struct request *rq, task_step *deinit);
void store_task_respond(struct task *t);
/* Translates t->err for a response. */
enum kafka_error store_task_error(struct task *t, struct bytes *message);

/* ---- Steps. Keys and contents must stay valid until `next`. ---- */

void store_task_get(struct task *t, struct bytes key, task_step *next);
/* Like store_task_get(), but with a single request, because a listing has given the object's size. */
void store_task_get_listed(struct task *t, struct object_entry entry, task_step *next);
void store_task_put(struct task *t, struct bytes key, struct bytes content, task_step *next);
void store_task_put_slices(struct task *t, struct bytes key, struct object_put content,
                           task_step *next);
/* Downloads `len` bytes, at least 1, or fewer if the object ends before. */
void store_task_get_range(struct task *t, struct bytes key, uint64_t position, size_t len,
                          task_step *next);
/* Sends nothing. Like every step, it fails if the arena is exhausted. */
void store_task_yield(struct task *t, task_step *next);
/* Does not check the cluster's access. Use store_fence_delete() (store_fence.h). */
void store_task_delete(struct task *t, const struct bytes *keys, uint32_t count, task_step *next);
/* Lists all pages of a folder, with each subfolder as one entry. */
void store_task_list(struct task *t, struct bytes folder, task_step *next);
/* Like store_task_list(), but begins after the key `after`, and passes the entries to visit() instead of keeping them. */
void store_task_scan(struct task *t, struct bytes folder, struct bytes after, store_visit *visit,
                     task_step *next);
/* Finds out whether the folder or a subfolder has any object. */
void store_task_find_key(struct task *t, struct bytes folder, task_step *next);

/* broker/restore/bucket_task.c: the steps of a bucket task.
 *
 * If a read fills its buffer, it starts over with a larger one. It does not continue, because the object may have been overwritten.
 */
#include "broker/restore/bucket_task.h"

#include "broker/core/node.h"

#include <stdarg.h>
#include <stdio.h>

enum {
    FIRST_READ_BYTES = 64 << 10,
    READ_GROWTH = 2,
    MEMORY_SHARE = 4, /* a task may use this fraction of the node's memory */
    ARENA_BYTES_MAX = 1 << 30,
};

void bucket_task_init(struct bucket_task *t, struct core *c)
{
    *t = (struct bucket_task){.core = c};
    arena_init(&t->arena,
               (size_t)MIN(c->node->options.memory_bytes / MEMORY_SHARE, ARENA_BYTES_MAX));
    buf_init(&t->buffer, t->arena.bytes_max);
}

void bucket_task_clear(struct bucket_task *t)
{
    timer_wheel_cancel(&t->core->timers, &t->timer);
    buf_deinit(&t->buffer);
    broker_call_cancel(&t->call);
    arena_deinit(&t->arena);
    bucket_task_init(t, t->core);
}

static void request_sent(struct request *rq)
{
    struct bucket_task *t = rq->handler_state;

    broker_call_cancel(&t->call); /* its arena may be the caller's */
    if (t->deinit != NULL) {
        t->deinit(t);
    }
    bucket_task_clear(t);
}

void bucket_task_serve(struct bucket_task *t, struct request *rq, bucket_step *deinit)
{
    bucket_task_init(t, rq->core);
    t->deinit = deinit;
    t->rq = rq;
    rq->handler_state = t;
    rq->sent = request_sent;
    request_hold(rq);
}

void bucket_task_respond(struct bucket_task *t)
{
    if (t->arena.exhausted) {
        request_close(t->rq, "out of memory for what was read from the object store");
    }
    request_release(t->rq);
}

void bucket_task_fail(struct bucket_task *t, enum err e, const char *format, ...)
{
    va_list args;

    t->err = e;
    va_start(args, format);
    (void)vsnprintf(t->why, sizeof(t->why), format, args);
    va_end(args);
}

enum kafka_error bucket_task_error(struct bucket_task *t, struct bytes *message)
{
    if (t->err == OK) {
        return KAFKA_NONE;
    }
    *message = bytes_of(t->why);
    return t->err == ERR_AGAIN ? KAFKA_REQUEST_TIMED_OUT : KAFKA_STORAGE_ERROR;
}

static void finish(struct bucket_task *t, enum err e, const char *why)
{
    bucket_task_fail(t, e, "%s", e == OK ? "" : why);
    t->then(t);
}

static void out_of_memory(struct timer *timer)
{
    finish(CONTAINER_OF(timer, struct bucket_task, timer), ERR_NOMEM,
           "the data does not fit into a quarter of the broker's memory");
}

static bool may_start(struct bucket_task *t, bucket_step *then)
{
    t->then = then;
    if (t->arena.exhausted) {
        t->timer.fire = out_of_memory;
        core_timer(t->core, &t->timer, 0);
    }
    return !t->arena.exhausted;
}

static void submit(struct bucket_task *t, struct object_request request, bucket_step *then)
{
    if (may_start(t, then)) {
        t->request = request;
        object_store_submit(t->core, &t->request);
    }
}

static void request_done(struct core *c, struct object_request *r)
{
    (void)c;
    finish(CONTAINER_OF(r, struct bucket_task, request), r->err, r->why);
}

/* ---- reading ---- */

static void read_from_start(struct bucket_task *t, struct bytes key, size_t len, bucket_step *then);

static void got(struct core *c, struct object_request *r)
{
    struct bucket_task *t = CONTAINER_OF(r, struct bucket_task, request);

    if (r->err == OK && r->get.got == r->get.len) {
        size_t len = r->get.len * READ_GROWTH, most = t->arena.bytes_max;

        read_from_start(t, r->key, r->get.len < most ? MIN(len, most) : len, t->then);
        return;
    }
    t->content = r->err == OK ? (struct bytes){r->get.to, r->get.got} : BYTES_NULL;
    request_done(c, r);
}

static void read_from_start(struct bucket_task *t, struct bytes key, size_t len, bucket_step *then)
{
    t->arena.exhausted = t->arena.exhausted || buf_reserve(&t->buffer, len) != OK;
    struct object_get get = {.len = len, .to = t->buffer.at};

    submit(t, (struct object_request){.verb = OBJECT_GET, .key = key, .get = get, .done = got},
           then);
}

void bucket_task_get(struct bucket_task *t, struct bytes key, bucket_step *then)
{
    read_from_start(t, key, FIRST_READ_BYTES, then);
}

void bucket_task_get_listed(struct bucket_task *t, struct object_entry entry, bucket_step *then)
{
    read_from_start(t, entry.key, (size_t)MIN(entry.bytes, t->arena.bytes_max) + 1, then);
}

/* ---- listing ---- */

static void keep_entry(struct bucket_task *t, const struct object_entry *entry)
{
    if (t->entry_count == t->entry_room) {
        uint32_t room = 2 * t->entry_room + 1;
        struct object_entry *larger = ARENA_ARRAY(&t->arena, struct object_entry, room);

        if (larger == NULL) {
            return;
        }
        for (uint32_t i = 0; i < t->entry_count; i++) {
            larger[i] = t->entries[i];
        }
        t->entries = larger;
        t->entry_room = room;
    }
    t->entries[t->entry_count++] =
        (struct object_entry){arena_copy(&t->arena, entry->key), entry->bytes};
}

static void list_after(struct bucket_task *t, struct bytes folder, struct bytes after,
                       bucket_step *then);

static void listed(struct core *c, struct object_request *r)
{
    struct bucket_task *t = CONTAINER_OF(r, struct bucket_task, request);

    for (uint32_t i = 0; r->err == OK && i < r->list.entry_count; i++) {
        t->visit(t, &r->list.entries[i]);
    }
    if (r->err == OK && (r->list.next.at != NULL || t->arena.exhausted)) {
        list_after(t, r->key, arena_copy(&t->arena, r->list.next), t->then);
    } else {
        request_done(c, r);
    }
}

static void list_after(struct bucket_task *t, struct bytes folder, struct bytes after,
                       bucket_step *then)
{
    struct object_list list = {.after = after, .is_shallow = true};

    submit(
        t,
        (struct object_request){.verb = OBJECT_LIST, .key = folder, .list = list, .done = listed},
        then);
}

void bucket_task_scan(struct bucket_task *t, struct bytes folder, struct bytes after,
                      bucket_visit *visit, bucket_step *then)
{
    t->visit = visit;
    list_after(t, folder, after, then);
}

void bucket_task_list(struct bucket_task *t, struct bytes folder, bucket_step *then)
{
    t->entries = NULL;
    t->entry_count = t->entry_room = 0;
    bucket_task_scan(t, folder, BYTES(""), keep_entry, then);
}

/* ---- changes ---- */

void bucket_task_put(struct bucket_task *t, struct bytes key, struct bytes content,
                     bucket_step *then)
{
    t->slice = content;
    submit(t,
           (struct object_request){
               .verb = OBJECT_PUT, .key = key, .put = {&t->slice, 1}, .done = request_done},
           then);
}

void bucket_task_delete(struct bucket_task *t, const struct bytes *keys, uint32_t count,
                        bucket_step *then)
{
    submit(t,
           (struct object_request){
               .verb = OBJECT_DELETE, .remove = {keys, count}, .done = request_done},
           then);
}

static void called(struct broker_call *call, enum err e)
{
    finish(CONTAINER_OF(call, struct bucket_task, call), e == OK ? OK : ERR_AGAIN,
           "another node of this cluster did not respond");
}

void bucket_task_call(struct bucket_task *t, int32_t node, struct broker_call call,
                      bucket_step *then)
{
    if (may_start(t, then)) {
        t->call = call;
        t->call.arena = call.arena != NULL ? call.arena : &t->arena;
        t->call.done = called;
        broker_call_start(t->core, node, &t->call);
    }
}

static void woken(struct timer *timer)
{
    finish(CONTAINER_OF(timer, struct bucket_task, timer), OK, "");
}

void bucket_task_sleep(struct bucket_task *t, uint64_t us, bucket_step *then)
{
    if (may_start(t, then)) {
        t->timer.fire = woken;
        core_timer(t->core, &t->timer, us);
    }
}

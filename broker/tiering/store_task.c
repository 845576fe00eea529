/* broker/tiering/store_task.c: repeats a store request until the whole object or listing has arrived.
 *
 * A download that fills its buffer starts over with a larger one. It does not continue, because the object may have been overwritten.
 */
#include "broker/tiering/store_task.h"

#include "base/array.h"
#include "broker/core/node.h"

enum {
    FIRST_READ_BYTES = 64 << 10,
    MEMORY_SHARE = 4, /* a task may use 1/4 of the node's memory */
    ARENA_BYTES_MAX = 1 << 30,
};

static void describe_error(struct task *t, task_step *next)
{
    if (t->api != TASK_NO_API) {
        store_task_fail(t, ERR_AGAIN, "another node of this cluster did not respond");
    } else if (t->arena->exhausted) {
        store_task_fail(t, ERR_NOMEM,
                        "the data does not fit into a quarter of the broker's memory");
    } else if (t->err == store_task_of(t)->request.err) {
        store_task_fail(t, store_task_of(t)->request.err, "%s", store_task_of(t)->request.why);
    } else {
        task_fail(t, "%s", err_text(t->err));
    }
    next(t);
}

void store_task_init(struct store_task *s, struct core *c)
{
    size_t bytes_max = (size_t)MIN(c->node->options.memory_bytes / MEMORY_SHARE, ARENA_BYTES_MAX);

    *s = (struct store_task){0};
    task_init(&s->task, c, bytes_max);
    s->task.arena->account = &c->memory[MEMORY_SESSIONS];
    s->task.arena->overdraws = true; /* the heartbeat must not stop */
    s->task.on_error = describe_error;
    buf_init(&s->buffer, bytes_max);
}

void store_task_clear(struct task *t)
{
    task_deinit(t);
    memory_release(&t->core->memory[MEMORY_SESSIONS], store_task_of(t)->buffer.cap);
    buf_deinit(&store_task_of(t)->buffer);
    store_task_init(store_task_of(t), t->core);
}

/* ---- serving a request ---- */

static void response_sent(struct request *rq)
{
    struct store_task *s = rq->handler_state;

    task_cancel(&s->task); /* a pending call may use memory that deinit() frees */
    if (s->deinit != NULL) {
        s->deinit(&s->task);
    }
    store_task_clear(&s->task);
}

void store_task_serve(struct store_task *s, struct request *rq, task_step *deinit)
{
    store_task_init(s, rq->core);
    s->deinit = deinit;
    s->rq = rq;
    rq->handler_state = s;
    rq->sent = response_sent;
    request_hold(rq);
}

void store_task_respond(struct task *t)
{
    if (t->arena->exhausted) {
        request_close(store_task_of(t)->rq,
                      "out of memory for what was read from the object store");
    }
    request_release(store_task_of(t)->rq);
}

enum kafka_error store_task_error(struct task *t, struct bytes *message)
{
    if (t->err == OK) {
        return KAFKA_NONE;
    }
    *message = bytes_of(t->failure);
    return t->err == ERR_AGAIN ? KAFKA_REQUEST_TIMED_OUT : KAFKA_STORAGE_ERROR;
}

/* ---- steps ---- */

static struct object_get reserve_download(struct store_task *s, size_t len)
{
    const size_t before = s->buffer.cap;

    s->task.arena->exhausted |= buf_reserve(&s->buffer, len) != OK;
    memory_charge(&s->task.core->memory[MEMORY_SESSIONS], s->buffer.cap - before);
    return (struct object_get){.len = len, .to = s->buffer.at};
}

/* Takes the result of a successful request. Returns true if it has prepared the request to be sent again. */
static bool take_result(struct store_task *s, struct object_request *r)
{
    size_t most = s->task.arena->bytes_max;

    if (r->verb == OBJECT_GET && r->get.got == r->get.len && !s->is_range) {
        r->get = reserve_download(s, r->get.len < most ? MIN(2 * r->get.len, most) : most + 1);
        return true;
    }
    if (r->verb == OBJECT_LIST && s->visit == NULL && r->list.entry_count > 0) {
        s->has_key = true;
        return false;
    }
    if (r->verb == OBJECT_GET) {
        s->content = (struct bytes){r->get.to, r->get.got};
        s->is_copy = r->get.is_copy;
    } else if (r->verb == OBJECT_LIST) {
        for (uint32_t i = 0; i < r->list.entry_count; i++) {
            s->visit(&s->task, &r->list.entries[i]);
        }
        r->list.after = arena_copy(s->task.arena, r->list.next);
    }
    return r->verb == OBJECT_LIST && r->list.next.at != NULL;
}

static void request_done(struct core *c, struct object_request *r)
{
    struct store_task *s = CONTAINER_OF(r, struct store_task, request);

    if (r->err == OK && take_result(s, r) && !s->task.arena->exhausted) {
        object_store_submit(c, r);
    } else {
        task_end_step(&s->task, s->task.arena->exhausted ? ERR_NOMEM : r->err);
    }
}

static void submit(struct task *t, struct object_request request, task_step *next)
{
    if (task_begin_step(t, NULL, next)) {
        request.done = request_done;
        store_task_of(t)->request = request;
        object_store_submit(t->core, &store_task_of(t)->request);
    }
}

void store_task_get_listed(struct task *t, struct object_entry entry, task_step *next)
{
    struct store_task *s = store_task_of(t);
    struct object_get get = reserve_download(s, (size_t)MIN(entry.bytes, t->arena->bytes_max) + 1);

    s->content = BYTES_NULL;
    s->is_range = false;
    submit(t, (struct object_request){.verb = OBJECT_GET, .key = entry.key, .get = get}, next);
}

void store_task_get(struct task *t, struct bytes key, task_step *next)
{
    store_task_get_listed(t, (struct object_entry){.key = key, .bytes = FIRST_READ_BYTES - 1},
                          next);
}

void store_task_scan(struct task *t, struct bytes folder, struct bytes after, store_visit *visit,
                     task_step *next)
{
    struct object_list list = {.after = after, .is_shallow = true};

    store_task_of(t)->visit = visit;
    submit(t, (struct object_request){.verb = OBJECT_LIST, .key = folder, .list = list}, next);
}

void store_task_find_key(struct task *t, struct bytes folder, task_step *next)
{
    store_task_of(t)->visit = NULL;
    store_task_of(t)->has_key = false;
    submit(t, (struct object_request){.verb = OBJECT_LIST, .key = folder, .list.after = BYTES("")},
           next);
}

static void keep_entry(struct task *t, const struct object_entry *entry)
{
    struct store_task *s = store_task_of(t);
    struct object_entry copy = {arena_copy(t->arena, entry->key), entry->bytes, entry->is_archived};

    (void)ARRAY_APPEND(t->arena, s->entries, s->entry_count, s->entry_room, copy);
}

void store_task_list(struct task *t, struct bytes folder, task_step *next)
{
    struct store_task *s = store_task_of(t);

    s->entries = NULL;
    s->entry_count = s->entry_room = 0;
    store_task_scan(t, folder, BYTES(""), keep_entry, next);
}

void store_task_put(struct task *t, struct bytes key, struct bytes content, task_step *next)
{
    struct store_task *s = store_task_of(t);

    s->slice = content;
    submit(t, (struct object_request){.verb = OBJECT_PUT, .key = key, .put = {&s->slice, 1}}, next);
}

void store_task_put_slices(struct task *t, struct bytes key, struct object_put content,
                           task_step *next)
{
    submit(t, (struct object_request){.verb = OBJECT_PUT, .key = key, .put = content}, next);
}

void store_task_get_range(struct task *t, struct bytes key, uint64_t position, size_t len,
                          task_step *next)
{
    struct store_task *s = store_task_of(t);
    struct object_get get = reserve_download(s, len);

    get.position = position;
    s->content = BYTES_NULL;
    s->is_range = true;
    submit(t, (struct object_request){.verb = OBJECT_GET, .key = key, .get = get}, next);
}

void store_task_yield(struct task *t, task_step *next)
{
    if (t->arena->exhausted) {
        (void)task_begin_step(t, NULL, next);
    } else {
        t->failure[0] = '\0';
        task_sleep(t, 0, next);
    }
}

void store_task_delete(struct task *t, const struct bytes *keys, uint32_t count, task_step *next)
{
    submit(t, (struct object_request){.verb = OBJECT_DELETE, .remove = {keys, count}}, next);
}

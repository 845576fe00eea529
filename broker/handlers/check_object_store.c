/* broker/handlers/check_object_store.c: CheckObjectStore, one of Weir's own requests: tries each kind of request that tiered storage
 * makes, one after the other, and reports the first failure.
 *
 * The client chooses only a number. It cannot name a store or an object, and no content is returned.
 */
#include "schema/check_object_store.h"
#include "broker/handlers/handler.h"

#include "broker/objects/object_store.h"

#define FOLDER "checks/"

enum { RANGE_POSITION = 7, RANGE_BYTES = 20, TIMEOUT_MS_MAX = 5 * 60 * 1000 };
enum step { WRITE, READ, LIST, DELETE, READ_DELETED, END };

struct check {
    struct object_request request;
    struct timer timer;
    struct request *rq;
    const struct check_object_store_request *in;
    struct check_object_store_response *out;
    enum step step;
    bool is_overdue;
    struct bytes folder, content;
    /* The second key is never written, and only turns the delete into a batch delete. */
    struct bytes keys[2];
    uint8_t range[RANGE_BYTES];
};

static void step_done(struct core *c, struct object_request *r);

static bool is_wanted(const struct check *k)
{
    bool has_failed = k->out->failed_step.at != NULL;

    if (k->is_overdue || (has_failed && k->step != DELETE)) {
        return false;
    }
    return k->step == WRITE ? k->in->writes : k->step <= LIST ? k->in->reads : k->in->deletes;
}

static void start_step(struct check *k, enum step first)
{
    for (k->step = first; k->step < END && !is_wanted(k);) {
        k->step++;
    }
    switch (k->step) {
    case WRITE:
        k->request =
            (struct object_request){.verb = OBJECT_PUT, .key = k->keys[0], .put = {&k->content, 1}};
        break;
    case READ:
    case READ_DELETED:
        k->request = (struct object_request){
            .verb = OBJECT_GET,
            .key = k->keys[0],
            .get = {.position = RANGE_POSITION, .len = RANGE_BYTES, .to = k->range}};
        break;
    case LIST:
        k->request = (struct object_request){.verb = OBJECT_LIST, .key = k->folder};
        break;
    case DELETE:
        k->request =
            (struct object_request){.verb = OBJECT_DELETE, .remove = {k->keys, COUNT_OF(k->keys)}};
        break;
    case END:
        timer_wheel_cancel(&k->rq->core->timers, &k->timer);
        request_release(k->rq);
        return;
    }
    k->request.done = step_done;
    object_store_submit(k->rq->core, &k->request);
}

/* Returns what went wrong, or NULL if the step succeeded. */
static const char *problem_of(const struct check *k)
{
    const struct object_request *r = &k->request;

    if (k->step == READ_DELETED && (r->err == OK || r->err == ERR_NOT_FOUND)) {
        return r->err == OK ? "the object can still be read after its deletion" : NULL;
    }
    if (r->err != OK) {
        return r->err == ERR_CLOSED ? "the store did not respond in time" : r->why;
    }
    if (k->step == READ && !bytes_equal((struct bytes){k->range, r->get.got},
                                        bytes_slice(k->content, RANGE_POSITION, RANGE_BYTES))) {
        return "the store returned other bytes than were written";
    }
    if (k->step == LIST &&
        (r->list.entry_count != 1 || r->list.entries[0].bytes != k->content.len)) {
        return "the listing does not show the object that was written";
    }
    return k->is_overdue ? "the store did not respond in time" : NULL;
}

static void step_done(struct core *c, struct object_request *r)
{
    static const char *const names[] = {"write", "read", "list", "delete", "delete"};
    struct check *k = CONTAINER_OF(r, struct check, request);
    const char *problem = problem_of(k);

    (void)c;
    if (problem != NULL && k->out->failed_step.at == NULL) {
        k->out->failed_step = bytes_of(names[k->step]);
        k->out->problem = arena_copy(k->rq->arena, bytes_of(problem));
        k->out->is_missing = r->err == ERR_NOT_FOUND;
    }
    start_step(k, k->step + 1);
}

static void time_out(struct timer *t)
{
    struct check *k = CONTAINER_OF(t, struct check, timer);

    k->is_overdue = true;
    object_store_cancel(k->rq->core, &k->request);
}

static void sent(struct request *rq)
{
    timer_wheel_cancel(&rq->core->timers, &((struct check *)rq->handler_state)->timer);
}

void handle_check_object_store(struct request *rq, const struct check_object_store_request *in,
                               struct check_object_store_response *out)
{
    struct bytes folder = arena_format(rq->arena, FOLDER "%016" PRIx64 "/", (uint64_t)in->probe_id);
    struct check *k = ARENA_NEW(rq->arena, struct check);

    if (k == NULL) {
        return;
    }
    *k = (struct check){.timer.fire = time_out, .rq = rq, .in = in, .out = out, .folder = folder};
    k->keys[0] = arena_format(rq->arena, "%.*sprobe", BYTES_ARG(folder));
    k->keys[1] = arena_format(rq->arena, "%.*sabsent", BYTES_ARG(folder));
    k->content =
        arena_format(rq->arena, "%.*s was written by 'weir remote check' and may be deleted.\n",
                     BYTES_ARG(folder));
    if (rq->arena->exhausted) {
        return;
    }
    rq->handler_state = k;
    rq->sent = sent;
    request_hold(rq);
    request_timer(rq, &k->timer, (uint64_t)MIN(MAX(in->timeout_ms, 1), TIMEOUT_MS_MAX) * US_PER_MS);
    start_step(k, WRITE);
}

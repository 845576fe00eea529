/* broker/registry/registry_service.c: takes a request through the steps that it needs.
 *
 * FLOW     A request that cannot be answered at once becomes a task:
 *              catch up with the controller -> run on the event loop -> run in a job -> send to the controller -> catch up again
 *          It ends at the first step that has the answer. A write therefore runs twice. The first run is a trial, whose changes are
 *          dropped. It keeps invalid, incompatible and denied requests away from the controller, and finds out which writes are slow.
 * MEMORY   A task's job gets little working memory. If that is not enough, the task waits for the node's large allowance and runs again.
 * FAIRNESS A client has at most one job at a time on a core, and may fill only half of the queue. A client is a principal and an
 *          address.
 */
#include "broker/registry/registry_service.h"

#include "base/mem.h"
#include "broker/calls/metadata_sync.h"
#include "broker/controller/controller_call.h"
#include "broker/core/node.h"
#include "broker/registry/registry_core.h"
#include "broker/security/authorizer.h"
#include "schema/apis.h"
#include "schema/registry_write.h"

enum {
    TASKS_MAX = 1024,               /* per core */
    CROWDED_TASKS_EACH = 4,         /* per client, once the queue is half full */
    JOB_US = 5 * 1000,              /* then a job takes no further task */
    SLOW_US = 20 * 1000,            /* a write whose trial took longer is slow */
    FIRST_SYNC_US = 1000 * 1000,    /* then a read is served from this node's copy */
    LAST_SYNC_US = 5 * 1000 * 1000, /* for a request that needs the current store */
    CATCH_UP_US = 2 * 1000 * 1000,  /* then a committed write is acknowledged anyway */
    CALL_ARENA_BYTES = 2 * REGISTRY_API_BODY_BYTES_MAX + REGISTRY_API_RESPONSE_BYTES_MAX,
};

struct registry_task {
    struct registry_core *registry;
    struct registry_exchange *exchange; /* NULL once it is answered or cancelled */
    struct list_link link, runnable_link;
    size_t bytes;
    uint64_t client;
    struct timer deadline;

    struct caller caller;
    struct bytes client_id, method, target, body;

    struct metadata_sync sync;
    bool
        is_current; /* the core's image has every change that was acknowledged before the task began */
    bool needs_current; /* an older image could not answer it */

    bool is_running;           /* it belongs to a job */
    struct registry_user user; /* holds its image */
    struct registry_api_request request;
    struct registry_api_response response;
    uint64_t job_us;
    struct registry_allowance_wait allowance;

    struct broker_call call;
    struct arena call_arena;
    struct registry_write_response reply;
    struct timer retry;
    bool is_sent; /* the controller may have received it */

    uint8_t texts[]; /* what the caller and the request point to */
};

/* ---- results ---- */

static void set_result(struct registry_exchange *x, int32_t status, struct bytes body)
{
    x->status = status;
    x->response = body.at == NULL ? BYTES("") : body;
}

static void refuse_at_once(struct registry_core *r, struct registry_exchange *x, int32_t code,
                           struct bytes message)
{
    registry_api_refuse(&r->response, code, message);
    set_result(x, r->response.status, buf_view(&r->response.body));
}

/* Ends everything that the task waits for, except a job. Returns its exchange, or NULL. */
static struct registry_exchange *detach(struct registry_task *t)
{
    struct registry_exchange *x = t->exchange;
    struct core *c = t->registry->core;

    timer_wheel_cancel(&c->timers, &t->deadline);
    timer_wheel_cancel(&c->timers, &t->retry);
    registry_allowance_cancel(t->registry, &t->allowance);
    metadata_sync_cancel(&t->sync);
    broker_call_cancel(&t->call);
    if (list_linked(&t->runnable_link)) {
        list_remove(&t->registry->runnable, &t->runnable_link);
    }
    if (x != NULL) {
        x->task = NULL;
    }
    t->exchange = NULL;
    return x;
}

/* A task whose job is running is freed when the job ends. */
static void free_unless_running(struct registry_task *t)
{
    if (t->is_running) {
        return;
    }
    list_remove(&t->registry->tasks, &t->link);
    t->registry->task_bytes -= t->bytes;
    image_unref(t->user.image);
    registry_api_response_deinit(&t->response);
    registry_allowance_return(t->registry, &t->allowance);
    arena_deinit(&t->call_arena);
    mem_free(t);
}

static void finish(struct registry_task *t, int32_t status, struct bytes body)
{
    struct registry_exchange *x = detach(t);

    set_result(x, status, body);
    x->done(x);
    free_unless_running(t);
}

/* The response is not the task's own, because a job may be using that. */
static void refuse(struct registry_task *t, int32_t code, struct bytes message)
{
    struct registry_api_response response;

    registry_api_response_init(&response);
    registry_api_refuse(&response, code, message);
    finish(t, response.status, buf_view(&response.body));
    registry_api_response_deinit(&response);
}

static void finish_with_response(struct registry_task *t)
{
    registry_audit_denial(t->registry->core, &t->caller, t->client_id, &t->response);
    finish(t, t->response.status, buf_view(&t->response.body));
}

static void deadline_passed(struct timer *timer)
{
    struct registry_task *t = CONTAINER_OF(timer, struct registry_task, deadline);

    refuse(t, REGISTRY_FAILS_TIMEOUT,
           t->is_sent ? BYTES("The controller did not confirm the change in time. It may still "
                              "take effect.")
                      : BYTES("The request timed out, and nothing was changed. Retry later."));
}

/* ---- sending a write to the controller ---- */

static void caught_up_with_write(struct metadata_sync *sync, enum err e)
{
    struct registry_task *t = CONTAINER_OF(sync, struct registry_task, sync);

    (void)e; /* the change is committed, and a later read catches up by itself */
    finish(t, t->reply.status, t->reply.body);
}

static void write_replied(struct broker_call *call, enum err e)
{
    struct registry_task *t = CONTAINER_OF(call, struct registry_task, call);
    struct core *c = t->registry->core;
    const bool changed_nothing = e == ERR_NOT_FOUND || e == ERR_UNSUPPORTED ||
                                 (e == OK && t->reply.error_code == KAFKA_NOT_CONTROLLER);

    if (e == OK && t->reply.error_code == KAFKA_NONE) {
        timer_wheel_cancel(&c->timers, &t->deadline);
        t->sync.done = caught_up_with_write;
        metadata_sync_await(c, &t->sync, t->reply.metadata_version, CATCH_UP_US);
    } else if (!changed_nothing && bytes_equal(t->method, BYTES("DELETE"))) {
        /* Other writes can be repeated. A second deletion of `latest` would delete another version. */
        refuse(t, REGISTRY_FAILS_FORWARDING,
               BYTES("The controller did not confirm the deletion. Check whether it took effect "
                     "before you repeat it."));
    } else {
        core_timer(c, &t->retry, REGISTRY_RETRY_US);
    }
}

static void send_write(struct timer *retry)
{
    struct registry_task *t = CONTAINER_OF(retry, struct registry_task, retry);
    struct core *c = t->registry->core;
    const struct registry_write_request in = {
        .method = t->method, .target = t->target, .body = t->body, .slow = t->job_us > SLOW_US};

    if (controller_is_elsewhere(c) && !controller_is_reachable(c)) {
        core_timer(c, &t->retry, REGISTRY_RETRY_US);
        return;
    }
    t->is_sent = true;
    arena_reset(&t->call_arena);
    t->call = (struct broker_call){.caller = &t->caller,
                                   .api = API_REGISTRY_WRITE,
                                   .in = &in,
                                   .out = &t->reply,
                                   .arena = &t->call_arena,
                                   .timeout_us = REGISTRY_TIMEOUT_US,
                                   .done = write_replied};
    broker_call_start(
        c, controller_is_elsewhere(c) ? image_controller_id(c->image) : c->node->broker_id,
        &t->call);
}

/* ---- running the API function ---- */

static void prepare(struct registry_task *t, enum registry_place place)
{
    const struct core *c = t->registry->core;

    image_unref(t->user.image);
    t->user = (struct registry_user){&t->caller, image_ref(c->image)};
    t->request = registry_request_for(c, &t->user, place);
    t->request.method = t->method;
    t->request.target = t->target;
    t->request.body = t->body;
    if (place != REGISTRY_ON_EVENT_LOOP && !t->allowance.is_held) {
        t->request.work_bytes_max = registry_small_work_bytes(c);
    }
}

static void run_job(struct env_job *job)
{
    struct registry_job *j = CONTAINER_OF(job, struct registry_job, job.job);
    uint64_t now_us = env_now_us(j->env);
    const uint64_t until_us = now_us + JOB_US;

    do {
        struct registry_task *t = j->tasks[j->run_count++];

        registry_api_run(image_schemas(t->user.image), &t->request, &t->response);
        t->job_us = env_now_us(j->env) - now_us;
        now_us += t->job_us;
    } while (j->run_count < j->count && now_us < until_us);
}

/* Frees what a run has left, so that a waiting task holds no more memory than the queue has counted. */
static void drop_run(struct registry_task *t)
{
    registry_api_response_deinit(&t->response);
    registry_api_response_init(&t->response);
    image_unref(t->user.image);
    t->user.image = NULL;
}

static void start_jobs(struct registry_core *r);

static void allowance_granted(struct registry_allowance_wait *wait)
{
    struct registry_task *t = CONTAINER_OF(wait, struct registry_task, allowance);
    struct registry_core *r = t->registry;

    list_add_first(&r->runnable, &t->runnable_link);
    start_jobs(r);
}

/* Takes the next step after a run. */
static void follow_response(struct registry_task *t)
{
    struct registry_core *r = t->registry;
    const enum registry_place needed = t->response.place;
    const bool is_complete = needed <= t->request.place;

    if (t->response.lacks_memory && t->request.place != REGISTRY_ON_EVENT_LOOP &&
        !t->allowance.is_held) {
        drop_run(t);
        registry_allowance_request(r, &t->allowance);
        return;
    }
    if (is_complete && t->response.change_count == 0) {
        finish_with_response(t);
        return;
    }
    drop_run(t);
    registry_allowance_return(t->registry, &t->allowance);
    if (is_complete) {
        send_write(&t->retry);
    } else if (needed == REGISTRY_ON_CONTROLLER && !t->is_current) {
        t->needs_current = true;
        metadata_sync_start(r->core, &t->sync, LAST_SYNC_US);
    } else {
        list_add_last(&r->runnable, &t->runnable_link);
        start_jobs(r);
    }
}

static void put_back_unrun(struct registry_core *r, const struct registry_job *j)
{
    for (int i = j->count - 1; i >= j->run_count; i--) {
        struct registry_task *t = j->tasks[i];

        t->is_running = false;
        if (t->exchange == NULL) {
            free_unless_running(t);
        } else {
            drop_run(t);
            list_add_first(&r->runnable, &t->runnable_link);
        }
    }
}

static void job_ended(struct core *c, struct core_job *job)
{
    struct registry_job *j = CONTAINER_OF(job, struct registry_job, job);

    put_back_unrun(c->registry, j);
    for (int i = 0; i < j->run_count; i++) {
        struct registry_task *t = j->tasks[i];

        t->is_running = false;
        if (t->exchange == NULL) {
            free_unless_running(t);
        } else {
            follow_response(t);
        }
    }
    j->count = 0;
    start_jobs(c->registry);
}

static bool has_job(const struct registry_core *r, uint64_t client)
{
    for (int i = 0; i < REGISTRY_JOBS_MAX; i++) {
        if (r->jobs[i].count > 0 && r->jobs[i].client == client) {
            return true;
        }
    }
    return false;
}

/* Takes the waiting tasks of the first client that has no job. */
static void fill_job(struct registry_core *r, struct registry_job *j)
{
    list_for_each (&r->runnable, link) {
        struct registry_task *t = CONTAINER_OF(link, struct registry_task, runnable_link);

        if (j->count == 0 ? has_job(r, t->client) : t->client != j->client) {
            continue;
        }
        prepare(t, t->is_current ? REGISTRY_ON_CONTROLLER : REGISTRY_IN_JOB);
        list_remove(&r->runnable, link);
        t->is_running = true;
        j->client = t->client;
        j->tasks[j->count++] = t;
        if (j->count == REGISTRY_JOB_TASKS_MAX) {
            return;
        }
    }
}

/* If no thread can be started, the tasks stay in the queue until another task tries again, or until their deadline. */
static void start_jobs(struct registry_core *r)
{
    for (struct registry_job *j = r->jobs; j < r->jobs + REGISTRY_JOBS_MAX; j++) {
        if (j->count > 0) {
            continue;
        }
        j->job = (struct core_job){.job.run = run_job, .done = job_ended};
        j->env = r->core->env;
        j->run_count = 0;
        fill_job(r, j);
        if (j->count > 0 && !registry_job_submit(r, &j->job)) {
            put_back_unrun(r, j);
            j->count = 0;
        }
    }
}

static void synced(struct metadata_sync *sync, enum err e)
{
    struct registry_task *t = CONTAINER_OF(sync, struct registry_task, sync);
    const bool has_registry = image_allows(t->registry->core->image, FEATURE_LEVEL_2);

    t->is_current = e == OK;
    if (t->is_current && !has_registry) {
        refuse(t, REGISTRY_FAILS_NOT_PERMITTED, REGISTRY_LEVEL_MESSAGE);
    } else if (!t->is_current && !has_registry) {
        refuse(t, REGISTRY_FAILS_NO_CONTROLLER,
               BYTES("The schema registry is not available. Either this node has not caught up "
                     "with the controller, or " FEATURE_LEVEL_ADVICE "."));
    } else if (!t->is_current && t->needs_current) {
        refuse(t, REGISTRY_FAILS_NO_CONTROLLER,
               BYTES("This request needs the controller, which this node cannot reach. Nothing "
                     "was changed. Retry later or on another node."));
    } else {
        prepare(t, REGISTRY_ON_EVENT_LOOP);
        registry_api_run(image_schemas(t->user.image), &t->request, &t->response);
        follow_response(t);
    }
}

/* ---- starting ---- */

static bool has_part(struct bytes text, struct bytes part)
{
    return text.len > 0 && memmem(text.at, text.len, part.at, part.len) != NULL;
}

static bool ends_with(struct bytes text, struct bytes end)
{
    return text.len >= end.len && bytes_equal(bytes_slice(text, text.len - end.len, text.len), end);
}

/* Does the request ask for a schema by its id or GUID? Those never change their meaning, so a copy that is behind may answer. */
static bool asks_for_constant(const struct registry_exchange *x)
{
    const ptrdiff_t query = bytes_find(x->target, '?');
    struct bytes path = query < 0 ? x->target : bytes_slice(x->target, 0, (size_t)query);

    path.len -= ends_with(path, BYTES("/"));
    return (has_part(path, BYTES("/schemas/ids/")) || has_part(path, BYTES("/schemas/guids/"))) &&
           !ends_with(path, BYTES("/subjects")) && !ends_with(path, BYTES("/versions")) &&
           !ends_with(path, BYTES("/ids"));
}

static bool answer_at_once(struct registry_core *r, struct registry_exchange *x,
                           const struct caller *caller)
{
    struct core *c = r->core;
    const bool is_current = !metadata_sync_is_needed(c);

    if (!image_allows(c->image, FEATURE_LEVEL_2) || (!is_current && !asks_for_constant(x))) {
        return false;
    }
    struct registry_user user = {caller, c->image};
    struct registry_api_request request = registry_request_for(c, &user, REGISTRY_ON_EVENT_LOOP);
    request.method = x->method;
    request.target = x->target;
    request.body = x->body;
    registry_api_run(image_schemas(c->image), &request, &r->response);
    if (r->response.place != REGISTRY_ON_EVENT_LOOP || (!is_current && r->response.status != 200)) {
        return false;
    }
    registry_audit_denial(c, caller, x->client_id, &r->response);
    set_result(x, r->response.status, buf_view(&r->response.body));
    return true;
}

/* An empty queue accepts a request of any size. */
static bool has_room(const struct registry_core *r, uint64_t client, size_t bytes)
{
    const size_t bytes_max = registry_queue_bytes_max(r->core), total = r->task_bytes + bytes;
    int own = 0;

    if (list_empty(&r->tasks) || (r->tasks.len < TASKS_MAX / 2 && total <= bytes_max / 2)) {
        return true;
    }
    if (r->tasks.len >= TASKS_MAX || total > bytes_max) {
        return false;
    }
    list_for_each (&r->tasks, link) {
        own += CONTAINER_OF(link, struct registry_task, link)->client == client;
    }
    return own < CROWDED_TASKS_EACH;
}

static struct bytes keep(uint8_t **at, struct bytes text)
{
    const struct bytes copy = {*at, text.len};

    if (text.at == NULL) {
        return BYTES_NULL;
    }
    memcpy(*at, text.at, text.len);
    *at += text.len;
    return copy;
}

static void task_init(struct registry_task *t, struct registry_exchange *x)
{
    uint8_t *at = t->texts;

    t->caller.principal = keep(&at, t->caller.principal);
    t->caller.listener = keep(&at, t->caller.listener);
    t->client_id = keep(&at, x->client_id);
    t->method = keep(&at, x->method);
    t->target = keep(&at, x->target);
    t->body = keep(&at, x->body.at == NULL ? BYTES("") : x->body);
    t->exchange = x;
    t->deadline.fire = deadline_passed;
    t->retry.fire = send_write;
    t->allowance.granted = allowance_granted;
    t->sync.done = synced;
    registry_api_response_init(&t->response);
    arena_init(&t->call_arena, CALL_ARENA_BYTES);
}

static bool start_task(struct registry_core *r, struct registry_exchange *x,
                       const struct caller *caller)
{
    struct core *c = r->core;
    const uint64_t client =
        bytes_hash(caller_principal(caller), bytes_hash(bytes_of(caller->peer.host), 0));
    const size_t bytes = sizeof(struct registry_task) + caller->principal.len +
                         caller->listener.len + x->client_id.len + x->method.len + x->target.len +
                         x->body.len;

    if (!has_room(r, client, bytes)) {
        refuse_at_once(r, x, REGISTRY_FAILS_BUSY, REGISTRY_BUSY_MESSAGE);
        return false;
    }
    struct registry_task *t = x->task = mem_alloc(bytes);
    if (t == NULL) {
        refuse_at_once(r, x, REGISTRY_FAILS_STORE, REGISTRY_NO_MEMORY_MESSAGE);
        return false;
    }
    *t = (struct registry_task){.registry = r, .bytes = bytes, .client = client, .caller = *caller};
    task_init(t, x);
    list_add_last(&r->tasks, &t->link);
    r->task_bytes += bytes;
    core_timer(c, &t->deadline, REGISTRY_TIMEOUT_US);
    if (!image_allows(c->image, FEATURE_LEVEL_2)) {
        metadata_sync_start(c, &t->sync, LAST_SYNC_US);
    } else {
        const bool is_cut_off = controller_is_elsewhere(c) && !controller_is_reachable(c);
        metadata_sync_start(c, &t->sync, is_cut_off ? 0 : FIRST_SYNC_US);
    }
    return true;
}

bool registry_start(struct core *c, struct registry_exchange *x)
{
    struct registry_core *r = c->registry;
    struct caller caller = *x->caller;

    ASSERT_ON_CORE(c);
    x->task = NULL;
    access_classify(c->config, &caller);
    if (c->image == NULL || r->is_stopping) {
        refuse_at_once(r, x, REGISTRY_FAILS_BUSY, REGISTRY_STOPPING_MESSAGE);
        return true;
    }
    return answer_at_once(r, x, &caller) || !start_task(r, x, &caller);
}

void registry_cancel(struct registry_exchange *x)
{
    struct registry_task *t = x->task;

    if (t != NULL) {
        (void)detach(t);
        free_unless_running(t);
    }
}

/* ---- shutdown ---- */

/* done() may cancel other tasks, so the search starts over after each. */
void registry_tasks_stop(struct registry_core *r)
{
    for (struct list_link *link = list_first(&r->tasks); link != NULL;) {
        struct registry_task *t = CONTAINER_OF(link, struct registry_task, link);

        if (t->exchange == NULL) {
            link = list_next(&r->tasks, link);
            continue;
        }
        refuse(t, REGISTRY_FAILS_BUSY,
               t->is_sent ? BYTES("The broker is shutting down. The change may still take effect.")
                          : REGISTRY_STOPPING_MESSAGE);
        link = list_first(&r->tasks);
    }
}

void registry_tasks_release(struct registry_core *r)
{
    list_for_each (&r->tasks, link) {
        (void)detach(CONTAINER_OF(link, struct registry_task, link));
    }
}

void registry_tasks_free(struct registry_core *r)
{
    list_for_each (&r->tasks, link) {
        struct registry_task *t = CONTAINER_OF(link, struct registry_task, link);

        t->is_running = false;
        free_unless_running(t);
    }
}

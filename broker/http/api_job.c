/* broker/http/api_job.c: passes requests from a helper thread to core 0, and responses back.
 *
 * MESSAGES A completed job is the only thing that env can deliver from any thread to a poller. So a message is an empty job: it
 *          passes through the messenger lane and completes on the receiver's poller. No state is shared, so no locks are needed.
 * ORDER    The helper waits for the response to each request, so a job never ends with a request in flight. At shutdown, after
 *          all cores have stopped, the helper receives the `abandonment` message instead of a response.
 */
#include "broker/http/api_job.h"

#include "base/mem.h"
#include "broker/core/node.h"
#include "broker/image/image.h"
#include "schema/apis.h"
#include "schema/dispatch.h"

#include <stdio.h>

enum {
    ARENA_BYTES_MAX = 2 * API_BODY_BYTES_MAX,
    CALL_ARENA_BYTES_MAX = 64 << 20,
    THROTTLE_WAIT_MS_MAX = 1000, /* a longer throttle ends the request */
};

static void do_nothing(struct env_job *message)
{
    (void)message;
}

static void post(const struct api_job *job, struct env_job *message, struct env_poller *to)
{
    *message = (struct env_job){.run = do_nothing, .home = to};
    env_job_submit(job->exchange.env, job->jobs->messenger, message);
}

/* ---- on core 0 ---- */

/* As with Kafka's quotas, a user has separate throttles for Produce, for Fetch and for all other requests. */
static uint64_t throttle_key(const struct api_job *job)
{
    int16_t api = job->current.api;

    return bytes_hash(caller_principal(&job->caller), api == API_PRODUCE ? 1
                                                      : api == API_FETCH ? 2
                                                                         : 3);
}

/* Returns the user's throttle entry or, if there is none, the entry that expires first. */
static struct api_throttle *throttle_of(const struct api_job *job)
{
    struct api_throttle *all = job->jobs->throttles, *first = all;
    uint64_t key = throttle_key(job);

    for (struct api_throttle *t = all; t < all + API_THROTTLES_MAX; t++) {
        if (t->key == key) {
            return t;
        }
        first = t->until_us < first->until_us ? t : first;
    }
    return first;
}

/* Returns the time that the current call may take, or 0 if the call must be refused. */
static uint64_t time_left_us(const struct api_job *job)
{
    uint64_t now_us = job->jobs->core->now_us;
    uint64_t until_us = job->until_us + (job->current.may_finish ? API_FINISH_US : 0);
    bool is_unwanted = job->jobs->is_stopped || (job->is_cancelled && !job->current.may_finish);

    return is_unwanted || now_us >= until_us ? 0 : until_us - now_us;
}

static bool obeys_throttle(const struct api_job *job)
{
    const struct api_call *call = &job->current;

    return job->kind == API_JOB_REQUEST &&
           (!call->may_finish || call->api == API_PRODUCE || call->api == API_FETCH);
}

static void reply(struct api_job *job, enum err e)
{
    job->is_calling = false;
    job->result = e;
    job->is_last = time_left_us(job) == 0;
    job->is_late = job->is_cancelled || job->jobs->core->now_us >= job->until_us;
    post(job, &job->reply, job->poller);
}

static void call_ended(struct broker_call *call, enum err e)
{
    struct api_job *job = CONTAINER_OF(call, struct api_job, call);

    if (e == OK && job->request.throttle_ms > 0) {
        *throttle_of(job) = (struct api_throttle){
            throttle_key(job),
            job->jobs->core->now_us + (uint64_t)job->request.throttle_ms * US_PER_MS};
    }
    job->request.throttle_ms = 0;
    reply(job, e);
}

static void start_call(struct core *zero, struct api_job *job, uint64_t timeout_us)
{
    const struct api_call *current = &job->current;
    const struct dispatch_row *row = zero->node->options.api_find(current->api);
    /* InitProducerId must go to the transaction coordinator, which contacts the controller itself. */
    bool is_for_any = current->node == API_ANY_NODE ||
                      (row != NULL && row->for_controller && current->api != API_INIT_PRODUCER_ID);

    job->call = (struct broker_call){.caller = &job->caller,
                                     .api = current->api,
                                     .of_client = &job->request,
                                     .arena = &job->call_arena,
                                     .timeout_us = timeout_us,
                                     .done = call_ended};
    broker_call_start(zero, is_for_any ? BROKER_CALL_ANY : current->node, &job->call);
}

static void request_arrived(struct core *zero, struct core_job *request_message)
{
    struct api_job *job = CONTAINER_OF(request_message, struct api_job, request_message);
    const struct api_throttle *throttle = throttle_of(job);

    arena_reset(&job->call_arena);
    job->request =
        (struct client_request){.version = job->current.version,
                                .request = job->current.request,
                                .local = job->local,
                                .login = job->kind == API_JOB_LOGIN ? &job->login : NULL};
    if (time_left_us(job) == 0) {
        reply(job, ERR_AGAIN);
        return;
    }
    if (obeys_throttle(job) && throttle->key == throttle_key(job) &&
        throttle->until_us > zero->now_us) {
        job->request.throttle_ms = (uint32_t)((throttle->until_us - zero->now_us) / US_PER_MS + 1);
        reply(job, ERR_LIMIT);
        return;
    }
    uint64_t timeout_us = MIN((uint64_t)job->current.timeout_ms * US_PER_MS, time_left_us(job));
    job->is_calling = true;
    start_call(zero, job, timeout_us);
}

/* ---- on the helper thread ---- */

/* Returns the next message, or NULL on timeout. If two arrive together, one is `abandonment`, which is returned. */
static const struct env_job *receive(struct api_job *job, int64_t timeout_us)
{
    struct env_event events[2];
    int count = env_poll(job->exchange.env, job->poller, events, COUNT_OF(events), timeout_us);

    return count == 0 ? NULL : count == 1 ? events[0].tag : &job->abandonment;
}

/* Sends the current call to core 0 and waits for the reply. Returns false if the node has shut down. */
static bool send_and_wait(struct api_job *job)
{
    const struct env_job *message = NULL;

    post(job, &job->request_message.job, job->jobs->core->poller);
    while (message == NULL) {
        message = receive(job, -1);
    }
    return message == &job->reply;
}

static enum err explain(const struct api_job *job)
{
    char node[sizeof("node -2147483648")] = "the cluster";

    if (job->current.node != API_ANY_NODE) {
        (void)snprintf(node, sizeof(node), "node %d", job->current.node);
    }
    if (job->result == ERR_UNSUPPORTED) {
        return fail(ERR_UNSUPPORTED, "%s cannot serve this yet; finish the upgrade of all nodes",
                    node);
    }
    if (job->result == ERR_NOMEM) {
        return fail(ERR_NOMEM, "the response of %s is too large", node);
    }
    return fail(ERR_CLOSED, "%s %s", node,
                job->result == ERR_AGAIN ? "did not respond in time" : "cannot be reached");
}

static enum err call_from_helper(struct api_exchange *x, const struct api_call *call,
                                 struct bytes *response)
{
    struct api_job *job = CONTAINER_OF(x, struct api_job, exchange);

    while (!x->is_over) {
        job->current = *call;
        if (!send_and_wait(job)) {
            break;
        }
        uint32_t throttle_ms = job->request.throttle_ms;
        x->must_stop = x->must_stop || job->is_late;
        if (throttle_ms == 0) {
            x->is_over = job->is_last && job->result != OK;
            *response = job->request.response;
            return job->result == OK ? OK : explain(job);
        }
        x->throttle_ms = throttle_ms > THROTTLE_WAIT_MS_MAX ? throttle_ms : 0;
        if (x->throttle_ms > 0 && call->may_finish) {
            x->must_stop = true;
            return fail(ERR_LIMIT, "a quota is exceeded");
        }
        x->is_over = x->throttle_ms > 0 || receive(job, (int64_t)throttle_ms * US_PER_MS) != NULL;
    }
    x->is_over = x->must_stop = true;
    return x->throttle_ms > 0 ? fail(ERR_LIMIT, "a quota is exceeded")
                              : fail(ERR_CLOSED, "the request was ended");
}

static void work(struct env_job *work)
{
    struct api_job *job = CONTAINER_OF(work, struct api_job, work.job);

    if (!job->arena.exhausted) {
        job->run(&job->exchange);
    }
}

/* ---- lifecycle ---- */

static void job_free(struct api_job *job)
{
    list_remove(&job->jobs->all[job->kind], &job->link);
    login_deinit(&job->login);
    env_poller_free(job->exchange.env, job->poller);
    buf_deinit(&job->exchange.response);
    arena_deinit(&job->call_arena);
    arena_deinit(&job->arena);
    mem_free(job);
}

static void work_ended(struct core *zero, struct core_job *work)
{
    struct api_job *job = CONTAINER_OF(work, struct api_job, work);

    ASSERT_ON_CORE(zero);
    if (!job->is_cancelled) {
        job->done(job);
    }
    job_free(job);
}

static bool has_fenced_broker(const struct image *image)
{
    for (int32_t i = 0; image != NULL && i < image_broker_count(image); i++) {
        if (image_broker_at(image, i)->fenced) {
            return true;
        }
    }
    return false;
}

struct api_job *api_job_new(struct api_jobs *jobs, enum api_job_kind kind)
{
    struct core *zero = jobs->core;
    struct api_job *job = jobs->all[kind].len < API_JOBS_MAX ? mem_zalloc(1, sizeof(*job)) : NULL;

    if (job == NULL || env_poller_new(zero->env, &job->poller) != OK) {
        mem_free(job);
        return NULL;
    }
    job->exchange =
        (struct api_exchange){.env = zero->env,
                              .is_crowded = jobs->all[kind].len >= API_THREADS_FOR_WAITS,
                              .has_node_down = has_fenced_broker(zero->image),
                              .call = call_from_helper,
                              .status = HTTP_UNAVAILABLE};
    buf_init(&job->exchange.response, API_RESPONSE_BYTES_MAX);
    arena_init(&job->arena, ARENA_BYTES_MAX);
    arena_init(&job->call_arena, CALL_ARENA_BYTES_MAX);
    job->jobs = jobs;
    job->kind = kind;
    job->until_us = zero->now_us + API_JOB_US;
    job->work = (struct core_job){.job = {.run = work, .home = zero->poller}, .done = work_ended};
    job->request_message.done = request_arrived;
    list_add_last(&jobs->all[kind], &job->link);
    return job;
}

void api_job_start(struct api_job *job)
{
    env_job_submit(job->exchange.env, job->jobs->lanes[job->kind], &job->work.job);
}

static void end_unwanted_call(struct api_job *job)
{
    if (job->is_calling && time_left_us(job) == 0) {
        broker_call_cancel(&job->call);
        reply(job, ERR_AGAIN);
    }
}

void api_job_cancel(struct api_job *job)
{
    job->is_cancelled = true;
    end_unwanted_call(job);
}

void api_jobs_stop(struct api_jobs *jobs)
{
    jobs->is_stopped = true;
    list_for_each (&jobs->all[API_JOB_REQUEST], link) {
        end_unwanted_call(CONTAINER_OF(link, struct api_job, link));
    }
}

enum err api_jobs_open(struct core *zero, struct api_jobs *jobs)
{
    jobs->core = zero;
    TRY(env_lane_new(zero->env, "http messages", 1, &jobs->messenger));
    TRY(env_lane_new(zero->env, "http api", API_THREADS, &jobs->lanes[API_JOB_REQUEST]));
    return env_lane_new(zero->env, "http login", API_LOGIN_THREADS, &jobs->lanes[API_JOB_LOGIN]);
}

void api_jobs_free(struct api_jobs *jobs)
{
    if (jobs->messenger == NULL) {
        return;
    }
    for (int kind = 0; kind < API_JOB_KINDS; kind++) {
        list_for_each (&jobs->all[kind], link) {
            struct api_job *job = CONTAINER_OF(link, struct api_job, link);

            post(job, &job->abandonment, job->poller);
        }
        if (jobs->lanes[kind] != NULL) {
            env_lane_free(jobs->core->env, jobs->lanes[kind]);
        }
    }
    env_lane_free(jobs->core->env, jobs->messenger);
    core_jobs_drop(jobs->core);
    for (int kind = 0; kind < API_JOB_KINDS; kind++) {
        list_for_each (&jobs->all[kind], link) {
            struct api_job *job = CONTAINER_OF(link, struct api_job, link);

            while (receive(job, 0) != NULL) {
            }
            job_free(job);
        }
    }
}

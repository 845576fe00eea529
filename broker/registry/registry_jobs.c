/* broker/registry/registry_jobs.c: the queue of runs, and the jobs that take runs from it.
 *
 * FLOW     IDLE -> QUEUED -> IN_JOB -> IDLE
 * MEMORY   A run gets little working memory. If that is not enough, the run AWAITS_ALLOWANCE and is queued again.
 * FAIRNESS A job has the runs of one client, and a client has at most one job at a time on a core.
 */
#include "broker/registry/registry_jobs.h"

#include "base/log.h"
#include "broker/image/image.h"
#include "broker/registry/registry_core.h"

enum { JOB_US = 5 * 1000 }; /* after this time, a job begins no further run */

static void start_jobs(struct registry_core *r);
static void run_job(struct env_job *job);
static void job_ended(struct core *c, struct core_job *job);

static void prepare(struct registry_run *run, enum registry_place place)
{
    const struct core *c = run->registry->core;

    ASSERT(run->user.image == NULL);
    run->user = (struct registry_user){&run->caller, image_ref(c->image)};
    run->request = registry_request_for(c, &run->user, place);
    run->request.method = run->method;
    run->request.target = run->target;
    run->request.body = run->body;
    if (place != REGISTRY_ON_EVENT_LOOP && !run->allowance.is_held) {
        run->request.work_bytes_max = registry_small_work_bytes(c);
    }
    registry_api_response_init(&run->response);
}

/* A waiting request must hold no more memory than the service has counted for it. */
static void free_results(struct registry_run *run)
{
    if (run->user.image != NULL) {
        registry_api_response_deinit(&run->response);
        image_unref(run->user.image);
        run->user.image = NULL;
    }
}

static void requeue(struct registry_run *run)
{
    free_results(run);
    run->state = REGISTRY_RUN_QUEUED;
    list_add_first(&run->registry->jobs.queue, &run->link);
}

void registry_run_now(struct registry_run *run)
{
    prepare(run, REGISTRY_ON_EVENT_LOOP);
    registry_api_run(image_schemas(run->user.image), &run->request, &run->response);
}

void registry_run_submit(struct registry_run *run)
{
    ASSERT(run->state == REGISTRY_RUN_IDLE);
    run->state = REGISTRY_RUN_QUEUED;
    list_add_last(&run->registry->jobs.queue, &run->link);
    start_jobs(run->registry);
}

static bool has_job(const struct registry_jobs *jobs, uint64_t client)
{
    for (int i = 0; i < REGISTRY_JOBS_MAX; i++) {
        if (jobs->slots[i].count > 0 && jobs->slots[i].client == client) {
            return true;
        }
    }
    return false;
}

/* Takes the queued runs of the first client that has no job. */
static void fill_job(struct registry_jobs *jobs, struct registry_job *j)
{
    list_for_each (&jobs->queue, link) {
        struct registry_run *run = CONTAINER_OF(link, struct registry_run, link);

        if (j->count == 0 ? has_job(jobs, run->client) : run->client != j->client) {
            continue;
        }
        prepare(run, run->is_current ? REGISTRY_ON_CONTROLLER : REGISTRY_IN_JOB);
        list_remove(&jobs->queue, link);
        run->state = REGISTRY_RUN_IN_JOB;
        j->client = run->client;
        j->runs[j->count++] = run;
        if (j->count == REGISTRY_JOB_RUNS_MAX) {
            return;
        }
    }
}

static void start_jobs(struct registry_core *r)
{
    for (struct registry_job *j = r->jobs.slots; j < r->jobs.slots + REGISTRY_JOBS_MAX; j++) {
        if (j->count > 0) {
            continue;
        }
        j->job = (struct core_job){.job.run = run_job, .done = job_ended};
        j->env = r->core->env;
        j->finished_count = 0;
        fill_job(&r->jobs, j);
        if (j->count > 0 && !registry_job_submit(r, &j->job)) {
            while (j->count > 0) {
                requeue(j->runs[--j->count]);
            }
        }
    }
}

/* On the helper thread. */
static void run_job(struct env_job *job)
{
    struct registry_job *j = CONTAINER_OF(job, struct registry_job, job.job);
    uint64_t now_us = env_now_us(j->env);
    const uint64_t until_us = now_us + JOB_US;

    do {
        struct registry_run *run = j->runs[j->finished_count++];

        registry_api_run(image_schemas(run->user.image), &run->request, &run->response);
        run->duration_us = env_now_us(j->env) - now_us;
        now_us += run->duration_us;
    } while (j->finished_count < j->count && now_us < until_us);
}

static void allowance_granted(struct registry_allowance_wait *wait)
{
    struct registry_run *run = CONTAINER_OF(wait, struct registry_run, allowance);

    ASSERT(run->state == REGISTRY_RUN_AWAITS_ALLOWANCE);
    requeue(run);
    start_jobs(run->registry);
}

static void leave_job(struct registry_run *run, bool is_finished)
{
    const bool is_wanted = run->state == REGISTRY_RUN_IN_JOB;

    ASSERT(is_wanted || run->state == REGISTRY_RUN_CANCELLED_IN_JOB);
    if (is_wanted && !is_finished) {
        requeue(run);
    } else if (is_wanted && run->response.lacks_memory && !run->allowance.is_held) {
        log_debug("registry request waits for memory", "target=%.*s", BYTES_ARG(run->target));
        free_results(run);
        run->state = REGISTRY_RUN_AWAITS_ALLOWANCE;
        run->allowance.granted = allowance_granted;
        registry_allowance_request(run->registry, &run->allowance);
    } else {
        run->state = REGISTRY_RUN_IDLE;
        run->done(run);
    }
}

static void job_ended(struct core *c, struct core_job *job)
{
    struct registry_job *j = CONTAINER_OF(job, struct registry_job, job);

    for (int i = j->count - 1; i >= j->finished_count; i--) {
        leave_job(j->runs[i], false);
    }
    for (int i = 0; i < j->finished_count; i++) {
        leave_job(j->runs[i], true);
    }
    j->count = 0;
    start_jobs(c->registry);
}

bool registry_run_cancel(struct registry_run *run)
{
    const bool is_in_job =
        run->state == REGISTRY_RUN_IN_JOB || run->state == REGISTRY_RUN_CANCELLED_IN_JOB;

    if (run->state == REGISTRY_RUN_QUEUED) {
        list_remove(&run->registry->jobs.queue, &run->link);
    }
    registry_allowance_cancel(run->registry, &run->allowance);
    run->state = is_in_job ? REGISTRY_RUN_CANCELLED_IN_JOB : REGISTRY_RUN_IDLE;
    return !is_in_job;
}

void registry_run_clear(struct registry_run *run)
{
    free_results(run);
    registry_allowance_return(run->registry, &run->allowance);
}

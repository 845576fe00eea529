/* broker/outbound/outbound_core.c: the lanes, the running jobs and the garbage of one core.
 *
 * A lane starts its threads when it first needs them, so a broker without links has none.
 */
#include "broker/outbound/outbound_core.h"

#include "base/mem.h"
#include "broker/outbound/outbound.h"

enum { SHORT_LANE_WIDTH = 8, LONG_LANE_WIDTH = 2, JOBS_MAX = 4096 };

struct outbound_core {
    struct env_lane *short_lane, *long_lane;
    struct list jobs, garbage;
    struct timer garbage_timer;
};

bool outbound_has_room(const struct core *c)
{
    return c->outbound->jobs.len < JOBS_MAX;
}

bool outbound_job_is_abandoned(const struct outbound_job *job)
{
    return atomic_load_explicit(&job->is_abandoned, memory_order_relaxed);
}

static void run(struct env_job *env_job)
{
    struct outbound_job *job = CONTAINER_OF(env_job, struct outbound_job, job.job);

    err_event_begin();
    if (!outbound_job_is_abandoned(job)) {
        job->run(job);
    }
}

static void returned(struct core *c, struct core_job *core_job)
{
    struct outbound_job *job = CONTAINER_OF(core_job, struct outbound_job, job);

    list_remove(&c->outbound->jobs, &job->link);
    (outbound_job_is_abandoned(job) ? job->release : job->done)(job);
}

void outbound_job_submit(struct core *c, struct outbound_job *job)
{
    struct outbound_core *oc = c->outbound;

    job->job = (struct core_job){.job = {.run = run, .home = c->poller}, .done = returned};
    list_add_last(&oc->jobs, &job->link);
    env_job_submit(c->env, job->is_long ? oc->long_lane : oc->short_lane, &job->job.job);
}

void outbound_job_abandon(struct outbound_job *job)
{
    atomic_store_explicit(&job->is_abandoned, true, memory_order_relaxed);
    if (!list_linked(&job->link)) {
        job->release(job);
    }
}

static void free_garbage(struct timer *t)
{
    struct outbound_core *oc = CONTAINER_OF(t, struct outbound_core, garbage_timer);

    while (!list_empty(&oc->garbage)) {
        mem_free(CONTAINER_OF(list_take(&oc->garbage), struct outbound_garbage, link)->memory);
    }
}

void outbound_free_later(struct core *c, struct outbound_garbage *g, void *memory)
{
    g->memory = memory;
    list_add_last(&c->outbound->garbage, &g->link);
    if (!timer_pending(&c->outbound->garbage_timer)) {
        core_timer(c, &c->outbound->garbage_timer, 0);
    }
}

enum err outbound_core_open(struct core *c)
{
    if (c->outbound == NULL && (c->outbound = mem_zalloc(1, sizeof(*c->outbound))) == NULL) {
        return fail(ERR_NOMEM, "out of memory for outbound connections");
    }
    struct outbound_core *oc = c->outbound;
    oc->garbage_timer.fire = free_garbage;
    if (oc->short_lane == NULL) {
        TRY(env_lane_new(c->env, "outbound", SHORT_LANE_WIDTH, &oc->short_lane));
    }
    if (oc->long_lane == NULL) {
        TRY(env_lane_new(c->env, "outbound-long", LONG_LANE_WIDTH, &oc->long_lane));
        env_lane_lower_priority(c->env, oc->long_lane);
    }
    return OK;
}

void outbound_core_free(struct core *c)
{
    struct outbound_core *oc = c->outbound;

    if (oc == NULL) {
        return;
    }
    if (oc->short_lane != NULL) {
        env_lane_free(c->env, oc->short_lane);
    }
    if (oc->long_lane != NULL) {
        env_lane_free(c->env, oc->long_lane);
    }
    core_jobs_drop(c);
    while (!list_empty(&oc->jobs)) {
        struct outbound_job *job = CONTAINER_OF(list_take(&oc->jobs), struct outbound_job, link);

        ASSERT(outbound_job_is_abandoned(job));
        job->release(job);
    }
    timer_wheel_cancel(&c->timers, &oc->garbage_timer);
    free_garbage(&oc->garbage_timer);
    mem_free(oc);
    c->outbound = NULL;
}

/* base/env_linux_jobs.c: helper threads for what blocks.
 *
 * WHY      A file may take as long as it likes, and an actor must not wait for it: so blocking calls are jobs,
 *          run by the threads of a lane. A lane is one queue, so with one thread it keeps order.
 * FORMAT   Threads start when a job finds nobody free for it, up to the lane's width, and stay. An idle lane costs
 *          nothing but the stacks it has touched.
 * OWNER    A lane's queue and counts are under its lock. A job belongs to env from submit to its event.
 * FAILURE  No thread can be started: the threads there are do the work later; with none at all the job is
 *          run where it was submitted. That stalls the actor, but nothing is lost or out of order.
 * IN PLACE An idle lane may leave a job to the actor that submits it (env_linux_actor.c). The lane is paused until that job has
 *          ended or is handed back, so the order stays.
 * EACH     The caller works as well, so that without any thread the steps run one after the other.
 * LIMITS   LANE_WIDTH_MAX threads in a lane; EACH_WIDTH_MAX for steps, one for every EACH_STEPS_MIN of them. The queue
 *          is bounded by the owner of the jobs.
 */
#include "base/env_linux_internal.h"
#include "base/mem.h"
#include "base/parallel.h"

#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

enum {
    LANE_WIDTH_MAX = 64,
    LOW_NICENESS = 5,            /* about a quarter of a processor that another thread wants */
    SHORT_SLICE_NS = 300 * 1000, /* shorter than the kernel's default, and longer than most steps */
    LOW_SLICE_NS = 4 * 1000 * 1000, /* longer than the kernel's default */
};

/* The deepest schemas and payloads take about a quarter of this. Pages that a thread never touches take no memory. */
#ifdef TEST_HOOKS
enum { HELPER_STACK_BYTES = 2 << 20 }; /* sanitizers widen every frame */
#else
enum { HELPER_STACK_BYTES = 1 << 20 };
#endif

struct env_lane {
    char name[ENV_LINUX_NAME_BYTES];
    int width;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    struct env_job *first, *last; /* waiting, oldest first */
    int queued;
    int idle, started; /* threads */
    bool ending, has_low_priority, runs_in_place;
    bool is_paused; /* an actor has its next job */
    pthread_t threads[];
};

int env_linux_thread_create(const char *name, size_t stack_bytes, void *(*run)(void *),
                            void *context, pthread_t *out)
{
    static const int own_faults[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT, SIGTRAP, SIGPROF};
    pthread_attr_t how;
    sigset_t blocked, before;

    int number = pthread_attr_init(&how);
    if (number != 0) {
        return number;
    }
    (void)sigfillset(&blocked);
    for (size_t i = 0; i < COUNT_OF(own_faults); i++) {
        (void)sigdelset(&blocked, own_faults[i]);
    }
    (void)pthread_attr_setstacksize(&how, stack_bytes);
    (void)pthread_sigmask(SIG_SETMASK, &blocked, &before);
    number = pthread_create(out, &how, run, context);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    (void)pthread_attr_destroy(&how);
    if (number == 0) {
        char short_name[ENV_LINUX_NAME_BYTES];
        (void)snprintf(short_name, sizeof(short_name), "%s", name);
        (void)pthread_setname_np(*out, short_name);
    }
    return number;
}

static void run_job(struct env_job *job)
{
    err_crumbs_reset();
    job->run(job);
    env_linux_job_done(job);
}

/* The next job; NULL when the lane ends. The caller holds the lock. */
static struct env_job *take_job(struct env_lane *l)
{
    while ((l->first == NULL || l->is_paused) && !l->ending) {
        l->idle++;
        (void)pthread_cond_wait(&l->changed, &l->lock);
        l->idle--;
    }
    struct env_job *job = l->first;
    if (job != NULL) {
        l->first = job->next;
        l->queued--;
        job->next = NULL;
    }
    return job;
}

/* The kernel's struct sched_attr, which older C libraries lack. */
struct scheduling {
    uint32_t size, policy;
    uint64_t flags;
    int32_t nice;
    uint32_t priority;
    uint64_t runtime, deadline, period;
};

/* Since Linux 6.12 a waking thread preempts one with a longer slice, if it has not had more than its share. */
void env_linux_shorten_slice(void)
{
    struct scheduling how = {0};

    if (syscall(SYS_sched_getattr, 0, &how, sizeof(how), 0) == 0 && how.policy == SCHED_OTHER) {
        how.runtime = SHORT_SLICE_NS;
        (void)syscall(SYS_sched_setattr, 0, &how, 0);
    }
}

/* Niceness only limits the thread's share. SCHED_BATCH keeps it from preempting another thread, and since Linux 6.12 the long
 * slice lets another thread preempt it at once. SCHED_IDLE would starve it. If the call fails, the priority stays normal. */
static void lower_own_priority(void)
{
    struct scheduling how = {.size = sizeof(how),
                             .policy = SCHED_BATCH,
                             .nice = getpriority(PRIO_PROCESS, 0) +
                                     LOW_NICENESS, /* the kernel caps it */
                             .runtime = LOW_SLICE_NS};

    (void)syscall(SYS_sched_setattr, 0, &how, 0);
}

static void *help(void *context)
{
    struct env_lane *l = context;
    struct env_job *job;

    if (l->has_low_priority) {
        lower_own_priority();
    }
    (void)pthread_mutex_lock(&l->lock);
    while ((job = take_job(l)) != NULL) {
        (void)pthread_mutex_unlock(&l->lock);
        run_job(job);
        (void)pthread_mutex_lock(&l->lock);
    }
    (void)pthread_mutex_unlock(&l->lock);
    return NULL;
}

static enum err lane_new(struct env *e, const char *name, int width, struct env_lane **out)
{
    (void)e;
    ASSERT(width >= 1 && width <= LANE_WIDTH_MAX);
    struct env_lane *l = mem_zalloc(1, sizeof(*l) + (size_t)width * sizeof(pthread_t));
    if (l == NULL) {
        return fail(ERR_NOMEM, "no memory for lane %s", name);
    }
    (void)snprintf(l->name, sizeof(l->name), "%s", name);
    l->width = width;
    (void)pthread_mutex_init(&l->lock, NULL); /* these two cannot fail on Linux */
    (void)pthread_cond_init(&l->changed, NULL);
    *out = l;
    return OK;
}

static void lane_lower_priority(struct env *e, struct env_lane *l)
{
    (void)e;
    ASSERT(l->started == 0);
    l->has_low_priority = true;
}

static void lane_run_in_place(struct env *e, struct env_lane *l)
{
    (void)e;
    ASSERT(l->started == 0 && l->width == 1);
    l->runs_in_place = true;
}

static void lane_free(struct env *e, struct env_lane *l)
{
    (void)e;
    if (l == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&l->lock);
    ASSERT(!l->is_paused);
    l->ending = true;
    (void)pthread_cond_broadcast(&l->changed);
    (void)pthread_mutex_unlock(&l->lock);
    for (int i = 0; i < l->started; i++) {
        (void)pthread_join(l->threads[i], NULL);
    }
    ASSERT(l->first == NULL);
    (void)pthread_cond_destroy(&l->changed);
    (void)pthread_mutex_destroy(&l->lock);
    mem_free(l);
}

static void job_submit(struct env *e, struct env_lane *l, struct env_job *job)
{
    (void)e;
    ASSERT(job->run != NULL && job->home != NULL);
    job->next = NULL;
    (void)pthread_mutex_lock(&l->lock);
    ASSERT(!l->ending);
    if (l->runs_in_place && l->idle == 1 && l->queued == 0 && !l->is_paused &&
        env_linux_actor_defer(l, job)) {
        l->is_paused = true;
        (void)pthread_mutex_unlock(&l->lock);
        return;
    }
    /* An idle thread may already have been called for a job that still waits here. */
    if (l->queued >= l->idle && l->started < l->width &&
        env_linux_thread_create(l->name, HELPER_STACK_BYTES, help, l, &l->threads[l->started]) ==
            0) {
        l->started++;
    }
    bool nobody = l->started == 0, is_paused = l->is_paused;
    if (!nobody) {
        l->last = *(l->first == NULL ? &l->first : &l->last->next) = job;
        l->queued++;
    }
    (void)pthread_mutex_unlock(&l->lock);
    if (nobody) {
        run_job(job);
    } else if (!is_paused) {
        (void)pthread_cond_signal(&l->changed); /* after the unlock, or the helper waits for it */
    }
}

void env_linux_lane_resume(struct env_lane *l, struct env_job *not_run)
{
    (void)pthread_mutex_lock(&l->lock);
    l->is_paused = false;
    if (not_run != NULL) {
        not_run->next = l->first;
        l->last = l->first == NULL ? not_run : l->last;
        l->first = not_run;
        l->queued++;
    }
    bool has_jobs = l->first != NULL;
    (void)pthread_mutex_unlock(&l->lock);
    if (has_jobs) {
        (void)pthread_cond_signal(&l->changed);
    }
}

struct each {
    env_each_step *step;
    void *context;
    uint32_t count;
    atomic_uint next;
};

static void *each_help(void *context)
{
    struct each *a = context;

    for (uint32_t i = atomic_fetch_add(&a->next, 1); i < a->count;
         i = atomic_fetch_add(&a->next, 1)) {
        a->step(a->context, i);
    }
    return NULL;
}

static void each(struct env *e, uint32_t count, env_each_step *step, void *context)
{
    struct each a = {.step = step, .context = context, .count = count};
    uint32_t width = MIN(count / EACH_STEPS_MIN, (uint32_t)EACH_WIDTH_MAX), started = 0;
    pthread_t threads[EACH_WIDTH_MAX];

    (void)e;
    while (started < width && env_linux_thread_create("each", HELPER_STACK_BYTES, each_help, &a,
                                                      &threads[started]) == 0) {
        started++;
    }
    (void)each_help(&a);
    for (uint32_t i = 0; i < started; i++) {
        (void)pthread_join(threads[i], NULL);
    }
}

void env_linux_job_calls(struct env_vtable *v)
{
    v->lane_new = lane_new;
    v->lane_lower_priority = lane_lower_priority;
    v->lane_run_in_place = lane_run_in_place;
    v->lane_free = lane_free;
    v->job_submit = job_submit;
    v->each = each;
    env_linux_actor_calls(v);
}

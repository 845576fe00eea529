/* base/env_linux_actor.c: the threads of an actor (an event loop), and jobs that run on them instead of on a helper thread.
 *
 * WHY      A job on a helper costs two wake-ups: the helper's, and then the actor's. An actor that is about to sleep saves both
 *          by running the job itself. It must still handle events while the job blocks, so it gets a standby thread.
 * FLOW     One thread at a time holds the actor and runs its steps. The holder changes only inside env_poll():
 *
 *              holder                             other thread
 *              release()                          waits on `standby`, which now watches the poller
 *              runs the job                       an event arrives: acquire(), and runs steps
 *              acquire(), if the actor is idle    would sleep: release(), and waits on `standby` again
 *              else waits on `standby`
 *
 *          If nothing arrives during the job, the other thread never wakes.
 * TIMEOUT  The standby thread is already asleep, so the poll timeout is a timerfd among the poller's sockets. The timerfd is
 *          set only when the deadline moves earlier. A deadline that moved later causes one early wake-up.
 * OWNER    The holder owns every field that is not atomic.
 * FAILURE  If the standby thread or its descriptors cannot be created, jobs run on their helper lane.
 */
#include "base/env_linux_internal.h"
#include "base/mem.h"

#include <stdio.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <unistd.h>

enum {
    ACTOR_STACK_BYTES = 1 << 20,
    ALARM_SLACK_US = 50, /* the kernel's default timer slack for a poll timeout */
};

struct env_thread {
    struct env *env;
    char name[ENV_LINUX_NAME_BYTES];
    bool (*step)(void *);
    void *context;
    pthread_t first, second;
    struct env_job *deferred; /* the job to run before the next sleep */
    struct env_lane *lane;    /* the lane of `deferred` */

    /* NULL if there is no second thread; the fields below are then unused. */
    struct env_poller *poller;
    int standby; /* an epoll that watches the poller while no thread holds the actor */
    int alarm;
    uint64_t alarm_us;
    atomic_bool is_released, runs_job, has_ended;
};

static _Thread_local struct env_thread *current;

/* ---- passing the actor between threads ---- */

static void standby_watch(const struct env_thread *t, uint32_t events)
{
    struct epoll_event want = {.events = events};
    int failed = epoll_ctl(t->standby, EPOLL_CTL_MOD, env_linux_poller_epoll(t->poller), &want);

    ASSERT(failed == 0);
}

/* The order matters: a thread that woke before the flag was set would consume the one-shot event. */
static void release(struct env_thread *t)
{
    atomic_store(&t->is_released, true);
    standby_watch(t, EPOLLIN | EPOLLONESHOT);
}

static bool acquire(struct env_thread *t)
{
    return atomic_exchange(&t->is_released, false);
}

/* Waits until this thread holds the actor. Returns false if the actor has ended. */
static bool stand_by(struct env_thread *t)
{
    struct epoll_event event;

    while (!atomic_load(&t->has_ended)) {
        if (epoll_wait(t->standby, &event, 1, -1) > 0 && acquire(t)) {
            return true;
        }
    }
    return false;
}

static void submit_deferred(struct env_thread *t)
{
    if (t->deferred != NULL) {
        env_linux_lane_resume(t->lane, t->deferred);
        t->deferred = NULL;
    }
}

static void run_steps(struct env_thread *t)
{
    while (t->step(t->context)) {
    }
    if (atomic_exchange(&t->has_ended, true)) {
        return; /* the actor already ended on the other thread */
    }
    submit_deferred(t);
    if (t->poller != NULL) { /* makes the poller's epoll readable, which wakes the other thread */
        env_linux_poller_interrupt(t->poller);
        standby_watch(t, EPOLLIN);
    }
}

/* ---- the second thread ---- */

static void *second_main(void *context)
{
    current = context;
    if (stand_by(current)) {
        run_steps(current);
    }
    return NULL;
}

static void standby_close(struct env_thread *t)
{
    if (t->standby >= 0) {
        (void)close(t->standby);
    }
    if (t->alarm >= 0) {
        (void)close(t->alarm);
    }
    t->poller = NULL;
}

static bool standby_start(struct env_thread *t, struct env_poller *p)
{
    struct epoll_event nothing = {0};

    t->poller = p;
    t->standby = epoll_create1(EPOLL_CLOEXEC);
    t->alarm = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
    if (t->standby < 0 || t->alarm < 0 || !env_linux_poller_add_wake(p, t->alarm) ||
        epoll_ctl(t->standby, EPOLL_CTL_ADD, env_linux_poller_epoll(p), &nothing) != 0 ||
        env_linux_thread_create(t->name, ACTOR_STACK_BYTES, second_main, t, &t->second) != 0) {
        standby_close(t);
    }
    return t->poller != NULL;
}

/* ---- running jobs on the actor's thread ---- */

bool env_linux_actor_defer(struct env_lane *l, struct env_job *job)
{
    struct env_thread *t = current;

    if (t == NULL || t->deferred != NULL || atomic_load(&t->runs_job) ||
        (t->poller == NULL && !standby_start(t, job->home))) {
        return false;
    }
    ASSERT(job->home == t->poller);
    t->deferred = job;
    t->lane = l;
    return true;
}

static void alarm_set(struct env_thread *t, int64_t timeout_us)
{
    uint64_t now_us = env_now_us(t->env), due_us = now_us + (uint64_t)timeout_us;

    if (t->alarm_us > now_us && t->alarm_us <= due_us + ALARM_SLACK_US) {
        return;
    }
    struct itimerspec when = {
        .it_value = {(time_t)(due_us / US_PER_S), (long)(due_us % US_PER_S * 1000)}};
    int failed = timerfd_settime(t->alarm, TFD_TIMER_ABSTIME, &when, NULL);

    ASSERT(failed == 0);
    t->alarm_us = due_us;
}

static enum env_linux_wait run_deferred(struct env_thread *t)
{
    struct env_job *job = t->deferred;
    struct env_lane *lane = t->lane;

    t->deferred = NULL;
    atomic_store(&t->runs_job, true);
    release(t);
    err_crumbs_reset();
    job->run(job);
    atomic_store(&t->runs_job, false);

    bool holds = acquire(t);
    if (holds) {
        standby_watch(t, 0);
        env_linux_poller_awake(t->poller);
    }
    env_linux_job_done(job);
    env_linux_lane_resume(lane, NULL);
    if (holds) {
        return ENV_LINUX_JOB_RAN;
    }
    return stand_by(t) ? ENV_LINUX_POLL : ENV_LINUX_ENDED;
}

enum env_linux_wait env_linux_actor_wait(int64_t *timeout_us)
{
    struct env_thread *t = current;

    if (t == NULL || t->poller == NULL) {
        return ENV_LINUX_POLL;
    }
    if (*timeout_us == 0) {
        submit_deferred(t);
        return ENV_LINUX_POLL;
    }
    if (*timeout_us > 0) {
        alarm_set(t, *timeout_us);
    }
    if (t->deferred == NULL && !atomic_load(&t->runs_job)) {
        *timeout_us = -1;
        return ENV_LINUX_POLL;
    }
    *timeout_us = 0;
    if (t->deferred != NULL) {
        return run_deferred(t);
    }
    release(t); /* so that the other thread can continue when its job ends */
    return stand_by(t) ? ENV_LINUX_POLL : ENV_LINUX_ENDED;
}

/* ---- starting and joining ---- */

static void *first_main(void *context)
{
    current = context;
    env_linux_shorten_slice(); /* a synced write needs three or more wake-ups in a row */
    run_steps(current);
    return NULL;
}

static enum err thread_start(struct env *e, const char *name, bool (*step)(void *), void *context,
                             struct env_thread **out)
{
    struct env_thread *t = mem_zalloc(1, sizeof(*t));

    if (t == NULL) {
        return fail(ERR_NOMEM, "no memory for thread %s", name);
    }
    t->env = e;
    (void)snprintf(t->name, sizeof(t->name), "%s", name);
    t->step = step;
    t->context = context;
    int number = env_linux_thread_create(name, ACTOR_STACK_BYTES, first_main, t, &t->first);
    if (number != 0) {
        mem_free(t);
        return fail(ERR_LIMIT, "start thread %s: %s", name, env_linux_error_text(number));
    }
    *out = t;
    return OK;
}

static void thread_join(struct env *e, struct env_thread *t)
{
    (void)e;
    if (t == NULL) {
        return;
    }
    (void)pthread_join(t->first, NULL);
    if (t->poller != NULL) {
        (void)pthread_join(t->second, NULL);
        standby_close(t);
    }
    mem_free(t);
}

void env_linux_actor_calls(struct env_vtable *v)
{
    v->thread_start = thread_start;
    v->thread_join = thread_join;
}

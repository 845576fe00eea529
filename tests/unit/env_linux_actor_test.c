/* tests/unit/env_linux_actor_test.c: jobs that run in place, with real threads. A lost wake-up hangs a test. */
#include "base/env_linux_internal.h"
#include "tests/harness/test.h"

#include <sys/resource.h>
#include <unistd.h>

enum { EVENTS = 8, SHORT_US = 200, JOBS = 3000, TRIES_MAX = 100000 };

struct actor;

struct test_job {
    struct env_job job;
    struct actor *actor;
    int number;
};

struct actor {
    struct env *env;
    struct env_poller *poller;
    struct env_lane *lane;
    struct env_thread *thread;
    bool (*act)(struct actor *a); /* after each poll; false ends the actor */
    int64_t timeout_us;
    int gate[2]; /* a pipe from which a blocked job reads */
    struct test_job jobs[2];
    int submitted, run, done; /* no locks: a sanitizer sees whether they are needed */
    int steps_while_blocked;
    _Atomic int in_place, stepping;
    atomic_bool is_blocked, is_awaited;
};

static _Thread_local bool runs_steps;

static bool step(void *context)
{
    struct actor *a = context;
    struct env_event events[EVENTS];

    runs_steps = true;
    int n = env_poll(a->env, a->poller, events, EVENTS, a->timeout_us);
    if (n == ENV_POLL_ENDED) {
        return false;
    }
    CHECK_EQ(atomic_fetch_add(&a->stepping, 1), 0);
    for (int i = 0; i < n; i++) {
        CHECK_EQ(CONTAINER_OF(events[i].tag, struct test_job, job)->number, a->done);
        a->done++;
    }
    bool goes_on = a->act(a);
    (void)atomic_fetch_sub(&a->stepping, 1);
    return goes_on;
}

static void count(struct env_job *job)
{
    struct test_job *j = CONTAINER_OF(job, struct test_job, job);

    CHECK_EQ(j->actor->run, j->number);
    j->actor->run++;
    j->actor->in_place += runs_steps;
}

/* Blocks only an actor's own thread, which is the case that matters. */
static void block(struct env_job *job)
{
    struct actor *a = CONTAINER_OF(job, struct test_job, job)->actor;
    char byte;

    count(job);
    if (runs_steps) {
        a->is_blocked = true;
        CHECK_EQ(read(a->gate[0], &byte, 1), 1);
    }
}

static void submit(struct actor *a, void (*run)(struct env_job *job))
{
    struct test_job *j = &a->jobs[a->submitted % 2];

    *j = (struct test_job){
        .job = {.run = run, .home = a->poller}, .actor = a, .number = a->submitted++};
    env_job_submit(a->env, a->lane, &j->job);
}

static void actor_init(struct actor *a)
{
    CHECK_OK(env_linux_new(&a->env));
    CHECK_OK(env_poller_new(a->env, &a->poller));
    CHECK_OK(env_lane_new(a->env, "test", 1, &a->lane));
    env_lane_run_in_place(a->env, a->lane);
    CHECK_EQ(pipe(a->gate), 0);
}

static void actor_start(struct actor *a)
{
    env_wake(a->env, a->poller);
    CHECK_OK(env_thread_start(a->env, "actor", step, a, &a->thread));
}

static void actor_end(struct actor *a)
{
    struct env_event events[EVENTS];

    env_thread_join(a->env, a->thread);
    env_lane_free(a->env, a->lane);
    a->done += env_poll(a->env, a->poller, events, EVENTS, 0);
    CHECK_EQ(a->run, a->submitted);
    CHECK_EQ(a->done, a->submitted);
    env_poller_free(a->env, a->poller);
    env_linux_free(a->env);
    CHECK_EQ(close(a->gate[0]) + close(a->gate[1]), 0);
}

static void wait_for(atomic_bool *flag)
{
    for (int i = 0; i < TRIES_MAX && !*flag; i++) {
        (void)usleep(SHORT_US);
    }
    CHECK(*flag);
}

/* A job runs in place only when the lane's helper sleeps, so this function gives the helper time to
 * fall asleep. */
static bool submit_slowly(struct actor *a, void (*run)(struct env_job *job))
{
    if (a->done == a->submitted) {
        (void)usleep(SHORT_US);
        submit(a, run);
    }
    return true;
}

static bool until_ten_in_place(struct actor *a)
{
    return a->in_place < 10 && submit_slowly(a, count);
}

TEST(an_idle_actor_runs_its_job_itself)
{
    struct actor a = {.act = until_ten_in_place, .timeout_us = -1};

    actor_init(&a);
    actor_start(&a);
    actor_end(&a);
    CHECK(a.in_place >= 10);
}

static bool twenty_jobs(struct actor *a)
{
    return a->submitted < 20 && submit_slowly(a, count);
}

TEST(a_busy_actor_leaves_its_jobs_to_the_helper)
{
    struct actor a = {.act = twenty_jobs, .timeout_us = 0};

    actor_init(&a);
    actor_start(&a);
    actor_end(&a);
    CHECK_EQ(a.in_place, 0);
}

TEST(without_descriptors_for_a_second_thread_jobs_go_to_the_helper)
{
    struct actor a = {.act = twenty_jobs, .timeout_us = -1};
    struct rlimit before;

    actor_init(&a);
    CHECK_EQ(getrlimit(RLIMIT_NOFILE, &before), 0);
    CHECK_EQ(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, before.rlim_max}), 0);
    actor_start(&a);
    env_thread_join(a.env, a.thread);
    a.thread = NULL;
    CHECK_EQ(setrlimit(RLIMIT_NOFILE, &before), 0);
    actor_end(&a);
    CHECK_EQ(a.in_place, 0);
}

static bool open_the_gate_after_some_steps(struct actor *a)
{
    if (!a->is_blocked) {
        return submit_slowly(a, block);
    }
    if (++a->steps_while_blocked == 10) {
        CHECK_EQ(a->done, a->submitted - 1);
        submit(a, count); /* this job must wait for the blocked job */
    } else if (a->steps_while_blocked == 20) {
        CHECK_EQ(a->done, a->submitted - 2);
        CHECK_EQ(write(a->gate[1], "", 1), 1);
    }
    return a->done < a->submitted;
}

TEST(timeouts_go_on_while_a_job_blocks_in_place)
{
    struct actor a = {.act = open_the_gate_after_some_steps, .timeout_us = SHORT_US};

    actor_init(&a);
    actor_start(&a);
    actor_end(&a);
    CHECK(a.steps_while_blocked > 20);
}

static bool end_while_blocked(struct actor *a)
{
    if (!a->is_blocked) {
        return submit_slowly(a, block);
    }
    a->is_awaited = true;
    return false;
}

TEST(an_actor_is_woken_and_ends_while_a_job_blocks_in_place)
{
    struct actor a = {.act = end_while_blocked, .timeout_us = -1};

    actor_init(&a);
    actor_start(&a);
    wait_for(&a.is_blocked);
    env_wake(a.env, a.poller);
    wait_for(&a.is_awaited);
    CHECK_EQ(write(a.gate[1], "", 1), 1);
    actor_end(&a);
}

static bool submit_and_end(struct actor *a)
{
    if (a->in_place == 0 || a->done < a->submitted) {
        return submit_slowly(a, count);
    }
    submit(a, count);
    return false;
}

TEST(a_job_of_the_last_step_is_run)
{
    struct actor a = {.act = submit_and_end, .timeout_us = -1};

    actor_init(&a);
    actor_start(&a);
    actor_end(&a);
}

/* Takes long enough for the other thread to wake, sometimes. */
static void count_and_wake(struct env_job *job)
{
    struct test_job *j = CONTAINER_OF(job, struct test_job, job);
    struct actor *a = j->actor;
    uint64_t until_us = env_now_us(a->env) + (uint64_t)j->number % 40;

    count(job);
    if (j->number % 3 != 0) {
        env_wake(a->env, a->poller);
    }
    while (env_now_us(a->env) < until_us) {
    }
}

static bool one_or_two_at_a_time(struct actor *a)
{
    if (a->done == a->submitted && a->submitted < JOBS) {
        submit(a, count_and_wake);
        if (a->submitted % 50 == 0) {
            submit(a, count_and_wake);
        }
    }
    return a->done < a->submitted;
}

TEST(jobs_keep_their_order_and_steps_never_overlap_while_the_actor_changes_hands)
{
    struct actor a = {.act = one_or_two_at_a_time, .timeout_us = -1};

    actor_init(&a);
    actor_start(&a);
    actor_end(&a);
    CHECK(a.done >= JOBS && a.in_place > 0);
}

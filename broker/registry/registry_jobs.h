/* broker/registry/registry_jobs.h: runs the registry's API for a waiting request, on the event loop or on a helper thread.
 *
 * A run is one call of registry_api_run() on the core's newest image. A job is a series of runs on a helper thread. A client is a
 * principal and an address.
 *
 * OWNER    The request's core. While a run is in a job, the core must not change or free the run.
 */
#pragma once

#include "broker/core/caller.h"
#include "broker/registry/api/registry_api.h"
#include "broker/registry/registry_allowance.h"

enum {
    REGISTRY_JOBS_MAX = 2, /* per core, not counting the writer's */
    REGISTRY_JOB_RUNS_MAX = 64,
};

/* What the API function's rights check needs. It may be used on any thread. */
struct registry_user {
    const struct caller *caller; /* access_classify() has been applied */
    const struct image *image;   /* has the ACLs */
};

struct registry_run {
    /* Set by the owner. */
    struct registry_core *registry;
    uint64_t client; /* a hash that identifies the client */
    struct caller caller;
    struct bytes method, target, body;
    bool is_current; /* the image has every change that was acknowledged before the request began */
    void (*done)(struct registry_run *run); /* may free the run */

    /* Results. */
    struct registry_api_request request;
    struct registry_api_response response;
    uint64_t duration_us; /* of the last run in a job */

    /* Private from here on. */
    enum registry_run_state {
        REGISTRY_RUN_IDLE,
        REGISTRY_RUN_QUEUED,
        REGISTRY_RUN_IN_JOB,
        REGISTRY_RUN_CANCELLED_IN_JOB,
        REGISTRY_RUN_AWAITS_ALLOWANCE,
    } state;
    struct registry_user user; /* holds a reference to its image */
    struct list_link link;
    struct registry_allowance_wait allowance;
};

/* The state of one core. */
struct registry_jobs {
    struct list queue;
    struct registry_job {
        struct core_job job;
        struct env *env;
        uint64_t client;
        struct registry_run *runs[REGISTRY_JOB_RUNS_MAX];
        int count;          /* 0 if this slot is free */
        int finished_count; /* the later runs return to the queue */
    } slots[REGISTRY_JOBS_MAX];
};

/* Runs on the event loop, and does not call done(). */
void registry_run_now(struct registry_run *run);
/* Runs in a job, and then calls done(). If no thread can be started, the run waits until another run is submitted. */
void registry_run_submit(struct registry_run *run);
/* Returns true if done() will not be called. Otherwise a job has the run, and done() is called when that job ends. */
bool registry_run_cancel(struct registry_run *run);
/* Frees the results, and returns the large allowance. */
void registry_run_clear(struct registry_run *run);

/* broker/registry/registry_core.h: the registry's state on one core, and what the files of broker/registry/ share. */
#pragma once

#include "broker/calls/broker_call.h"
#include "broker/registry/api/registry_api.h"

enum {
    REGISTRY_JOBS_MAX = 2, /* per core, not counting the writer's */
    REGISTRY_JOB_TASKS_MAX = 64,
    REGISTRY_RETRY_US = 100 * 1000,
};

/* The error codes of failures outside the API function. The first three digits are the HTTP status. */
enum {
    REGISTRY_FAILS_NOT_PERMITTED = 42205,
    REGISTRY_FAILS_TOO_LARGE = 42209,
    REGISTRY_FAILS_STORE = 50001,
    REGISTRY_FAILS_TIMEOUT = 50002,
    REGISTRY_FAILS_FORWARDING = 50003,
    REGISTRY_FAILS_NO_CONTROLLER = 50004,
    REGISTRY_FAILS_BUSY = 50301,
};

#define REGISTRY_BUSY_MESSAGE BYTES("The schema registry has too many requests. Retry later.")
#define REGISTRY_LEVEL_MESSAGE \
    BYTES("The schema registry is not available, because " FEATURE_LEVEL_ADVICE ".")
#define REGISTRY_NO_MEMORY_MESSAGE BYTES("The broker is out of memory. Retry later.")
#define REGISTRY_STOPPING_MESSAGE  BYTES("The broker is shutting down. Retry on another node.")

struct registry_core {
    struct core *core;
    struct env_lane *lane; /* NULL until needed */
    bool is_stopping;

    /* registry_service.c */
    struct registry_api_response response; /* of the last request that was answered at once */
    struct list tasks;                     /* all of them */
    struct list runnable;                  /* those that wait for a job */
    size_t task_bytes;
    struct registry_job {
        struct core_job job;
        struct env *env;
        struct registry_task *tasks[REGISTRY_JOB_TASKS_MAX]; /* all of one client */
        int count;                                           /* 0: this job is free */
        int run_count;                                       /* the others go back to `runnable` */
        uint64_t client;
    } jobs[REGISTRY_JOBS_MAX];

    struct registry_writer *writer; /* registry_writer.c; core 0 only, NULL until needed */

    /* registry_allowance.c */
    struct registry_allowance {
        struct list waits;      /* of this core */
        struct message request; /* goes to core 0, and comes back as the grant */
        struct message handback;
        struct list_link link; /* in core 0's `cores` */
        bool is_requested;     /* until this core hands it back */
        struct list cores;     /* core 0 only; the first one holds the allowance */
    } allowance;
};

/* What the API function's rights check needs. It may be used on any thread. */
struct registry_user {
    const struct caller *caller; /* classified */
    const struct image *image;   /* has the ACLs */
};

/* Fills in everything but the method, target and body. The result points to `user` and into its image. */
struct registry_api_request registry_request_for(const struct core *c, struct registry_user *user,
                                                 enum registry_place place);
/* A job uses this as its work_bytes_max, unless it is the writer's or has taken the large allowance. */
size_t registry_small_work_bytes(const struct core *c);
/* Adds a denial to the audit trail, if the response is one. */
void registry_audit_denial(struct core *c, const struct caller *caller, struct bytes client_id,
                           const struct registry_api_response *response);
/* The limit for the requests that wait on one core, and for those that wait for the writer. */
size_t registry_queue_bytes_max(const struct core *c);
/* Runs the job on a helper thread. Returns false if none could be started. */
bool registry_job_submit(struct registry_core *r, struct core_job *job);

/* ---- registry_service.c ---- */

void registry_tasks_stop(struct registry_core *r);
/* No job may be running. */
void registry_tasks_release(struct registry_core *r);
void registry_tasks_free(struct registry_core *r);

/* ---- registry_allowance.c: a node has one large allowance of working memory ---- */

struct registry_allowance_wait {
    void (*granted)(
        struct registry_allowance_wait *wait); /* never inside registry_allowance_request() */
    struct list_link link;
    bool is_held;
};

void registry_allowance_request(struct registry_core *r, struct registry_allowance_wait *wait);
/* Prevents the call of granted(). An allowance that is already held stays held. */
void registry_allowance_cancel(struct registry_core *r, struct registry_allowance_wait *wait);
/* Does nothing unless `wait` holds the allowance. */
void registry_allowance_return(struct registry_core *r, struct registry_allowance_wait *wait);

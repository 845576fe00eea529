/* broker/registry/registry_core.h: the registry's state on one core, and what the files of broker/registry/ share. */
#pragma once

#include "broker/registry/api/registry_api.h"
#include "broker/registry/registry_jobs.h"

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
    struct list tasks;
    size_t task_bytes;

    struct registry_jobs jobs;
    struct registry_allowance allowance;
    struct registry_writer *writer; /* core 0 only; NULL until needed */
};

/* Fills in everything but the method, target and body. The result points to `user` and into its image. */
struct registry_api_request registry_request_for(const struct core *c, struct registry_user *user,
                                                 enum registry_place place);
/* The work_bytes_max of a request in a job. The writer, and the request that holds the large allowance, get more. */
size_t registry_small_work_bytes(const struct core *c);
/* Adds a denial to the audit trail, if the response is one. */
void registry_audit_denial(struct core *c, const struct caller *caller, struct bytes client_id,
                           const struct registry_api_response *response);
/* The limit for the requests that wait on one core, and for those that wait for the writer. */
size_t registry_queue_bytes_max(const struct core *c);
/* Runs the job on a helper thread. Returns false if none could be started. */
bool registry_job_submit(struct registry_core *r, struct core_job *job);

/* ---- registry_service.c ---- */

/* Refuses all requests that are still waiting. */
void registry_tasks_stop(struct registry_core *r);
/* Cancel, and then free, the tasks that remain. No job may be running. */
void registry_tasks_release(struct registry_core *r);
void registry_tasks_free(struct registry_core *r);

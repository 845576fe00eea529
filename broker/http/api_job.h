/* broker/http/api_job.h: runs a blocking function on a helper thread, and serves its Kafka requests on core 0.
 *
 * API requests and logins run as jobs. Each kind has its own lane, so failed logins cannot starve logged-in users.
 *
 * OWNER  Core 0. Between api_job_start() and done(), the exchange belongs to the helper thread.
 */
#pragma once

#include "broker/calls/broker_call.h"
#include "broker/http/api_exchange.h"
#include "broker/security/login.h"

enum {
    API_THREADS = 12,
    API_THREADS_FOR_WAITS = 8, /* with more jobs than this, long polls are cut short */
    API_LOGIN_THREADS = 2,
    API_JOBS_MAX = 64, /* running or queued jobs of each kind */
    API_JOB_US = 30 * 1000 * 1000,
    API_FINISH_US = 10 * 1000 * 1000, /* extra time for calls with may_finish */
    API_THROTTLES_MAX = 256,
};

enum api_job_kind { API_JOB_REQUEST, API_JOB_LOGIN, API_JOB_KINDS };

struct api_jobs {
    struct core *core;
    struct env_lane *lanes[API_JOB_KINDS], *messenger;
    struct list all[API_JOB_KINDS];
    bool is_stopped;
    /* Users that are over a quota. Kafka throttles by pausing the connection, but HTTP clients can open a new one. */
    struct api_throttle {
        uint64_t key, until_us;
    } throttles[API_THROTTLES_MAX];
};

struct api_job {
    struct api_exchange exchange;
    struct arena arena; /* holds copies of the job's inputs */
    struct caller caller;
    struct env_address local;
    struct login login; /* API_JOB_LOGIN: the state that the SASL handlers keep */
    void (*run)(struct api_exchange *x);
    void (*done)(struct api_job *job); /* the job is freed afterwards */
    void *owner;
    const void *input; /* for run() */

    /* The remaining fields are private. */
    struct api_jobs *jobs;
    enum api_job_kind kind;
    struct list_link link;
    struct env_poller *poller; /* the helper thread waits on this */
    struct core_job work, request_message;
    struct env_job reply, abandonment;
    uint64_t until_us;
    /* The current Kafka call. Core 0 owns these fields from receiving `request_message` until it posts `reply`. */
    struct api_call current;
    struct client_request request;
    enum err result;
    /* is_last: all further calls are refused. is_late: only calls with may_finish are served. */
    bool is_last, is_late;
    struct arena call_arena;
    /* Used only by core 0. */
    struct broker_call call;
    bool is_calling, is_cancelled;
};

/* Blocks. Creates the lanes. api_jobs_free() is safe to call after an error. */
enum err api_jobs_open(struct core *zero, struct api_jobs *jobs);
/* Fails all running and later calls, including those with may_finish. Call at shutdown, after every job has been cancelled. */
void api_jobs_stop(struct api_jobs *jobs);
/* Blocks. Waits for the helper threads. Call after api_jobs_stop(), when all cores have stopped. */
void api_jobs_free(struct api_jobs *jobs);

/* Returns NULL if there are too many jobs or no memory. The caller fills in the public fields and calls api_job_start(). */
struct api_job *api_job_new(struct api_jobs *jobs, enum api_job_kind kind);
/* If the job's arena is exhausted, done() gets status 503 and run() is not called. */
void api_job_start(struct api_job *job);
/* done() will not be called. The job's calls without may_finish fail from now on, and it is freed when run() has returned. */
void api_job_cancel(struct api_job *job);

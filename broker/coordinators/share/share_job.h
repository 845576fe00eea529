/* broker/coordinators/share/share_job.h: routes a request about a share group to its coordinator, to the leaders of its partitions,
 * and back to the coordinator. These are steps 1 to 3 in broker/coordinators/groups/share/share_work.h.
 *
 *     job = share_job_new(rq, group, done);  fill job->work;  share_job_start(job, group_share_reset);
 *
 * A job is allocated in the request's arena and runs on its core. A request runs one job at a time, and must not use its arena
 * meanwhile. The job uses rq->sent and rq->handler_state.
 */
#pragma once

#include "broker/coordinators/coordinator_request.h"
#include "broker/coordinators/groups/share/share_work.h"

struct leader_call;

struct share_job {
    struct share_work
        work; /* an item whose leader could not be reached ends with COORDINATOR_NOT_AVAILABLE */
    /* The caller may change these before share_job_start(). */
    uint64_t retry_us;   /* how long to keep trying partitions that have failed */
    int32_t records_max; /* for DESCRIBE: sent to the leaders as weir_records_max */
    bool writes;         /* as in struct coordinator_request */
    void (*done)(struct share_job *job);
    void *context;
    int32_t at; /* for the caller: the index of this group in the request */

    /* Read-only for the caller. */
    struct request *rq;
    bool is_planned; /* step 1 has succeeded, so work.error is from step 3 */

    /* Private to share_job.c. */
    struct leader_call *calls;
    int32_t call_count, calls_in_flight;
    bool *is_open; /* for each item: true until the item has its final result */
    uint64_t until_us;
    int64_t begun_ms; /* wall clock */
    struct timer timer;
    struct message message;
};

/* Creates a job, or returns NULL if the arena is exhausted. done() is called once, never synchronously. The request stays alive until
 * done() returns. */
struct share_job *share_job_new(struct request *rq, struct bytes group,
                                void (*done)(struct share_job *job));
/* Starts the job. `plan` is the coordinator operation for step 1. It gets the request as call->in and the response as call->out. Pass
 * NULL to skip step 1 if job->work is already planned. */
void share_job_start(struct share_job *job, group_operation *plan);

/* The coordinator_request.done callback of DeleteGroups. Deletes the share groups for which group_delete() returned
 * GROUP_DELETE_HAS_SHARE_STATE, and replaces that code with the result. */
void share_groups_delete(struct coordinator_request *r);

/* broker/coordinators/share/share_job.h: takes a request about a share group to its coordinator, to the leaders of its partitions,
 * and back to the coordinator (broker/coordinators/groups/share_work.h has the steps).
 *
 *     job = share_job_new(rq, group, done);  fill job->work;  share_job_start(job, group_share_reset);
 *
 * A job lives in the request's arena and runs on its core. A request runs one job at a time, and leaves its arena alone meanwhile.
 * The job uses rq->sent and rq->handler_state.
 */
#pragma once

#include "broker/coordinators/coordinator_request.h"
#include "broker/coordinators/groups/share_work.h"

struct leader_call;

struct share_job {
    struct share_work
        work; /* an item whose leader could not be reached ends with COORDINATOR_NOT_AVAILABLE */
    /* The caller may change these before the start. */
    uint64_t retry_us;   /* how long to keep trying partitions that have failed */
    int32_t records_max; /* DESCRIBE: weir_records_max */
    bool writes;         /* as in struct coordinator_request */
    void (*done)(struct share_job *job);
    void *context;
    int32_t at; /* the caller's: which group of the request this is */

    /* For reading. */
    struct request *rq;
    bool is_planned; /* step 1 has succeeded, so work.error is from step 3 */

    /* Private to share_job.c. */
    struct leader_call *calls;
    int32_t call_count, calls_away;
    bool *is_open; /* per item */
    uint64_t until_us;
    int64_t begun_ms; /* wall clock */
    struct timer timer;
    struct message message;
};

/* NULL: the arena is exhausted. done() is called once, in a later step of the loop; the request is held until it returns. */
struct share_job *share_job_new(struct request *rq, struct bytes group,
                                void (*done)(struct share_job *job));
/* `plan` is step 1, and gets the request and its response as call->in and call->out. NULL: job->work is ready for step 2. */
void share_job_start(struct share_job *job, group_operation *plan);

/* For coordinator_request.done of DeleteGroups: deletes the share groups for which group_delete() has answered
 * GROUP_DELETE_HAS_SHARE_STATE, and replaces that answer. */
void share_groups_delete(struct coordinator_request *r);

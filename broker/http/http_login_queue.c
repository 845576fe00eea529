/* broker/http/http_login_queue.c: runs the checks in the order of their arrival.
 *
 * A job needs a poller, so only a few checks are jobs at a time, and the others wait in a list.
 */
#include "broker/http/http_login_queue.h"

#include "broker/controller/registration.h"
#include "broker/core/node.h"

enum { RUNNING_MAX = 2 * API_LOGIN_THREADS };

static void start_waiting(struct http_login_queue *q);

static void returned(struct core *home, struct message *m)
{
    struct http_login_check *check = CONTAINER_OF(m, struct http_login_check, message);

    ASSERT(home == check->home);
    check->done(check);
}

static void send_back(struct http_login_check *check)
{
    check->message.run = returned;
    mailbox_send(check->queue->jobs.core, check->home->index, &check->message);
}

static void job_done(struct api_job *job)
{
    struct http_login_check *check = job->owner;
    struct http_login_queue *q = check->queue;

    list_remove(&q->running, &check->link);
    if (job->login.state == LOGIN_FAILED) {
        check->result = HTTP_LOGIN_REJECTED;
    } else if (job->login.state == LOGIN_DONE) {
        check->principal = arena_copy(check->arena, login_principal(&job->login));
        check->expires_us = job->login.expires_us;
        check->result = check->principal.at == NULL ? HTTP_LOGIN_UNCHECKED : HTTP_LOGIN_ACCEPTED;
    }
    send_back(check);
    start_waiting(q);
}

static void start_job(struct http_login_queue *q, struct http_login_check *check)
{
    struct core *zero = q->jobs.core;
    /* The listeners' settings may have changed since the home core started the check. */
    struct login_methods methods = http_login_methods(zero, check->scope);
    bool by_password = check->credentials.token.len == 0;
    bool is_offered = by_password ? methods.password : methods.token;
    struct api_job *job = check->job = is_offered ? api_job_new(&q->jobs, API_JOB_LOGIN) : NULL;

    if (job == NULL) {
        send_back(check);
        return;
    }
    check->may_lack_user = by_password && methods.stored_password && registration_is_awaited(zero);
    job->caller.peer = check->peer;
    job->local = check->local;
    job->done = job_done;
    job->owner = check;
    http_login_prepare(zero, job, &check->credentials, check->scope);
    list_add_last(&q->running, &check->link);
    api_job_start(job);
}

static void start_waiting(struct http_login_queue *q)
{
    while (!q->jobs.is_stopped && q->running.len < RUNNING_MAX && !list_empty(&q->waiting)) {
        start_job(q, CONTAINER_OF(list_take(&q->waiting), struct http_login_check, link));
    }
}

static void arrived(struct core *zero, struct message *m)
{
    struct http_login_check *check = CONTAINER_OF(m, struct http_login_check, message);

    ASSERT(zero->index == 0);
    list_add_last(&check->queue->waiting, &check->link);
    start_waiting(check->queue);
}

void http_login_check_start(struct http_login_queue *q, struct http_login_check *check)
{
    check->queue = q;
    check->result = HTTP_LOGIN_UNCHECKED;
    check->message.run = arrived;
    mailbox_send(check->home, 0, &check->message);
}

enum err http_login_queue_open(struct core *zero, struct http_login_queue *q)
{
    return api_jobs_open(zero, &q->jobs);
}

void http_login_queue_stop(struct http_login_queue *q)
{
    while (!list_empty(&q->running)) {
        api_job_cancel(CONTAINER_OF(list_take(&q->running), struct http_login_check, link)->job);
    }
    api_jobs_stop(&q->jobs);
}

void http_login_queue_free(struct http_login_queue *q)
{
    api_jobs_free(&q->jobs);
}

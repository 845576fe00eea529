/* broker/coordinators/share/share_describe.c: runs up to three jobs: describe, initialize the added partitions, describe again.
 *
 * The second and third jobs run only for the first description after partitions were added.
 */
#include "broker/coordinators/share/share_describe.h"

#include "schema/read_share_group_state_summary.h"

/* While another change of the group is running, the initialization is retried every BUSY_PAUSE_US, for up to BUSY_US. That change
 * may be a heartbeat that initializes the same partitions. */
enum { BUSY_PAUSE_US = 100 * 1000, BUSY_US = 5 * 1000 * 1000 };

struct description {
    struct share_job *first; /* the first describe job, with its results */
    void (*done)(struct share_job *job);
    uint64_t until_us;
    struct timer timer;
};

static bool is_started(const struct share_work_item *item)
{
    return item->error == KAFKA_NONE && item->summary->start_offset >= 0;
}

/* Sets `consumer` on the added partitions of topics where the group already has state. Returns true if there are any. */
static bool find_added(struct share_work *work)
{
    const struct share_work_item *started = NULL;
    bool has_some = false;

    for (int32_t i = 0; i < work->count; i++) {
        struct share_work_item *item = &work->items[i];

        started = started != NULL && uuid_equal(started->topic_id, item->topic_id) ? started : NULL;
        if (!item->is_added) {
            started = started == NULL && is_started(item) ? item : started;
        } else if (started != NULL) {
            struct bytes consumer = started->summary->weir_consumer;

            item->consumer = consumer.at == NULL ? BYTES("") : consumer;
            has_some = true;
        }
    }
    return has_some;
}

/* Reports an added partition that still has no state as an error, so that it does not appear to have zero lag. */
static void finish(struct share_job *job)
{
    const struct description *d = job->context;

    if (job->work.error == KAFKA_NONE && !job->rq->arena->exhausted && find_added(&job->work)) {
        for (int32_t i = 0; i < job->work.count; i++) {
            struct share_work_item *item = &job->work.items[i];

            if (item->consumer.at != NULL && !is_started(item)) {
                item->error = KAFKA_COORDINATOR_NOT_AVAILABLE;
            }
        }
    }
    d->done(job);
}

/* Returns NULL if the arena is exhausted; the request then gets no response. */
static struct share_job *next_job(struct description *d, void (*done)(struct share_job *job))
{
    struct share_job *job = share_job_new(d->first->rq, d->first->work.group, done);

    if (job != NULL) {
        job->context = d;
        job->at = d->first->at;
        job->records_max = d->first->records_max;
    }
    return job;
}

static void grow(struct description *d);

static void grow_again(struct timer *t)
{
    struct description *d = CONTAINER_OF(t, struct description, timer);

    grow(d);
    request_release(d->first->rq);
}

/* Called if the node shuts down during the retry pause. */
static void cancel_pause(struct request *rq)
{
    timer_wheel_cancel(&rq->core->timers, rq->handler_state);
}

static void grown(struct share_job *job)
{
    struct description *d = job->context;
    struct request *rq = job->rq;

    if (job->work.error == KAFKA_COORDINATOR_LOAD_IN_PROGRESS && rq->core->now_us < d->until_us &&
        !rq->core->stopping) {
        request_hold(rq);
        rq->handler_state = &d->timer;
        rq->sent = cancel_pause;
        d->timer.fire = grow_again;
        request_timer(rq, &d->timer, BUSY_PAUSE_US);
    } else if ((job = next_job(d, finish)) != NULL) {
        job->writes = false;
        job->retry_us = 0;
        share_job_start(job, group_share_partitions);
    }
}

static void grow(struct description *d)
{
    const struct share_work *described = &d->first->work;
    struct share_job *job = next_job(d, grown);
    struct share_work_item *items =
        ARENA_ARRAY(described->arena, struct share_work_item, described->count);

    d->first->rq->sent = NULL;
    if (job == NULL || items == NULL) {
        return;
    }
    job->work.items = items;
    for (int32_t i = 0; i < described->count; i++) {
        if (described->items[i].consumer.at != NULL) {
            items[job->work.count] = described->items[i];
            items[job->work.count++].error = KAFKA_NONE;
        }
    }
    share_job_start(job, group_share_grow);
}

static void described(struct share_job *job)
{
    struct description *d = job->context;

    if (job->work.error != KAFKA_NONE || job->rq->arena->exhausted || !find_added(&job->work)) {
        d->done(job);
        return;
    }
    d->until_us = job->rq->core->now_us + BUSY_US;
    grow(d);
}

void share_describe_start(struct share_job *job)
{
    struct description *d = ARENA_NEW(job->rq->arena, struct description);

    if (d != NULL) {
        *d = (struct description){.first = job, .done = job->done};
        job->context = d;
        job->done = described;
        share_job_start(job, group_share_partitions);
    }
}

/* broker/sqs/route/queue_receive.c: receives, and the waiting of long polls.
 *
 * A receive tries the partitions one after another (queue_take.h). If none has a message, it joins the waiting receives of its queue on
 * this core. The core then watches each partition once (partition_watch.h), however many receives wait. When a watch reports a message,
 * the oldest receive tries that partition, and the watch is restarted after that request. If the watch then reports a backlog, twice as
 * many receives try. So one message costs one attempt per core, and a burst reaches all receives within a few round trips.
 */
#include "broker/sqs/route/queue_ops.h"

#include "base/mem.h"
#include "broker/image/image_records.h"
#include "broker/image/sqs_catalog.h"
#include "broker/security/authorizer.h"
#include "broker/sqs/route/partition_watch.h"
#include "broker/sqs/route/queue_take.h"

enum {
    WAKE_DOUBLINGS_MAX = 6,
    /* A watch is restarted with a growing pause after this many reports in a row that have brought no message. */
    EMPTY_REPORTS_FREE = 8,
    PAUSE_US_STEP = 5 * US_PER_MS,
    PAUSE_STEPS_MAX = 20,
    LATE_TAKE_US = US_PER_S, /* how long a take is still retried after the end of the wait */
};

struct polled_partition {
    struct list_link link; /* in queue->partitions, by number */
    struct polled_queue *queue;
    struct partition_watch watch;
    struct timer pause;
    int doublings;           /* a report wakes 2^doublings receives */
    int empty_reports;       /* consecutive backlogs or failures without a received message */
    uint64_t messages_noted; /* queue->messages_taken at the last report */
};

struct polled_queue {
    struct map_link link; /* router->polled_queues */
    struct sqs_router *router;
    struct uuid topic_id;
    struct list partitions;
    struct list waiting; /* struct queue_receive, oldest first */
    int32_t holds; /* receives that have waited, and partitions whose watch is active or paused */
    uint64_t messages_taken; /* the total that long polls have received */
};

static void take_next(struct queue_receive *op);

/* ---- polled queues ---- */

static uint64_t hash_of(const struct sqs_router *r, const struct uuid *topic_id)
{
    return bytes_hash((struct bytes){topic_id->at, sizeof(topic_id->at)}, r->seed);
}

static bool is_queue(const struct map_link *link, const void *topic_id)
{
    return uuid_equal(CONTAINER_OF(link, const struct polled_queue, link)->topic_id,
                      *(const struct uuid *)topic_id);
}

static struct polled_queue *queue_find(const struct sqs_router *r, const struct uuid *topic_id)
{
    struct map_link *link = map_find(&r->polled_queues, hash_of(r, topic_id), is_queue, topic_id);

    return link == NULL ? NULL : CONTAINER_OF(link, struct polled_queue, link);
}

/* Returns the queue with one more hold, or NULL if out of memory. */
static struct polled_queue *queue_hold(struct sqs_router *r, const struct uuid *topic_id)
{
    struct polled_queue *q = queue_find(r, topic_id);

    if (q == NULL && (q = mem_zalloc(1, sizeof(*q))) != NULL) {
        q->router = r;
        q->topic_id = *topic_id;
        map_add(&r->polled_queues, hash_of(r, topic_id), &q->link);
    }
    if (q != NULL) {
        q->holds++;
    }
    return q;
}

static struct polled_partition *partition_at(struct list_link *link)
{
    return CONTAINER_OF(link, struct polled_partition, link);
}

static void queue_free(struct polled_queue *q)
{
    ASSERT(list_empty(&q->waiting));
    while (!list_empty(&q->partitions)) {
        struct polled_partition *p = partition_at(list_take(&q->partitions));

        timer_wheel_cancel(&q->router->core->timers, &p->pause);
        mem_free(p);
    }
    map_remove(&q->router->polled_queues, &q->link);
    mem_free(q);
}

static void queue_release(struct polled_queue *q)
{
    if (--q->holds == 0) {
        queue_free(q);
    }
}

void polled_queues_free(struct sqs_router *r)
{
    map_for_each(&r->polled_queues, link)
    {
        queue_free(CONTAINER_OF(link, struct polled_queue, link));
    }
    map_deinit(&r->polled_queues);
}

/* ---- ending ---- */

static void stop_waiting(struct queue_receive *op)
{
    timer_wheel_cancel(&op->core->timers, &op->timer);
    if (list_linked(&op->link)) {
        list_remove(&op->queue->waiting, &op->link);
        op->core->stats.sqs_waiting_receives--;
    }
}

static void timer_fired(struct timer *t)
{
    struct queue_receive *op = CONTAINER_OF(t, struct queue_receive, timer);

    stop_waiting(op);
    op->done(op);
}

static void finish_soon(struct queue_receive *op, enum kafka_error error)
{
    stop_waiting(op);
    op->error = error;
    core_timer(op->core, &op->timer, 0);
}

void queue_receive_end(struct queue_receive *op)
{
    if (op->core == NULL) {
        return;
    }
    stop_waiting(op);
    queue_take_end(op->take);
    if (op->queue != NULL) {
        queue_release(op->queue);
    }
    op->core = NULL;
    op->take = NULL;
    op->queue = NULL;
}

/* ---- watching ---- */

static void watch(struct polled_partition *p, bool is_urgent)
{
    struct polled_queue *q = p->queue;

    if (!p->watch.is_active && !timer_pending(&p->pause) && !list_empty(&q->waiting)) {
        q->holds++;
        partition_watch_start(q->router, &p->watch, is_urgent);
    }
}

static void pause_ended(struct timer *t)
{
    struct polled_partition *p = CONTAINER_OF(t, struct polled_partition, pause);

    watch(p, false);
    queue_release(p->queue);
}

static void wake_receives(struct polled_partition *p)
{
    struct list *waiting = &p->queue->waiting;

    for (int i = 0; i < 1 << p->doublings && !list_empty(waiting); i++) {
        struct queue_receive *op = CONTAINER_OF(list_first(waiting), struct queue_receive, link);

        stop_waiting(op);
        op->next_partition = p->watch.partition;
        op->partitions_left = 1;
        take_next(op);
    }
}

static void watch_ended(struct partition_watch *w, enum watch_result result)
{
    struct polled_partition *p = CONTAINER_OF(w, struct polled_partition, watch);
    struct polled_queue *q = p->queue;
    bool was_immediate = result == WATCH_BACKLOG || result == WATCH_FAILED;
    bool has_message = result == WATCH_BACKLOG || result == WATCH_ARRIVED;

    p->empty_reports = was_immediate && p->messages_noted == q->messages_taken
                           ? MIN(p->empty_reports + 1, EMPTY_REPORTS_FREE + PAUSE_STEPS_MAX)
                           : 0;
    p->messages_noted = q->messages_taken;
    p->doublings = result == WATCH_BACKLOG ? MIN(p->doublings + 1, (int)WAKE_DOUBLINGS_MAX) : 0;
    if (has_message) {
        wake_receives(p);
    }
    int steps =
        result == WATCH_FAILED ? p->empty_reports + 1 : p->empty_reports - EMPTY_REPORTS_FREE;
    if (steps > 0) {
        core_timer(q->router->core, &p->pause, (uint64_t)steps * PAUSE_US_STEP);
    } else {
        watch(p, has_message);
        queue_release(q);
    }
}

/* Watches all partitions, also new ones. Returns false if out of memory. */
static bool watch_all(struct polled_queue *q, const struct image_topic *topic)
{
    while (q->partitions.len < (size_t)topic->partition_count) {
        struct polled_partition *p = mem_zalloc(1, sizeof(*p));

        if (p == NULL) {
            return false;
        }
        p->queue = q;
        p->pause.fire = pause_ended;
        p->watch = (struct partition_watch){
            .topic_id = q->topic_id, .partition = (int32_t)q->partitions.len, .ended = watch_ended};
        list_add_last(&q->partitions, &p->link);
    }
    list_for_each (&q->partitions, link) {
        watch(partition_at(link), true);
    }
    return true;
}

static void review(struct sqs_router *r, struct uuid topic_id)
{
    struct polled_queue *q = queue_find(r, &topic_id);

    if (q == NULL) {
        return;
    }
    const struct image_topic *topic = route_queue_topic(r->core->image, topic_id);

    if (topic != NULL) {
        (void)watch_all(q, topic); /* the next receive tries again */
        return;
    }
    list_for_each (&q->waiting, waiting) {
        finish_soon(CONTAINER_OF(waiting, struct queue_receive, link), KAFKA_UNKNOWN_TOPIC_ID);
    }
}

static void topic_changed(void *router, const struct image_topic *old,
                          const struct image_topic *now)
{
    review(router, (now != NULL ? now : old)->id);
}

static void queue_changed(void *router, const void *old, const void *now)
{
    const struct sqs_queue_record *queue = old != NULL ? old : now;

    review(router, queue->topic_id);
}

void polled_queues_review(struct sqs_router *r, const struct image *old)
{
    image_topics_changed(old, r->core->image, topic_changed, r);
    image_records_changed(old, r->core->image, RECORDS_SQS_QUEUE, queue_changed, r);
}

void polled_queues_end_waits(struct sqs_router *r)
{
    map_for_each(&r->polled_queues, link)
    {
        list_for_each (&CONTAINER_OF(link, struct polled_queue, link)->waiting, waiting) {
            struct timer *t = &CONTAINER_OF(waiting, struct queue_receive, link)->timer;

            if (t->due_us > r->core->now_us) {
                timer_wheel_cancel(&r->core->timers, t);
                core_timer(r->core, t, 0);
            }
        }
    }
}

/* ---- receiving ---- */

static bool may_wait(const struct queue_receive *op)
{
    return op->core->now_us < op->started_us + op->wait_us && !op->core->parting;
}

static void wait_for_message(struct queue_receive *op)
{
    struct core *c = op->core;
    const struct image_topic *topic = route_queue_topic(c->image, op->target.topic_id);
    bool has_waited = op->queue != NULL;

    if (topic == NULL) {
        finish_soon(op, KAFKA_UNKNOWN_TOPIC_ID);
        return;
    }
    if (!has_waited && (op->queue = queue_hold(c->sqs_router, &topic->id)) == NULL) {
        finish_soon(op, KAFKA_THROTTLING_QUOTA_EXCEEDED);
        return;
    }
    (has_waited ? list_add_first : list_add_last)(&op->queue->waiting, &op->link);
    c->stats.sqs_waiting_receives++;
    timer_wheel_add(&c->timers, &op->timer, op->started_us + op->wait_us);
    if (!watch_all(op->queue, topic)) {
        finish_soon(op, KAFKA_THROTTLING_QUOTA_EXCEEDED);
    }
}

static void taken(struct queue_take *take, enum kafka_error error)
{
    struct queue_receive *op = take->receive;
    /* A partition that is unavailable does not keep a receive from the others. */
    bool is_skipped = take->call.tries_once && error != KAFKA_UNKNOWN_TOPIC_ID &&
                      error != KAFKA_THROTTLING_QUOTA_EXCEEDED &&
                      kafka_error_info(error)->retriable;

    if (take->count > 0 || (error != KAFKA_NONE && !is_skipped)) {
        if (op->queue != NULL) {
            op->queue->messages_taken += (uint64_t)take->count;
        }
        op->error = error;
        op->messages = take->messages;
        op->count = take->count;
        op->is_full = false;
        op->done(op);
        return;
    }
    op->has_answer = op->has_answer || error == KAFKA_NONE;
    op->is_full = op->is_full || (error == KAFKA_NONE && take->response.is_full);
    op->take = NULL;
    queue_take_end(take);
    if (op->partitions_left > 0) {
        take_next(op);
    } else if (may_wait(op)) {
        wait_for_message(op);
    } else {
        op->done(op);
    }
}

static void take_next(struct queue_receive *op)
{
    const struct image_topic *topic = route_queue_topic(op->core->image, op->target.topic_id);
    struct queue_take *take = topic == NULL ? NULL : queue_take_new(op->core->sqs_router, op);

    if (take == NULL) {
        finish_soon(op, topic == NULL ? KAFKA_UNKNOWN_TOPIC_ID : KAFKA_THROTTLING_QUOTA_EXCEEDED);
        return;
    }
    op->take = take;
    op->partitions_left--;
    take->done = taken;
    take->call.partition = op->next_partition++ % topic->partition_count;
    take->call.until_us = op->started_us + MAX(op->wait_us + LATE_TAKE_US, (uint64_t)QUEUE_OP_US);
    take->call.tries_once = op->partitions_left > 0 || op->has_answer;
    queue_take_start(take);
}

/* True if the leaders would report any message of the queue at once, so that a long poll need not ask them first. A receive that lacks a
 * permission or has an attempt id must still go to a leader. */
static bool may_skip_take(const struct queue_receive *op, const struct image_topic *topic)
{
    const struct core *c = op->core;
    const struct polled_queue *q =
        may_wait(op) && op->attempt_id.len == 0 ? queue_find(c->sqs_router, &topic->id) : NULL;
    struct sqs_group_name room;

    if (q == NULL || q->partitions.len != (size_t)topic->partition_count) {
        return false;
    }
    list_for_each (&q->partitions, link) {
        if (!partition_at(link)->watch.is_sent) {
            return false;
        }
    }
    return caller_allowed(op->target.caller, c->image, ACL_READ, ACL_TOPIC, topic->name) &&
           caller_allowed(op->target.caller, c->image, ACL_READ, ACL_GROUP,
                          sqs_group_of(topic->name, &room));
}

void queue_receive_start(struct core *c, struct queue_receive *op)
{
    struct sqs_router *r = sqs_router_of(c);
    const struct image_topic *topic = route_queue_topic(c->image, op->target.topic_id);

    ASSERT_ON_CORE(c);
    ASSERT(op->core == NULL && op->messages_max > 0 &&
           op->messages_max <= QUEUE_RECEIVE_MESSAGES_MAX);
    op->core = c;
    op->started_us = c->now_us;
    op->timer.fire = timer_fired;
    if (r == NULL || topic == NULL) {
        finish_soon(op, topic == NULL ? KAFKA_UNKNOWN_TOPIC_ID : KAFKA_THROTTLING_QUOTA_EXCEEDED);
    } else if (may_skip_take(op, topic)) {
        wait_for_message(op);
    } else {
        /* A repeated attempt visits the partitions in the same order, on any node. */
        op->next_partition =
            op->attempt_id.len == 0
                ? route_next_partition(r, topic)
                : (int32_t)(bytes_hash(op->attempt_id, 0) % (uint64_t)topic->partition_count);
        op->partitions_left = topic->partition_count;
        take_next(op);
    }
}

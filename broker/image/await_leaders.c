/* broker/image/await_leaders.c: polls, because cores get no message when a leader changes (broker/image/leaders.c).
 * A partition that has been seen with a leader is not checked again.
 */
#include "broker/image/await_leaders.h"

#include "broker/image/image.h"
#include "broker/image/leaders.h"
#include "broker/peers/peers.h"

enum { POLL_US = 2 * 1000, SUCCESSION_REPLICAS_MIN = 3 };

struct leaders_awaited {
    struct timer timer;
    struct request *rq;
    struct leaders_wanted wanted;
    int32_t at, partition; /* the first topic and partition still without a leader */
    uint64_t until_us;
};

bool leader_needs_successor(const struct core *c, int32_t leader, int32_t replica_count)
{
    return leader >= 0 && replica_count >= SUCCESSION_REPLICAS_MIN && !peers_is_alive(c, leader);
}

static bool all_have_leaders(struct leaders_awaited *a)
{
    for (; a->at < a->wanted.count; a->at++, a->partition = 0) {
        const struct image_topic *topic =
            image_topic_by_name(a->rq->core->image, a->wanted.topics[a->at]);

        for (; topic != NULL && a->partition < topic->partition_count; a->partition++) {
            int32_t leader = leader_of(topic, a->partition).broker;

            if (leader < 0 ||
                leader_needs_successor(a->rq->core, leader,
                                       topic->partitions[a->partition].replica_count)) {
                return false;
            }
        }
    }
    return true;
}

static void poll_leaders(struct timer *t)
{
    struct leaders_awaited *a = CONTAINER_OF(t, struct leaders_awaited, timer);

    if (all_have_leaders(a) || a->rq->core->now_us >= a->until_us || request_abandoned(a->rq)) {
        a->rq->sent = NULL;
        if (a->wanted.then != NULL) {
            a->wanted.then(a->rq, a->wanted.context);
        }
        request_release(a->rq);
    } else {
        request_timer(a->rq, t, POLL_US);
    }
}

/* Called if the request is dropped at node shutdown. */
static void dropped(struct request *rq)
{
    struct leaders_awaited *a = rq->handler_state;

    timer_wheel_cancel(&rq->core->timers, &a->timer);
}

void await_leaders(struct request *rq, const struct leaders_wanted *wanted)
{
    struct leaders_awaited *a = ARENA_NEW(rq->arena, struct leaders_awaited);

    if (a == NULL) {
        request_release(rq);
        return;
    }
    *a = (struct leaders_awaited){
        .timer.fire = poll_leaders,
        .rq = rq,
        .wanted = *wanted,
        .until_us = rq->core->now_us +
                    (uint64_t)MIN(MAX(wanted->timeout_ms, 0), AWAIT_LEADERS_MS_MAX) * US_PER_MS};
    rq->handler_state = a;
    rq->sent = dropped;
    poll_leaders(&a->timer);
}

static int32_t ms_left(const struct core *c, uint64_t from_us, int32_t span_ms)
{
    uint64_t since_ms = (c->now_us - from_us) / US_PER_MS;

    return from_us == 0 || since_ms >= (uint64_t)span_ms ? 0 : span_ms - (int32_t)since_ms;
}

int32_t await_leaders_ms_left(const struct core *c)
{
    return ms_left(c, c->image_us, AWAIT_LEADERS_MS_MAX);
}

int32_t await_successors_ms_left(const struct core *c)
{
    return ms_left(c, peers_lost_us(c), AWAIT_SUCCESSORS_MS_MAX);
}

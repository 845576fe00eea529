/* broker/sqs/route/partition_watch.c: puts watches into QueueWatch requests.
 *
 * A request ends with the first of its partitions that has a message, and the others must then be watched again. So busy partitions get
 * single requests, and idle ones share. The more shared requests are in flight, the longer the next one gathers. That keeps their
 * number to a few hundred, however many queues are polled.
 */
#include "broker/sqs/route/partition_watch.h"

#include "base/mem.h"
#include "broker/calls/broker_call.h"
#include "broker/image/leaders.h"
#include "schema/apis.h"
#include "schema/queue_watch.h"

enum {
    SINGLE_WATCHES_MAX = PEER_CALL_COUNT_MAX / 8,
    GATHER_US_PER_GROUP = 2 * US_PER_MS,
    RESPONSE_US = 2 * US_PER_S,
    ARENA_BYTES_MAX = 1 << 20,
};

struct watch_call {
    struct list_link link;
    struct list *in; /* router->single_watches or router->group_watches */
    struct list watches;
    struct arena arena;
    struct broker_call call;
    struct queue_watch_response response;
};

static struct partition_watch *watch_at(struct list_link *link)
{
    return CONTAINER_OF(link, struct partition_watch, link);
}

static int32_t leader_for(const struct sqs_router *r, const struct partition_watch *w)
{
    return leader_of(image_topic_by_id(r->core->image, w->topic_id), w->partition).broker;
}

static void end_watch(struct partition_watch *w, enum watch_result result)
{
    w->is_active = w->is_sent = false;
    w->ended(w, result);
}

static void call_free(struct watch_call *wc)
{
    broker_call_cancel(&wc->call);
    list_remove(wc->in, &wc->link);
    arena_deinit(&wc->arena);
    mem_free(wc);
}

static void answered(struct broker_call *call, enum err e)
{
    struct watch_call *wc = CONTAINER_OF(call, struct watch_call, call);
    const struct queue_watch_response *out = &wc->response;
    bool is_valid =
        e == OK && out->error_code == KAFKA_NONE && (size_t)out->results.len == wc->watches.len;

    for (int32_t i = 0; !list_empty(&wc->watches); i++) {
        int result = is_valid ? out->results.at[i] : WATCH_FAILED;

        end_watch(watch_at(list_take(&wc->watches)),
                  result >= WATCH_NOTHING && result < WATCH_FAILED ? (enum watch_result)result
                                                                   : WATCH_FAILED);
    }
    call_free(wc);
}

/* Returns NULL if out of memory. */
static struct watch_call *call_new(struct list *in)
{
    struct watch_call *wc = mem_zalloc(1, sizeof(*wc));

    if (wc != NULL) {
        wc->in = in;
        list_add_last(in, &wc->link);
        arena_init(&wc->arena, ARENA_BYTES_MAX);
    }
    return wc;
}

static void call_start(struct sqs_router *r, struct watch_call *wc, int32_t leader)
{
    const struct queue_watch_request in = {
        .wait_ms = WATCH_WAIT_MS,
        .partitions = queue_watch_request_partitions_new(&wc->arena, (int32_t)wc->watches.len)};
    int32_t count = 0;

    wc->call = (struct broker_call){.api = API_QUEUE_WATCH,
                                    .in = &in,
                                    .out = &wc->response,
                                    .arena = &wc->arena,
                                    .timeout_us = (uint64_t)WATCH_WAIT_MS * US_PER_MS + RESPONSE_US,
                                    .done = answered};
    list_for_each (&wc->watches, link) {
        struct partition_watch *w = watch_at(link);

        w->is_sent = true;
        wc->call.topic_id = w->topic_id;
        wc->call.partition = w->partition;
        if (count < in.partitions.len) {
            in.partitions.at[count++] = (struct queue_watch_request_partition){
                .topic_id = w->topic_id, .partition = w->partition};
        }
    }
    broker_call_start(r->core, leader, &wc->call);
}

/* Sends the first watch of the list, and others with the same leader. */
static void send_group(struct sqs_router *r, struct list *wanted)
{
    struct partition_watch *first = watch_at(list_take(wanted));
    int32_t leader = leader_for(r, first);
    struct watch_call *wc = leader < 0 ? NULL : call_new(&r->group_watches);

    if (wc == NULL) {
        end_watch(first, WATCH_FAILED);
        return;
    }
    list_add_last(&wc->watches, &first->link);
    list_for_each (wanted, link) {
        if (wc->watches.len == WATCH_PARTITIONS_MAX) {
            break;
        }
        if (leader_for(r, watch_at(link)) == leader) {
            list_remove(wanted, link);
            list_add_last(&wc->watches, link);
        }
    }
    call_start(r, wc, leader);
}

static void send_wanted(struct timer *t)
{
    struct sqs_router *r = CONTAINER_OF(t, struct sqs_router, watch_timer);
    struct list wanted = {0};

    /* A watch that is restarted in ended() belongs to the next round. */
    list_for_each (&r->watches_wanted, link) {
        list_remove(&r->watches_wanted, link);
        list_add_last(&wanted, link);
    }
    while (!list_empty(&wanted)) {
        send_group(r, &wanted);
    }
}

void partition_watch_start(struct sqs_router *r, struct partition_watch *w, bool is_urgent)
{
    int32_t leader =
        is_urgent && r->single_watches.len < SINGLE_WATCHES_MAX ? leader_for(r, w) : -1;
    struct watch_call *wc = leader < 0 ? NULL : call_new(&r->single_watches);

    ASSERT(!w->is_active);
    w->is_active = true;
    if (wc != NULL) {
        list_add_last(&wc->watches, &w->link);
        call_start(r, wc, leader);
        return;
    }
    list_add_last(&r->watches_wanted, &w->link);
    if (!timer_pending(&r->watch_timer)) {
        r->watch_timer.fire = send_wanted;
        core_timer(r->core, &r->watch_timer, r->group_watches.len * GATHER_US_PER_GROUP);
    }
}

void partition_watches_free(struct sqs_router *r)
{
    timer_wheel_cancel(&r->core->timers, &r->watch_timer);
    list_for_each (&r->single_watches, link) {
        call_free(CONTAINER_OF(link, struct watch_call, link));
    }
    list_for_each (&r->group_watches, link) {
        call_free(CONTAINER_OF(link, struct watch_call, link));
    }
}

/* broker/coordinators/transactions/marker_sender.c: tracks and retries the transaction markers in flight.
 *
 * WHY      A decided transaction must end on every partition despite any failure, because read_committed consumers wait for each
 *          marker. So a marker that cannot be written now is retried indefinitely.
 * ROUTING  Every attempt goes to the partition's current leader.
 * DELETED  A partition that is missing from the metadata was deleted, and needs no marker. If another node is the controller, the
 *          local metadata may just be stale, so the partition is skipped only after UNKNOWN_US.
 * FENCED   A partition that has seen a newer coordinator epoch rejects the marker. This coordinator will soon learn that it was
 *          replaced, so the marker is not retried, and `done` is never called.
 * REJECTED If a marker is rejected for its producer epoch, the transaction is still open on that partition. The marker is retried
 *          until an operator aborts that transaction. Neither rule applies with txn_marking.may_be_outdated.
 * OWNER    The coordinator's core.
 */
#include "broker/coordinators/transactions/marker_sender.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/controller/controller_call.h"
#include "broker/coordinators/transactions/txn_aborts.h"
#include "broker/image/leaders.h"
#include "broker/partition/marker_call.h"

enum { RETRY_US = 50 * 1000, UNKNOWN_US = 30 * 1000 * 1000 };

struct marker_sender_part {
    struct marker_call call;
    struct marker_sender *all;
    struct bytes topic; /* points into the txn_marking; invalid after marker_sender_forget() */
    bool done, in_flight, reported;
};

struct marker_sender {
    struct list_link link; /* in core->markings */
    struct core *core;
    struct txn_marking *of; /* NULL after marker_sender_forget() */
    struct marker_sender_order order;
    struct timer timer; /* for the next retry, or the deferred `done` */
    uint64_t begun_us;
    int32_t count, left, in_flight;
    bool sending; /* try_all() is running */
    struct marker_sender_part parts[];
};

static void try_all(struct marker_sender *w);

static void discard(struct marker_sender *w)
{
    timer_wheel_cancel(&w->core->timers, &w->timer);
    list_remove(&w->core->markings, &w->link);
    mem_free(w);
}

static void finish(struct marker_sender *w)
{
    struct txn_marking *m = w->of;
    struct marker_sender_order order = w->order;

    m->context = NULL;
    discard(w);
    order.done(order.context, m);
}

static void due(struct timer *t)
{
    struct marker_sender *w = CONTAINER_OF(t, struct marker_sender, timer);

    if (w->left > 0) {
        try_all(w);
    } else {
        finish(w);
    }
}

static void due_in(struct marker_sender *w, uint64_t us)
{
    if (!timer_pending(&w->timer)) {
        w->timer.fire = due;
        core_timer(w->core, &w->timer, us);
    }
}

static void marker_done(struct marker_call *call)
{
    struct marker_sender_part *part = CONTAINER_OF(call, struct marker_sender_part, call);
    struct marker *marker = &call->marker;
    struct marker_sender *w = part->all;

    if (w->of != NULL && w->of->may_be_outdated &&
        (marker->error == KAFKA_INVALID_PRODUCER_EPOCH ||
         marker->error == KAFKA_TRANSACTION_COORDINATOR_FENCED)) {
        marker->error = KAFKA_NONE;
    }
    part->in_flight = false;
    w->in_flight--;
    if (marker->error == KAFKA_NONE) {
        part->done = true;
        w->left--;
    }
    if (w->of == NULL) {
        if (w->in_flight == 0) {
            discard(w);
        }
        return;
    }
    w->of->next_is_open = w->of->next_is_open || marker->next_is_open;
    if (part->done && !w->of->commit && w->of->aborts != NULL) {
        txn_aborts_put(w->of->aborts, marker->op.topic_id, marker->op.partition,
                       marker->aborted_at);
    }
    if (marker->error == KAFKA_INVALID_PRODUCER_EPOCH && !part->reported) {
        part->reported = true;
        log_warn(
            "transaction marker refused, retrying: the partition has an open transaction "
            "with a newer producer epoch (see weir txn abort)",
            "transactional_id=%.*s topic=%.*s partition=%d", BYTES_ARG(w->of->transactional_id),
            BYTES_ARG(part->topic), marker->op.partition);
    }
    if (marker->error == KAFKA_TRANSACTION_COORDINATOR_FENCED) {
        log_warn("transaction marker refused: this coordinator was replaced",
                 "transactional_id=%.*s topic=%.*s partition=%d",
                 BYTES_ARG(w->of->transactional_id), BYTES_ARG(part->topic), marker->op.partition);
        part->in_flight = true; /* left set, so that this marker is never retried */
    } else if (marker->error != KAFKA_NONE) {
        due_in(w, RETRY_US);
    } else if (w->left == 0 && !w->sending) {
        finish(w);
    }
}

static bool is_gone(const struct marker_sender *w, const struct marker_sender_part *part)
{
    const struct image_topic *topic = image_topic_by_name(w->core->image, part->topic);

    return (topic == NULL || part->call.marker.op.partition >= topic->partition_count) &&
           (!controller_is_elsewhere(w->core) || w->core->now_us - w->begun_us > UNKNOWN_US);
}

static void try_one(struct marker_sender *w, struct marker_sender_part *part)
{
    const struct image_topic *topic = image_topic_by_name(w->core->image, part->topic);

    if (is_gone(w, part)) {
        part->done = true;
        w->left--;
    } else if (topic == NULL) {
        due_in(w, RETRY_US);
    } else {
        part->in_flight = true;
        w->in_flight++;
        part->call.marker.op.topic_id = topic->id;
        part->call.marker.last_abort =
            txn_aborts_get(w->of->aborts, topic->id, part->call.marker.op.partition);
        marker_call_start(w->core, leader_of(topic, part->call.marker.op.partition).broker,
                          &part->call);
    }
}

static void try_all(struct marker_sender *w)
{
    w->sending = true;
    for (int32_t i = 0; i < w->count; i++) {
        if (!w->parts[i].done && !w->parts[i].in_flight) {
            try_one(w, &w->parts[i]);
        }
    }
    w->sending = false;
    if (w->left == 0) {
        due_in(w, 0); /* deferred, so that `done` never runs inside marker_sender_start() */
    }
}

static void fill(struct marker_sender *w, const struct txn_marking *m)
{
    for (int32_t i = 0; i < m->topic_count; i++) {
        for (int32_t k = 0; k < m->topics[i].count; k++) {
            w->parts[w->count++] = (struct marker_sender_part){
                .call = {.marker = {.op.partition = m->topics[i].partitions[k],
                                    .end = {.commit = m->commit,
                                            .coordinator_epoch = w->order.coordinator_epoch,
                                            .producer_id = m->producer_id,
                                            .producer_epoch = m->producer_epoch},
                                    .bumped = m->bumped,
                                    .abort_free_epoch = m->abort_free_epoch},
                         .done = marker_done},
                .all = w,
                .topic = m->topics[i].name};
        }
    }
    w->left = w->count;
}

bool marker_sender_start(struct core *c, struct txn_marking *m,
                         const struct marker_sender_order *order)
{
    size_t count = 0;

    for (int32_t i = 0; i < m->topic_count; i++) {
        count += (size_t)m->topics[i].count;
    }
    struct marker_sender *w = mem_zalloc(1, sizeof(*w) + count * sizeof(w->parts[0]));
    if (w == NULL) {
        return false;
    }
    w->core = c;
    w->of = m;
    w->order = *order;
    w->begun_us = c->now_us;
    m->context = w;
    list_add_last(&c->markings, &w->link);
    fill(w, m);
    try_all(w);
    return true;
}

void marker_sender_forget(struct txn_marking *m)
{
    struct marker_sender *w = m->context;

    m->context = NULL;
    if (w == NULL) {
        return;
    }
    w->of = NULL;
    timer_wheel_cancel(&w->core->timers, &w->timer);
    if (w->in_flight == 0) {
        discard(w);
    }
}

void markings_free(struct core *c)
{
    while (!list_empty(&c->markings)) {
        discard(CONTAINER_OF(list_first(&c->markings), struct marker_sender, link));
    }
}

/* broker/sqs/route/queue_fanout.c: settling, counting and purging. Each makes one routed call per partition that it concerns.
 *
 * The calls run at the same time and share one arena. The operation is done when the last one has ended.
 */
#include "broker/sqs/route/queue_ops.h"

#include "base/mem.h"
#include "broker/sqs/route/routed_call.h"
#include "schema/apis.h"
#include "schema/queue_admin.h"
#include "schema/queue_settle.h"

enum { ARENA_BYTES_MAX = 64 << 20 };

struct fanout_call {
    struct routed_call call;
    struct queue_fanout *fanout;
    union {
        struct queue_settle_response settled;
        struct queue_admin_response administered;
    };
};

struct queue_fanout {
    struct arena arena;
    struct queue_settle *settle; /* one of these two is set */
    struct queue_admin *admin;
    int32_t count, pending;
    struct fanout_call calls[];
};

/* Returns NULL if out of memory. */
static struct queue_fanout *fanout_new(struct core *c, int32_t calls_max)
{
    struct queue_fanout *f =
        sqs_router_of(c) == NULL
            ? NULL
            : mem_zalloc(1, sizeof(*f) + (size_t)calls_max * sizeof(struct fanout_call));

    if (f != NULL) {
        arena_init(&f->arena, ARENA_BYTES_MAX);
    }
    return f;
}

static void fanout_free(struct queue_fanout *f)
{
    if (f == NULL) {
        return;
    }
    /* Cancel in reverse order, so that a call that waits for room is not started by the cancellation of another. */
    for (int32_t i = f->count - 1; i >= 0; i--) {
        routed_call_cancel(&f->calls[i].call);
    }
    arena_deinit(&f->arena);
    mem_free(f);
}

static struct routed_call *add_call(const struct core *c, struct queue_fanout *f,
                                    const struct queue_target *target, int32_t partition)
{
    struct fanout_call *next = &f->calls[f->count++];

    f->pending++;
    next->fanout = f;
    next->call = (struct routed_call){.caller = target->caller,
                                      .topic_id = target->topic_id,
                                      .partition = partition,
                                      .out = &next->settled,
                                      .arena = &f->arena,
                                      .until_us = c->now_us + QUEUE_OP_US};
    return &next->call;
}

/* ---- settling ---- */

static enum kafka_error error_of_settle(const struct routed_call *call)
{
    return ((const struct queue_settle_response *)call->out)->error_code;
}

static void settled(struct routed_call *call, enum kafka_error error)
{
    struct fanout_call *fc = CONTAINER_OF(call, struct fanout_call, call);
    struct queue_settle *op = fc->fanout->settle;
    int32_t at = 0;

    for (int32_t i = 0; i < op->count; i++) {
        struct queue_settle_entry *entry = &op->entries[i];

        if (entry->receipt.partition != call->partition) {
            continue;
        }
        int outcome =
            error == KAFKA_NONE && at < fc->settled.outcomes.len ? fc->settled.outcomes.at[at] : -1;

        if (outcome >= QUEUE_SETTLED && outcome <= QUEUE_HIDDEN_TOO_LONG) {
            entry->outcome = (enum queue_outcome)outcome;
        } else {
            entry->error = error == KAFKA_NONE ? KAFKA_UNKNOWN_SERVER_ERROR : error;
        }
        at++;
    }
    if (--fc->fanout->pending == 0) {
        op->done(op);
    }
}

static void settle_partition(struct core *c, struct queue_settle *op, int32_t partition)
{
    struct queue_settle_request_receipt receipts[QUEUE_SETTLE_ENTRIES_MAX];
    struct queue_settle_request in = {.topic_id = op->target.topic_id,
                                      .partition = partition,
                                      .action = (int8_t)op->action,
                                      .receipts = {receipts, 0}};
    struct routed_call *call = add_call(c, op->fanout, &op->target, partition);

    for (int32_t i = 0; i < op->count; i++) {
        const struct queue_settle_entry *entry = &op->entries[i];

        if (entry->receipt.partition == partition) {
            receipts[in.receipts.len++] =
                (struct queue_settle_request_receipt){.offset = entry->receipt.offset,
                                                      .state_epoch = entry->receipt.state_epoch,
                                                      .receive_count = entry->receipt.receive_count,
                                                      .hide_ms = entry->visibility_ms};
        }
    }
    call->api = API_QUEUE_SETTLE;
    call->tries_once = op->action == QUEUE_UNDO_RECEIVE;
    call->error_of = error_of_settle;
    call->done = settled;
    routed_call_start(c->sqs_router, call, &in);
}

/* Lists the distinct partitions of the receipts that the topic has, and returns their number. */
static int32_t list_partitions(const struct queue_settle *op, const struct image_topic *topic,
                               int32_t out[QUEUE_SETTLE_ENTRIES_MAX])
{
    int32_t count = 0;

    for (int32_t i = 0; topic != NULL && i < op->count; i++) {
        int32_t partition = op->entries[i].receipt.partition, at = 0;

        while (at < count && out[at] != partition) {
            at++;
        }
        if (at == count && partition >= 0 && partition < topic->partition_count) {
            out[count++] = partition;
        }
    }
    return count;
}

static void settle_refused(struct timer *t)
{
    struct queue_settle *op = CONTAINER_OF(t, struct queue_settle, timer);

    op->done(op);
}

void queue_settle_start(struct core *c, struct queue_settle *op)
{
    const struct image_topic *topic = route_queue_topic(c->image, op->target.topic_id);
    int32_t partitions[QUEUE_SETTLE_ENTRIES_MAX];

    ASSERT_ON_CORE(c);
    ASSERT(op->count > 0 && op->count <= QUEUE_SETTLE_ENTRIES_MAX && op->core == NULL);

    int32_t count = list_partitions(op, topic, partitions);

    op->core = c;
    op->fanout = fanout_new(c, count);
    for (int32_t i = 0; i < op->count; i++) {
        op->entries[i].outcome = QUEUE_RECEIPT_UNKNOWN;
        op->entries[i].error = topic == NULL        ? KAFKA_UNKNOWN_TOPIC_ID
                               : op->fanout == NULL ? KAFKA_THROTTLING_QUOTA_EXCEEDED
                                                    : KAFKA_NONE;
    }
    if (op->fanout == NULL || count == 0) {
        op->timer.fire = settle_refused;
        core_timer(c, &op->timer, 0);
        return;
    }
    op->fanout->settle = op;
    for (int32_t i = 0; i < count; i++) {
        settle_partition(c, op, partitions[i]);
    }
}

void queue_settle_end(struct queue_settle *op)
{
    if (op->core != NULL) {
        timer_wheel_cancel(&op->core->timers, &op->timer);
        fanout_free(op->fanout);
        op->fanout = NULL;
        op->core = NULL;
    }
}

/* ---- counting and purging ---- */

static enum kafka_error error_of_admin(const struct routed_call *call)
{
    return ((const struct queue_admin_response *)call->out)->error_code;
}

static void administered(struct routed_call *call, enum kafka_error error)
{
    struct fanout_call *fc = CONTAINER_OF(call, struct fanout_call, call);
    struct queue_admin *op = fc->fanout->admin;

    if (error == KAFKA_NONE) {
        op->counts.visible += fc->administered.visible;
        op->counts.in_flight += fc->administered.in_flight;
        op->counts.delayed += fc->administered.delayed;
    } else {
        op->error = error;
    }
    if (--fc->fanout->pending == 0) {
        op->done(op);
    }
}

static void admin_refused(struct timer *t)
{
    struct queue_admin *op = CONTAINER_OF(t, struct queue_admin, timer);

    op->done(op);
}

void queue_admin_start(struct core *c, struct queue_admin *op)
{
    const struct image_topic *topic = route_queue_topic(c->image, op->target.topic_id);

    ASSERT_ON_CORE(c);
    ASSERT(op->core == NULL);
    op->core = c;
    op->counts = (struct queue_counts){0};
    op->fanout = topic == NULL ? NULL : fanout_new(c, topic->partition_count);
    if (op->fanout == NULL) {
        op->error = topic == NULL ? KAFKA_UNKNOWN_TOPIC_ID : KAFKA_THROTTLING_QUOTA_EXCEEDED;
        op->timer.fire = admin_refused;
        core_timer(c, &op->timer, 0);
        return;
    }
    op->error = KAFKA_NONE;
    op->fanout->admin = op;
    for (int32_t i = 0; i < topic->partition_count; i++) {
        const struct queue_admin_request in = {
            .topic_id = topic->id, .partition = i, .purge = op->action == QUEUE_PURGE};
        struct routed_call *call = add_call(c, op->fanout, &op->target, i);

        call->api = API_QUEUE_ADMIN;
        call->error_of = error_of_admin;
        call->done = administered;
        routed_call_start(c->sqs_router, call, &in);
    }
}

void queue_admin_end(struct queue_admin *op)
{
    if (op->core != NULL) {
        timer_wheel_cancel(&op->core->timers, &op->timer);
        fanout_free(op->fanout);
        op->fanout = NULL;
        op->core = NULL;
    }
}

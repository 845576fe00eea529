/* tests/unit/share_receipt_stage.h: receives and receipts as direct calls, on the simulated nodes of tests/sim/share_stage.h. */
#pragma once

#include "broker/queues/share_check.h"
#include "broker/queues/share_leader_check.h"
#include "tests/sim/share_stage.h"

#define QUEUE_TOPIC PAIRS("weir.queue", "true")
#define UNLIMITED   "weir.share.attempts", "unlimited"
#define FIFO        "weir.share.order", "key"

enum { HOUR_MS = 60 * 60 * 1000 };

/* A receive and its receipts, which are in the order of c.offsets. */
struct receive {
    struct stage_call c;
    struct share_receipt receipts[SHARE_ATTEMPT_RECORDS_MAX];
    int64_t first_received_ms[SHARE_ATTEMPT_RECORDS_MAX];
};

static inline void receive_ended(struct share_call *call)
{
    struct receive *r = CONTAINER_OF(call, struct receive, c.call);
    const struct share_part *part = &r->c.part;
    size_t count = 0;

    for (const struct share_acquired *a = part->result.acquired;
         a != NULL && a < part->result.acquired + part->result.acquired_count; a++) {
        for (int64_t at = a->first_offset; at <= a->last_offset && count < COUNT_OF(r->receipts);
             at++) {
            r->first_received_ms[count] = a->first_received_ms;
            r->receipts[count++] = (struct share_receipt){.offset = at,
                                                          .state_epoch = part->result.state_epoch,
                                                          .delivery_count = a->delivery_count};
        }
    }
    stage_call_ended(call);
}

/* Returns a receive that does not wait. The test may change it before stage_begin(). */
static inline struct receive *receive_new(struct trio *t, int records_max, int32_t hide_ms)
{
    struct receive *r = ARENA_NEW(t->arena, struct receive);

    r->c = *stage_call(t, "r", 0);
    r->c.offsets = ARENA_ARRAY(t->arena, int64_t, records_max);
    r->c.part.request.acquire = true;
    r->c.call.parts = &r->c.part;
    r->c.call.records_max = records_max;
    r->c.call.record_limit = false;
    r->c.call.receive = (struct share_receive){.is_wanted = true, .hide_ms = hide_ms};
    r->c.call.done = receive_ended;
    return r;
}

static inline struct receive *receive_as(struct trio *t, const char *attempt_id, int records_max,
                                         int32_t hide_ms)
{
    struct receive *r = receive_new(t, records_max, hide_ms);

    r->c.call.receive.attempt_id = bytes_of(attempt_id);
    CHECK_EQ(stage_do(t, &r->c)->part.result.error, KAFKA_NONE);
    return r;
}

static inline struct receive *receive(struct trio *t, int records_max, int32_t hide_ms)
{
    return receive_as(t, "", records_max, hide_ms);
}

#define CHECK_RECEIVED(receive_, ...) CHECK_ACQUIRED(&(receive_)->c, __VA_ARGS__)

static inline struct stage_call *use_new(struct trio *t, struct share_receipt receipt,
                                         enum share_receipt_action action, int32_t hide_ms)
{
    struct stage_call *c = stage_call(t, "s", 0);

    receipt.action = action;
    receipt.hide_ms = hide_ms;
    c->part.request.receipts = ARENA_NEW(t->arena, struct share_receipt);
    c->part.request.receipts[0] = receipt;
    c->part.request.receipt_count = 1;
    return c;
}

static inline enum share_receipt_result use(struct trio *t, struct share_receipt receipt,
                                            enum share_receipt_action action, int32_t hide_ms)
{
    struct stage_call *c = stage_do(t, use_new(t, receipt, action, hide_ms));

    CHECK_EQ(c->part.result.ack_error, KAFKA_NONE);
    return c->part.request.receipts[0].result;
}

static inline enum share_receipt_result erase(struct trio *t, struct share_receipt receipt)
{
    return use(t, receipt, SHARE_RECEIPT_DELETE, 0);
}

static inline enum share_receipt_result hide(struct trio *t, struct share_receipt receipt,
                                             int32_t hide_ms)
{
    return use(t, receipt, SHARE_RECEIPT_HIDE, hide_ms);
}

__attribute__((noinline, unused)) static enum kafka_error try_purge(struct trio *t)
{
    return stage_admin(t, (struct share_admin){.action = SHARE_ADMIN_PURGE}).error;
}

static inline void purge(struct trio *t)
{
    CHECK_EQ(try_purge(t), KAFKA_NONE);
}

/* Cuts the leader's power, starts it again, and waits until the cluster has settled. */
static inline void crash_leader(struct trio *t)
{
    int leader = stage_leader(t);

    trio_down(t, leader);
    stage_run_ms(t, t->count > 1 ? 5000 : 0);
    trio_up(t, leader);
    stage_run_ms(t, t->count > 1 ? 5000 : 500);
}

static inline void cut_off(struct trio *t, int node)
{
    for (int other = 0; other < t->count; other++) {
        if (other != node) {
            sim_net_cut_both(t->at[node].machine, t->at[other].machine);
        }
    }
}

static inline void check_invariants(struct trio *t)
{
    for (int core = 0; core < TRIO_CORES; core++) {
        struct core *c = trio_enter(t, stage_leader(t), core);
        const struct partition *p = partition_find(c, &stage_topic(t, JOBS)->id, 0);
        const char *why = share_leader_check(c);

        why = why != NULL || p == NULL ? why : share_check(p);
        CHECK_SAYS(why == NULL, "%s", why);
        trio_leave(c);
    }
}

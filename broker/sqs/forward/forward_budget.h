/* broker/sqs/forward/forward_budget.h: shares a core's memory and CPU time among its forwarders.
 *
 *     forward_claim_start();  granted();  filter, and start the writes;  forward_claim_hold();  ...  forward_claim_end()
 *
 * TIME     A message wakes all subscriptions of its topic at once. Claims are granted only while the event loop iteration is short, so
 *          that the core's other work goes on meanwhile.
 * MEMORY   Writes that take long, and those of a forwarder that is failing, have a budget of their own. So queues that are full or have
 *          no leader do not delay the others.
 * OWNER    The core.
 */
#pragma once

#include "broker/core/core.h"

/* Private to forward_budget.c. */
struct forward_budget {
    struct core *core;
    size_t bytes, slow_bytes; /* of the writes in progress */
    struct list waiting;
    struct core_chore chore;
};

/* The caller zeroes it, and sets the fields up to `granted`. */
struct forward_claim {
    struct forward_budget *budget;
    void (*granted)(struct forward_claim *claim);

    /* Private to forward_budget.c. */
    size_t bytes;
    bool is_slow;
    struct list_link link;
    struct timer timer;
};

void forward_budget_init(struct forward_budget *b, struct core *c);
void forward_budget_deinit(struct forward_budget *b);
/* Returns true if a forwarder whose last attempt failed may write now. */
bool forward_budget_admits_retry(const struct forward_budget *b);

/* Calls granted() once, possibly inside this function. Claims are granted in order. */
void forward_claim_start(struct forward_claim *claim);
/* Counts the bytes of the writes that have started. */
void forward_claim_hold(struct forward_claim *claim, size_t bytes, bool is_retry);
/* Gives the claim's bytes back to the budget, or stops waiting. May be called at any time. */
void forward_claim_end(struct forward_claim *claim);

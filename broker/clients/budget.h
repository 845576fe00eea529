/* broker/clients/budget.h: the memory that all requests of a core may hold at once, and who waits for it.
 *
 * Frames are admitted when their size is known, before their bytes are read. Who does not get it waits in
 * order of arrival, and nobody overtakes: a large request is not starved by small ones. A request larger
 * than the whole budget gets what it needs when at most a quarter of it is taken. What cannot be refused any more (a reply,
 * a decoded request) is charged by force; then nothing is admitted until enough came back.
 *
 * LOANS  On a node with more than two cores, a core may exceed its share while all cores together use less than half of their shares.
 *        So it can hold as much as one of two cores could. A request that is larger still also waits while the node is overdrawn.
 */
#pragma once

#include "base/list.h"
#include "base/memory_budget.h"

struct budget_waiter {
    struct list_link link; /* linked while it waits */
    size_t bytes;
    /* The bytes were taken for it. It must not call budget_wait() again before it returns. */
    void (*granted)(struct budget_waiter *w);
};

struct budget {
    size_t bytes_max,
        bytes; /* bytes > bytes_max only by force, as a loan, or for one large taker */
    struct list waiters;
    struct memory_account *account; /* also counts `bytes`; NULL: there are no loans */
    size_t node_bytes_max;          /* the shares of all cores */
};

void budget_init(struct budget *b, size_t bytes_max);
/* False: wait for it. */
bool budget_take(struct budget *b, size_t bytes);
void budget_force(struct budget *b, size_t bytes);
void budget_give(struct budget *b, size_t bytes);
/* Queues; w->granted comes from budget_serve(). */
void budget_wait(struct budget *b, struct budget_waiter *w, size_t bytes);
/* Nothing happens when it does not wait. */
void budget_wait_cancel(struct budget *b, struct budget_waiter *w);
/* How many bytes the core may take now regardless of its share. */
size_t budget_loan(const struct budget *b);
/* The most memory that decoding and answering one request may use now. */
size_t budget_request_bytes_max(const struct budget *b);
/* True if the requests of all cores hold clearly more than their shares. */
bool budget_node_is_overdrawn(const struct budget *b);
/* Could even one byte be taken now? */
bool budget_open(const struct budget *b);
/* Serves the first waiters that fit, at most `max`; returns how many. */
int budget_serve(struct budget *b, int max);

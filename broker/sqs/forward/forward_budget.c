/* broker/sqs/forward/forward_budget.c: a queue of claims, which a chore serves.
 *
 * The limits are soft, because a batch's size is known only when its writes have started. Together they stay well below what the
 * core's sends may hold (broker/sqs/route/queue_send.c), so that forwarders never cause the sends of clients to be refused.
 */
#include "broker/sqs/forward/forward_budget.h"

enum {
    BYTES_SOFT = 8 << 20,
    SLOW_BYTES_SOFT = 32 << 20,
    SLOW_US = 250 * US_PER_MS,
    BYTES_ALWAYS = 64 << 10, /* each of the two budgets allows this much, however short memory is */
    MEMORY_PERCENT = 60,
    TURN_US = 2 * US_PER_MS,
};

static bool has_room(const struct forward_budget *b, size_t bytes, size_t limit)
{
    return bytes < BYTES_ALWAYS ||
           (bytes < limit && memory_excess(&b->core->memory[MEMORY_QUEUES], MEMORY_PERCENT) == 0);
}

static bool is_in_time(const struct forward_budget *b, uint64_t since_us)
{
    return env_now_us(b->core->env) - since_us < TURN_US;
}

static uint64_t grant_waiting(struct core *c, struct core_chore *chore)
{
    struct forward_budget *b = CONTAINER_OF(chore, struct forward_budget, chore);
    const uint64_t start_us = env_now_us(c->env);

    while (!list_empty(&b->waiting) && has_room(b, b->bytes, BYTES_SOFT)) {
        struct forward_claim *claim =
            CONTAINER_OF(list_take(&b->waiting), struct forward_claim, link);

        claim->granted(claim);
        if (!is_in_time(b, start_us)) {
            return 0;
        }
    }
    return UINT64_MAX;
}

static void wake_if_waiting(struct forward_budget *b)
{
    if (!list_empty(&b->waiting) && has_room(b, b->bytes, BYTES_SOFT)) {
        core_chore_wake(&b->chore);
    }
}

void forward_budget_init(struct forward_budget *b, struct core *c)
{
    *b = (struct forward_budget){.core = c, .chore.run = grant_waiting};
    core_chore_add(c, &b->chore);
}

void forward_budget_deinit(struct forward_budget *b)
{
    core_chore_cancel(&b->chore);
}

bool forward_budget_admits_retry(const struct forward_budget *b)
{
    return has_room(b, b->slow_bytes, SLOW_BYTES_SOFT);
}

void forward_claim_start(struct forward_claim *claim)
{
    struct forward_budget *b = claim->budget;

    if (list_empty(&b->waiting) && has_room(b, b->bytes, BYTES_SOFT) &&
        is_in_time(b, b->core->now_us)) {
        claim->granted(claim);
    } else {
        list_add_last(&b->waiting, &claim->link);
        wake_if_waiting(b);
    }
}

static void became_slow(struct timer *t)
{
    struct forward_claim *claim = CONTAINER_OF(t, struct forward_claim, timer);
    struct forward_budget *b = claim->budget;
    const size_t bytes = claim->bytes;

    if (forward_budget_admits_retry(b)) {
        forward_claim_end(claim);
        forward_claim_hold(claim, bytes, true);
    } else {
        core_timer(b->core, t, SLOW_US);
    }
}

void forward_claim_hold(struct forward_claim *claim, size_t bytes, bool is_retry)
{
    struct forward_budget *b = claim->budget;

    ASSERT(claim->bytes == 0);
    claim->bytes = bytes;
    claim->is_slow = is_retry;
    memory_charge(&b->core->memory[MEMORY_QUEUES], bytes);
    *(is_retry ? &b->slow_bytes : &b->bytes) += bytes;
    if (!is_retry && bytes > 0) {
        claim->timer.fire = became_slow;
        core_timer(b->core, &claim->timer, SLOW_US);
    }
}

void forward_claim_end(struct forward_claim *claim)
{
    struct forward_budget *b = claim->budget;

    if (list_linked(&claim->link)) {
        list_remove(&b->waiting, &claim->link);
    }
    timer_wheel_cancel(&b->core->timers, &claim->timer);
    *(claim->is_slow ? &b->slow_bytes : &b->bytes) -= claim->bytes;
    memory_release(&b->core->memory[MEMORY_QUEUES], claim->bytes);
    claim->bytes = 0;
    wake_if_waiting(b);
}

/* broker/core/fetch_memory.c: hands out allowances, and keeps the queue of fetches that wait for one.
 *
 * The size of a batch is unknown until it is read, so each allowance counts as the largest recent batch, and at least as
 * FETCH_ALLOWANCE_BYTES, for as long as it is held.
 */
#include "broker/core/fetch_memory.h"

#include "broker/core/core.h"
#include "broker/core/node.h"

enum {
    /* The node's limit for records in responses; more would not be faster. This limit, the
     * allowances and a full log cache fit in 512 MiB. */
    NODE_BYTES_MAX = 128 << 20,
    CORE_BYTES_MIN = 16 << 20, /* of that cap, however many cores there are */
    ALLOWANCES_MIN = 4,        /* above the limit, however low that is */
    RESUMES_PER_TURN = 64,
    LARGE_BATCH_US = 10 * 1000 * 1000,
};

static void wake_soon(struct core *c);

static size_t free_share(const struct fetch_memory *m)
{
    return m->share_bytes - MIN(m->cache_bytes, m->share_bytes / 2);
}

void fetch_memory_limit_set(struct core *c, size_t share_bytes)
{
    size_t cap = (size_t)MAX(NODE_BYTES_MAX / c->node->core_count, CORE_BYTES_MIN);

    c->fetch_memory.share_bytes = share_bytes;
    c->fetch_memory.limit_bytes = MIN(free_share(&c->fetch_memory), cap);
    wake_soon(c);
}

void fetch_memory_cache_set(struct core *c, size_t bytes)
{
    c->fetch_memory.cache_bytes = bytes;
    fetch_memory_limit_set(c, c->fetch_memory.share_bytes);
}

/* The records in unsent responses, without the reservations. */
static size_t held_bytes(const struct core *c)
{
    return c->fetch_memory.lent_bytes -
           MIN(c->fetch_memory.reserved_bytes, c->fetch_memory.lent_bytes);
}

static size_t with_margin(size_t bytes)
{
    return bytes + MAX(bytes / 2, (size_t)ALLOWANCES_MIN * FETCH_ALLOWANCE_BYTES);
}

/* The express pool is half of the margin by which a core may exceed its limit. */
static size_t express_pool_bytes(const struct fetch_memory *m)
{
    return (with_margin(m->limit_bytes) - m->limit_bytes) / 2;
}

static size_t allowance_bytes(const struct core *c)
{
    const struct fetch_memory *m = &c->fetch_memory;

    return c->now_us < m->large_batch_until_us ? m->large_batch_bytes : FETCH_ALLOWANCE_BYTES;
}

void fetch_memory_note_batch(struct core *c, size_t bytes)
{
    if (bytes > MAX(allowance_bytes(c) / 2, (size_t)FETCH_ALLOWANCE_BYTES)) {
        c->fetch_memory.large_batch_bytes = MAX(bytes, allowance_bytes(c));
        c->fetch_memory.large_batch_until_us = c->now_us + LARGE_BATCH_US;
    }
}

bool fetch_memory_may_keep(const struct core *c, const struct fetch_claim *claim, size_t bytes)
{
    size_t max = c->fetch_memory.limit_bytes;

    return max == 0 || bytes <= 2 * claim->counted_bytes ||
           held_bytes(c) < with_margin(max) + bytes;
}

/* Reads in progress may wait for a slow disk or a quorum. They stop other fetches only if the node's memory limit requires it. */
static bool is_full(const struct core *c)
{
    const struct fetch_memory *m = &c->fetch_memory;
    size_t max = m->limit_bytes, pool = express_pool_bytes(m);

    return max > 0 && (held_bytes(c) >= with_margin(max) - pool ||
                       m->lent_bytes + m->allowance_count * allowance_bytes(c) >=
                           with_margin(MAX(max, free_share(m))) - pool);
}

/* A batch that is larger than the express pool is admitted only while the pool is empty. */
static bool express_has_room(const struct core *c)
{
    const struct fetch_memory *m = &c->fetch_memory;

    return m->express_bytes == 0 || m->express_bytes + allowance_bytes(c) <= express_pool_bytes(m);
}

static void express_set(struct core *c, struct fetch_claim *claim, size_t bytes)
{
    c->fetch_memory.express_bytes = c->fetch_memory.express_bytes - claim->express_bytes + bytes;
    claim->express_bytes = bytes;
}

bool fetch_memory_is_exhausted(const struct core *c)
{
    return held_bytes(c) >= c->fetch_memory.limit_bytes &&
           (is_full(c) || !list_empty(&c->fetch_memory.queue));
}

static void grant(struct core *c, struct fetch_claim *claim)
{
    c->fetch_memory.allowance_count++;
    claim->has_allowance = true;
    claim->counted_bytes = allowance_bytes(c);
    claim->since_us = 0;
}

bool fetch_memory_take(struct core *c, struct fetch_claim *claim)
{
    if (claim->has_allowance || list_linked(&claim->link)) {
        return claim->has_allowance;
    }
    /* Release the bytes that an earlier read still holds in the express pool. */
    fetch_memory_release(c, claim);
    if (list_empty(&c->fetch_memory.queue) && !is_full(c)) {
        grant(c, claim);
    } else if (claim->is_express && list_empty(&c->fetch_memory.express_queue) &&
               express_has_room(c)) {
        grant(c, claim);
        express_set(c, claim, claim->counted_bytes);
    }
    return claim->has_allowance;
}

/* A small remainder of the allowance is not offered: it would load a batch from each further
 * partition, only to find it too large. */
size_t fetch_memory_room(const struct core *c, const struct fetch_claim *claim, size_t used_bytes)
{
    size_t max = c->fetch_memory.limit_bytes == 0 ? SIZE_MAX : c->fetch_memory.limit_bytes;
    size_t allowed =
        used_bytes <= FETCH_ALLOWANCE_BYTES / 2 ? FETCH_ALLOWANCE_BYTES - used_bytes : 0;

    return claim->has_allowance ? MAX(max - MIN(c->fetch_memory.lent_bytes, max), allowed) : 0;
}

/* ---- the queue ---- */

static void dequeue(struct core *c, struct fetch_claim *claim)
{
    list_remove(&c->fetch_memory.queue, &claim->link);
    if (claim->is_express) {
        list_remove(&c->fetch_memory.express_queue, &claim->express_link);
    }
    timer_wheel_cancel(&c->timers, &claim->timer);
}

static bool can_resume(const struct core *c)
{
    return (!list_empty(&c->fetch_memory.queue) && !is_full(c)) ||
           (!list_empty(&c->fetch_memory.express_queue) && express_has_room(c));
}

static void wake(struct core *c, struct message *m)
{
    ASSERT(m == &c->fetch_memory.wake);
    for (int i = 0; i < RESUMES_PER_TURN && can_resume(c); i++) {
        bool is_express = is_full(c);
        struct fetch_claim *claim =
            is_express ? CONTAINER_OF(list_first(&c->fetch_memory.express_queue),
                                      struct fetch_claim, express_link)
                       : CONTAINER_OF(list_first(&c->fetch_memory.queue), struct fetch_claim, link);

        dequeue(c, claim);
        grant(c, claim);
        express_set(c, claim, is_express ? claim->counted_bytes : 0);
        claim->resume(claim);
    }
    c->fetch_memory.is_waking = false;
    wake_soon(c);
}

/* Memory is returned in the middle of sending or closing, where no other request may complete. So this sends a message. */
static void wake_soon(struct core *c)
{
    if (can_resume(c) && !c->fetch_memory.is_waking && !c->node->closing) {
        c->fetch_memory.is_waking = true;
        c->fetch_memory.wake.run = wake;
        mailbox_send(c, c->index, &c->fetch_memory.wake);
    }
}

static void wait_expired(struct timer *t)
{
    struct fetch_claim *claim = CONTAINER_OF(t, struct fetch_claim, timer);

    dequeue(claim->core, claim);
    claim->resume(claim);
}

static void enqueue(struct list *queue, struct fetch_claim *claim)
{
    struct list_link *last = list_last(queue);

    if (last == NULL || CONTAINER_OF(last, struct fetch_claim, link)->since_us <= claim->since_us) {
        list_add_last(queue, &claim->link);
        return;
    }
    struct list_link *later = list_first(queue);

    while (CONTAINER_OF(later, struct fetch_claim, link)->since_us <= claim->since_us) {
        later = later->next;
    }
    list_insert_before_(queue, later, &claim->link);
}

void fetch_memory_wait(struct core *c, struct fetch_claim *claim,
                       void (*resume)(struct fetch_claim *claim))
{
    ASSERT(!claim->has_allowance);
    if (list_linked(&claim->link)) {
        return;
    }
    claim->since_us = claim->since_us == 0 ? c->now_us : claim->since_us;
    claim->resume = resume;
    claim->core = c;
    claim->timer.fire = wait_expired;
    core_timer(c, &claim->timer, FETCH_MEMORY_WAIT_US);
    enqueue(&c->fetch_memory.queue, claim);
    if (claim->is_express) {
        list_add_last(&c->fetch_memory.express_queue, &claim->express_link);
    }
    wake_soon(c);
}

void fetch_memory_finish(struct core *c, struct fetch_claim *claim, size_t bytes)
{
    if (claim->express_bytes > 0) {
        express_set(c, claim, bytes);
        wake_soon(c);
    }
    if (list_linked(&claim->link)) {
        dequeue(c, claim);
    } else if (claim->has_allowance) {
        claim->has_allowance = false;
        c->fetch_memory.allowance_count--;
        wake_soon(c);
    }
}

void fetch_memory_release(struct core *c, struct fetch_claim *claim)
{
    fetch_memory_finish(c, claim, 0);
}

void fetch_memory_lend(struct core *c, size_t bytes)
{
    c->fetch_memory.lent_bytes += bytes;
}

void fetch_memory_reserve(struct core *c, size_t bytes)
{
    c->fetch_memory.reserved_bytes += bytes;
    fetch_memory_lend(c, bytes);
}

void fetch_memory_unreserve(struct core *c, size_t bytes)
{
    ASSERT(c->fetch_memory.reserved_bytes >= bytes);
    c->fetch_memory.reserved_bytes -= bytes;
    fetch_memory_return(c, bytes);
}

void fetch_memory_return(struct core *c, size_t bytes)
{
    /* At shutdown, records that were still in transit from another core have not been counted. */
    ASSERT(c->fetch_memory.lent_bytes >= bytes || c->node->closing);
    c->fetch_memory.lent_bytes -= MIN(bytes, c->fetch_memory.lent_bytes);
    wake_soon(c);
}

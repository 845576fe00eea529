/* broker/clients/budget.c: counting, and a queue.
 *
 * WHY      The size of a request is known after four bytes, its memory is needed only afterwards: refusing
 *          there costs nothing and needs no error answer, because TCP tells the client to wait.
 * ORDER    First come, first served. budget_take() fails while anybody waits.
 * OWNER    A core.
 * FAILURE  None: counting cannot fail, and queues are intrusive.
 * LIMITS   bytes_max, passed only as the header says.
 */
#include "broker/clients/budget.h"

/* While no more than this part is taken, one taker gets whatever it asks for. Not "nothing is taken": somebody
 * who waits for news always holds a little, and a large request would wait for ever. */
enum { ALONE_PART = 4 };

void budget_init(struct budget *b, size_t bytes_max)
{
    ASSERT(bytes_max > 0);
    *b = (struct budget){.bytes_max = bytes_max};
}

static bool has_loans(const struct budget *b)
{
    return b->node_bytes_max / 2 > b->bytes_max;
}

static size_t node_bytes(const struct budget *b)
{
    return memory_budget_used(b->account->budget, MEMORY_REQUESTS);
}

size_t budget_loan(const struct budget *b)
{
    size_t used = has_loans(b) ? node_bytes(b) : SIZE_MAX;

    return b->node_bytes_max / 2 - MIN(used, b->node_bytes_max / 2);
}

bool budget_node_is_overdrawn(const struct budget *b)
{
    return has_loans(b) && node_bytes(b) > b->node_bytes_max + b->node_bytes_max / ALONE_PART;
}

size_t budget_request_bytes_max(const struct budget *b)
{
    return has_loans(b) && !budget_node_is_overdrawn(b) ? b->node_bytes_max / 2 : b->bytes_max;
}

static bool fits(const struct budget *b, size_t bytes)
{
    return (b->bytes < b->bytes_max && bytes <= b->bytes_max - b->bytes) ||
           bytes < budget_loan(b) ||
           (b->bytes <= b->bytes_max / ALONE_PART && !budget_node_is_overdrawn(b));
}

bool budget_open(const struct budget *b)
{
    return list_empty(&b->waiters) && (b->bytes < b->bytes_max || budget_loan(b) > 0);
}

bool budget_take(struct budget *b, size_t bytes)
{
    if (!list_empty(&b->waiters) || !fits(b, bytes)) {
        return false;
    }
    budget_force(b, bytes);
    return true;
}

/* Other cores see a loan at once, and other changes at the end of the turn. */
void budget_force(struct budget *b, size_t bytes)
{
    b->bytes += bytes;
    if (b->account != NULL) {
        b->account->bytes += bytes;
        if (b->bytes > b->bytes_max) {
            memory_settle(b->account);
        }
    }
}

void budget_give(struct budget *b, size_t bytes)
{
    ASSERT(bytes <= b->bytes);
    b->bytes -= bytes;
    if (b->account != NULL) {
        b->account->bytes -= bytes;
    }
}

void budget_wait(struct budget *b, struct budget_waiter *w, size_t bytes)
{
    ASSERT(w->granted != NULL);
    w->bytes = bytes;
    list_add_last(&b->waiters, &w->link);
}

void budget_wait_cancel(struct budget *b, struct budget_waiter *w)
{
    if (list_linked(&w->link)) {
        list_remove(&b->waiters, &w->link);
    }
}

int budget_serve(struct budget *b, int max)
{
    int n = 0;

    for (; n < max && !list_empty(&b->waiters); n++) {
        struct budget_waiter *w = CONTAINER_OF(list_first(&b->waiters), struct budget_waiter, link);
        if (!fits(b, w->bytes)) {
            break;
        }
        list_remove(&b->waiters, &w->link);
        budget_force(b, w->bytes);
        w->granted(w);
    }
    return n;
}

/* broker/handlers/listing_memory.h: memory for a response that lists all groups or transactional ids of the node.
 *
 * Such a response grows with the node's state, and can exceed what one request is normally allowed.
 */
#pragma once

#include "broker/core/node.h"
#include "broker/core/request.h"

/* Lets the request's arena grow by 1/`part` of the size of the listed kind, as far as the node has memory. Close `loan` when the
 * response is complete. */
static inline void listing_memory_borrow(struct request *rq, struct memory_account *loan,
                                         enum memory_kind listed, size_t part)
{
    struct memory_budget *b = &rq->core->node->memory;
    size_t wanted = memory_budget_used(b, listed) / part;

    memory_account_open(loan, b, MEMORY_REQUESTS);
    if (wanted > rq->arena->bytes_max &&
        memory_try_charge(loan, MIN(wanted - rq->arena->bytes_max, memory_room(loan) / 3 * 2))) {
        rq->arena->bytes_max += loan->bytes;
    }
}

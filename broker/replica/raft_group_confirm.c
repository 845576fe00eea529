/* broker/replica/raft_group_confirm.c: confirms with a majority that this replica is still the leader.
 *
 * WHY      A partitioned leader keeps serving for a while from state that a newer leader has replaced. It must not send a client
 *          a fatal error based on that state. Raft's read barrier checks with a majority and needs no clock.
 * ORDER    Results are delivered in the order of the requests, in a later turn of the event loop.
 */
#include "broker/replica/raft_group_internal.h"
#include "broker/replica/replica.h"

void raft_group_confirm(struct raft_group *g, struct replica_confirmation *c)
{
    ASSERT(c->done != NULL && !list_linked(&c->link));
    c->leads = c->has_result = false;
    c->ticket = ++g->barrier;
    list_add_last(&g->confirming, &c->link);
    if (g->raft == NULL) {
        raft_group_confirmed(g, g->barrier, false);
        return;
    }
    raft_group_step(g, &(struct raft_in){.kind = RAFT_IN_BARRIER, .barrier.ticket = c->ticket});
}

void raft_group_confirm_cancel(struct raft_group *g, struct replica_confirmation *c)
{
    ASSERT(c->ticket != 0 && c->ticket <= g->barrier);
    list_remove(c->has_result ? &g->confirmed : &g->confirming, &c->link);
}

void raft_group_confirmed(struct raft_group *g, uint64_t ticket, bool leads)
{
    struct list_link *link;

    ASSERT(!leads || ticket <= g->barrier);
    while ((link = list_first(&g->confirming)) != NULL) {
        struct replica_confirmation *c = CONTAINER_OF(link, struct replica_confirmation, link);

        if (c->ticket > ticket) {
            break;
        }
        ASSERT(!c->has_result);
        c->leads = leads;
        c->has_result = true;
        list_remove(&g->confirming, link);
        list_add_last(&g->confirmed, link);
        raft_group_notify(g);
    }
}

void raft_group_confirmed_deliver(struct raft_group *g)
{
    /* Read the list's length first, so that `g` is not accessed after the last callback, which may free the group. */
    for (size_t left = g->confirmed.len; left > 0; left--) {
        struct list_link *link = list_take_first(&g->confirmed);

        if (link == NULL) {
            return;
        }
        struct replica_confirmation *c = CONTAINER_OF(link, struct replica_confirmation, link);
        c->done(c, c->leads);
    }
}

/* broker/replica/raft_group_confirm.c: does this replica still lead?
 *
 * WHY      A leader that is cut off goes on for a while with a state that others have overruled. Answers that end what a client
 *          does must not come from there. Raft's read barrier asks a majority, and no clock.
 * ORDER    Answers come in the order of the questions, in a turn of their own.
 */
#include "broker/replica/raft_group_internal.h"
#include "broker/replica/replica.h"

void raft_group_confirm(struct raft_group *g, struct replica_confirmation *c)
{
    c->leads = false;
    c->ticket = ++g->barrier;
    list_add_last(&g->confirming, &c->link);
    if (g->raft == NULL) {
        raft_group_confirmed(g, g->barrier, false);
        return;
    }
    raft_group_step(g, &(struct raft_in){.kind = RAFT_IN_BARRIER, .barrier.ticket = c->ticket});
}

uint64_t raft_group_confirm_mark(struct raft_group *g)
{
    uint64_t mark = g->barrier_marked = ++g->barrier;

    if (g->raft != NULL) {
        raft_group_step(g, &(struct raft_in){.kind = RAFT_IN_BARRIER, .barrier.ticket = mark});
    }
    return mark;
}

bool raft_group_is_confirmed(const struct raft_group *g, uint64_t mark)
{
    return g->barrier_passed >= mark;
}

void raft_group_confirmed(struct raft_group *g, uint64_t ticket, bool leads)
{
    struct list_link *link;

    if (leads && g->barrier_passed < g->barrier_marked) {
        g->barrier_passed = ticket;
        raft_group_tell_moved(g, OK);
    }
    while ((link = list_first(&g->confirming)) != NULL) {
        struct replica_confirmation *c = CONTAINER_OF(link, struct replica_confirmation, link);

        if (c->ticket > ticket) {
            break;
        }
        c->leads = leads;
        list_remove(&g->confirming, link);
        list_add_last(&g->confirmed, link);
        raft_group_tell(g);
    }
}

void raft_group_confirmed_tell(struct raft_group *g)
{
    /* Those that are there now, and `g` is not looked at after the last one, which may be the end of the group. */
    for (size_t left = g->confirmed.len; left > 0; left--) {
        struct list_link *link = list_take_first(&g->confirmed);

        if (link == NULL) {
            return;
        }
        struct replica_confirmation *c = CONTAINER_OF(link, struct replica_confirmation, link);
        c->done(c, c->leads);
    }
}

/* broker/replica/group_confirm.c: does this replica still lead?
 *
 * WHY      A leader that is cut off goes on for a while with a state that others have overruled. Answers that end what a client
 *          does must not come from there. Raft's read barrier asks a majority, and no clock.
 * ORDER    Answers come in the order of the questions, in a turn of their own.
 */
#include "broker/replica/group_internal.h"
#include "broker/replica/replica.h"

void group_confirm(struct group *g, struct replica_confirmation *c)
{
    c->leads = false;
    c->ticket = ++g->barrier;
    list_add_last(&g->confirming, &c->link);
    if (g->raft == NULL) {
        group_confirmed(g, g->barrier, false);
        return;
    }
    group_step(g, &(struct raft_in){.kind = RAFT_IN_BARRIER, .barrier.ticket = c->ticket});
}

uint64_t group_confirm_mark(struct group *g)
{
    uint64_t mark = g->barrier_marked = ++g->barrier;

    if (g->raft != NULL) {
        group_step(g, &(struct raft_in){.kind = RAFT_IN_BARRIER, .barrier.ticket = mark});
    }
    return mark;
}

bool group_is_confirmed(const struct group *g, uint64_t mark)
{
    return g->barrier_passed >= mark;
}

void group_confirmed(struct group *g, uint64_t ticket, bool leads)
{
    struct list_link *link;

    if (leads && g->barrier_passed < g->barrier_marked) {
        g->barrier_passed = ticket;
        group_tell_moved(g, OK);
    }
    while ((link = list_first(&g->confirming)) != NULL) {
        struct replica_confirmation *c = CONTAINER_OF(link, struct replica_confirmation, link);

        if (c->ticket > ticket) {
            break;
        }
        c->leads = leads;
        list_remove(&g->confirming, link);
        list_add_last(&g->confirmed, link);
        group_tell(g);
    }
}

void group_confirmed_tell(struct group *g)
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

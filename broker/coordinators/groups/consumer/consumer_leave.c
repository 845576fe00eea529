/* broker/coordinators/groups/consumer/consumer_leave.c: members that leave or are removed.
 *
 * OUT      Tombstones for the member, then a new group epoch; the next heartbeat of another one divides anew. What it
 *          held is free at once. If only members of the classic protocol are left, the group becomes a classic one.
 */
#include "broker/coordinators/groups/consumer/consumer_internal.h"

void consumer_remove_all(struct groups *g, struct group *group, struct consumer_member **members,
                         int32_t count, struct bytes reason)
{
    struct consumer_group *cg = group->consumer;

    if (consumer_may_downgrade(g, group, members, count)) {
        consumer_downgrade(g, group,
                           &(struct consumer_downgrade){
                               .leaving = members, .leaving_count = count, .reason = reason});
        return;
    }
    for (int32_t i = 0; i < count && !g->base.broken; i++) {
        struct bytes regex = arena_copy(&g->base.scratch, members[i]->regex);

        consumer_put_member_tombstones(g, members[i]);
        consumer_put_regex_if_unused(g, group, regex);
    }
    if (g->base.broken) {
        return;
    }
    cg->base.topics_changed = false;
    consumer_put_epoch(g, group, cg->base.epoch + 1, consumer_hash(g, group), reason);
    if (list_empty(&cg->base.members)) {
        epoch_target_reset(g, &cg->base);
        consumer_put_target_epoch(g, group, cg->base.epoch, 0);
    }
}

void consumer_remove(struct groups *g, struct consumer_member *m, struct bytes reason)
{
    consumer_remove_all(g, m->base.group, &m, 1, reason);
}

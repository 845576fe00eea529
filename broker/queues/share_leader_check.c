/* broker/queues/share_leader_check.c: checks that every acknowledgement gets a response, and only after it is durable.
 *
 * The invariants of a group's records are in share_check.c.
 */
#include "broker/queues/share_leader_check.h"

#include "broker/maps/durable_map_store.h"
#include "broker/queues/share_leader.h"

static const char *check_group(const struct share_partition *sp)
{
    const struct share_spans *s = &sp->state;

    if (s->generation != s->committed + 1 + list_linked(&sp->saving)) {
        return "a group has a save that is neither committed nor under way";
    }
    if ((s->wants_save || s->failed) && !list_linked(&sp->unsaved) && !timer_pending(&sp->timer)) {
        return "a group has changed, and nothing will save it";
    }
    if (s->records[SHARE_RECORD_LOCKED] > 0 && !share_partition_is_started(sp)) {
        return "a group delivers before its start offset is committed";
    }
    if ((s->records[SHARE_RECORD_LOCKED] + s->records[SHARE_RECORD_WAITING] > 0 ||
         (share_spans_next_to_show(s) != NULL && !list_linked(&sp->saving))) &&
        !timer_pending(&sp->timer)) {
        return "a lock or a wait has no timer";
    }
    if (sp->is_corrupt && (sp->bands != NULL || s->spans.root != NULL)) {
        return "a group with an invalid stored state has records";
    }
    return dead_letters_check(sp);
}

static const char *check_saves(const struct share_leader *l)
{
    bool will_save = l->is_saving || list_linked(&l->save_link) || timer_pending(&l->gather_timer);

    if (!l->is_saving && !(list_empty(&l->await_commit) && list_empty(&l->saving))) {
        return "an acknowledgement or a group waits for a commit, and none is under way";
    }
    if (l->is_saving && durable_map_is_committed(l->stored, l->mark)) {
        return "a commit was not reported to its waiters";
    }
    if (!will_save && (l->has_dropped || !list_empty(&l->unsaved) || !list_empty(&l->await_save))) {
        return "changes wait for a save, and none is planned";
    }
    return list_empty(&l->await_load) ? NULL : "a request waits for a state that is loaded";
}

static const char *check_leader(const struct share_leader *l)
{
    const struct replica_role *role = &l->partition->replica.role;

    if (l->phase == SHARE_LEADER_IDLE) {
        return l->groups.len > 0 || l->stored != NULL ? "a leader has state that is not loaded"
                                                      : NULL;
    }
    if (!role->serving || role->epoch != l->epoch) {
        return "a replica has queue state from an epoch in which it does not serve";
    }
    const char *broken = durable_map_check(l->stored);

    if (broken != NULL || l->phase != SHARE_LEADER_ACTIVE) {
        return broken;
    }
    share_for_each_group(l, sp)
    {
        broken = broken != NULL ? broken : check_group(sp);
    }
    return broken != NULL ? broken : check_saves(l);
}

const char *share_leader_check(const struct core *c)
{
    const char *broken = NULL;

    for (const struct machine *m = NULL;
         broken == NULL && (m = machine_next(c, &share_state_machine, m)) != NULL;) {
        broken = machine_is_active(m) ? durable_map_store_check(m) : NULL;
    }
    if (c->share_core != NULL) {
        list_for_each (&c->share_core->leaders, link) {
            broken = broken != NULL
                         ? broken
                         : check_leader(CONTAINER_OF(link, const struct share_leader, link));
        }
    }
    return broken;
}

/* broker/coordinators/groups/epochs/epoch_arrive.c: finds the member that a request is from, and lets members join and leave.
 *
 * A dynamic member is identified by its member id, and a static member by its instance id. No one else can join with that instance id
 * until the member has left with epoch -2. The next member that joins with it then takes over the assignment under a new member id.
 * Unlike in Kafka 4.4, the member itself may join again, and so may a restarted instance of it (epoch_arrival.restarted).
 *
 * Epoch 0 joins, even if the member exists. Any other request must carry the member's epoch. The previous epoch is accepted if the
 * member owns only parts of its assignment, because the response with the new epoch may have been lost.
 */
#include "broker/coordinators/groups/epochs/epoch_group.h"

#define ACCEPTED ((struct group_refusal){KAFKA_NONE, BYTES_NULL})

struct epoch_member *epoch_find_sender(const struct groups *g, const struct epoch_group *eg,
                                       const struct epoch_arrival *a)
{
    return a->instance_id.at == NULL ? epoch_find(g, eg, a->member_id)
                                     : epoch_find_instance(g, eg, a->instance_id);
}

bool epoch_ids_fit(const struct groups *g, const struct epoch_group *eg,
                   const struct epoch_arrival *a)
{
    const struct epoch_member *m = epoch_find_sender(g, eg, a);
    size_t after = a->member_id.len +
                   (m == NULL ? eg->ids_bytes + eg->group->id.len : eg->ids_bytes - m->id.len);

    return after <= MAX(eg->ids_bytes, (size_t)GROUP_IDS_BYTES_MAX);
}

struct group_refusal epoch_check_room(struct groups *g, const struct epoch_group *eg,
                                      const struct epoch_arrival *a, struct arena *arena)
{
    if (a->join && eg != NULL && !epoch_ids_fit(g, eg, a)) {
        return (struct group_refusal){KAFKA_GROUP_MAX_SIZE_REACHED, GROUP_IDS_TOO_LONG};
    }
    if (!a->join || (eg != NULL && epoch_find_sender(g, eg, a) != NULL)) {
        return ACCEPTED;
    }
    if (groups_refuse_member(g, eg != NULL, a->request_bytes)) {
        return (struct group_refusal){KAFKA_GROUP_MAX_SIZE_REACHED, GROUPS_NO_MEMORY};
    }
    if (eg == NULL) {
        return ACCEPTED;
    }
    int64_t max = MIN(groups_config(g, eg->protocol->max_size), (int64_t)EPOCH_MEMBERS_MAX);
    if ((int64_t)eg->members.len < max) {
        return ACCEPTED;
    }
    return (struct group_refusal){
        KAFKA_GROUP_MAX_SIZE_REACHED,
        arena_format(arena, "The %s group has reached its maximum capacity of %" PRId64 " members.",
                     eg->protocol->name, max)};
}

/* ---- checks ---- */

static bool is_assigned(const struct epoch_member *m, struct group_part part)
{
    const struct epoch_protocol *p = m->home->protocol;
    struct group_part active;

    return group_parts_have(m->assigned, part) ||
           (p->active_of != NULL && p->active_of(part, &active) &&
            group_parts_have(m->assigned, active));
}

static bool owns_only_assigned(const struct epoch_owned *owned, const struct epoch_member *m)
{
    for (int32_t i = 0; i < owned->parts.len; i++) {
        if (!is_assigned(m, owned->parts.at[i])) {
            return false;
        }
    }
    return owned->given;
}

static struct group_refusal check_epoch(const struct epoch_member *m, const struct epoch_arrival *a,
                                        struct arena *arena)
{
    const char *how = a->epoch > m->epoch ? "greater" : "smaller";

    if (a->classic || a->join || a->epoch == m->epoch ||
        (a->epoch < m->epoch && a->epoch == m->previous_epoch &&
         owns_only_assigned(&a->owned, m))) {
        return ACCEPTED;
    }
    return (struct group_refusal){
        KAFKA_FENCED_MEMBER_EPOCH,
        arena_format(arena,
                     "The %s group member has a %s member epoch (%" PRId32
                     ") than the one known by the group coordinator (%" PRId32
                     "). The member must abandon all its partitions and rejoin.",
                     m->home->protocol->name, how, a->epoch, m->epoch)};
}

/* Validates the sender of a request that is not a join. `m` is the result of epoch_find_sender(). */
static struct group_refusal check_known(const struct epoch_group *eg, const struct epoch_member *m,
                                        const struct epoch_arrival *a, struct arena *arena)
{
    if (m == NULL) {
        return (struct group_refusal){
            KAFKA_UNKNOWN_MEMBER_ID,
            a->instance_id.at != NULL
                ? arena_format(arena, "Instance id %.*s is unknown.", BYTES_ARG(a->instance_id))
                : arena_format(arena, "Member %.*s is not a member of group %.*s.",
                               BYTES_ARG(a->member_id), BYTES_ARG(eg->group->id))};
    }
    if (!bytes_equal(m->id, a->member_id)) {
        return (struct group_refusal){
            KAFKA_FENCED_INSTANCE_ID,
            arena_format(arena,
                         "Static member %.*s with instance id %.*s was fenced by member %.*s.",
                         BYTES_ARG(a->member_id), BYTES_ARG(a->instance_id), BYTES_ARG(m->id))};
    }
    return ACCEPTED;
}

static struct group_refusal check_released(const struct epoch_member *m,
                                           const struct epoch_arrival *a, struct arena *arena)
{
    /* JoinGroup replaces the member that has the instance id, and so does a member that changes over from the classic protocol. */
    if (a->classic || m->classic || m->epoch == EPOCH_LEAVE_STATIC) {
        return ACCEPTED;
    }
    /* A client keeps its member id when it was fenced or has lost the response to its join. */
    if (a->restarted || bytes_equal(m->id, a->member_id)) {
        return ACCEPTED;
    }
    return (struct group_refusal){
        KAFKA_UNRELEASED_INSTANCE_ID,
        arena_format(arena,
                     "Static member %.*s with instance id %.*s cannot join the group because "
                     "the instance id is owned by %.*s member.",
                     BYTES_ARG(a->member_id), BYTES_ARG(a->instance_id), BYTES_ARG(m->id))};
}

/* ---- joining and leaving ---- */

struct epoch_member *epoch_arrive(struct groups *g, struct epoch_group *eg,
                                  const struct epoch_arrival *a, struct arena *arena,
                                  struct group_refusal *why)
{
    struct epoch_member *m = epoch_find_sender(g, eg, a);

    *why = ACCEPTED;
    if (!a->join) {
        *why = check_known(eg, m, a, arena);
        *why = why->error == KAFKA_NONE ? check_epoch(m, a, arena) : *why;
        return why->error == KAFKA_NONE ? m : NULL;
    }
    if (m == NULL) {
        return eg->protocol->member_get(g, eg->group, a->member_id);
    }
    if (a->instance_id.at == NULL) {
        return m;
    }
    *why = check_released(m, a, arena);
    if (why->error != KAFKA_NONE) {
        return NULL;
    }
    return m->epoch == EPOCH_LEAVE_STATIC || !bytes_equal(m->id, a->member_id)
               ? eg->protocol->take_over(g, m, a->member_id)
               : m;
}

/* The member keeps its assignment for its successor. The parts that it had to revoke are released. */
static void leave_static(struct groups *g, struct epoch_member *m)
{
    struct group_parts kept = group_parts_new(&g->base.scratch, m->assigned.len);

    for (int32_t i = 0; i < kept.len; i++) {
        kept.at[i] = m->assigned.at[i];
        kept.at[i].epoch = 0;
    }
    m->home->protocol->put_current(g, m,
                                   &(struct epoch_current){.epoch = EPOCH_LEAVE_STATIC,
                                                           .previous_epoch = m->previous_epoch,
                                                           .state = m->state,
                                                           .assigned = kept});
    coordinator_timer_stop(&g->base, &m->rebalance);
}

struct group_refusal epoch_leave(struct groups *g, struct epoch_group *eg,
                                 const struct epoch_arrival *a, struct arena *arena)
{
    struct epoch_member *m = epoch_find_sender(g, eg, a);
    struct group_refusal why = check_known(eg, m, a, arena);

    if (why.error != KAFKA_NONE) {
        return why;
    }
    if (a->epoch == EPOCH_LEAVE_STATIC) {
        leave_static(g, m);
    } else {
        eg->protocol->remove(g, m, arena_format(&g->base.scratch, "%.*s left", BYTES_ARG(m->id)));
    }
    return ACCEPTED;
}

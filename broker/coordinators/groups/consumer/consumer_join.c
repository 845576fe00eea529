/* broker/coordinators/groups/consumer/consumer_join.c: the records of a member that joins or changes its subscription.
 *
 * epochs/epoch_arrive.c decides which member a request is from.
 */
#include "broker/coordinators/groups/consumer/consumer_internal.h"

struct bytes consumer_new_id(struct groups *g, struct arena *a)
{
    uint64_t random[2];
    char text[UUID_TEXT_BYTES + 1];

    g->base.host.random(g->base.host.context, random, sizeof(random));
    uuid_text(uuid_random(random[0], random[1]), text);
    return arena_copy(a, bytes_of(text));
}

struct epoch_member *consumer_take_over(struct groups *g, struct epoch_member *previous,
                                        struct bytes member_id)
{
    struct consumer_member *old = CONTAINER_OF(previous, struct consumer_member, base);
    struct group *group = old->base.group;
    struct consumer_profile profile = consumer_profile_of(old);
    struct epoch_current current = {.state = old->base.state};
    struct group_parts target = {0};

    /* The tombstones free what the old member has. */
    struct bytes id = arena_copy(&g->base.scratch, member_id);
    struct bytes *names = ARENA_ARRAY(&g->base.scratch, struct bytes, old->names.len);
    for (int32_t i = 0; names != NULL && i < old->names.len; i++) {
        names[i] = arena_copy(&g->base.scratch, old->names.at[i]);
    }
    profile.names = names;
    profile.instance_id = arena_copy(&g->base.scratch, profile.instance_id);
    profile.rack_id = arena_copy(&g->base.scratch, profile.rack_id);
    profile.client_id = arena_copy(&g->base.scratch, profile.client_id);
    profile.client_host = arena_copy(&g->base.scratch, profile.client_host);
    profile.regex = arena_copy(&g->base.scratch, profile.regex);
    profile.assignor = arena_copy(&g->base.scratch, profile.assignor);
    struct consumer_offer *offers =
        ARENA_ARRAY(&g->base.scratch, struct consumer_offer, old->offer_count);
    for (int32_t i = 0; offers != NULL && i < old->offer_count; i++) {
        offers[i] = (struct consumer_offer){arena_copy(&g->base.scratch, old->offers[i].name),
                                            arena_copy(&g->base.scratch, old->offers[i].metadata)};
    }
    profile.offers = old->offers == NULL ? NULL : offers;
    if (g->base.scratch.exhausted || !group_parts_copy(g, &target, old->base.target) ||
        !group_parts_copy(g, &current.assigned, old->base.assigned) ||
        !group_parts_copy(g, &current.revoking, old->base.revoking)) {
        group_parts_free(&target);
        group_parts_free(&current.assigned);
        groups_break(g);
        return NULL;
    }
    consumer_put_member_tombstones(g, old);
    consumer_put_member(g, group, id, &profile);
    consumer_put_target(g, group, id, target);
    consumer_put_current(g, group, id, &current);
    group_parts_free(&target);
    group_parts_free(&current.assigned);
    group_parts_free(&current.revoking);
    return g->base.broken ? NULL : epoch_find(g, &group->consumer->base, id);
}

/* ---- what it says of itself ---- */

static bool names_differ(struct groups *g, const struct consumer_member *m,
                         const struct consumer_profile *p)
{
    if (p->names == m->names.at) {
        return false;
    }
    struct consumer_names now = consumer_names_unique(&g->base.scratch, p->names, p->name_count);
    for (int32_t i = 0; i < now.len && now.len == m->names.len; i++) {
        if (!bytes_equal(now.at[i], m->names.at[i])) {
            return true;
        }
    }
    return now.len != m->names.len;
}

static bool offers_differ(const struct consumer_member *m, const struct consumer_profile *p)
{
    if ((p->offers == NULL) != (m->offers == NULL) || p->offer_count != m->offer_count) {
        return true;
    }
    for (int32_t i = 0; p->offers != NULL && m->offers != NULL && i < p->offer_count; i++) {
        if (!bytes_equal(p->offers[i].name, m->offers[i].name) ||
            !bytes_equal(p->offers[i].metadata, m->offers[i].metadata)) {
            return true;
        }
    }
    return p->offers != NULL && p->session_timeout_ms != m->base.session_timeout_ms;
}

bool consumer_profile_set(struct groups *g, struct consumer_member *m,
                          const struct consumer_profile *p)
{
    bool topics = names_differ(g, m, p);
    bool regex = m->regex.len != p->regex.len || !bytes_equal(m->regex, p->regex);
    /* To none, or to one whose topics are known; another one changes things when it is resolved. */
    bool known = p->regex.len == 0 || consumer_regex_is_resolved(m->base.group, p->regex);
    bool assignor = m->base.named && group_text_differs(m->assignor, p->assignor);
    const struct assignor *before = assignor ? consumer_assignor(g, m->base.group) : NULL;
    struct bytes old_regex = regex ? arena_copy(&g->base.scratch, m->regex) : BYTES_NULL;

    if (!m->base.named || topics || regex || assignor ||
        group_text_differs(m->base.rack_id, p->rack_id) ||
        group_text_differs(m->base.instance_id, p->instance_id) ||
        group_text_differs(m->base.client_id, p->client_id) ||
        group_text_differs(m->base.client_host, p->client_host) ||
        m->base.rebalance_timeout_ms != p->rebalance_timeout_ms || offers_differ(m, p)) {
        consumer_put_member(g, m->base.group, m->base.id, p);
        consumer_put_regex_if_unused(g, m->base.group, old_regex);
    }
    if (g->base.broken) {
        return false;
    }
    return topics || (regex && known) ||
           (assignor && consumer_assignor(g, m->base.group) != before);
}

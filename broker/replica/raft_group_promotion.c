/* broker/replica/raft_group_promotion.c: lets new replicas vote while their reassignment waits for a slower one.
 *
 * WHY      The Raft core promotes all learners of a change together. So the leader cancels that change, makes an intermediate one, and
 *          then requests the target again.
 * VOTERS   An intermediate membership has all original replicas as voters, and they are a majority of it. A promoted replica that
 *          falls behind becomes a learner again, because it would use up the one failure that four voters tolerate.
 * PAIRS    Two original replicas promote no new one. But an original that a takeover has made a learner votes again, even if it is
 *          leaving. That cannot contradict a report of completion, after which it would be no member at all.
 * BACKOFF  After each change, the throttle counts the whole log as old data. So each promotion waits twice as long as the last one.
 * OWNER    The partition's core. Nothing is stored: a new leader starts from the members that it finds.
 */
#include "broker/replica/raft_group_internal.h"

#include "base/mem.h"
#include "broker/replica/replica_id.h"
#include "raft/configuration.h"

enum {
    PAIR = 2,         /* so small a group depends on takeovers, which count the voters */
    STEADY_MS = 2000, /* how long the reason for a change must last */
    DOUBLINGS_MAX = 8,
    CHANGE_MS = 10 * 1000, /* timeout of an intermediate change */
};

enum promotion_state { PROMOTION_WATCHING, PROMOTION_CANCELLING, PROMOTION_CHANGING };

struct raft_group_promotion {
    uint64_t originals[PARTITION_REPLICA_COUNT_MAX];
    int original_count;
    enum promotion_state state;
    struct raft_configuration next; /* the intermediate membership; empty if none is needed */
    uint64_t since_ms;              /* when `next` was chosen, or the state was entered */
    int doublings;
};

void raft_group_promotion_forget(struct raft_group *g)
{
    mem_free(g->promotion);
    g->promotion = NULL;
}

void replica_promotion_allow(struct replica *r, const uint64_t *originals, int count)
{
    struct raft_group *g = r->group;

    ASSERT(count <= PARTITION_REPLICA_COUNT_MAX);
    if (g == NULL || g->target_members == NULL || count < PAIR) {
        return;
    }
    if (g->promotion == NULL) {
        g->promotion = mem_zalloc(1, sizeof(*g->promotion));
    }
    if (g->promotion != NULL) {
        memcpy(g->promotion->originals, originals, (size_t)count * sizeof(*originals));
        g->promotion->original_count = count;
    }
}

static bool votes_in(const struct raft_configuration *c, uint64_t id)
{
    const int at = raft_configuration_find(c, id);

    return at >= 0 && c->members[at].roles == RAFT_VOTER;
}

static bool is_healthy(const struct raft_group *g, uint64_t id)
{
    struct raft_peer_view p;

    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        if (p.replica_id == id) {
            return raft_group_peer_keeps_up(g, &p) && !raft_group_peer_is_full(g, id) &&
                   !raft_group_copy_is_paused(g, id);
        }
    }
    return id == g->config.replica_id;
}

static bool target_waits(const struct raft_group *g)
{
    for (uint32_t i = 0; i < g->target_members->count; i++) {
        const struct raft_member *m = &g->target_members->members[i];

        if (m->roles == RAFT_VOTER && !is_healthy(g, m->replica_id)) {
            return true;
        }
    }
    return false;
}

/* True if all original replicas are healthy voters, and the target waits for another replica. */
static bool may_change(const struct raft_group *g, const struct raft_configuration *now)
{
    for (int i = 0; i < g->promotion->original_count; i++) {
        const uint64_t id = g->promotion->originals[i];

        if (!votes_in(now, id) || !is_healthy(g, id)) {
            return false;
        }
    }
    return g->promotion->original_count > PAIR && target_waits(g);
}

/* Returns false unless the leader is the only voter of a pair, and the other original is a healthy learner. */
static bool restore_pair(const struct raft_group *g, struct raft_configuration *c)
{
    const uint64_t *pair = g->promotion->originals, own = g->config.replica_id;
    const uint64_t other = pair[pair[0] == own];
    const int at = raft_configuration_find(c, other);

    for (uint32_t i = 0; i < c->count; i++) {
        if (c->members[i].roles == RAFT_VOTER && c->members[i].replica_id != own) {
            return false;
        }
    }
    if (g->promotion->original_count != PAIR || (pair[0] != own && pair[1] != own) || at < 0 ||
        !is_healthy(g, other) || !target_waits(g)) {
        return false;
    }
    c->members[at].roles = RAFT_VOTER;
    return true;
}

/* Returns false if all voters are healthy. */
static bool demote(const struct raft_group *g, struct raft_configuration *c)
{
    bool any = false;

    for (uint32_t i = 0; i < c->count; i++) {
        if (c->members[i].roles == RAFT_VOTER && !is_healthy(g, c->members[i].replica_id)) {
            c->members[i].roles = RAFT_LEARNER;
            any = true;
        }
    }
    return any;
}

/* Returns false if no learner can be promoted. */
static bool promote(const struct raft_group *g, struct raft_configuration *c)
{
    int room = 2 * g->promotion->original_count - 1;
    bool any = false;

    for (uint32_t i = 0; i < c->count; i++) {
        room -= c->members[i].roles == RAFT_VOTER;
    }
    for (uint32_t i = 0; i < c->count && room > 0; i++) {
        struct raft_member *m = &c->members[i];

        if (m->roles == RAFT_LEARNER && votes_in(g->target_members, m->replica_id) &&
            is_healthy(g, m->replica_id)) {
            m->roles = RAFT_VOTER;
            m->priority = 1; /* it is not the preferred leader before the reassignment ends */
            room--;
            any = true;
        }
    }
    return any;
}

/* Returns true once the same intermediate membership has been needed for long enough. */
static bool choose(struct raft_group *g)
{
    struct raft_group_promotion *p = g->promotion;
    struct raft_configuration next;

    raft_configuration_get(g->raft, &next);
    const bool may = may_change(g, &next), demotes = may && demote(g, &next);

    if (!demotes && !(may ? promote(g, &next) : restore_pair(g, &next))) {
        p->next.count = 0;
        return false;
    }
    if (!raft_configuration_same(&next, &p->next)) {
        p->next = next;
        p->since_ms = raft_group_now_ms(g);
    }
    if (raft_group_now_ms(g) - p->since_ms < (uint64_t)STEADY_MS << (demotes ? 0 : p->doublings)) {
        return false;
    }
    p->doublings += !demotes && p->doublings < DOUBLINGS_MAX;
    return true;
}

bool raft_group_promotion_continue(struct raft_group *g, bool is_changing)
{
    struct raft_group_promotion *p = g->promotion;
    const uint64_t now_ms = raft_group_now_ms(g);
    bool cancels = false;

    if (p->state == PROMOTION_WATCHING) {
        if (choose(g)) {
            p->state = PROMOTION_CANCELLING;
            p->since_ms = now_ms;
            cancels = is_changing;
        }
    } else if (now_ms - p->since_ms >= CHANGE_MS ||
               (p->state == PROMOTION_CHANGING && !is_changing)) {
        p->state = PROMOTION_WATCHING;
        p->next.count = 0;
        cancels = is_changing;
    }
    if (cancels) {
        raft_group_step(g, &(struct raft_in){.kind = RAFT_IN_CANCEL});
        return true;
    }
    if (p->state != PROMOTION_CANCELLING || is_changing) {
        return false;
    }
    const struct raft_configuration next = p->next; /* a copy: the step may free the original */

    p->state = PROMOTION_CHANGING;
    p->since_ms = now_ms;
    raft_group_step(g, &(struct raft_in){.kind = RAFT_IN_CHANGE, .change.target = &next});
    return true;
}

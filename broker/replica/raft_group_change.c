/* broker/replica/raft_group_change.c: membership changes and leadership transfers.
 *
 * MEMBERS  The Raft core makes one change at a time, and abandons it when leadership is lost or a new member is too slow. So the
 *          leader keeps the target membership, and requests the change again after each step until it is reached.
 * TRANSFER The leader refuses new appends and first waits until its whole log is committed, so that no client's append is left
 *          undecided between two leaders. The transfer lasts until the next leader serves.
 * DISK     A leader whose disk is full or broken cannot accept appends, although the others are a majority. So it transfers
 *          leadership, and retries while no other replica can take over.
 * OWNER    The partition's core.
 */
#include "broker/replica/raft_group_internal.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/core/directories.h"
#include "broker/core/node.h"
#include "broker/replica/replica_id.h"
#include "raft/configuration.h"
#include "storage/store.h"

enum {
    TRANSFER_MS =
        500, /* timeout for committing pending appends, and again for the transfer itself */
    TRANSFER_TRY_MS = 100, /* timeout for each target when any follower may become the leader */
    /* The successor is passed over if it has lagged, or been silent, this much longer than another follower. */
    LAG_MS = TRANSFER_TRY_MS / 2,
    SILENCE_MS = 250,
    DISK_LOOK_US = 500 * 1000,
};

/* ---- members ---- */

void replica_assignment_follow(struct replica *r, struct replica_assignment assignment)
{
    struct raft_group *g = r->group;

    if (g != NULL) {
        g->core->raft.copy_count -= g->assignment.is_copy;
        g->core->raft.copy_count += assignment.is_copy;
        g->assignment = assignment;
    }
}

void raft_group_change_forget(struct raft_group *g)
{
    mem_free(g->target_members);
    g->target_members = NULL;
    g->transfer_to = 0;
    raft_group_promotion_forget(g);
}

/* Counts the replicas that are in either configuration. */
static uint32_t count_both(const struct raft_configuration *now,
                           const struct raft_configuration *wanted)
{
    uint32_t count = now->count;

    for (uint32_t i = 0; i < wanted->count; i++) {
        bool is_in = false;
        for (uint32_t j = 0; j < now->count; j++) {
            is_in = is_in || now->members[j].replica_id == wanted->members[i].replica_id;
        }
        count += is_in ? 0 : 1;
    }
    return count;
}

enum err raft_group_change(struct raft_group *g, const struct raft_configuration *wanted)
{
    struct raft_configuration now;
    struct raft_view v;

    if (!g->serving) {
        return fail(ERR_NOT_LEADER, "only the leader can change the replicas");
    }
    if (!raft_configuration_valid(wanted) || raft_configuration_joint(wanted)) {
        return fail(ERR_USAGE, "invalid replica set: it needs a voter, and no replica twice");
    }
    raft_configuration_get(g->raft, &now);
    if (raft_configuration_same(g->target_members != NULL ? g->target_members : &now, wanted)) {
        return OK;
    }
    if (count_both(&now, wanted) > RAFT_MEMBER_MAX) {
        return fail(ERR_LIMIT, "more than %d replicas, counting those being removed",
                    RAFT_MEMBER_MAX);
    }
    bool other = g->target_members != NULL;
    if (!other && (g->target_members = mem_zalloc(1, sizeof(*g->target_members))) == NULL) {
        return fail(ERR_NOMEM, "out of memory for the replica set of a reassignment");
    }
    raft_view(g->raft, &v);
    raft_group_promotion_forget(g);
    *g->target_members = *wanted;
    g->target_round = v.round + 1;
    raft_group_quiesce_wake(g); /* the change may have to wait, and each step retries it */
    if (other) {
        raft_group_step(g, &(struct raft_in){.kind = RAFT_IN_CANCEL});
    }
    if (g->raft != NULL) { /* the barrier makes every member answer */
        raft_group_step(g,
                        &(struct raft_in){.kind = RAFT_IN_BARRIER, .barrier.ticket = ++g->barrier});
    }
    return OK;
}

void raft_group_target_set(struct raft_group *g, struct raft_configuration *wanted)
{
    ASSERT(g->target_members == NULL);
    g->target_members = wanted;
}

void raft_group_change_ended(struct raft_group *g, enum raft_reason reason)
{
    if (reason == RAFT_NOT_CAUGHT_UP) {
        log_warn("a new replica has not caught up yet, retrying", "topic=%s partition=%d",
                 plog_topic(g->log), g->config.key.partition);
    }
    raft_group_notify_moved(g, OK);
}

static uint32_t count_voters(const struct raft_configuration *c)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < c->count; i++) {
        count += c->members[i].roles == RAFT_VOTER;
    }
    return count;
}

/* True if the change would make a replica with a full disk the second of two voters. That must not happen, because nothing could be
 * committed until the next takeover. */
static bool target_pairs_with_full_disk(const struct raft_group *g)
{
    struct raft_peer_view p;

    if (count_voters(g->target_members) != 2) {
        return false;
    }
    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        for (uint32_t k = 0; k < g->target_members->count; k++) {
            const struct raft_member *m = &g->target_members->members[k];

            if (m->replica_id == p.replica_id && m->roles == RAFT_VOTER &&
                p.roles == RAFT_LEARNER && raft_group_peer_is_full(g, p.replica_id)) {
                return true;
            }
        }
    }
    return false;
}

/* True if too few voters of the target membership are responding to form a majority. The Raft core waits for new voters to catch up,
 * but not for existing voters that stay. If too many existing voters are down, the joint configuration could neither be committed nor
 * elect a leader, and a lost disk among them could never be replaced.
 * A voter that has just failed still seems to keep up, so each must also answer a message sent after the change was requested. */
static bool target_lacks_majority(const struct raft_group *g)
{
    struct raft_peer_view p;
    uint32_t voters = 0, absent = 0;

    for (uint32_t k = 0; k < g->target_members->count; k++) {
        const struct raft_member *m = &g->target_members->members[k];

        voters += m->roles == RAFT_VOTER;
        for (uint32_t i = 0; m->roles == RAFT_VOTER && raft_peer_get(g->raft, i, &p); i++) {
            absent += p.replica_id == m->replica_id && (p.roles & RAFT_VOTER) != 0 &&
                      (p.round < g->target_round || !raft_group_peer_keeps_up(g, &p));
        }
    }
    return 2 * absent >= voters;
}

/* If `target` replaces one pair of voters with another, keeps the working voters of the old pair for one more change. A direct change
 * would stop if a voter failed, because two pairs have no tie-break (raft/tie_break.c). */
static void keep_old_pair(const struct raft_group *g, const struct raft_configuration *now,
                          struct raft_configuration *target)
{
    struct raft_peer_view p;

    if (!g->orders.enabled || count_voters(now) != 2 || count_voters(target) != 2) {
        return;
    }
    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        if (p.roles == RAFT_VOTER && raft_group_peer_keeps_up(g, &p) &&
            raft_configuration_find(target, p.replica_id) < 0 && target->count < RAFT_MEMBER_MAX) {
            target->members[target->count++] =
                now->members[raft_configuration_find(now, p.replica_id)];
        }
    }
}

/* Starts the next membership change, once the previous one has ended. */
static void change(struct raft_group *g)
{
    struct raft_configuration now;
    struct raft_view v;

    raft_view(g->raft, &v);
    if (!g->serving || v.joint || !v.configuration_committed || v.transferring) {
        return;
    }
    if ((g->promotion != NULL && raft_group_promotion_continue(g, v.changing)) || v.changing) {
        return;
    }
    raft_configuration_get(g->raft, &now);
    if (raft_configuration_same(&now, g->target_members)) {
        mem_free(g->target_members);
        g->target_members = NULL;
        raft_group_promotion_forget(g);
        raft_group_notify_moved(g, OK);
        return;
    }
    if (target_pairs_with_full_disk(g) || target_lacks_majority(g)) {
        return;
    }
    struct raft_configuration target =
        *g->target_members; /* a copy: the step may free the original */
    keep_old_pair(g, &now, &target);
    raft_group_step(g, &(struct raft_in){.kind = RAFT_IN_CHANGE, .change.target = &target});
}

static void read_members(const struct raft_group *g, struct raft_configuration *out)
{
    struct plog_entry_note newest[2];

    if (g->raft != NULL) {
        raft_configuration_get(g->raft, out);
    } else if (plog_configurations(g->log, newest) == 0 ||
               raft_wire_read_configuration(newest[0].payload, out) != OK) {
        out->count = 0;
    }
}

void raft_group_members(const struct raft_group *g, struct raft_configuration *out, bool *settled)
{
    struct raft_view v = {.changing = true};

    if (g->raft != NULL) {
        raft_view(g->raft, &v);
    }
    read_members(g, out);
    *settled = !v.changing && !v.joint && v.configuration_committed && g->target_members == NULL;
}

/* ---- leadership transfer ---- */

/* Returns 2 for the preferred leader and 1 for the successor, unless it has a full disk or lags clearly behind `other`. Otherwise 0. */
static int precedence(const struct raft_group *g, const struct raft_peer_view *p,
                      const struct raft_peer_view *other)
{
    if (raft_group_peer_is_full(g, p->replica_id) ||
        p->heard_at_ms + SILENCE_MS < other->heard_at_ms ||
        (p->match < other->match && p->caught_up_at_ms + LAG_MS < other->heard_at_ms)) {
        return 0;
    }
    return p->replica_id == g->assignment.preferred ? 2 : p->replica_id == g->assignment.successor;
}

static bool is_better(const struct raft_group *g, const struct raft_peer_view *a,
                      const struct raft_peer_view *b)
{
    if (b->replica_id == 0 || b->replica_id == g->transfer_missed) {
        return true;
    }
    if (a->replica_id == g->transfer_missed) {
        return false;
    }
    if (a->unconfirmed !=
        b->unconfirmed) { /* an unconfirmed follower may have stopped to be rebuilt */
        return b->unconfirmed;
    }
    if (precedence(g, a, b) != precedence(g, b, a)) {
        return precedence(g, a, b) > precedence(g, b, a);
    }
    return a->match != b->match ? a->match > b->match : a->heard_at_ms > b->heard_at_ms;
}

static uint64_t best_other(const struct raft_group *g)
{
    struct raft_peer_view p, best = {0};

    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        if (raft_group_is_corrupt(g, p.replica_id) && raft_group_has_intact_follower(g)) {
            continue;
        }
        if ((p.roles & RAFT_VOTER) != 0 && is_better(g, &p, &best) &&
            peers_is_alive(g->core, replica_node(p.replica_id))) {
            best = p;
        }
    }
    return best.replica_id;
}

void raft_group_transfer_leadership(struct raft_group *g, uint64_t to)
{
    if (!g->serving || g->transfer_to != 0 || to == g->config.replica_id) {
        return;
    }
    g->transfer_to_any = to == 0;
    g->transfer_missed = 0;
    g->transfer_to = to != 0 ? to : best_other(g);
    g->transfer_until_ms = raft_group_now_ms(g) + TRANSFER_MS;
    if (g->transfer_to != 0) {
        raft_group_change_continue(g);
    }
}

/* True if another replica is the leader and serves requests. A new leader serves only once an entry of its term is committed, and until
 * then it may need this replica for a majority. */
static bool other_serves(const struct raft_group *g)
{
    return g->leader != 0 && plog_term_at(g->log, g->commit) == (int32_t)g->term;
}

bool raft_group_is_handing_over(const struct raft_group *g)
{
    return g->transfer_to != 0 ||
           (g->raft != NULL && !g->serving && !other_serves(g) && best_other(g) != 0);
}

bool raft_group_leadership_is_pending(const struct raft_group *g)
{
    bool is_unknown = g->raft != NULL && g->leader == 0 && best_other(g) != 0;

    return g->transfer_to != 0 || is_unknown ||
           (g->leader == g->config.replica_id && !raft_group_role(g).serving);
}

void raft_group_transfer_leadership_ended(struct raft_group *g, enum raft_reason reason)
{
    if (reason == RAFT_NOT_CAUGHT_UP && g->transfer_to_any &&
        raft_group_now_ms(g) < g->transfer_until_ms) {
        g->transfer_missed = g->transfer_to;
        return; /* another follower is tried after this step */
    }
    if (reason != RAFT_DONE && reason != RAFT_LOST) {
        log_info("leadership transfer failed", "topic=%s partition=%d reason=%s",
                 plog_topic(g->log), g->config.key.partition, raft_reason_name(reason));
    }
    g->transfer_to = 0;
    raft_group_notify_moved(g, OK);
}

static void continue_transfer(struct raft_group *g)
{
    struct raft_view v;

    raft_view(g->raft, &v);
    if (v.transferring) {
        return;
    }
    if (v.commit == v.last.index) {
        g->transfer_to = g->transfer_to_any ? best_other(g) : g->transfer_to;
        raft_group_corruption_insist(g, g->transfer_to);
        raft_group_step(
            g, &(struct raft_in){.kind = RAFT_IN_TRANSFER,
                                 .transfer = {g->transfer_to,
                                              g->transfer_to_any ? TRANSFER_TRY_MS : TRANSFER_MS}});
    } else if (raft_group_now_ms(g) >= g->transfer_until_ms) {
        raft_group_transfer_leadership_ended(g, RAFT_NOT_CAUGHT_UP);
    }
}

/* ---- a disk that refuses appends ---- */

static void leave_disk(struct timer *t)
{
    struct core *c = CONTAINER_OF(t, struct core, raft.append_timer);
    bool leads = false;

    map_for_each(&c->raft.groups, link)
    {
        struct raft_group *g = CONTAINER_OF(link, struct raft_group, link);

        if (g->serving && plog_state(g->log) != OK) {
            leads = true;
            raft_group_leave_disk(g);
        }
    }
    /* On a full disk, internal topics refuse appends later than other logs, and no event reports when they start to. */
    if (leads || core_any_store(c, store_is_full)) {
        core_timer(c, t, DISK_LOOK_US);
    }
}

void raft_groups_disk_refuses(struct core *c)
{
    if (c->raft.groups.len > 0 && !timer_pending(&c->raft.append_timer)) {
        c->raft.append_timer.fire =
            leave_disk; /* deferred, so that it does not run inside the refused append */
        core_timer(c, &c->raft.append_timer, 0);
    }
}

/* ---- after each step ---- */

void raft_group_change_continue(struct raft_group *g)
{
    if (g->changing || g->fetched != NULL) {
        return; /* do not reenter from a step that this function started, or from a step that sends fetched entries */
    }
    g->changing = true;
    if (g->transfer_to != 0) {
        continue_transfer(g);
    } else if (g->target_members != NULL) {
        change(g);
    }
    g->changing = false;
}

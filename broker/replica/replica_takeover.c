/* broker/replica/replica_takeover.c: detects a stalled group, and passes the controller's order to the Raft core.
 *
 * STALLED  A replica that knows no leader is stalled. So is an essential leader (raft_view.essential) whose other voter is absent
 *          or does not acknowledge, for example because its disk is full. The stall is timed from the last commit seen here.
 * HUNG     With two replicas, nothing commits without the leader's disk. A leader whose disk has lagged the other's for HUNG_US
 *          stops until its writes are durable, so that the other replica takes over. So does a controller, which acts only on
 *          what its own disk has (raft_group_config.persists_commit).
 * ORDERS   The group keeps the newest order and gives it to the Raft core again after each restart. The core ignores an order
 *          that it has carried out or that has expired (raft/takeover.c).
 * ORPHANED No replica gets a grant until its log has reached the term of the last one. The group may be below that term, for
 *          example because its only replica has lost its disk. If the holder is gone, the leader adopts the term and is elected again.
 * OWNER    The core of the replica.
 */
#include "broker/replica/replica_takeover.h"

#include "base/log.h"
#include "broker/replica/raft_group_internal.h"
#include "storage/several_disks.h"

enum {
    NOTICE_US = 200 * 1000, /* a commit that takes less is not reported to the watcher */
    HUNG_US = 4 * 1000 * 1000,
};

/* ---- orders ---- */

static void pass_orphaned_term(struct raft_group *g)
{
    const struct raft_takeover order = {.term = g->orders.orphaned_term, .is_foreign = true};

    if (g->raft == NULL || !g->serving || g->term >= order.term) {
        return;
    }
    raft_group_step(g, &(struct raft_in){.kind = RAFT_IN_TAKE_OVER, .takeover = order});
    if (g->raft != NULL) {
        raft_group_step(g, &(struct raft_in){.kind = RAFT_IN_CAMPAIGN});
    }
}

bool raft_group_orders_apply(struct raft_group *g)
{
    const struct replica_orders *o = &g->orders;
    bool forced = o->term == o->forced_term;
    struct raft_view v;
    uint64_t ticket;

    if (g->raft == NULL || g->term >= o->term || (!forced && raft_group_restore_waits(g))) {
        return false;
    }
    if (forced && plog_end_is_hidden(g->log) &&
        plog_truncate_index(g->log, plog_bound_last(g->log).index, &ticket) != OK) {
        log_error("cannot truncate the damaged end of a log for a forced recovery",
                  "topic=%s partition=%d: %s", plog_topic(g->log), g->config.key.partition,
                  err_crumb());
    }
    raft_group_change_forget(
        g); /* a leader becomes a candidate without being a follower in between */
    raft_view(g->raft, &v);
    if (v.wins_tie_break && !forced) {
        log_warn("a replica became unavailable during a reassignment; electing a leader without it",
                 "topic=%s partition=%d epoch=%" PRIu32, plog_topic(g->log),
                 g->config.key.partition, o->term);
    }
    raft_group_step(g, &(struct raft_in){.kind = RAFT_IN_TAKE_OVER,
                                         .takeover = {.term = o->term, .forced = forced}});
    return (forced || v.essential) && g->term == o->term && g->vote == g->config.replica_id;
}

bool replica_orders_follow(struct replica *r, const struct replica_orders *orders)
{
    if (r->group == NULL) {
        return false;
    }
    r->group->orders = *orders;
    r->group->watcher_context = r->context;
    pass_orphaned_term(r->group);
    raft_group_stall_look(r->group);
    return raft_group_orders_apply(r->group);
}

static bool is_assigned(const struct raft_group *g, uint64_t replica_id)
{
    return g->orders.watcher == NULL ||
           g->orders.watcher->is_assigned(g->watcher_context, replica_id);
}

bool raft_group_is_fenced_off(const struct raft_group *g, uint64_t sender)
{
    return g->orders.forced_term != 0 && !is_assigned(g, sender);
}

bool replica_may_have_copies(const struct replica *r)
{
    struct replica_member members[REPLICA_COUNT_MAX];
    bool settled;

    return r->group != NULL && (r->group->damaged || plog_end_was_lost(r->log) ||
                                replica_members(r, members, &settled) != 1);
}

/* ---- stalls ---- */

/* Fills in the fields of `out` that depend on the other voters. Call it only for a replica that could use a grant. */
static void look_at_voters(const struct raft_group *g, const struct raft_view *v,
                           struct replica_stall *out)
{
    struct raft_peer_view p;
    bool has_other = false;

    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        if ((p.roles & (RAFT_VOTER | RAFT_OUTGOING)) != 0) {
            has_other = true;
            out->voter_is_absent = out->voter_is_absent || !is_assigned(g, p.replica_id) ||
                                   !peers_is_alive(g->core, replica_node(p.replica_id)) ||
                                   raft_group_peer_is_full(g, p.replica_id);
            out->disk_lags = out->disk_lags || (v->role == RAFT_LEADER && p.durable > v->durable);
        }
    }
    out->is_removed = !v->essential && !v->joint;
    out->yields = raft_group_yields(g, false);
    out->may_take_over = has_other && !out->disk_lags && plog_state(g->log) == OK;
}

static bool is_stalled(const struct raft_group *g, struct replica_stall *out)
{
    struct raft_view v;

    if (g->raft == NULL || g->fatal) {
        return false;
    }
    raft_view(g->raft, &v);
    *out = (struct replica_stall){
        .has_leader = v.leader != 0, .led_last = v.vote == v.replica_id, .term = v.term};
    if (v.essential || v.wins_tie_break) {
        look_at_voters(g, &v, out);
    }
    bool stalled = v.leader == 0 || out->disk_lags ||
                   (v.role == RAFT_LEADER && out->may_take_over &&
                    (out->voter_is_absent || v.commit < v.durable));
    out->log_term = stalled ? (uint32_t)plog_term_at(g->log, v.durable) : 0;
    return stalled;
}

static bool measure_stall(struct raft_group *g, struct replica_stall *out)
{
    if (!is_stalled(g, out)) {
        g->stall.is_on = false;
        return false;
    }
    if (!g->stall.is_on || g->stall.commit != g->commit) {
        g->stall = (struct raft_group_stall){true, g->core->now_us, g->commit};
    }
    out->lasted_us = g->core->now_us - g->stall.since_us;
    return true;
}

bool replica_stall(struct replica *r, struct replica_stall *out)
{
    return r->group != NULL && measure_stall(r->group, out);
}

void raft_group_stall_look(struct raft_group *g)
{
    struct replica_stall s;

    if (g->orders.enabled && measure_stall(g, &s) &&
        (!s.has_leader || s.voter_is_absent || s.lasted_us >= NOTICE_US)) {
        g->orders.watcher->stalled(g->watcher_context);
    }
}

static bool pair_disk_hangs(struct raft_group *g)
{
    struct replica_stall s;

    return g->orders.enabled && measure_stall(g, &s) && s.disk_lags && !s.voter_is_absent &&
           s.lasted_us >= HUNG_US;
}

/* True if the other voters have been committing for HUNG_US while this leader could not save the commit index. */
static bool controller_disk_hangs(struct raft_group *g)
{
    struct raft_view v;

    raft_view(g->raft, &v);
    if (v.role != RAFT_LEADER || v.essential || g->noted_commit >= g->commit) {
        g->stall.is_on = false;
        return false;
    }
    if (!g->stall.is_on || g->stall.commit != g->noted_commit) {
        g->stall = (struct raft_group_stall){true, g->core->now_us, g->noted_commit};
    }
    return g->core->now_us - g->stall.since_us >= HUNG_US;
}

bool raft_group_disk_hangs(struct raft_group *g)
{
    if (plog_is_stalled(g->log) && g->transfer_to == 0) {
        return true;
    }
    if (!(g->config.persists_commit ? controller_disk_hangs(g) : pair_disk_hangs(g))) {
        return false;
    }
    log_warn("giving up leadership because writes to the disk do not finish",
             "topic=%s partition=%d", plog_topic(g->log), g->config.key.partition);
    return true;
}

void replica_raise_term(struct replica *r, uint32_t term)
{
    raft_group_step(r->group, &(struct raft_in){.kind = RAFT_IN_CAMPAIGN, .campaign.term = term});
}

/* broker/replica/raft_group_quiesce.c: stops the heartbeats of idle groups.
 *
 * WHY       With thousands of idle partitions, heartbeats are most of a node's work. The nodes already monitor each other
 *           (broker/peers/peers.h), so an idle group can rely on that.
 * HOW       When every live member has the whole log, the leader requests them to quiesce. When all have agreed, it quiesces too.
 * RULE      No traffic repairs the state of a quiesced group. So a group quiesces only when all members are up to date:
 *           raft_group_quiesce_check() has the conditions. In particular every member on a live node must have responded
 *           since that node last connected.
 * CLOCK     The clock of a quiesced replica is paused, so no timeout has expired when it wakes.
 * WAKING    Any event wakes a replica: an append, a vote, or a node that connects or fails. A follower watches only its leader's
 *           node, and a leader ignores the loss of a minority.
 * STOPPING  A replica that stops on a running node notifies its leader or followers, and again whenever their nodes reconnect.
 * BACKSTOP  The leader repeats its request after AGAIN_US, and a follower that receives nothing campaigns after PATIENCE_US.
 *           Safety never depends on any of this.
 * METADATA  The metadata log never quiesces.
 * PRE-VOTE  A replica that cannot reach the leader wakes the other followers with its pre-votes. They wake the leader in turn,
 *           or they would take its silence for a failure and elect the replica that is cut off.
 * FORMAT    u8 enum quiesce_kind, u32 term, u64 index. QUIESCE_WAKE from a follower with index LEFT: it has stopped replicating.
 */
#include "broker/replica/raft_group_internal.h"

#include "broker/core/node.h"
#include "broker/replica/replica_id.h"
#include "protocol/wire.h"

enum {
    IDLE_MS = 2000, /* time without an append until a leader quiesces the group */
    AGAIN_US = 60 * 1000 * 1000,
    PATIENCE_US = 180 * 1000 * 1000,
    TOGETHER_US =
        4 * 1000 *
        1000, /* wake-ups are aligned to multiples of this, so that many share a network frame */
    MESSAGE_BYTES = 13,
};

enum quiesce_kind { QUIESCE_REQUEST = 1, QUIESCE_ACK = 2, QUIESCE_WAKE = 3 };

#define LEFT UINT64_MAX

static void send_to(const struct raft_group *g, int32_t node, enum quiesce_kind kind,
                    const struct raft_view *v)
{
    uint8_t head[MESSAGE_BYTES];
    struct wire_writer w = wire_writer_of(head, sizeof(head));

    wire_put_u8(&w, (uint8_t)kind);
    wire_put_u32(&w, v->term);
    wire_put_u64(&w, v->last.index);
    /* A lost message is repeated later, or does no harm. */
    (void)peers_send(g->core, PEER_CONTROL,
                     &(struct peer_message){.node = node,
                                            .kind = PEER_REST,
                                            .group = g->config.key.topic_id,
                                            .partition = g->config.key.partition,
                                            .head = {head, sizeof(head)}});
}

/* ---- conditions for quiescing ---- */

static bool is_settled(const struct raft_group *g, const struct raft_view *v)
{
    return !g->config.persists_commit && v->commit == v->last.index &&
           v->durable == v->last.index && !v->fenced && list_empty(&g->outbox) &&
           list_empty(&g->reading) && list_empty(&g->backlog) && plog_state(g->log) == OK;
}

static bool follower_may(const struct raft_group *g, const struct raft_view *v, int32_t leader)
{
    return v->role == RAFT_FOLLOWER && v->leader != 0 && replica_node(v->leader) == leader &&
           is_settled(g, v) && peers_is_alive(g->core, leader);
}

static bool has_whole_log(const struct raft_peer_view *p, const struct raft_view *v)
{
    return !p->unconfirmed && p->caught_up_at_ms != 0 && p->state == RAFT_REPLICATE &&
           p->match == v->last.index && p->durable == v->last.index;
}

static bool has_work(const struct raft_group *g, const struct raft_view *v)
{
    return !v->serving || v->changing || v->joint || v->transferring ||
           !v->configuration_committed || g->target_members != NULL || g->transfer_to != 0 ||
           !list_empty(&g->confirming);
}

/* True if the leader may quiesce. Sets a bit in *all for each member that must quiesce with it. */
static bool leader_may(const struct raft_group *g, const struct raft_view *v, uint32_t *all)
{
    struct raft_peer_view p;
    int voters = 1, there = 1;

    *all = 0;
    if (v->role != RAFT_LEADER || has_work(g, v) || !is_settled(g, v)) {
        return false;
    }
    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        bool alive = peers_is_alive(g->core, replica_node(p.replica_id));

        if (p.roles == 0 || (alive && !has_whole_log(&p, v))) {
            return false;
        }
        voters += (p.roles & RAFT_VOTER) != 0;
        there += (p.roles & RAFT_VOTER) != 0 && alive;
        *all |= alive ? 1U << i : 0;
    }
    return there * 2 > voters;
}

/* ---- invariants ---- */

static const char *check_leader(const struct raft_group *g, const struct raft_view *v)
{
    struct raft_peer_view p;
    int voters = 1, agreed = 1;

    if (has_work(g, v)) {
        return "a quiesced leader has unfinished work";
    }
    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        bool has_agreed = (g->quiesced_peers >> i & 1) != 0;

        if (peers_is_alive(g->core, replica_node(p.replica_id)) &&
            !(has_agreed && has_whole_log(&p, v))) {
            return "a quiesced leader has a live member that is unconfirmed, behind or awake";
        }
        voters += (p.roles & RAFT_VOTER) != 0;
        agreed += (p.roles & RAFT_VOTER) != 0 && has_agreed;
    }
    return agreed * 2 > voters ? NULL : "a leader has quiesced without a majority";
}

const char *raft_group_quiesce_check(const struct raft_group *g)
{
    struct raft_view v;

    if (g->clock.runs == g->is_quiesced) {
        return "the clock must run exactly while the replica is awake";
    }
    if (g->raft == NULL) {
        return g->is_quiesced ? "a stopped replica is quiesced" : NULL;
    }
    if (!timer_pending(&g->timer) && (g->is_quiesced || raft_deadline(g->raft) != UINT64_MAX)) {
        return "no timer will wake the replica";
    }
    if (!g->is_quiesced) {
        return NULL;
    }
    raft_view(g->raft, &v);
    if (g->config.persists_commit || v.fenced || v.commit != v.last.index ||
        v.durable != v.last.index || !list_empty(&g->outbox) || !list_empty(&g->reading)) {
        return "a quiesced replica has entries or messages in flight";
    }
    if (v.role == RAFT_LEADER) {
        return check_leader(g, &v);
    }
    return v.role == RAFT_FOLLOWER && v.leader != 0 ? NULL : "a quiesced follower has no leader";
}

/* ---- quiescing and waking ---- */

static void time_came(struct timer *t)
{
    struct raft_group *g = CONTAINER_OF(t, struct raft_group, timer);

    raft_group_quiesce_end(g);
    if (g->serving) {
        /* Repeat the request to quiesce now, together with the other groups, instead of at the next
         * heartbeat. */
        raft_group_quiesce_look(g);
    }
    if (!g->is_quiesced) {
        raft_group_follow_deadline(g);
    }
}

static void quiesce(struct raft_group *g, uint64_t wait_us)
{
    ASSERT(!g->is_quiesced && !g->stepping);
    g->is_quiesced = true;
    raft_group_clock_stop(g);
    timer_wheel_cancel(&g->core->timers, &g->timer);
    g->timer.fire = time_came;
    wait_us += g->link.hash % (wait_us / 2);
    core_timer(g->core, &g->timer, wait_us - (g->core->now_us + wait_us) % TOGETHER_US);
    ASSERT(raft_group_quiesce_check(g) == NULL);
}

void raft_group_quiesce_end(struct raft_group *g)
{
    if (g->is_quiesced) {
        g->is_quiesced = false;
        raft_group_clock_start(g);
        timer_wheel_cancel(&g->core->timers, &g->timer);
        if (g->serving) {
            raft_group_notify_moved(g, OK); /* followers may fall behind again */
        }
    }
}

void raft_group_quiesce_wake(struct raft_group *g)
{
    raft_group_quiesce_end(g);
    raft_group_follow_deadline(g);
}

bool raft_group_quiesce_again(struct raft_group *g)
{
    struct raft_view v;
    uint32_t all;

    raft_view(g->raft, &v);
    if (v.role == RAFT_LEADER ? leader_may(g, &v, &all) && (all & ~g->quiesced_peers) == 0 &&
                                    v.last.index == g->idle_index
                              : follower_may(g, &v, replica_node(v.leader))) {
        quiesce(g, v.role == RAFT_LEADER ? AGAIN_US : PATIENCE_US);
        return true;
    }
    return false;
}

void raft_group_quiesce_wake_leader(struct raft_group *g)
{
    struct raft_view v;

    raft_view(g->raft, &v);
    if (v.role == RAFT_FOLLOWER && v.leader != 0) {
        send_to(g, replica_node(v.leader), QUIESCE_WAKE, &v);
    }
}

/* ---- the leader's request ---- */

void raft_group_quiesce_look(struct raft_group *g)
{
    struct raft_peer_view p;
    struct raft_view v;
    uint64_t now = g->core->now_us / US_PER_MS;
    uint32_t all;

    raft_view(g->raft, &v);
    if (v.last.index != g->idle_index) {
        g->idle_index = v.last.index;
        g->idle_from_ms = now;
    }
    g->quiesced_peers = 0;
    if (now - g->idle_from_ms < IDLE_MS || !leader_may(g, &v, &all)) {
        return;
    }
    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        if ((all >> i & 1) != 0) {
            send_to(g, replica_node(p.replica_id), QUIESCE_REQUEST, &v);
        }
    }
    if (all == 0) { /* this replica is the only voter, and no other member is alive */
        quiesce(g, AGAIN_US);
    }
}

/* Wakes the peers before this replica stops. Otherwise quiesced followers would wait for a silent leader, and a quiesced leader would
 * count a silent follower as in sync. */
void raft_group_quiesce_leave(struct raft_group *g)
{
    struct raft_peer_view p;
    struct raft_view v;

    raft_group_quiesce_end(g);
    if (g->raft == NULL || g->core->node->closing) {
        return;
    }
    raft_view(g->raft, &v);
    g->left_leader = v.leader;
    v.last.index = LEFT;
    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        if (v.role == RAFT_LEADER || p.replica_id == v.leader) {
            send_to(g, replica_node(p.replica_id), QUIESCE_WAKE, &v);
        }
    }
}

void raft_group_quiesce_repeat_leave(struct raft_group *g, int32_t node)
{
    ASSERT(g->raft == NULL);
    if (g->left_leader == g->config.replica_id ||
        (g->left_leader != 0 && replica_node(g->left_leader) == node)) {
        send_to(g, node, QUIESCE_WAKE, &(struct raft_view){.term = g->term, .last.index = LEFT});
    }
}

/* ---- incoming messages ---- */

static void on_quiesce_ack(struct raft_group *g, const struct raft_view *v, int32_t node)
{
    struct raft_peer_view p;
    uint32_t all;

    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        g->quiesced_peers |= replica_node(p.replica_id) == node ? 1U << i : 0;
    }
    if (leader_may(g, v, &all) && (all & ~g->quiesced_peers) == 0) {
        quiesce(g, AGAIN_US);
    }
}

/* Called when the follower on `node` has stopped replicating. That follower counts as out of sync until it responds again. */
static void follower_left(struct raft_group *g, int32_t node)
{
    struct raft_peer_view p;

    for (uint32_t i = 0; g->raft != NULL && raft_peer_get(g->raft, i, &p); i++) {
        if (replica_node(p.replica_id) == node) {
            raft_group_step(
                g, &(struct raft_in){.kind = RAFT_IN_PEER,
                                     .peer = {p.replica_id, false, g->assignment.successor}});
        }
    }
}

void raft_groups_quiesce_take(struct core *on, const struct peer_message *m)
{
    struct raft_group *g = raft_group_of_key(on, &(struct plog_key){m->group, m->partition});
    struct wire_reader r = wire_reader_of(m->head);
    enum quiesce_kind kind = wire_u8(&r);
    uint32_t term = wire_u32(&r);
    uint64_t index = wire_u64(&r);
    struct raft_view v;

    if (g == NULL || g->raft == NULL || r.err != OK) {
        return;
    }
    raft_view(g->raft, &v);
    if (v.term != term) {
        return;
    }
    if (kind == QUIESCE_WAKE && v.role == RAFT_LEADER && index == LEFT) {
        follower_left(g, m->node);
    } else if (kind == QUIESCE_WAKE) {
        g->quiesced_peers = 0;
        g->clock.announced = 0;
        raft_group_quiesce_wake(g);
    } else if (kind == QUIESCE_REQUEST && index == v.last.index && follower_may(g, &v, m->node)) {
        raft_group_quiesce_end(g);
        quiesce(g, PATIENCE_US);
        send_to(g, m->node, QUIESCE_ACK, &v);
    } else if (kind == QUIESCE_ACK && index == v.last.index && !g->is_quiesced) {
        on_quiesce_ack(g, &v, m->node);
    }
}

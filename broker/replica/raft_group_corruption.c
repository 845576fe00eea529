/* broker/replica/raft_group_corruption.c: keeps leadership away from replicas that are known to be corrupt.
 *
 * NOTICES  A corrupt replica tells all members so, about once a second, and once more when it is intact again. A notice expires
 *          after VALID_US. Leaders use them to choose the target of a transfer. Older versions drop them.
 * YIELDING The corrupt replica does not rely on that. It campaigns late, and declines a transfer unless the leader insists. It
 *          still votes, and it wins an election that no intact replica can win.
 * RESTART  The offset of the corrupt segment is saved with the term and vote (raft_group_out.c). After a restart that segment
 *          counts as corrupt until it has been verified.
 * STATE    A leader whose startup has skipped a corrupt range makes idempotent producers and read_committed consumers wait for the
 *          repair (storage/recovery/rescan.h). It gives up after AWAITED_TICKS in which all replicas were up, or at once if it is
 *          the only one. A replica that is down may have the range, and its repair would turn an accepted retry into a duplicate.
 * FAILURE  Without memory for the state below, elections ignore the corruption.
 */
#include "broker/replica/raft_group_corruption.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/replica/raft_group_internal.h"
#include "storage/recovery/rescan.h"
#include "storage/scrub.h"

enum {
    TICK_US = 500 * 1000,       /* plus a random jitter of up to the same length */
    VALID_US = 5 * 1000 * 1000, /* longer than the pause between two rounds of repair requests */
    INSISTED_US = 1000 * 1000,  /* longer than a transfer */
    AWAITED_TICKS = 80,         /* about a minute, which allows for two rounds of repair requests */
};

/* Allocated when a member is corrupt for the first time. */
struct raft_group_corruption {
    struct raft_group *group;
    struct timer timer; /* runs while this replica is corrupt */
    bool is_own;
    int awaited_ticks; /* spent as a leader that awaits a repair */
    uint64_t insisted_until_us;
    struct corrupt_peer {
        uint64_t replica_id, until_us;
    } peers[PARTITION_REPLICA_COUNT_MAX];
};

static void tick(struct timer *t);

/* Returns the group's corruption state, allocating it on first use. Returns NULL for the metadata log, or if out of memory. */
static struct raft_group_corruption *state_of(struct raft_group *g)
{
    if (g->corruption == NULL && !g->config.persists_commit) {
        g->corruption = mem_zalloc(1, sizeof(*g->corruption));
        if (g->corruption != NULL) {
            g->corruption->group = g;
            g->corruption->timer.fire = tick;
        }
    }
    return g->corruption;
}

/* Sends a notice to a node. Send errors are ignored, because notices are repeated and old ones expire. */
static void send_notice(const struct raft_group *g, int32_t node, struct raft_wire_notice notice)
{
    uint8_t head[RAFT_WIRE_NOTICE_BYTES];

    raft_wire_write_notice(&notice, head);
    (void)peers_send(g->core, PEER_CONTROL,
                     &(struct peer_message){.node = node,
                                            .kind = PEER_REBUILD,
                                            .group = g->config.key.topic_id,
                                            .partition = g->config.key.partition,
                                            .head = {head, sizeof(head)}});
}

bool raft_group_is_corrupt(const struct raft_group *g, uint64_t replica_id)
{
    const struct raft_group_corruption *c = g->corruption;

    if (c == NULL || replica_id == g->config.replica_id) {
        return c != NULL && c->is_own;
    }
    for (size_t i = 0; i < COUNT_OF(c->peers); i++) {
        if (c->peers[i].replica_id == replica_id) {
            return g->core->now_us < c->peers[i].until_us;
        }
    }
    return false;
}

/* ---- the corrupt replica ---- */

static void notify_members(const struct raft_group *g, enum raft_notice_kind kind)
{
    struct raft_configuration members;
    bool settled;

    raft_group_members(g, &members, &settled);
    for (uint32_t i = 0; i < members.count; i++) {
        uint64_t id = members.members[i].replica_id;

        if (id != g->config.replica_id) {
            send_notice(g, replica_node(id), (struct raft_wire_notice){kind, g->config.replica_id});
        }
    }
}

static bool is_down(const struct raft_group *g, uint64_t replica_id)
{
    return replica_id != 0 && replica_id != g->config.replica_id &&
           !peers_is_alive(g->core, replica_node(replica_id));
}

static void limit_wait_for_repair(struct raft_group_corruption *c)
{
    struct raft_group *g = c->group;
    struct raft_configuration members;
    bool settled;

    if (!g->serving || !plog_awaits_repair(g->log)) {
        return;
    }
    raft_group_members(g, &members, &settled);
    /* One of two replicas is no member while it is down. */
    bool lacks_replica = is_down(g, g->assignment.preferred) || is_down(g, g->assignment.successor);

    for (uint32_t i = 0; i < members.count; i++) {
        lacks_replica |= is_down(g, members.members[i].replica_id);
    }
    if (lacks_replica) {
        c->awaited_ticks = 0;
        return;
    }
    c->awaited_ticks = members.count == 1 && g->assignment.successor == 0
                           ? AWAITED_TICKS
                           : MIN(c->awaited_ticks + 1, (int)AWAITED_TICKS);
    if (c->awaited_ticks == AWAITED_TICKS && plog_stop_awaiting_repair(g->log)) {
        log_warn(
            "no replica has repaired a corrupt range; continuing without its producers and "
            "transaction markers",
            "topic=%s partition=%d", plog_topic(g->log), g->config.key.partition);
    }
}

/* Runs periodically while this replica is corrupt. The interval has random jitter, so that this replica's rebuild requests do not
 * always coincide with the leadership transfers of a leader that runs an older version. */
static void tick(struct timer *t)
{
    struct raft_group_corruption *c = CONTAINER_OF(t, struct raft_group_corruption, timer);
    struct raft_group *g = c->group;
    int64_t offset = plog_corrupt_offset(g->log);
    uint64_t ticket;

    c->is_own = offset >= 0;
    notify_members(g, c->is_own ? RAFT_NOTICE_CORRUPT : RAFT_NOTICE_INTACT);
    /* Save only while Raft runs. A replica that has not started may have lost its vote, and must not save a new term and vote. */
    if (g->raft != NULL && offset != raft_group_saved_corrupt_offset(g)) {
        (void)raft_group_save_hard_state(g, &ticket); /* on failure the next tick retries */
    }
    if (c->is_own) {
        core_timer(g->core, t, TICK_US + env_random(g->core->env) % TICK_US);
        plog_locate_corruption(g->log);
        limit_wait_for_repair(c);
        (void)raft_group_rebuild_consider(g);
    }
}

void raft_group_corruption_changed(struct raft_group *g)
{
    bool is_corrupt = plog_corrupt_offset(g->log) >= 0;
    struct raft_group_corruption *c =
        is_corrupt == raft_group_is_corrupt(g, g->config.replica_id) ? NULL : state_of(g);

    if (c != NULL) {
        c->is_own = is_corrupt;
        timer_wheel_cancel(&g->core->timers, &c->timer);
        core_timer(g->core, &c->timer, 0);
    }
}

void raft_group_corruption_open(struct raft_group *g)
{
    int64_t offset = raft_group_saved_corrupt_offset(g);

    if (offset >= 0 && plog_presume_corrupt(g->log, offset)) {
        log_warn("the replica was corrupt before the restart; verifying the segment again",
                 "topic=%s partition=%d offset=%" PRId64, plog_topic(g->log),
                 g->config.key.partition, offset);
    }
    raft_group_corruption_changed(g);
}

void raft_group_corruption_greet(struct raft_group *g, int32_t node)
{
    if (raft_group_is_corrupt(g, g->config.replica_id)) {
        send_notice(g, node, (struct raft_wire_notice){RAFT_NOTICE_CORRUPT, g->config.replica_id});
    }
}

void raft_group_corruption_close(struct raft_group *g)
{
    if (g->corruption != NULL) {
        timer_wheel_cancel(&g->core->timers, &g->corruption->timer);
        mem_free(g->corruption);
        g->corruption = NULL;
    }
}

bool raft_group_yields(const struct raft_group *g, bool if_alive)
{
    struct raft_peer_view p;

    if (!raft_group_is_corrupt(g, g->config.replica_id)) {
        return false;
    }
    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        if ((p.roles & RAFT_VOTER) != 0 && !raft_group_is_corrupt(g, p.replica_id) &&
            (!if_alive || peers_is_alive(g->core, replica_node(p.replica_id)))) {
            return true;
        }
    }
    return false;
}

bool raft_group_declines_leadership(struct raft_group *g, int32_t node)
{
    if (!raft_group_yields(g, true) || g->core->now_us < g->corruption->insisted_until_us) {
        return false;
    }
    raft_group_corruption_greet(g, node);
    return true;
}

/* ---- the other members ---- */

static void note_peer(struct raft_group *g, uint64_t replica_id, uint64_t until_us)
{
    struct raft_group_corruption *c = state_of(g);

    if (c == NULL) {
        return;
    }
    struct corrupt_peer *slot = &c->peers[0];

    for (size_t i = 1; i < COUNT_OF(c->peers) && slot->replica_id != replica_id; i++) {
        if (c->peers[i].replica_id == replica_id || c->peers[i].until_us < slot->until_us) {
            slot = &c->peers[i];
        }
    }
    *slot = (struct corrupt_peer){replica_id, until_us};
}

void raft_group_corruption_infer(struct raft_group *g, int32_t node)
{
    struct raft_peer_view p;

    for (uint32_t i = 0; g->raft != NULL && raft_peer_get(g->raft, i, &p); i++) {
        if (replica_node(p.replica_id) == node) {
            note_peer(g, p.replica_id, g->core->now_us + VALID_US);
        }
    }
}

void raft_groups_corruption_take(struct core *on, const struct peer_message *m)
{
    struct raft_group *g = raft_group_of_key(on, &(struct plog_key){m->group, m->partition});
    struct raft_wire_notice notice;

    if (g == NULL || raft_wire_read_notice(m->head, &notice) != OK ||
        replica_node(notice.replica_id) != m->node) {
        return;
    }
    if (notice.kind == RAFT_NOTICE_CORRUPT) {
        note_peer(g, notice.replica_id, on->now_us + VALID_US);
    } else if (notice.kind == RAFT_NOTICE_INTACT) {
        note_peer(g, notice.replica_id, 0);
        raft_group_notify_moved(g, OK); /* a reassignment may be waiting for this replica */
    } else if (g->corruption != NULL && notice.replica_id == g->leader) {
        g->corruption->insisted_until_us = on->now_us + INSISTED_US;
        g->rebuild.transferred_us = on->now_us; /* so leadership is not given back at once */
    }
}

/* ---- the leader ---- */

bool raft_group_has_intact_follower(const struct raft_group *g)
{
    struct raft_peer_view p;

    for (uint32_t i = 0; g->serving && raft_peer_get(g->raft, i, &p); i++) {
        if ((p.roles & RAFT_VOTER) != 0 && raft_group_peer_keeps_up(g, &p) &&
            !raft_group_is_corrupt(g, p.replica_id) && !raft_group_peer_is_full(g, p.replica_id)) {
            return true;
        }
    }
    return false;
}

void raft_group_corruption_insist(struct raft_group *g, uint64_t to)
{
    if (raft_group_is_corrupt(g, to) && !raft_group_has_intact_follower(g)) {
        send_notice(g, replica_node(to),
                    (struct raft_wire_notice){RAFT_NOTICE_INSIST, g->config.replica_id});
    }
}

bool replica_is_eligible(const struct replica *r, uint64_t id, bool leader_must_go)
{
    const struct raft_group *g = r->group;

    return g == NULL || !raft_group_is_corrupt(g, id) ||
           (!raft_group_has_intact_follower(g) &&
            (leader_must_go || raft_group_is_corrupt(g, r->id)));
}

/* broker/replica/raft_group_full_disk.c: a replicated partition whose disks are full.
 *
 * ENTRIES  A full replica still writes its vote and Raft's internal entries, so it takes part in elections. It refuses records.
 * REPORT   A full follower reports that to the leader repeatedly. When no majority has space the leader refuses records, because
 *          every uncommitted record must be replicated before the next election or DeleteRecords can complete.
 * ADVICE   The leader responds to each report. If it cannot commit its log without that follower, the follower copies records into
 *          the space that its reserve has freed. The response also has the log start offset, because a lagging follower cannot
 *          reach the entry that would let it delete old segments.
 * RETAIN   A full follower that leaves retention.ms to its leader asks for a retention check, also while the group is idle.
 * STUCK    A new leader may have more uncommitted records than the full followers can copy, and would never serve. So it stops
 *          for a moment, and the followers elect one of themselves. The uncommitted records are lost, as in any failover.
 * PAIRS    With two voters, a full follower is treated as absent, so the leader continues alone (replica_takeover.c). The follower
 *          becomes a voter again when it has space.
 * COPIES   Well before its disk is full, a replica that a reassignment adds refuses records and asks for a pause. The leader then sends
 *          nothing until the replica has responded for a while without repeating that. The replica may have become a voter without
 *          knowing, and producers may wait for it. In that case the leader advises it to continue. A leader of an older
 *          version would not, so below level 6 the replica refuses nothing until the leader has confirmed that it can pause.
 * LIMITS   A follower that lags by more than the freed reserve cannot catch up, and is part of no majority until space is freed.
 * FORMAT   u8 type. An advice continues with: u64 receiving replica, u32 term, u8 needed, u64 log start. Feature level 1.
 *          A confirmation continues with: u32 term. Every version ignores the types that it does not know.
 *          From level 8 on, a request for retention continues with: u64 commit index, u32 term of that entry.
 */
#include "broker/replica/raft_group_full_disk.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/core/directories.h"
#include "broker/replica/raft_group_internal.h"
#include "protocol/wire.h"
#include "raft/configuration.h"
#include "storage/reserve.h"

enum {
    TYPE_REPORT = 1,
    TYPE_ADVICE = 2,
    TYPE_PAUSE = 3,
    TYPE_PROBE = 4,
    TYPE_CONFIRMATION = 5,
    TYPE_RETAIN = 6,
};
enum {
    ADVICE_BYTES = 22,
    CONFIRMATION_BYTES = 5,
    RETAIN_BYTES = 13,
    REPORT_EVERY_US = 200 * 1000,
    VALID_US =
        1000 *
        1000, /* how long a follower's full-disk report or the leader's reply to it stays valid */
    /* A new leader steps down if no follower makes progress for this long. */
    STUCK_US = 5 * 1000 * 1000,

    SILENT_US = 3 * 1000 * 1000, /* time for a few elections */
};

/* Allocated when a disk of the group is full for the first time, or a copy sends a probe. */
struct raft_group_full_disks {
    struct full_peer {
        int32_t node;
        uint64_t until_us;
    } peers[PARTITION_REPLICA_COUNT_MAX];
    /* Requests for a pause. Their times are on the clock of the Raft core. */
    struct full_peer pauses[PARTITION_REPLICA_COUNT_MAX];

    /* Used by a leader that does not serve yet to detect a lack of progress: the sum of the
     * followers' match indexes, and when that sum last changed. */
    uint32_t stuck_term;
    uint64_t stuck_match_sum, stuck_us;
    uint32_t leaving_term; /* the term in which it led when its directory ran out of space */

    /* The following fields are used on a follower. */
    int32_t reported_to;
    uint64_t reported_us, needed_until_us;
    uint32_t matched_term; /* term and match index last reported to the leader */
    uint64_t matched_index;
    uint32_t
        confirmed_term; /* the leader of this term can pause copies; 0: none has confirmed that */
};

/* Returns the group's full-disk state, allocating it on first use. Returns NULL if out of memory. */
static struct raft_group_full_disks *state_of(struct raft_group *g)
{
    if (g->full_disks == NULL) {
        g->full_disks = mem_zalloc(1, sizeof(*g->full_disks));
    }
    return g->full_disks;
}

/* Sends a full-disk report or a reply to one. Send errors are ignored, because the follower repeats its report. */
static void send_to(const struct raft_group *g, int32_t node, struct bytes head)
{
    (void)peers_send(g->core, PEER_CONTROL,
                     &(struct peer_message){.node = node,
                                            .kind = PEER_DISK_FULL,
                                            .group = g->config.key.topic_id,
                                            .partition = g->config.key.partition,
                                            .head = head});
}

/* ---- the follower ---- */

static bool leader_can_pause(const struct raft_group *g, uint32_t term)
{
    return g->core->feature_level >= FEATURE_LEVEL_6 ||
           (g->full_disks != NULL && term > 0 && g->full_disks->confirmed_term == term);
}

static bool is_in_paused_directory(const struct raft_group *g)
{
    const uint32_t paused = g->core->raft.pauses_copies;
    const int at = paused == 0 ? DIRECTORY_NONE : directory_of_log(g->core, g->log);

    return at != DIRECTORY_NONE && (paused >> at & 1) != 0;
}

void raft_groups_count_copies(const struct core *c, uint32_t *counts)
{
    memset(counts, 0, (size_t)directory_count(c->node) * sizeof(*counts));
    map_for_each(&c->raft.groups, link)
    {
        const struct raft_group *g = CONTAINER_OF(link, const struct raft_group, link);
        const int at =
            g->assignment.is_copy && !g->fatal ? directory_of_log(c, g->log) : DIRECTORY_NONE;

        if (at != DIRECTORY_NONE) {
            counts[at]++;
        }
    }
}

void raft_group_report_full_disk(struct raft_group *g, int32_t node)
{
    static const uint8_t report[] = {TYPE_REPORT}, request[] = {TYPE_PAUSE}, probe[] = {TYPE_PROBE};
    bool is_full = plog_state(g->log) == ERR_NOSPACE && g->core->feature_level >= FEATURE_LEVEL_1;
    bool is_copy = g->assignment.is_copy && g->core->feature_level >= FEATURE_LEVEL_1;
    bool pauses = is_copy && is_in_paused_directory(g);
    bool probes = is_copy && !leader_can_pause(g, g->term);

    if ((!is_full && !pauses && !probes) || g->leader == g->config.replica_id) {
        return;
    }
    struct raft_group_full_disks *f = state_of(g);
    if (f != NULL &&
        (f->reported_to != node || g->core->now_us >= f->reported_us + REPORT_EVERY_US)) {
        f->reported_to = node;
        f->reported_us = g->core->now_us;
        if (is_full) {
            send_to(g, node, (struct bytes){report, sizeof(report)});
        }
        if (pauses) {
            send_to(g, node, (struct bytes){request, sizeof(request)});
        }
        if (probes) {
            send_to(g, node, (struct bytes){probe, sizeof(probe)});
        }
    }
}

void raft_group_request_retention(const struct raft_group *g)
{
    const uint64_t commit = raft_group_committed_index(g);
    uint8_t request[RETAIN_BYTES];
    const size_t len = g->core->feature_level >= FEATURE_LEVEL_8 ? sizeof(request) : 1;
    struct wire_writer w = wire_writer_of(request, sizeof(request));

    wire_put_u8(&w, TYPE_RETAIN);
    wire_put_u64(&w, commit);
    wire_put_u32(&w, (uint32_t)plog_term_at(g->log, commit));
    if (g->leader != 0 && g->leader != g->config.replica_id &&
        g->core->feature_level >= FEATURE_LEVEL_1) {
        send_to(g, replica_node(g->leader), (struct bytes){request, len});
    }
}

static bool has_records(struct bytes entries)
{
    struct batch b;

    while (batch_next(&entries, &b) == OK) {
        if (!batch_is_internal(&b.header)) {
            return true;
        }
    }
    return false;
}

/* Turns a refused append into a heartbeat if that would advance the match index or the commit index. A "busy" response would advance
 * neither: it carries no match index, and the commit index of a refused append is ignored. The leader sends the entries again. */
static bool take_as_heartbeat(struct raft_group *g, struct raft_message *m, struct raft_in *in)
{
    struct raft_group_full_disks *f = g->full_disks;
    struct raft_message_append *a = &m->append;

    if (f->matched_term == m->term && f->matched_index >= a->prev.index &&
        MIN(a->commit, a->prev.index) <= g->commit) {
        return false;
    }
    f->matched_term = m->term;
    f->matched_index = a->prev.index;
    a->span = (struct raft_span){0};
    in->recv.configuration_count = 0;
    g->body.len = 0;
    return true;
}

static bool is_voter(const struct raft_group *g)
{
    struct raft_configuration c;

    raft_configuration_get(g->raft, &c);
    int at = raft_configuration_find(&c, g->config.replica_id);

    return at >= 0 && c.members[at].roles != RAFT_LEARNER;
}

/* Charges the append to the room that the core has for copies. Returns false if it must wait. */
static bool copy_takes_append(struct raft_group *g, uint32_t term)
{
    if (g->core->raft.copy_room > 0 && !is_in_paused_directory(g)) {
        g->core->raft.copy_room -= (int64_t)g->body.len;
        return true;
    }
    return !leader_can_pause(g, term) || !has_records(g->body) || g->raft == NULL || is_voter(g) ||
           (g->full_disks != NULL && g->core->now_us < g->full_disks->needed_until_us);
}

bool raft_group_refuses_append(struct raft_group *g, struct raft_message *m, struct raft_in *in)
{
    if (g->assignment.is_copy && plog_state(g->log) == OK && !copy_takes_append(g, m->term)) {
        return true;
    }
    if (!plog_takes_internal_entries(g->log) ||
        (g->body.len > 0 && !plog_has_room(g->log, g->body.len))) {
        return true;
    }
    if (plog_state(g->log) == OK || !has_records(g->body) ||
        !raft_group_follows_log(g, &m->append)) {
        return false;
    }
    const struct raft_group_full_disks *f = state_of(g);
    if (f == NULL) {
        return true;
    }
    if (g->core->now_us < f->needed_until_us && plog_borrow_reserve(g->log, g->body.len)) {
        return false;
    }
    return !take_as_heartbeat(g, m, in);
}

static void take_advice(struct raft_group *g, int32_t node, struct wire_reader *r)
{
    uint64_t to = wire_u64(r), ticket;
    uint32_t term = wire_u32(r);
    bool needed = wire_u8(r) != 0;
    int64_t start = wire_i64(r);

    if (r->err != OK || g->full_disks == NULL || to != g->config.replica_id || term != g->term ||
        g->leader == 0 || replica_node(g->leader) != node) {
        return;
    }
    g->full_disks->needed_until_us = needed ? g->core->now_us + VALID_US : 0;
    start = MIN(start, MIN(raft_group_committed(g), plog_written_end(g->log)));
    if (start > plog_start(g->log) && !g->config.persists_commit) {
        (void)plog_start_set(g->log, start,
                             &ticket); /* on failure, retried with the leader's next reply */
    }
}

/* ---- the leader ---- */

bool raft_group_peer_is_full(const struct raft_group *g, uint64_t replica_id)
{
    for (int i = 0; g->full_disks != NULL && i < PARTITION_REPLICA_COUNT_MAX; i++) {
        const struct full_peer *p = &g->full_disks->peers[i];

        if (p->node == replica_node(replica_id) && g->core->now_us < p->until_us) {
            return true;
        }
    }
    return false;
}

bool raft_group_copy_is_paused(const struct raft_group *g, uint64_t replica_id)
{
    struct raft_peer_view p;
    uint64_t until_us = 0;

    if (g->full_disks == NULL || g->raft == NULL || plog_start(g->log) == plog_end(g->log)) {
        return false; /* a partition without records needs no space */
    }
    for (int i = 0; i < PARTITION_REPLICA_COUNT_MAX; i++) {
        if (g->full_disks->pauses[i].node == replica_node(replica_id)) {
            until_us = MAX(until_us, g->full_disks->pauses[i].until_us);
        }
    }
    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        if (p.replica_id == replica_id) {
            return p.roles == RAFT_LEARNER && p.heard_at_ms * US_PER_MS < until_us;
        }
    }
    return false;
}

/* Counts of the voters other than the leader, by their disk space. */
struct census {
    int majority;       /* size of a majority of all voters */
    int full;           /* voters that have reported a full disk */
    int with_space;     /* voters that are alive and not full */
    int full_and_ahead; /* voters that are alive, full, and have a match index above the given index */
    /* Id and match index of the voter with space that has the longest log; 0 if none. */
    uint64_t best, best_match;
};

static struct census count_followers(const struct raft_group *g, uint64_t index)
{
    struct census c = {0};
    struct raft_peer_view p;
    int voters = 1;

    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        bool alive = peers_is_alive(g->core, replica_node(p.replica_id));

        if ((p.roles & RAFT_VOTER) == 0) {
            continue;
        }
        voters++;
        if (raft_group_peer_is_full(g, p.replica_id)) {
            c.full++;
            c.full_and_ahead += alive && p.match > index;
        } else if (alive) {
            c.with_space++;
            c.best = p.match >= c.best_match ? p.replica_id : c.best;
            c.best_match = MAX(c.best_match, p.match);
        }
    }
    c.majority = voters / 2 + 1;
    return c;
}

bool raft_group_lacks_space(const struct raft_group *g)
{
    if (g->full_disks == NULL || g->raft == NULL) {
        return false;
    }
    struct census c = count_followers(g, 0);

    return c.full > 0 && c.with_space + 1 < c.majority;
}

static void leave(struct raft_group *g, bool lacks_space)
{
    struct census c = count_followers(g, 0);

    ASSERT(g->serving);
    if (c.full == 0 || !lacks_space) {
        raft_group_transfer_leadership(g, 0);
    } else if (c.with_space >= c.majority) {
        bool has_better = raft_group_is_corrupt(g, c.best) && raft_group_has_intact_follower(g);

        raft_group_transfer_leadership(g, has_better ? 0 : c.best);
    }
}

void raft_group_leave_disk(struct raft_group *g)
{
    leave(g, plog_state(g->log) == ERR_NOSPACE);
}

void raft_groups_leave_directory(struct core *c, int directory, bool is_first)
{
    map_for_each(&c->raft.groups, link)
    {
        struct raft_group *g = CONTAINER_OF(link, struct raft_group, link);

        if (!g->serving || g->config.persists_commit || directory_of_log(c, g->log) != directory ||
            state_of(g) == NULL) {
            continue;
        }
        if (is_first || g->full_disks->leaving_term == g->term) {
            g->full_disks->leaving_term = g->term;
            leave(g, true);
        }
    }
}

static void note_full(struct full_peer *peers, int32_t node, uint64_t now_us)
{
    struct full_peer *slot = &peers[0];

    for (int i = 0; i < PARTITION_REPLICA_COUNT_MAX; i++) {
        if (peers[i].node == node && peers[i].until_us != 0) {
            slot = &peers[i];
            break;
        }
        slot = peers[i].until_us < slot->until_us ? &peers[i] : slot;
    }
    *slot = (struct full_peer){node, now_us + VALID_US};
}

/* True if the leader needs this full follower to copy records. If several followers are full, those with the longest logs are chosen,
 * because they have the least to copy. */
static bool is_needed(const struct raft_group *g, const struct raft_peer_view *p)
{
    struct census c = count_followers(g, p->match);

    return (p->roles & RAFT_VOTER) != 0 && g->commit < plog_bound_last(g->log).index &&
           1 + c.with_space + c.full_and_ahead < c.majority;
}

static void advise(const struct raft_group *g, const struct raft_peer_view *p, bool needed)
{
    uint8_t head[ADVICE_BYTES];
    struct wire_writer w = wire_writer_of(head, sizeof(head));

    wire_put_u8(&w, TYPE_ADVICE);
    wire_put_u64(&w, p->replica_id);
    wire_put_u32(&w, g->term);
    wire_put_u8(&w, needed);
    wire_put_u64(&w, (uint64_t)plog_start(g->log));
    send_to(g, replica_node(p->replica_id), (struct bytes){head, sizeof(head)});
}

static bool is_stuck(struct raft_group *g)
{
    struct raft_group_full_disks *f = g->full_disks;
    struct census c = count_followers(g, 0);
    struct raft_peer_view p;
    uint64_t match_sum = 0;

    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        match_sum += p.match;
    }
    if (g->serving || g->config.persists_commit || f->stuck_term != g->term ||
        f->stuck_match_sum != match_sum || !raft_group_lacks_space(g) ||
        c.with_space + c.full_and_ahead < c.majority) {
        f->stuck_term = g->term;
        f->stuck_match_sum = match_sum;
        f->stuck_us = g->core->now_us;
    }
    return g->core->now_us - f->stuck_us >= STUCK_US;
}

static void step_aside(struct raft_group *g)
{
    log_warn(
        "the followers' disks are too full to copy this replica's uncommitted records; giving up "
        "leadership",
        "topic=%s partition=%d", plog_topic(g->log), g->config.key.partition);
    g->broken = true; /* the step stops Raft, and sets the timer that restarts it */
    raft_group_step(g, &(struct raft_in){.kind = RAFT_IN_TIME});
    ASSERT(g->raft == NULL && timer_pending(&g->timer));
    timer_wheel_cancel(&g->core->timers, &g->timer);
    core_timer(g->core, &g->timer, SILENT_US);
}

static void take_report(struct raft_group *g, int32_t node)
{
    struct raft_peer_view p;

    if (state_of(g) == NULL) {
        return;
    }
    note_full(g->full_disks->peers, node, g->core->now_us);
    if (g->leader != g->config.replica_id) {
        return;
    }
    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        if (replica_node(p.replica_id) == node) {
            advise(g, &p, is_needed(g, &p));
        }
    }
    if (is_stuck(g)) {
        step_aside(g);
    }
    raft_group_stall_look(g);
}

static void take_pause(struct raft_group *g, int32_t node)
{
    struct raft_peer_view p;

    if (g->leader != g->config.replica_id || state_of(g) == NULL) {
        return;
    }
    note_full(g->full_disks->pauses, node, raft_group_now_ms(g) * US_PER_MS);
    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        if (replica_node(p.replica_id) == node && (p.roles & (RAFT_VOTER | RAFT_OUTGOING)) != 0 &&
            !raft_group_peer_is_full(g, p.replica_id)) {
            advise(g, &p, true);
        }
    }
}

static void take_probe(const struct raft_group *g, int32_t node)
{
    uint8_t head[CONFIRMATION_BYTES];
    struct wire_writer w = wire_writer_of(head, sizeof(head));

    if (g->leader == g->config.replica_id) {
        wire_put_u8(&w, TYPE_CONFIRMATION);
        wire_put_u32(&w, g->term);
        send_to(g, node, (struct bytes){head, sizeof(head)});
    }
}

/* Returns 0 unless the follower names a committed entry that this log has too. */
static int64_t read_committed(const struct raft_group *g, struct wire_reader *r)
{
    const uint64_t index = wire_u64(r);
    const int32_t term = wire_i32(r);

    return r->err == OK && term > 0 && plog_term_at(g->log, index) == term
               ? plog_offset_at(g->log, index)
               : 0;
}

int64_t raft_groups_full_disk_take(struct core *on, const struct peer_message *m)
{
    struct raft_group *g = raft_group_of_key(on, &(struct plog_key){m->group, m->partition});
    struct wire_reader r = wire_reader_of(m->head);
    uint8_t type = wire_u8(&r);

    if (g == NULL || g->raft == NULL) {
        return -1;
    }
    if (type == TYPE_REPORT) {
        take_report(g, m->node);
    } else if (type == TYPE_ADVICE) {
        take_advice(g, m->node, &r);
    } else if (type == TYPE_PAUSE) {
        take_pause(g, m->node);
    } else if (type == TYPE_PROBE) {
        take_probe(g, m->node);
    } else if (type == TYPE_CONFIRMATION && g->full_disks != NULL) {
        g->full_disks->confirmed_term = wire_u32(&r);
    }
    return type == TYPE_RETAIN && g->leader == g->config.replica_id ? read_committed(g, &r) : -1;
}

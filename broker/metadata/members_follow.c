/* broker/metadata/members_follow.c: grants join requests, and applies the result of broker/metadata/member_choice.h.
 *
 * WHY      The membership is recomputed from the current members, the registrations and liveness whenever one of them changes. So a
 *          new controller continues where the last one stopped. Repeating a replica_change() has no effect.
 * IDS      A replica id comes from the node's own join request, because its registration may predate a disk loss. It replaces the
 *          node's old replica only if that has been silent since the request: two processes may share a node id by mistake.
 * EXPIRY   A granted request keeps its node a member. So it expires if the node is down, is not registered and has stopped asking.
 * RESIGN   New nodes find the controller by its registration. So an unregistered controller transfers leadership, even if it has to
 *          stay a voter. It waits first, because it usually registers again at once, and a transfer would refuse that append.
 * OWNER    Core 0.
 */
#include "broker/metadata/members_follow.h"

#include "base/log.h"
#include "broker/core/node.h"
#include "broker/metadata/member_choice.h"
#include "broker/metadata/metadata_members.h"
#include "broker/replica/replica_progress.h"

enum {
    REQUEST_EXPIRY_US = 10 * 1000 * 1000, /* a joining node asks about once a second */
    RESIGNATION_US = 2 * 1000 * 1000,
};

static void update_members(struct core *c);

static void expiry_fired(struct timer *t)
{
    update_members(CONTAINER_OF(t, struct metadata, join_expiry)->core);
}

/* Drops the expired join requests, and sets the timer for the next one; see EXPIRY above. */
static void expire_requests(struct metadata *m)
{
    struct core *c = m->core;
    uint64_t next_us = UINT64_MAX;
    int kept = 0;

    for (int i = 0; i < m->join_request_count; i++) {
        const struct metadata_join_request *a = &m->join_requests[i];
        const uint64_t due_us =
            member_is_gone(c, replica_node(a->id)) ? a->asked_us + REQUEST_EXPIRY_US : UINT64_MAX;

        if (due_us > c->now_us) {
            next_us = MIN(next_us, due_us);
            m->join_requests[kept++] = *a;
        }
    }
    m->join_request_count = kept;
    timer_wheel_cancel(&c->timers, &m->join_expiry);
    if (next_us != UINT64_MAX) {
        m->join_expiry.fire = expiry_fired;
        core_timer(c, &m->join_expiry, next_us - c->now_us);
    }
}

/* See RESIGN above. */
static void resignation_fired(struct timer *t)
{
    struct metadata *m = CONTAINER_OF(t, struct metadata, resignation);

    if (m->replica.role.serving && member_is_outsider(m->core, m->core->node->broker_id)) {
        const uint64_t successor = member_choice_controller(m);

        update_members(m->core); /* sets the timer again, in case the transfer fails */
        if (successor != 0) {
            replica_transfer_leadership(&m->replica, successor);
        }
    }
}

static void update_members(struct core *c)
{
    struct metadata *m = c->metadata;
    struct member_choice w;

    if (c->index != 0 || m == NULL || c->image == NULL || c->peers == NULL) {
        return;
    }
    if (!m->replica.role.serving) {
        m->join_request_count = 0; /* not the controller; pending requests would go stale */
        return;
    }
    expire_requests(m);
    if (member_is_outsider(c, c->node->broker_id) && !timer_pending(&m->resignation)) {
        m->resignation.fire = resignation_fired;
        core_timer(c, &m->resignation, RESIGNATION_US);
    }
    member_choice_make(m, &w);
    m->has_waiting_members = w.is_partial;
    enum err e = replica_change(&m->replica, w.at, w.count);
    if (e != OK && e != ERR_NOT_LEADER) {
        log_warn("cannot change the members of the metadata quorum", "error=%s: %s", err_name(e),
                 err_cause(e));
    }
}

static bool is_member(const struct metadata *m, uint64_t id)
{
    struct replica_member now[REPLICA_COUNT_MAX];
    bool settled;
    int count = replica_members(&m->replica, now, &settled);

    for (int i = 0; i < count; i++) {
        if (now[i].id == id) {
            return true;
        }
    }
    return false;
}

/* Returns when another replica id of the same node last responded, or -1 if it never did or does not exist. */
static int64_t other_response_ms(const struct metadata *m, uint64_t id, bool *is_there)
{
    struct replica_progress all[REPLICA_COUNT_MAX];
    int count = replica_progress(&m->replica, all);

    *is_there = false;
    for (int i = 0; i < count; i++) {
        if (replica_node(all[i].id) == replica_node(id) && all[i].id != id) {
            *is_there = true;
            return all[i].last_response_ms;
        }
    }
    return -1;
}

bool members_have_room(const struct core *core_0, int32_t node)
{
    uint64_t members[REPLICA_COUNT_MAX];

    return metadata_has_member(core_0, node) ||
           metadata_members(core_0, members) < member_count_max(core_0);
}

static void grant_if_silent(const struct metadata *m, struct metadata_join_request *a)
{
    int64_t now_ms = m->core->wall_ms;
    bool is_there;
    int64_t last_response_ms = other_response_ms(m, a->id, &is_there);

    if (last_response_ms >= a->since_ms || now_ms < a->since_ms) {
        log_warn("two nodes have the same node.id, or this node has just lost its disk", "node=%d",
                 replica_node(a->id));
        a->since_ms = now_ms;
    }
    a->granted = !is_there || now_ms - a->since_ms >= MEMBER_SILENT_MS;
}

void members_request_join(struct core *core_0, uint64_t id)
{
    struct metadata *m = core_0->metadata;
    int at = 0;

    if (m == NULL || !m->replica.role.serving || replica_node(id) == core_0->node->broker_id) {
        return;
    }
    for (int i = 0; i < m->join_request_count; i++) {
        if (m->join_requests[i].id == id) {
            m->join_requests[i].asked_us = core_0->now_us;
        }
    }
    if (is_member(m, id)) {
        bool has_other;

        (void)other_response_ms(m, id, &has_other);
        if (has_other) {
            update_members(core_0); /* for keep_returned() */
        }
        return;
    }
    while (at < m->join_request_count &&
           replica_node(m->join_requests[at].id) != replica_node(id)) {
        at++;
    }
    if (at == METADATA_JOIN_REQUESTS_MAX) {
        memmove(&m->join_requests[0], &m->join_requests[1],
                sizeof(m->join_requests) - sizeof(m->join_requests[0]));
        at--;
    }
    if (at == m->join_request_count || m->join_requests[at].id != id) {
        m->join_requests[at] = (struct metadata_join_request){
            .id = id, .since_ms = core_0->wall_ms, .asked_us = core_0->now_us};
        m->join_request_count = MAX(m->join_request_count, at + 1);
    }
    grant_if_silent(m, &m->join_requests[at]);
    update_members(core_0);
}

bool members_leadership_transferred(struct core *c)
{
    struct metadata *m = c->index == 0 ? c->metadata : NULL;

    return m == NULL || replica_retire(&m->replica);
}

/* A node whose replica replacement was postponed may have registered meanwhile. It then sends no further join request, so the
 * replacement has to be started from here. */
void members_log_moved(struct core *core_0)
{
    struct replica_member now[REPLICA_COUNT_MAX];
    bool settled = false;

    if (core_0->metadata != NULL && core_0->metadata->has_waiting_members) {
        (void)replica_members(&core_0->metadata->replica, now, &settled);
    }
    if (settled) {
        update_members(core_0);
    }
}

void members_peer_changed(struct core *c)
{
    update_members(c);
}

void members_image_changed(struct core *c, const struct image *old)
{
    (void)old;
    update_members(c);
}

/* broker/metadata/members_follow.c: computes the desired membership of the metadata log.
 *
 * WHY      It is recomputed from the current members, the registrations and liveness whenever one of them changes. So a new
 *          controller continues where the last one stopped. Repeating a replica_change() has no effect.
 * IDS      A replica id comes from the node's own join request, because its registration may predate a disk loss. It replaces the
 *          node's old replica only if that has been silent since the request: two processes may share a node id by mistake.
 * LOST     A node repeats its join request only until it has registered. Its membership can still be lost if the controller fails
 *          over at that moment. So a registered node without a replica is given one, with the id from its registration.
 * EXPIRY   A granted request keeps its node a member. So it expires if the node is down, is not registered and has stopped asking.
 * VOTERS   A voter that is down is demoted only if a live node replaces it: two live voters of three are better than two of two.
 *          An unregistered node has no vote and does not count towards three voters, because its registration may be refused.
 *          A broker-only node is not a voter, unless it is the first node and created the log.
 * DRAINED  A drained node is about to stop. If the quorum would not survive that, its vote moves to another node first.
 * OWNER    Core 0.
 */
#include "broker/metadata/members_follow.h"

#include "base/log.h"
#include "broker/core/node.h"
#include "broker/image/cordon.h"
#include "broker/metadata/metadata_internal.h"
#include "broker/metadata/metadata_members.h"
#include "broker/peers/peers.h"
#include "broker/replica/replica_progress.h"

enum {
    VOTERS = 3,
    FIRST_PRIORITY = 1,
    SILENT_MS = 3000,
    REQUEST_EXPIRY_US = 10 * 1000 * 1000,             /* a joining node asks about once a second */
    RENEWED_MAX = REPLICA_COUNT_MAX - NODE_COUNT_MAX, /* replicas replaced in one change */
};

struct wanted {
    struct replica_member at[REPLICA_COUNT_MAX];
    bool voted[REPLICA_COUNT_MAX]; /* whether each member was a voter before this change */
    int count;
    int most; /* the maximum number of nodes */
    int renewed; /* number of members that replace a lost replica, which stays a member until the change completes */
    bool is_partial; /* some replacements have to wait for the next change */
};

static int node_count_max(const struct core *c)
{
    int most = c->node->options.node_count_max;

    return most > 0 ? most : NODE_COUNT_MAX;
}

static bool has_list(const struct node *n)
{
    return n->options.voter_count > 0;
}

static bool is_named(const struct node *n, int32_t node)
{
    for (int i = 0; i < n->options.voter_count; i++) {
        if (n->options.voters[i].node == node) {
            return true;
        }
    }
    return false;
}

static bool is_up(const struct core *c, int32_t node)
{
    return node == c->node->broker_id || peers_is_alive(c, node);
}

/* True for this node, and for a node that is registered and not fenced. */
static bool is_steady(const struct core *c, int32_t node)
{
    const struct image_broker *b = image_broker_find(c->image, node);

    return node == c->node->broker_id || (b != NULL && b->epoch >= 0 && !b->fenced);
}

static bool is_registered(const struct core *c, int32_t node)
{
    const struct image_broker *b = image_broker_find(c->image, node);

    return b != NULL && b->epoch >= 0;
}

/* True if the node has been removed, or is new. At feature level 0 that is unknown, because a founder may not have registered yet.
 * From level 1, all founders have registered once. */
static bool is_outsider(const struct core *c, int32_t node)
{
    return image_allows(c->image, FEATURE_LEVEL_1) && !is_registered(c, node);
}

/* True if the node is not an outsider, and its process.roles includes controller or is unknown. */
static bool may_vote(const struct core *c, int32_t node)
{
    const struct image_broker *b = image_broker_find(c->image, node);

    return !is_outsider(c, node) && (b == NULL || !b->never_controls);
}

/* True if the node is down and unregistered. A configured voter stays a member unless it is an outsider. */
static bool is_gone(const struct core *c, int32_t node)
{
    return !is_up(c, node) &&
           (is_named(c->node, node) ? is_outsider(c, node) : !is_registered(c, node));
}

/* ---- choosing members ---- */

/* Adds a member. A second id for the same node means a new disk, and replaces the first. */
static void put(struct wanted *w, const struct replica_member *member)
{
    for (int i = 0; i < w->count; i++) {
        if (replica_node(w->at[i].id) == replica_node(member->id)) {
            if (w->at[i].id != member->id && w->renewed == RENEWED_MAX) {
                w->is_partial = true;
            } else if (w->at[i].id != member->id) {
                w->renewed++;
                w->at[i].id = member->id;
                w->at[i].voter = w->at[i].voter || member->voter;
            }
            return;
        }
    }
    if (w->count >= w->most) {
        return; /* the node was already rejected by members_have_room() */
    }
    w->at[w->count++] = *member;
}

static bool has_node(const struct wanted *w, int32_t node)
{
    for (int i = 0; i < w->count; i++) {
        if (replica_node(w->at[i].id) == node) {
            return true;
        }
    }
    return false;
}

/* Adds registered nodes that have no replica; see LOST above. */
static void list_forgotten(const struct core *c, struct wanted *w)
{
    for (int32_t i = 0; i < image_broker_count(c->image); i++) {
        const struct image_broker *b = image_broker_at(c->image, i);
        uint64_t id = replica_id_make(b->id, metadata_nonce(b->directory));

        if (is_steady(c, b->id) && !has_node(w, b->id)) {
            put(w, &(struct replica_member){.id = id, .priority = FIRST_PRIORITY});
        }
    }
}

/* A node may join with an empty directory, stop before it registers, and return with its registered one. That ends the replacement. */
static void keep_returned(struct metadata *m, struct wanted *w)
{
    struct replica_progress all[REPLICA_COUNT_MAX];
    const int count = replica_progress(&m->replica, all);

    for (int i = 0; i < count; i++) {
        const struct image_broker *b = image_broker_find(m->core->image, replica_node(all[i].id));

        if (b == NULL || !has_node(w, b->id) ||
            metadata_nonce(b->directory) != replica_nonce(all[i].id) ||
            all[i].last_response_ms < 0 ||
            m->core->wall_ms - all[i].last_response_ms >= SILENT_MS) {
            continue;
        }
        put(w, &(struct replica_member){.id = all[i].id});
        for (int k = 0; k < m->join_request_count; k++) {
            struct metadata_join_request *a = &m->join_requests[k];

            a->granted = a->granted && (replica_node(a->id) != b->id || a->id == all[i].id);
        }
    }
}

static void list_members(struct metadata *m, struct wanted *w)
{
    struct replica_member now[REPLICA_COUNT_MAX];
    bool settled;
    int count = replica_members(&m->replica, now, &settled);

    for (int i = 0; i < count; i++) {
        if (!is_gone(m->core, replica_node(now[i].id))) {
            put(w, &now[i]);
        }
    }
    for (int i = 0; i < m->join_request_count; i++) {
        if (m->join_requests[i].granted) {
            put(w,
                &(struct replica_member){.id = m->join_requests[i].id, .priority = FIRST_PRIORITY});
        }
    }
    keep_returned(m, w);
    list_forgotten(m->core, w);
}

/* ---- choosing voters ---- */

/* Returns the desired number of voters. If seed addresses list more than three founding nodes, all of them are voters. */
static int voters_wanted(const struct core *c, const struct wanted *w)
{
    const struct node_options *o = &c->node->options;
    int most = MAX((int)VOTERS, o->seeds_begin != NULL ? o->seed_count + 1 : 0), can = 0;

    for (int i = 0; i < w->count; i++) {
        const int32_t node = replica_node(w->at[i].id);

        can += may_vote(c, node) && (w->at[i].voter || is_registered(c, node));
    }
    return can >= most ? most : can >= VOTERS ? VOTERS : 1;
}

/* Selects up to `missing` voters among the members that match `voted` and `steady`. Returns how many are still missing. */
static int choose(const struct core *c, struct wanted *w, int missing, bool voted, bool steady)
{
    for (int i = 0; i < w->count && missing > 0; i++) {
        int32_t node = replica_node(w->at[i].id);
        if (!w->at[i].voter && w->voted[i] == voted && may_vote(c, node) &&
            is_steady(c, node) == steady) {
            w->at[i].voter = true;
            missing--;
        }
    }
    return missing;
}

/* How strong a member's claim to one of the configured votes is, strongest first. */
enum claim { CLAIM_LISTED, CLAIM_SUBSTITUTE, CLAIM_NEW_SUBSTITUTE, CLAIM_DRAINED, CLAIM_NONE };

/* True if a configured voter is drained or not registered. */
static bool has_vacancy(const struct core *c)
{
    const struct node_options *o = &c->node->options;

    for (int i = 0; i < o->voter_count; i++) {
        if (is_outsider(c, o->voters[i].node) || cordon_is_set(c->image, o->voters[i].node)) {
            return true;
        }
    }
    return false;
}

/* A node that is down is promoted only when it returns, because waiting for it to catch up would block other membership changes. */
static enum claim claim_of(const struct core *c, int32_t node, bool votes)
{
    bool is_drained = cordon_is_set(c->image, node);

    if ((!votes && !is_up(c, node)) || is_outsider(c, node)) {
        return CLAIM_NONE;
    }
    if (is_named(c->node, node)) {
        return is_drained ? CLAIM_DRAINED : CLAIM_LISTED;
    }
    /* An older node looks for the controller only among its configured voters. */
    if (!may_vote(c, node) || !image_allows(c->image, FEATURE_LEVEL_6)) {
        return CLAIM_NONE;
    }
    if (votes) {
        return is_drained ? CLAIM_DRAINED : CLAIM_SUBSTITUTE;
    }
    return !is_drained && is_steady(c, node) && has_vacancy(c) ? CLAIM_NEW_SUBSTITUTE : CLAIM_NONE;
}

/* Selects at most as many voters as are configured. */
static void choose_named(const struct core *c, struct wanted *w)
{
    enum claim claims[REPLICA_COUNT_MAX];
    int voters = 0;

    for (int i = 0; i < w->count; i++) {
        w->voted[i] = w->at[i].voter;
        w->at[i].voter = false;
        claims[i] = claim_of(c, replica_node(w->at[i].id), w->voted[i]);
    }
    for (enum claim claim = CLAIM_LISTED; claim < CLAIM_NONE; claim++) {
        for (int i = 0; i < w->count && voters < c->node->options.voter_count; i++) {
            if (claims[i] == claim) {
                w->at[i].voter = true;
                voters++;
            }
        }
    }
}

/* Keeps the old voters if no member qualifies, as when the only node has yet to register. */
static void keep_some_voter(struct wanted *w)
{
    bool has_voter = false;

    for (int i = 0; i < w->count; i++) {
        has_voter = has_voter || w->at[i].voter;
    }
    for (int i = 0; i < w->count && !has_voter; i++) {
        w->at[i].voter = w->voted[i];
    }
}

static void choose_voters(const struct core *c, struct wanted *w)
{
    int missing = voters_wanted(c, w);

    for (int i = 0; i < w->count; i++) {
        int32_t node = replica_node(w->at[i].id);

        w->voted[i] = w->at[i].voter;
        w->at[i].voter = node == c->node->broker_id && !is_outsider(c, node);
        missing -= w->at[i].voter;
    }
    missing = choose(c, w, missing, true, true);
    missing = choose(c, w, missing, false, true);
    missing = choose(c, w, missing, true, false);
    for (int i = 0; i < w->count && missing % 2 == 1;
         i++) { /* an even number of voters tolerates no extra failure */
        if (w->at[i].voter && !w->voted[i]) {
            w->at[i].voter = false;
            missing++;
        }
    }
}

static bool has_unregistered_disk(const struct core *c, uint64_t id)
{
    const struct image_broker *b = image_broker_find(c->image, replica_node(id));

    return b != NULL && b->epoch >= 0 && metadata_nonce(b->directory) != replica_nonce(id);
}

/* A member whose disk is gone never catches up. Waiting to make it a voter would block the change that replaces it.
 * A new disk adds no voter until it is registered, because its node exits if the registration is refused. */
static void skip_replaced(const struct metadata *m, struct wanted *w)
{
    for (int i = 0; i < w->count; i++) {
        for (int k = 0; k < m->join_request_count && !w->voted[i]; k++) {
            const struct metadata_join_request *a = &m->join_requests[k];

            if (a->granted && replica_node(a->id) == replica_node(w->at[i].id) &&
                (a->id != w->at[i].id || has_unregistered_disk(m->core, a->id))) {
                w->at[i].voter = false;
            }
        }
    }
}

static bool may_take_over(const struct core *c, int32_t node, bool is_chosen)
{
    return is_up(c, node) && is_steady(c, node) && !cordon_is_set(c->image, node) &&
           (has_list(c->node) ? is_chosen || is_named(c->node, node) : may_vote(c, node));
}

/* If there are fewer than three voters and one of them is drained, makes an undrained node the only voter. Otherwise the quorum would
 * be lost when the drained node stops. */
static void relieve_drained(const struct core *c, struct wanted *w)
{
    int voters = 0, drained = 0, successor = -1;

    for (int i = 0; i < w->count; i++) {
        int32_t node = replica_node(w->at[i].id);

        voters += w->at[i].voter;
        drained += w->at[i].voter && cordon_is_set(c->image, node);
        if (may_take_over(c, node, w->at[i].voter) && (successor < 0 || w->at[i].voter)) {
            successor = i;
        }
    }
    for (int i = 0; i < w->count && voters < VOTERS && drained > 0 && successor >= 0; i++) {
        w->at[i].voter = i == successor;
    }
}

/* ---- triggers ---- */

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
            is_gone(c, replica_node(a->id)) ? a->asked_us + REQUEST_EXPIRY_US : UINT64_MAX;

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

static void update_members(struct core *c)
{
    struct metadata *m = c->metadata;
    struct wanted w = {.most = node_count_max(c)};

    if (c->index != 0 || m == NULL || c->image == NULL || c->peers == NULL) {
        return;
    }
    if (!m->replica.role.serving) {
        m->join_request_count = 0; /* not the controller; pending requests would go stale */
        return;
    }
    expire_requests(m);
    list_members(m, &w);
    m->has_waiting_members = w.is_partial;
    if (has_list(c->node)) {
        choose_named(c, &w);
    } else {
        choose_voters(c, &w);
    }
    keep_some_voter(&w);
    skip_replaced(m, &w);
    relieve_drained(c, &w);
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
    struct replica_member now[REPLICA_COUNT_MAX];
    bool settled;
    int count = replica_members(&core_0->metadata->replica, now, &settled);

    for (int i = 0; i < count; i++) {
        if (replica_node(now[i].id) == node) {
            return true;
        }
    }
    return count < node_count_max(core_0);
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
    a->granted = !is_there || now_ms - a->since_ms >= SILENT_MS;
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

/* broker/metadata/members_follow.c: which members the metadata log is to have.
 *
 * WHY      Computed anew from the log's members, the registrations and what is alive, whenever one of them changes: a new
 *          controller goes on where the last one stopped, and asking for the same again does nothing (replica_change()).
 * NAMES    Only a disk's own word gives a replica its name: registrations may be of the time before a disk was lost. It takes
 *          the place of another of its node only when that one has been silent since: two processes may have one number by
 *          mistake.
 * LOST     A node asks until it has registered. Its place may be lost after that, when the controller that gave it loses its
 *          lead at that moment. So a node that is registered and has none is given one, under the name of its registration.
 * VOTERS   One that votes and is away is given up only for another that is there: two of three are better than two of two.
 *          A node that is a broker only does not vote, unless it is the first and has begun the log.
 * DRAINED  A drained node is about to stop. Where the quorum would not survive that, it gives up its vote while it still runs.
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

enum { VOTERS = 3, FIRST_PRIORITY = 1, SILENT_MS = 3000 };

struct wanted {
    struct replica_member at[REPLICA_COUNT_MAX];
    bool voted[REPLICA_COUNT_MAX]; /* until now */
    int count;
    int most;    /* nodes */
    int renewed; /* of these, in place of a lost one, which is a member until the change is over */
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

/* It is known to clients and alive, or was until a moment ago. */
static bool is_steady(const struct core *c, int32_t node)
{
    const struct image_broker *b = image_broker_find(c->image, node);

    return node == c->node->broker_id || (b != NULL && b->epoch >= 0 && !b->fenced);
}

/* process.roles has controller, as far as it is known. */
static bool may_vote(const struct core *c, int32_t node)
{
    const struct image_broker *b = image_broker_find(c->image, node);

    return b == NULL || !b->never_controls;
}

/* At level 0 a named voter without a registration may not have registered yet. From level 1 on all first members have registered
 * once, so it was removed. */
static bool is_gone(const struct core *c, int32_t node)
{
    const struct image_broker *b = image_broker_find(c->image, node);

    return (!is_named(c->node, node) || image_allows(c->image, FEATURE_LEVEL_1)) &&
           !is_up(c, node) && (b == NULL || b->epoch < 0);
}

/* ---- who is a member ---- */

/* A later one of the same node has another disk, and takes its place. */
static void put(struct wanted *w, const struct replica_member *member)
{
    for (int i = 0; i < w->count; i++) {
        if (replica_node(w->at[i].id) == replica_node(member->id)) {
            if (w->at[i].id != member->id &&
                w->renewed < REPLICA_COUNT_MAX - NODE_COUNT_MAX) { /* else soon: it asks again */
                w->renewed++;
                w->at[i].id = member->id;
                w->at[i].voter = w->at[i].voter || member->voter;
            }
            return;
        }
    }
    if (w->count >= w->most) {
        return; /* it was told so: members_have_room() */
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

/* Registered, and without a place: see LOST. */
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

static void list_members(const struct metadata *m, struct wanted *w)
{
    struct replica_member now[REPLICA_COUNT_MAX];
    bool settled;
    int count = replica_members(&m->replica, now, &settled);

    for (int i = 0; i < count; i++) {
        if (!is_gone(m->core, replica_node(now[i].id))) {
            put(w, &now[i]);
        }
    }
    for (int i = 0; i < m->asked_count; i++) {
        if (m->asked[i].granted) {
            put(w, &(struct replica_member){.id = m->asked[i].id, .priority = FIRST_PRIORITY});
        }
    }
    list_forgotten(m->core, w);
}

/* ---- who votes ---- */

/* Where addresses name those that begin the cluster, all of these. */
static int voters_wanted(const struct core *c, const struct wanted *w)
{
    const struct node_options *o = &c->node->options;
    int most = MAX((int)VOTERS, o->seeds_begin != NULL ? o->seed_count + 1 : 0), can = 0;

    for (int i = 0; i < w->count; i++) {
        can += may_vote(c, replica_node(w->at[i].id));
    }
    return can >= most ? most : can >= VOTERS ? VOTERS : 1;
}

/* As many as are missing, of those that have (not) voted and (not) steady. */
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

/* A named node that is down becomes a voter when it is back: waiting for it would hold up the others. */
static void choose_named(const struct core *c, struct wanted *w)
{
    int voters = 0;

    for (int i = 0; i < w->count; i++) {
        int32_t node = replica_node(w->at[i].id);

        w->voted[i] = w->at[i].voter;
        w->at[i].voter = is_named(c->node, node) && (w->voted[i] || is_up(c, node));
        voters += w->at[i].voter;
    }
    for (int i = 0; i < w->count && voters == 0; i++) {
        w->at[i].voter = w->voted[i];
    }
}

static void choose_voters(const struct core *c, struct wanted *w)
{
    int missing = voters_wanted(c, w);

    for (int i = 0; i < w->count; i++) {
        int32_t node = replica_node(w->at[i].id);

        w->voted[i] = w->at[i].voter;
        w->at[i].voter = node == c->node->broker_id;
    }
    missing = choose(c, w, missing - 1, true, true);
    missing = choose(c, w, missing, false, true);
    missing = choose(c, w, missing, true, false);
    for (int i = 0; i < w->count && missing % 2 == 1; i++) { /* two can lose less than one */
        if (w->at[i].voter && !w->voted[i]) {
            w->at[i].voter = false;
            missing++;
        }
    }
}

/* A member whose disk is gone never catches up. Waiting to make it a voter would block the change that replaces it. */
static void skip_replaced(const struct metadata *m, struct wanted *w)
{
    for (int i = 0; i < w->count; i++) {
        for (int k = 0; k < m->asked_count && !w->voted[i]; k++) {
            const struct metadata_asked *a = &m->asked[k];

            if (a->granted && replica_node(a->id) == replica_node(w->at[i].id) &&
                a->id != w->at[i].id) {
                w->at[i].voter = false;
            }
        }
    }
}

static bool may_take_over(const struct core *c, int32_t node)
{
    return is_up(c, node) && is_steady(c, node) && !cordon_is_set(c->image, node) &&
           (has_list(c->node) ? is_named(c->node, node) : may_vote(c, node));
}

/* See DRAINED. */
static void relieve_drained(const struct core *c, struct wanted *w)
{
    int voters = 0, drained = 0, successor = -1;

    for (int i = 0; i < w->count; i++) {
        int32_t node = replica_node(w->at[i].id);

        voters += w->at[i].voter;
        drained += w->at[i].voter && cordon_is_set(c->image, node);
        if (may_take_over(c, node) && (successor < 0 || w->at[i].voter)) {
            successor = i;
        }
    }
    for (int i = 0; i < w->count && voters < VOTERS && drained > 0 && successor >= 0; i++) {
        w->at[i].voter = i == successor;
    }
}

/* ---- when ---- */

static void look(struct core *c)
{
    struct metadata *m = c->metadata;
    struct wanted w = {.most = node_count_max(c)};

    if (c->index != 0 || m == NULL || c->image == NULL || c->peers == NULL) {
        return;
    }
    if (!m->replica.role.serving) {
        m->asked_count = 0; /* another controller may replace those disks again */
        return;
    }
    list_members(m, &w);
    if (has_list(c->node)) {
        choose_named(c, &w);
    } else {
        choose_voters(c, &w);
    }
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

/* When another replica of this node answered last; -1: it has not, or there is none. */
static int64_t other_heard_ms(const struct metadata *m, uint64_t id, bool *is_there)
{
    struct replica_progress all[REPLICA_COUNT_MAX];
    int count = replica_progress(&m->replica, all);

    *is_there = false;
    for (int i = 0; i < count; i++) {
        if (replica_node(all[i].id) == replica_node(id) && all[i].id != id) {
            *is_there = true;
            return all[i].heard_ms;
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

static void grant_if_silent(const struct metadata *m, struct metadata_asked *a)
{
    int64_t now_ms = m->core->wall_ms;
    bool is_there;
    int64_t heard_ms = other_heard_ms(m, a->id, &is_there);

    if (heard_ms >= a->since_ms || now_ms < a->since_ms) {
        log_warn("two nodes have the same node.id, or this node has just lost its disk", "node=%d",
                 replica_node(a->id));
        a->since_ms = now_ms;
    }
    a->granted = !is_there || now_ms - a->since_ms >= SILENT_MS;
}

void members_ask(struct core *core_0, uint64_t id)
{
    struct metadata *m = core_0->metadata;
    int at = 0;

    if (m == NULL || !m->replica.role.serving || replica_node(id) == core_0->node->broker_id ||
        is_member(m, id)) {
        return;
    }
    while (at < m->asked_count && replica_node(m->asked[at].id) != replica_node(id)) {
        at++;
    }
    if (at == METADATA_ASKED_MAX) {
        memmove(&m->asked[0], &m->asked[1], sizeof(m->asked) - sizeof(m->asked[0]));
        at--;
    }
    if (at == m->asked_count || m->asked[at].id != id) {
        m->asked[at] = (struct metadata_asked){.id = id, .since_ms = core_0->wall_ms};
        m->asked_count = MAX(m->asked_count, at + 1);
    }
    grant_if_silent(m, &m->asked[at]);
    look(core_0);
}

bool members_leadership_transferred(struct core *c)
{
    struct metadata *m = c->index == 0 ? c->metadata : NULL;

    return m == NULL || replica_retire(&m->replica);
}

void members_peer_changed(struct core *c)
{
    look(c);
}

void members_image_changed(struct core *c, const struct image *old)
{
    (void)old;
    look(c);
}

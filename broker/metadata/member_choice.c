/* broker/metadata/member_choice.c: chooses the members of the metadata log first, and then the voters among them.
 *
 * LOST     A node repeats its join request only until it has registered. Its membership can still be lost if the controller fails
 *          over at that moment. So a registered node without a replica is given one, with the id from its registration.
 * VOTERS   A voter that is down is demoted only if a live node replaces it: two live voters of three are better than two of two.
 *          An unregistered node gets no vote and does not count towards three voters, because its registration may be refused.
 *          If it is a voter already, it stays one only while the other voters have no live majority.
 *          A broker-only node is not a voter, unless it is the first node and created the log.
 * DRAINED  A drained node is about to stop. If the quorum would not survive that, its vote moves to another node first.
 */
#include "broker/metadata/member_choice.h"

#include "broker/core/node.h"
#include "broker/image/cordon.h"
#include "broker/metadata/metadata_members.h"
#include "broker/peers/peers.h"
#include "broker/replica/replica_progress.h"

enum {
    VOTERS = 3,
    FIRST_PRIORITY = 1,
    RENEWED_MAX = REPLICA_COUNT_MAX - NODE_COUNT_MAX, /* replicas replaced in one change */
};

int member_count_max(const struct core *c)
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

bool member_is_outsider(const struct core *c, int32_t node)
{
    return image_allows(c->image, FEATURE_LEVEL_1) && !is_registered(c, node);
}

/* True if the node is not an outsider, and its process.roles includes controller or is unknown. */
static bool may_vote(const struct core *c, int32_t node)
{
    const struct image_broker *b = image_broker_find(c->image, node);

    return !member_is_outsider(c, node) && (b == NULL || !b->never_controls);
}

bool member_is_gone(const struct core *c, int32_t node)
{
    return !is_up(c, node) &&
           (is_named(c->node, node) ? member_is_outsider(c, node) : !is_registered(c, node));
}

/* ---- choosing members ---- */

/* Adds a member. A second id for the same node means a new disk, and replaces the first. */
static void put(struct member_choice *w, const struct replica_member *member)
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

static bool has_node(const struct member_choice *w, int32_t node)
{
    for (int i = 0; i < w->count; i++) {
        if (replica_node(w->at[i].id) == node) {
            return true;
        }
    }
    return false;
}

/* Adds registered nodes that have no replica; see LOST above. */
static void list_forgotten(const struct core *c, struct member_choice *w)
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
static void keep_returned(struct metadata *m, struct member_choice *w)
{
    struct replica_progress all[REPLICA_COUNT_MAX];
    const int count = replica_progress(&m->replica, all);

    for (int i = 0; i < count; i++) {
        const struct image_broker *b = image_broker_find(m->core->image, replica_node(all[i].id));

        if (b == NULL || !has_node(w, b->id) ||
            metadata_nonce(b->directory) != replica_nonce(all[i].id) ||
            all[i].last_response_ms < 0 ||
            m->core->wall_ms - all[i].last_response_ms >= MEMBER_SILENT_MS) {
            continue;
        }
        put(w, &(struct replica_member){.id = all[i].id});
        for (int k = 0; k < m->join_request_count; k++) {
            struct metadata_join_request *a = &m->join_requests[k];

            a->granted = a->granted && (replica_node(a->id) != b->id || a->id == all[i].id);
        }
    }
}

static void list_members(struct metadata *m, struct member_choice *w)
{
    struct replica_member now[REPLICA_COUNT_MAX];
    bool settled;
    int count = replica_members(&m->replica, now, &settled);

    for (int i = 0; i < count; i++) {
        if (!member_is_gone(m->core, replica_node(now[i].id))) {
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
static int voters_wanted(const struct core *c, const struct member_choice *w)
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
static int choose(const struct core *c, struct member_choice *w, int missing, bool voted,
                  bool steady)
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
        if (member_is_outsider(c, o->voters[i].node) ||
            cordon_is_set(c->image, o->voters[i].node)) {
            return true;
        }
    }
    return false;
}

/* A node that is down is promoted only when it returns, because waiting for it to catch up would block other membership changes. */
static enum claim claim_of(const struct core *c, int32_t node, bool votes)
{
    bool is_drained = cordon_is_set(c->image, node);

    if ((!votes && !is_up(c, node)) || member_is_outsider(c, node)) {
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
static void choose_named(const struct core *c, struct member_choice *w)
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

static void choose_voters(const struct core *c, struct member_choice *w)
{
    int missing = voters_wanted(c, w);

    for (int i = 0; i < w->count; i++) {
        int32_t node = replica_node(w->at[i].id);

        w->voted[i] = w->at[i].voter;
        w->at[i].voter = node == c->node->broker_id && !member_is_outsider(c, node);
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
static void skip_replaced(const struct metadata *m, struct member_choice *w)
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
static void relieve_drained(const struct core *c, struct member_choice *w)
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

/* Keeps the old voters unless a majority of the chosen ones is up. The change would have to wait, and would block new members too.
 * This includes the case that no member qualifies, as when the only node has yet to register. */
static void keep_quorum(const struct core *c, struct member_choice *w)
{
    int voters = 0, live = 0;

    for (int i = 0; i < w->count; i++) {
        voters += w->at[i].voter;
        live += w->at[i].voter && is_up(c, replica_node(w->at[i].id));
    }
    for (int i = 0; i < w->count && 2 * live <= voters; i++) {
        w->at[i].voter = w->voted[i];
    }
}

void member_choice_make(struct metadata *m, struct member_choice *out)
{
    const struct core *c = m->core;

    *out = (struct member_choice){.most = member_count_max(c)};
    list_members(m, out);
    if (has_list(c->node)) {
        choose_named(c, out);
    } else {
        choose_voters(c, out);
    }
    skip_replaced(m, out);
    relieve_drained(c, out);
    keep_quorum(c, out);
}

uint64_t member_choice_controller(const struct metadata *m)
{
    struct replica_member now[REPLICA_COUNT_MAX];
    bool settled;
    const int count = replica_members(&m->replica, now, &settled);

    for (int i = 0; i < count; i++) {
        const int32_t node = replica_node(now[i].id);

        if (now[i].voter && is_up(m->core, node) && is_registered(m->core, node) &&
            is_steady(m->core, node) && replica_is_eligible(&m->replica, now[i].id, false)) {
            return now[i].id;
        }
    }
    return 0;
}

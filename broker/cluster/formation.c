/* broker/cluster/formation.c: what a node asks that is in no cluster, or does not know yet that it is.
 *
 * WHY      A cluster must begin once. So one node begins it, and only when all others have given their word; a word is given
 *          once per disk. What is lost with an emptied disk is then missing in the sum, and nothing is decided twice.
 * STUCK    A founder that is emptied after others agreed to it cannot come back, and they agree to no other. That takes a
 *          moment in which nothing is stored yet; the log says that all directories are to be emptied.
 * FLOW     ask all -> all are fresh -> founder: ask all to agree -> all have agreed -> metadata_found()
 * SEEDS    A node without a list of voters asks addresses of which it does not know the nodes, and then the controller that
 *          these name. Where the seeds begin the cluster with it, their first answers say which nodes they are.
 * RETURN   A node that was removed while it was away has metadata, in which it is a member. The others send it nothing, since
 *          they have forgotten where it is. So each start asks, until the metadata have this process: the nodes of the
 *          settings, else those of the metadata.
 * LEADER   A controller may have come after the metadata that this node has: it sends more, and waits for an answer that
 *          finds no way. Then others are asked where it is.
 * MOVED    The addresses in old metadata may be out of date. Each answer says where its sender and the controller are now, and those
 *          addresses are tried for nodes that do not answer at the known ones.
 * OWNER    Core 0.
 */
#include "broker/cluster/formation.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/clients/admission.h"
#include "broker/cluster/formation_wire.h"
#include "broker/cluster/rejoin.h"
#include "broker/controller/registration.h"
#include "broker/core/node.h"
#include "broker/image/peer_addresses.h"
#include "broker/metadata/members_follow.h"
#include "broker/metadata/metadata_members.h"

#include <stdio.h>

enum {
    ASK_US = 5 * 1000 * 1000, /* how long an answer may take */
    AGAIN_US = 200 * 1000,    /* between questions while the cluster begins ... */
    WAITING_US = 1000 * 1000, /* ... and while that cannot go on */
    PATIENCE_US = 6 * 1000 * 1000,
    TOLD_US = 60 * 1000 * 1000,
    TEXT_BYTES = 500,
};

#define STALE                                                                                     \
    "it knows this node, but no metadata arrives: check that a majority of the voters is up and " \
    "can reach this node's advertised address"

/* One of the other voters, or a seed. */
struct other {
    struct formation *formation;
    struct node_voter at;    /* a negative number: a seed whose node is not known yet */
    struct node_voter first; /* where it began, for when `at` knows no cluster any more */
    struct peer_call call;
    bool asking;
    bool doubled;                 /* it has the number of this node or of another one */
    enum formation_kind standing; /* FORMATION_NONE: it has not answered */
    uint64_t replica;
    bool knows_us; /* FORMATION_IN_CLUSTER: this node's replica is a member */
    bool full;     /* FORMATION_IN_CLUSTER: it cannot become one */
};

struct formation {
    struct core *core;
    struct timer timer;
    struct other others[VOTER_COUNT_MAX + SEED_COUNT_MAX];
    int count;
    bool ready, founded, over;
    bool outside, telling; /* others have a cluster without this node; the cores hear of it */
    struct core_round news;
    uint64_t begin_us;
    char told[TEXT_BYTES];
    uint64_t told_us;
};

/* The smallest number, as soon as all are known. */
static bool is_founder(const struct formation *f)
{
    const struct node *n = f->core->node;

    if (n->options.seeds_begin == NULL) {
        return n->options.voter_count > 0 && n->options.voters[0].node == n->broker_id;
    }
    for (int i = 0; i < f->count; i++) {
        if (f->others[i].at.node < n->broker_id) {
            return false;
        }
    }
    return true;
}

/* The metadata have this process, and what follows in them can come. */
static bool is_settled(const struct core *zero)
{
    int32_t controller = image_controller_id(zero->image);

    return registration_is_known(zero) &&
           (controller < 0 || controller == zero->node->broker_id || peers_knows(zero, controller));
}

static bool has_cluster(const struct core *zero)
{
    uint64_t members[REPLICA_COUNT_MAX];

    return metadata_members(zero, members) > 0;
}

/* ---- what is heard ---- */

static void tell(struct formation *f, const char *event, const char *text)
{
    struct core *c = f->core;

    if (strcmp(f->told, text) != 0 || c->now_us - f->told_us >= TOLD_US) {
        (void)snprintf(f->told, sizeof(f->told), "%s", text);
        f->told_us = c->now_us;
        log_warn(event, "%s", text);
    }
}

/* NULL: it is not this one that we wait for. */
static const char *why_not(const struct other *o)
{
    if (o->doubled) {
        return "it has the same node.id as another node: give each its own";
    }
    if (o->standing == FORMATION_FRESH || o->standing == FORMATION_AGREED) {
        return o->at.node >= 0 ? NULL : "it is not in a cluster either";
    }
    if (o->standing == FORMATION_AGREED_ELSE) {
        return !is_founder(o->formation)
                   ? NULL
                   : "the node chosen to create the cluster has lost its data directory: nothing "
                     "was stored yet, so empty the data directories of all nodes and restart them";
    }
    if (o->standing == FORMATION_OTHER_VOTERS) {
        return "its controller.quorum.voters or controller.quorum.bootstrap.servers names other "
               "nodes: use the same list on all nodes";
    }
    if (o->full) {
        return "its cluster has the maximum number of nodes: unregister unused ones with 'weir "
               "cluster remove'";
    }
    if (o->standing == FORMATION_IN_CLUSTER) {
        return o->knows_us
                   ? NULL
                   : "its cluster accepts this node as soon as the metadata quorum has a leader";
    }
    return "it has not answered yet";
}

/* Why it does not go on, unless that is a matter of moments. */
static void tell_waiting(struct formation *f)
{
    bool is_early = f->core->now_us < f->begin_us + PATIENCE_US;
    char text[TEXT_BYTES];

    for (int i = 0; i < f->count; i++) {
        const struct other *o = &f->others[i];
        const char *why = o->standing == FORMATION_IN_CLUSTER && o->knows_us ? STALE : why_not(o);

        if (why != NULL && (!is_early || o->full)) {
            int len = snprintf(text, sizeof(text), "node=%d address=%s:%u why=\"%s\"", o->at.node,
                               o->at.at.host, (unsigned)o->at.at.port, why);
            ASSERT(len < (int)sizeof(text));
            tell(f, "not in a cluster yet, waiting for a node", text);
            return;
        }
    }
}

static int agreed_count(const struct formation *f)
{
    int count = 0;

    for (int i = 0; i < f->count; i++) {
        count += f->others[i].standing == FORMATION_AGREED;
    }
    return count;
}

/* No other voter stands in the way. */
static bool is_ready(const struct formation *f)
{
    for (int i = 0; i < f->count; i++) {
        if (why_not(&f->others[i]) != NULL) {
            return false;
        }
    }
    return true;
}

static void found(struct formation *f)
{
    if (f->founded) {
        return;
    }
    uint64_t members[VOTER_COUNT_MAX] = {metadata_replica_id(f->core)};

    for (int i = 0; i < f->count; i++) {
        members[i + 1] = f->others[i].replica;
    }
    if (metadata_found(f->core, members, f->count + 1) == OK) {
        f->founded = true;
        log_info("created a new cluster", "cluster_id=%s nodes=%d", f->core->node->cluster_id,
                 f->count + 1);
    }
}

static void look(struct formation *f);

static void go_to(struct other *o, const struct node_voter *at)
{
    struct core *c = o->formation->core;

    if (image_broker_find(c->image, o->at.node) == NULL) {
        peers_forget(c, o->at.node); /* both may be one node */
    }
    o->at = *at;
    (void)peers_know(c, at->node, &at->at); /* else no answer comes */
}

static bool has_number(const struct formation *f, int32_t node)
{
    for (int i = 0; i < f->count; i++) {
        if (f->others[i].at.node == node) {
            return true;
        }
    }
    return f->core->node->broker_id == node;
}

/* From now on the controller is asked, too, which takes nodes in. A list of voters has it. */
static void go_to_controller(struct other *o, const struct formation_message *m)
{
    struct core *c = o->formation->core;
    const struct node_options *options = &c->node->options;
    struct env_endpoint at;

    if ((options->voter_count > 0 && options->seed_count == 0) || m->node < 0 ||
        has_number(o->formation, m->node) || !formation_address(c, m, &at)) {
        return;
    }
    go_to(o, &(struct node_voter){m->node, at});
}

/* One that begins the cluster with this node has said which one it is. */
static void meet(struct other *o)
{
    const struct core *c = o->formation->core;
    int32_t node = replica_node(o->replica);

    if (c->node->options.seeds_begin == NULL || o->at.node >= 0 ||
        o->standing == FORMATION_IN_CLUSTER) {
        return;
    }
    o->doubled = has_number(o->formation, node);
    if (!o->doubled) {
        go_to(o, &(struct node_voter){node, o->at.at});
    }
}

static void visit(struct core *on, struct core_round *r)
{
    const struct formation *f = CONTAINER_OF(r, struct formation, news);

    admission_stand_outside(on, f->outside);
    core_round_answer(on, r);
}

static void visited(struct core_round *r)
{
    CONTAINER_OF(r, struct formation, news)->telling = false;
}

/* What comes while they are told is heard again with the next answer. */
static void tell_cores(struct formation *f, bool outside)
{
    if (f->telling || f->outside == outside) {
        return;
    }
    f->telling = true;
    f->outside = outside;
    f->news = (struct core_round){.visit = visit, .done = visited};
    core_round_start(f->core, &f->news);
}

/* A member of the metadata log that has not registered stands in no image, and its vote may be needed. */
static void know_member(const struct other *o)
{
    struct core *c = o->formation->core;
    uint64_t members[REPLICA_COUNT_MAX];
    int count = metadata_members(c, members);

    for (int i = 0; i < count; i++) {
        if (members[i] == o->replica && o->at.node < 0 &&
            !peers_knows(c, replica_node(members[i]))) {
            (void)peers_know(c, replica_node(members[i]),
                             &o->at.at); /* else with the next answer */
        }
    }
}

/* See MOVED. */
static void follow_moves(const struct other *o, const struct formation_message *m)
{
    struct core *c = o->formation->core;
    struct env_endpoint at;

    if (o->at.node < 0 && peers_knows(c, replica_node(m->replica))) {
        formation_try_address(c, replica_node(m->replica), &o->at.at);
    }
    if (m->node >= 0 && m->node != replica_node(m->replica) && peers_knows(c, m->node) &&
        formation_address(c, m, &at)) {
        formation_try_address(c, m->node, &at);
    }
}

static bool read_answer(struct other *o, struct bytes from)
{
    const struct core *c = o->formation->core;
    struct formation_message m;

    if (formation_read(from, &m) != OK ||
        (o->at.node >= 0 && replica_node(m.replica) != o->at.node)) {
        return false;
    }
    o->knows_us = false;
    for (int i = 0; i < m.member_count; i++) {
        o->knows_us = m.members[i] == metadata_replica_id(c) || o->knows_us;
    }
    o->full = m.kind == FORMATION_FULL;
    m.kind = o->full ? FORMATION_IN_CLUSTER : m.kind;
    o->standing = m.kind;
    o->replica = m.replica;
    know_member(o);
    if (m.kind == FORMATION_IN_CLUSTER) {
        tell_cores(o->formation, !o->knows_us);
        follow_moves(o, &m);
        go_to_controller(o, &m);
    }
    meet(o);
    return true;
}

static void answered(struct core *on, struct peer_call *call, enum err e, struct bytes from)
{
    struct other *o = CONTAINER_OF(call, struct other, call);

    o->asking = false;
    if (e != OK || !read_answer(o, from)) {
        o->standing = FORMATION_NONE;
        o->full = false;
    }
    bool is_at_home = o->standing != 0 && on->node->options.seeds_begin != NULL;
    if (o->standing != FORMATION_IN_CLUSTER && !is_at_home && o->at.node != o->first.node &&
        image_broker_find(on->image, o->at.node) == NULL) {
        go_to(o, &o->first);
    }
    look(o->formation);
}

/* ---- asking ---- */

static void ask(struct other *o, bool wanted)
{
    struct core *c = o->formation->core;
    const struct node *n = c->node;
    struct formation_message m = {.kind = wanted ? FORMATION_ASK_WORD : FORMATION_ASK,
                                  .node = n->broker_id,
                                  .directory = n->directory_id,
                                  .voter_count = n->options.voter_count};
    char cluster[UUID_TEXT_BYTES + 1];
    uint8_t memory[FORMATION_BYTES_MAX];

    if (o->asking) {
        return;
    }
    for (int i = 0; i < m.voter_count; i++) {
        m.voters[i] = n->options.voters[i].node;
    }
    if (n->options.seeds_begin != NULL) {
        uuid_text(*n->options.seeds_begin, cluster);
        m.cluster_id = bytes_of(cluster);
    }
    m.address_count = formation_own_addresses(c, m.addresses);
    o->asking = true;
    o->call = (struct peer_call){.done = answered};
    peers_call(c, &o->call,
               &(struct peer_message){.node = o->at.node,
                                      .kind = PEER_FORMATION,
                                      .head = {memory, formation_write(&m, memory)}},
               ASK_US);
}

static void timer_fired(struct timer *t)
{
    struct formation *f = CONTAINER_OF(t, struct formation, timer);
    bool wanted = !has_cluster(f->core) && is_founder(f) && is_ready(f);

    for (int i = 0; i < f->count; i++) {
        ask(&f->others[i], wanted);
    }
    look(f);
}

static void look_again(struct formation *f, uint64_t wait_us)
{
    timer_wheel_cancel(&f->core->timers, &f->timer);
    f->timer.fire = timer_fired;
    core_timer(f->core, &f->timer, wait_us);
}

/* There is a cluster. */
static void end(struct formation *f)
{
    timer_wheel_cancel(&f->core->timers, &f->timer);
    for (int i = 0; i < f->count && !f->over; i++) {
        if (f->others[i].at.node < 0) {
            peers_forget(f->core, f->others[i].at.node);
        }
    }
    f->over = true;
}

static void look(struct formation *f)
{
    struct core *c = f->core;
    bool was_ready = f->ready;

    if (f->over || is_settled(c)) {
        end(f);
        return;
    }
    if (is_founder(f) && is_ready(f) && agreed_count(f) == f->count && !has_cluster(c) &&
        c->node->quorum_term == 0) {
        found(f);
    }
    tell_waiting(f);
    f->ready = is_ready(f);
    if (f->ready && !was_ready) {
        look_again(f, 0);
    } else if (!timer_pending(&f->timer)) {
        look_again(f, f->ready ? AGAIN_US : WAITING_US);
    }
}

/* ---- life ---- */

void formation_peer_changed(struct core *on, int32_t node, bool alive)
{
    struct formation *f = on->formation;

    members_peer_changed(on);
    if (alive && on->index == 0 && node >= 0) {
        formation_announce(on, node);
    }
    if (f != NULL && alive && timer_pending(&f->timer)) {
        look_again(f, 0);
    }
}

static void add(struct formation *f, const struct node_voter *at)
{
    f->others[f->count++] = (struct other){.formation = f, .at = *at, .first = *at};
}

/* Any of them names the controller, so it need not be all. */
static void add_known(struct formation *f)
{
    const struct core *c = f->core;

    for (int32_t i = 0; i < image_broker_count(c->image) && f->count < (int)COUNT_OF(f->others);
         i++) {
        const struct image_broker *b = image_broker_at(c->image, i);
        struct node_voter at = {.node = b->id};

        if (!has_number(f, b->id) && neighbour_address(c, b, &at.at)) {
            add(f, &at);
        }
    }
}

static enum err begin(struct formation *f)
{
    const struct core *c = f->core;

    f->over = false;
    f->begin_us = c->now_us;
    for (int i = 0; i < f->count; i++) {
        if (f->others[i].at.node < 0) {
            TRY(peers_know(f->core, f->others[i].at.node, &f->others[i].at.at));
        }
    }
    if (c->node->options.voter_count == 0) {
        add_known(f);
    }
    if (f->count > 0) {
        look_again(f, AGAIN_US);
    }
    return OK;
}

void formation_image_changed(struct core *c, const struct image *old)
{
    (void)old;
    if (c->index != 0 || c->peers == NULL || is_settled(c)) {
        return;
    }
    if (c->formation == NULL) {
        (void)formation_open(c); /* else with the next image */
    } else if (c->formation->over || c->formation->count == 0) {
        (void)begin(c->formation); /* likewise */
    }
}

enum err formation_open(struct core *c)
{
    const struct node *n = c->node;

    if (c->index != 0 || !n->options.clustered) {
        return OK;
    }
    struct formation *f = mem_zalloc(1, sizeof(*f));
    if (f == NULL) {
        return fail(ERR_NOMEM, "no memory to join a cluster");
    }
    c->formation = f;
    f->core = c;
    peers_on_refusal(c, rejoin_refused);
    for (int i = 0; i < n->options.voter_count; i++) {
        if (n->options.voters[i].node != n->broker_id) {
            add(f, &n->options.voters[i]);
        }
    }
    for (int i = 0; i < n->options.seed_count; i++) {
        const struct node_voter seed = {-1 - i, n->options.seeds[i]};
        add(f, &seed);
    }
    return begin(f);
}

void formation_free(struct core *c)
{
    struct formation *f = c->formation;

    if (f == NULL) {
        return;
    }
    timer_wheel_cancel(&c->timers, &f->timer);
    for (int i = 0; i < f->count; i++) {
        if (f->others[i].asking) {
            peers_call_cancel(c, &f->others[i].call);
        }
    }
    mem_free(f);
    c->formation = NULL;
}

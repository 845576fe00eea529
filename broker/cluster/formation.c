/* broker/cluster/formation.c: the requests of a node that is not in a cluster, or does not know yet that it is.
 *
 * WHY      A cluster must be created exactly once. So one node creates it, and only after all others have agreed. Each data
 *          directory agrees once. A wiped disk can only remove an agreement, so nothing is decided twice.
 * STUCK    If the founder's disk is wiped after others have agreed to it, they agree to no other founder and formation is stuck.
 *          No data is stored at that point, so the log tells the operator to wipe all data directories.
 * FLOW     Poll all voters -> none is in a cluster -> the founder requests agreement -> all have agreed -> metadata_bootstrap().
 * SEEDS    A node without a list of voters polls addresses whose node ids it does not know, and then the controller that they
 *          name. If the seeds form the cluster with it, their first responses give their node ids.
 * REMOVED  A node that was removed while it was down still sees itself as a member. The others have forgotten its address and send
 *          it nothing. So every startup polls until the metadata contains this process. It polls the nodes in the settings, or
 *          otherwise those in its metadata.
 * LEADER   The controller may be newer than this node's metadata. It then sends entries, but this node has no address to respond
 *          to. So this node asks the others for the controller's address.
 * MOVED    The addresses in old metadata may be out of date. Each response has the current addresses of its sender and of the
 *          controller, and those are tried for nodes that do not respond at the known ones.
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
    REQUEST_TIMEOUT_US = 5 * 1000 * 1000,
    AGAIN_US = 200 * 1000,    /* polling interval while formation makes progress */
    WAITING_US = 1000 * 1000, /* polling interval while it is blocked */
    PATIENCE_US = 6 * 1000 * 1000,
    LOG_REPEAT_US = 60 * 1000 * 1000,
    TEXT_BYTES = 500,
};

#define STALE                                                                                     \
    "it knows this node, but no metadata arrives: check that a majority of the voters is up and " \
    "can reach this node's advertised address"

/* One of the other voters, or a seed. */
struct other {
    struct formation *formation;
    struct node_voter at; /* a negative node id marks a seed whose id is not known yet */
    /* The address that was polled first; polled again if the node at `at` is no longer in a cluster. */
    struct node_voter first;

    struct peer_call call;
    bool request_pending;
    bool doubled; /* this node has the same id as the local node or as another polled node */
    /* The kind of this node's last response; FORMATION_NONE if it has not responded. */
    enum formation_kind state;

    uint64_t replica;
    /* Set by a FORMATION_IN_CLUSTER response that lists the local replica as a member. */
    bool knows_us;

    bool full; /* the response said that the cluster has no room for the local node */
};

struct formation {
    struct core *core;
    struct timer timer;
    struct other others[VOTER_COUNT_MAX + SEED_COUNT_MAX];
    int count;
    bool ready, founded, over;
    /* True while the broadcast `news` tells the cores whether this node is outside an existing cluster. */
    bool outside, telling;

    struct core_broadcast news;
    uint64_t begin_us;
    char last_logged[TEXT_BYTES];
    uint64_t logged_us;
};

/* The founder is the voter with the lowest node id. With seeds, all their ids must be known first. */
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

/* True if this process is registered in the metadata and knows the controller's address, so that further metadata can arrive. */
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

/* ---- responses ---- */

static void log_throttled(struct formation *f, const char *event, const char *text)
{
    struct core *c = f->core;

    if (strcmp(f->last_logged, text) != 0 || c->now_us - f->logged_us >= LOG_REPEAT_US) {
        (void)snprintf(f->last_logged, sizeof(f->last_logged), "%s", text);
        f->logged_us = c->now_us;
        log_warn(event, "%s", text);
    }
}

/* Returns the reason why node `o` blocks forming or joining the cluster, or NULL if it does not. */
static const char *why_not(const struct other *o)
{
    if (o->doubled) {
        return "it has the same node.id as another node: give each its own";
    }
    if (o->state == FORMATION_FRESH || o->state == FORMATION_AGREED) {
        return o->at.node >= 0 ? NULL : "it is not in a cluster either";
    }
    if (o->state == FORMATION_AGREED_ELSE) {
        return !is_founder(o->formation)
                   ? NULL
                   : "the node chosen to create the cluster has lost its data directory: nothing "
                     "was stored yet, so empty the data directories of all nodes and restart them";
    }
    if (o->state == FORMATION_OTHER_VOTERS) {
        return "its controller.quorum.voters or controller.quorum.bootstrap.servers names other "
               "nodes: use the same list on all nodes";
    }
    if (o->full) {
        return "its cluster has the maximum number of nodes: unregister unused ones with 'weir "
               "cluster remove'";
    }
    if (o->state == FORMATION_IN_CLUSTER) {
        return o->knows_us
                   ? NULL
                   : "its cluster accepts this node as soon as the metadata quorum has a leader";
    }
    return "it has not answered yet";
}

/* Logs which node blocks progress, once PATIENCE_US has passed or if the cluster is full. */
static void log_waiting(struct formation *f)
{
    bool is_early = f->core->now_us < f->begin_us + PATIENCE_US;
    char text[TEXT_BYTES];

    for (int i = 0; i < f->count; i++) {
        const struct other *o = &f->others[i];
        const char *why = o->state == FORMATION_IN_CLUSTER && o->knows_us ? STALE : why_not(o);

        if (why != NULL && (!is_early || o->full)) {
            int len = snprintf(text, sizeof(text), "node=%d address=%s:%u why=\"%s\"", o->at.node,
                               o->at.at.host, (unsigned)o->at.at.port, why);
            ASSERT(len < (int)sizeof(text));
            log_throttled(f, "not in a cluster yet, waiting for a node", text);
            return;
        }
    }
}

static int agreed_count(const struct formation *f)
{
    int count = 0;

    for (int i = 0; i < f->count; i++) {
        count += f->others[i].state == FORMATION_AGREED;
    }
    return count;
}

/* True if none of the other nodes blocks forming the cluster. */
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
    if (metadata_bootstrap(f->core, members, f->count + 1) == OK) {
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
        peers_forget(c, o->at.node); /* the old and the new target may be the same node */
    }
    o->at = *at;
    (void)peers_know(c, at->node, &at->at); /* on failure the request times out and is retried */
}

static bool has_node_id(const struct formation *f, int32_t node)
{
    for (int i = 0; i < f->count; i++) {
        if (f->others[i].at.node == node) {
            return true;
        }
    }
    return f->core->node->broker_id == node;
}

static void add(struct formation *f, const struct node_voter *at)
{
    f->others[f->count++] = (struct other){.formation = f, .at = *at, .first = *at};
}

/* Polls the controller, which admits new nodes. It takes the place of a seed. With a list of voters it is polled in addition, if it is
 * a substitute that the list lacks (broker/metadata/members_follow.h). */
static void go_to_controller(struct other *o, const struct formation_message *m)
{
    struct formation *f = o->formation;
    const struct node_options *options = &f->core->node->options;
    struct node_voter controller = {.node = m->node};

    if (m->node < 0 || has_node_id(f, m->node) || !formation_address(f->core, m, &controller.at)) {
        return;
    }
    if (options->voter_count == 0 || options->seed_count > 0) {
        go_to(o, &controller);
    } else if (f->count < (int)COUNT_OF(f->others) &&
               (peers_knows(f->core, m->node) ||
                peers_know(f->core, m->node, &controller.at) == OK)) {
        f->founded = true; /* the cluster exists, and `others` no longer lists only its founders */
        add(f, &controller);
    }
}

/* Records the node id of a seed that forms the cluster with this node. */
static void meet(struct other *o)
{
    const struct core *c = o->formation->core;
    int32_t node = replica_node(o->replica);

    if (c->node->options.seeds_begin == NULL || o->at.node >= 0 ||
        o->state == FORMATION_IN_CLUSTER) {
        return;
    }
    o->doubled = has_node_id(o->formation, node);
    if (!o->doubled) {
        go_to(o, &(struct node_voter){node, o->at.at});
    }
}

static void visit(struct core *on, struct core_broadcast *r)
{
    const struct formation *f = CONTAINER_OF(r, struct formation, news);

    admission_set_outside(on, f->outside);
    core_broadcast_ack(on, r);
}

static void visited(struct core_broadcast *r)
{
    CONTAINER_OF(r, struct formation, news)->telling = false;
}

/* Tells all cores whether this node is outside an existing cluster. Does nothing while an earlier broadcast is running: the next
 * response calls this function again. */
static void tell_cores(struct formation *f, bool outside)
{
    if (f->telling || f->outside == outside) {
        return;
    }
    f->telling = true;
    f->outside = outside;
    f->news = (struct core_broadcast){.visit = visit, .done = visited};
    core_broadcast_start(f->core, &f->news);
}

/* Records the address of a quorum member that has not registered. No image contains it, but its vote may be needed. */
static void know_member(const struct other *o)
{
    struct core *c = o->formation->core;
    uint64_t members[REPLICA_COUNT_MAX];
    int count = metadata_members(c, members);
    const int32_t node = replica_node(o->replica);
    /* The founder may have created the cluster before its first response. It sends no metadata until it has been elected. */
    bool is_member = count == 0 && o->knows_us && c->node->options.seeds_begin != NULL;

    for (int i = 0; i < count; i++) {
        is_member = is_member || members[i] == o->replica;
    }
    if (is_member && o->at.node < 0 && !peers_knows(c, node)) {
        (void)peers_know(c, node, &o->at.at); /* on failure, retried with the next response */
    }
}

/* Tries the addresses in a response, in case the responding node or the controller has a new address. */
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
    o->state = m.kind;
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

    o->request_pending = false;
    if (e != OK || !read_answer(o, from)) {
        o->state = FORMATION_NONE;
        o->full = false;
    }
    bool is_at_home = o->state != 0 && on->node->options.seeds_begin != NULL;
    if (o->state != FORMATION_IN_CLUSTER && !is_at_home && o->at.node != o->first.node &&
        image_broker_find(on->image, o->at.node) == NULL) {
        go_to(o, &o->first);
    }
    look(o->formation);
}

/* ---- requests ---- */

static void send_request(struct other *o, bool wanted)
{
    struct core *c = o->formation->core;
    const struct node *n = c->node;
    struct formation_message m = {.kind =
                                      wanted ? FORMATION_REQUEST_AGREEMENT : FORMATION_GET_STATE,
                                  .node = n->broker_id,
                                  .directory = n->directory_id,
                                  .voter_count = n->options.voter_count};
    char cluster[UUID_TEXT_BYTES + 1];
    uint8_t memory[FORMATION_BYTES_MAX];

    if (o->request_pending) {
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
    o->request_pending = true;
    o->call = (struct peer_call){.done = answered};
    peers_call(c, &o->call,
               &(struct peer_message){.node = o->at.node,
                                      .kind = PEER_FORMATION,
                                      .head = {memory, formation_write(&m, memory)}},
               REQUEST_TIMEOUT_US);
}

static void timer_fired(struct timer *t)
{
    struct formation *f = CONTAINER_OF(t, struct formation, timer);
    bool wanted = !has_cluster(f->core) && is_founder(f) && is_ready(f);

    for (int i = 0; i < f->count; i++) {
        send_request(&f->others[i], wanted);
    }
    look(f);
}

static void look_again(struct formation *f, uint64_t wait_us)
{
    timer_wheel_cancel(&f->core->timers, &f->timer);
    f->timer.fire = timer_fired;
    core_timer(f->core, &f->timer, wait_us);
}

/* Stops polling, because this node is in a cluster. */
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

/* True while the metadata log has a replica of another directory of this node. The requests let the controller remove it. */
static bool has_other_replica(const struct core *zero)
{
    uint64_t members[REPLICA_COUNT_MAX];

    for (int i = metadata_members(zero, members) - 1; i >= 0; i--) {
        if (replica_node(members[i]) == zero->node->broker_id &&
            members[i] != metadata_replica_id(zero)) {
            return true;
        }
    }
    return false;
}

static void look(struct formation *f)
{
    struct core *c = f->core;
    bool was_ready = f->ready;

    if (f->over || (is_settled(c) && !has_other_replica(c))) {
        end(f);
        return;
    }
    if (is_founder(f) && is_ready(f) && agreed_count(f) == f->count && !has_cluster(c) &&
        c->node->quorum_term == 0) {
        found(f);
    }
    if (!is_settled(c)) {
        log_waiting(f);
    }
    f->ready = is_ready(f);
    if (f->ready && !was_ready) {
        look_again(f, 0);
    } else if (!timer_pending(&f->timer)) {
        look_again(f, f->ready ? AGAIN_US : WAITING_US);
    }
}

/* ---- module hooks ---- */

void formation_peer_changed(struct core *on, int32_t node, bool alive)
{
    struct formation *f = on->cluster.formation;

    members_peer_changed(on);
    if (alive && on->index == 0 && node >= 0) {
        formation_announce(on, node);
    }
    if (f != NULL && alive && timer_pending(&f->timer)) {
        look_again(f, 0);
    }
}

/* Adds the brokers in the metadata to the nodes that are polled. Any of them can name the controller, so a subset is enough. */
static void add_known(struct formation *f)
{
    const struct core *c = f->core;

    for (int32_t i = 0; i < image_broker_count(c->image) && f->count < (int)COUNT_OF(f->others);
         i++) {
        const struct image_broker *b = image_broker_at(c->image, i);
        struct node_voter at = {.node = b->id};

        if (!has_node_id(f, b->id) && neighbour_address(c, b, &at.at)) {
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
    if (c->cluster.formation == NULL) {
        (void)formation_open(c); /* on failure, retried with the next image */
    } else if (c->cluster.formation->over || c->cluster.formation->count == 0) {
        (void)begin(c->cluster.formation); /* on failure, retried with the next image */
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
    c->cluster.formation = f;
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
    struct formation *f = c->cluster.formation;

    if (f == NULL) {
        return;
    }
    timer_wheel_cancel(&c->timers, &f->timer);
    for (int i = 0; i < f->count; i++) {
        if (f->others[i].request_pending) {
            peers_call_cancel(c, &f->others[i].call);
        }
    }
    mem_free(f);
    c->cluster.formation = NULL;
}

/* broker/cluster/formation_answer.c: responds to nodes that are not in a cluster yet.
 *
 * WHY      The server side of broker/cluster/formation.c. It agrees to a founder, assigns ids to new nodes, and adds them as
 *          replicas of the metadata log.
 * AGREEING A helper thread persists the agreement before the response is sent (broker/cluster/identity.h).
 * NODE IDS The controller assigns the lowest free id and reserves it for that data directory for GRANT_US, which is enough to
 *          register. A node that requests a reserved id waits until the holder has arrived or the time is up. A controller that is
 *          elected meanwhile may assign an id twice; the second node is then told that the id is taken.
 * ADDRESS  A node can register a new address only once it has the metadata, but the metadata is sent to its address. So the
 *          address in its request is tried. If the node stops responding there, the registered address applies again, because the
 *          request may have come from a second process with the same id.
 * ANNOUNCE A node that was down may know only old addresses of all others, its seeds included. So a node also sends its address to
 *          each node that it reaches, in the same request.
 * ALL MOVED If all nodes have new addresses, the voters may know only their seed, which need not be a voter. So while there is no
 *          controller, a response names one of the nodes that have moved in its place.
 * OWNER    Core 0.
 */
#include "broker/cluster/formation.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/cluster/formation_wire.h"
#include "broker/cluster/identity.h"
#include "broker/config/config.h"
#include "broker/controller/registration.h"
#include "broker/core/node.h"
#include "broker/image/own_endpoints.h"
#include "broker/image/peer_addresses.h"
#include "broker/metadata/members_follow.h"
#include "broker/metadata/metadata.h"
#include "broker/metadata/metadata_members.h"
#include "broker/peers/peer_identity.h"

enum {
    ANNOUNCEMENTS_MAX = NODE_COUNT_MAX,
    GRANTS_MAX = 32,
    GRANT_US = 60 * 1000 * 1000,
    TRY_US = 5 * 1000 * 1000
};

struct formation_state {
    struct core *core;
    /* The agreement that is being written to disk. */
    struct env_lane *lane; /* NULL until needed */
    struct core_job job;
    struct uuid founder;
    enum err agreed;
    struct peer_request *peer_request; /* the founder's pending request, or NULL if there is none */
    struct grant {
        int32_t node;
        struct uuid directory;
        uint64_t until_us;
        bool has_arrived; /* a node with this id has asked to join */
    } grants[GRANTS_MAX];
    struct announcement {
        struct peer_call call;
        bool under_way;
    } announcements[ANNOUNCEMENTS_MAX];
    struct timer tries; /* ends the attempts at unregistered addresses */
    uint64_t tried_us;
};

static struct formation_state *state_of(struct core *c)
{
    if (c->cluster.formation_state == NULL) {
        c->cluster.formation_state = mem_zalloc(1, sizeof(*c->cluster.formation_state));
        if (c->cluster.formation_state != NULL) {
            c->cluster.formation_state->core = c;
        }
    }
    return c->cluster.formation_state;
}

/* ---- addresses ---- */

/* Selects the addresses of the inter-broker listener. A dedicated controller has no such listener, so its first one is used. */
static int addresses_of(const struct core *c, const struct image_endpoint *all, int count,
                        struct image_endpoint out[FORMATION_ADDRESSES_MAX])
{
    const struct image_broker b = {.endpoints = all, .endpoint_count = count};
    struct bytes name = config_text(c->config, CONFIG_INTER_BROKER_LISTENER_NAME);
    int found = 0;

    name = image_broker_endpoint(&b, name) == NULL && count > 0 ? all[0].listener : name;
    for (int i = 0; i < count && found < FORMATION_ADDRESSES_MAX; i++) {
        if (bytes_equal(all[i].listener, name)) {
            out[found++] = all[i];
        }
    }
    return found;
}

int formation_own_addresses(const struct core *c,
                            struct image_endpoint out[FORMATION_ADDRESSES_MAX])
{
    struct image_endpoint all[OWN_ENDPOINTS_MAX];

    return addresses_of(c, all, own_endpoints(c->node, true, all), out);
}

bool formation_address(const struct core *c, const struct formation_message *m,
                       struct env_endpoint *out)
{
    const struct image_broker b = {.endpoints = m->addresses, .endpoint_count = m->address_count};
    const struct image_endpoint *at = endpoint_for_node(c->node, &b, BYTES(""));

    if (at == NULL || bytes_to_cstr(at->host, out->host, sizeof(out->host)) != OK) {
        return false;
    }
    out->port = at->port;
    return true;
}

/* ---- responses ---- */

static void send(struct core *c, struct peer_request *q, const struct formation_message *m)
{
    uint8_t memory[FORMATION_BYTES_MAX];

    peers_respond(c, q, (struct bytes){memory, formation_write(m, memory)});
}

static void name_controller(const struct core *c, struct formation_message *m)
{
    m->node = metadata_decides(c) ? c->node->broker_id : image_controller_id(c->image);
    const struct image_broker *b = m->node < 0 ? NULL : image_broker_find(c->image, m->node);

    if (m->node == c->node->broker_id) {
        m->address_count = formation_own_addresses(c, m->addresses);
    } else if (b != NULL) {
        m->address_count = addresses_of(c, b->endpoints, b->endpoint_count, m->addresses);
    }
}

static void name_moved_node(const struct core *c, struct formation_message *m)
{
    uint64_t count = 0;

    for (int32_t i = 0; i < image_broker_count(c->image); i++) {
        const struct image_broker *b = image_broker_at(c->image, i);
        struct env_endpoint old;

        if (b->id == c->node->broker_id || !peers_is_alive(c, b->id)) {
            continue;
        }
        const struct env_endpoint *at = peers_address(c, b->id);
        bool has_moved = !neighbour_address(c, b, &old) || old.port != at->port ||
                         strcmp(old.host, at->host) != 0;

        if (has_moved && env_random(c->env) % ++count == 0) {
            m->node = b->id;
            m->addresses[0] = (struct image_endpoint){.host = bytes_of(at->host), .port = at->port};
            m->address_count = 1;
        }
    }
}

static void answer(struct core *c, struct peer_request *q, enum formation_kind kind)
{
    struct formation_message m = {.kind = kind, .node = -1, .replica = metadata_replica_id(c)};

    m.member_count = metadata_members(c, m.members);
    if (m.member_count > 0) {
        m.kind = kind == FORMATION_FULL ? FORMATION_FULL : FORMATION_IN_CLUSTER;
        name_controller(c, &m);
    }
    if (kind == FORMATION_IN_CLUSTER && c->node->options.voter_count == 0 &&
        (m.node < 0 || !peers_is_alive(c, m.node))) {
        name_moved_node(c, &m);
    }
    send(c, q, &m);
}

static enum formation_kind agreement_with(const struct node *n, struct uuid founder)
{
    return uuid_is_zero(n->founder)          ? FORMATION_FRESH
           : uuid_equal(n->founder, founder) ? FORMATION_AGREED
                                             : FORMATION_AGREED_ELSE;
}

/* ---- agreeing to a founder ---- */

static void write_agreement(struct env_job *job)
{
    struct formation_state *d =
        CONTAINER_OF(CONTAINER_OF(job, struct core_job, job), struct formation_state, job);
    const struct node *n = d->core->node;

    d->agreed = identity_agree(n->env, n->data_dir, d->founder);
}

static void agreement_written(struct core *c, struct core_job *job)
{
    struct formation_state *d = CONTAINER_OF(job, struct formation_state, job);
    struct peer_request *q = d->peer_request;

    d->peer_request = NULL;
    if (d->agreed == OK) {
        c->node->founder = d->founder;
    } else {
        log_warn("cannot create a cluster yet: meta.properties was not updated", "error=%s",
                 err_name(d->agreed));
    }
    answer(c, q, agreement_with(c->node, d->founder));
}

static void agree(struct core *c, struct uuid founder, struct peer_request *q)
{
    struct formation_state *d = state_of(c);

    if (d == NULL || d->peer_request != NULL ||
        (d->lane == NULL && env_lane_new(c->env, "formation", 1, &d->lane) != OK)) {
        answer(c, q, FORMATION_FRESH); /* the founder retries */
        return;
    }
    d->peer_request = q;
    d->founder = founder;
    d->job = (struct core_job){.job = {.run = write_agreement, .home = c->poller},
                               .done = agreement_written};
    env_job_submit(c->env, d->lane, &d->job.job);
}

/* ---- assigning node ids ---- */

/* Returns the reservation of this node id for another data directory, or NULL. */
static const struct grant *other_grant(const struct formation_state *d, int32_t node,
                                       struct uuid directory)
{
    for (int i = 0; i < GRANTS_MAX; i++) {
        const struct grant *g = &d->grants[i];
        if (g->node == node && g->until_us > d->core->now_us &&
            !uuid_equal(g->directory, directory)) {
            return g;
        }
    }
    return NULL;
}

/* True if the node id belongs to a node that is running or may come back. */
static bool is_used(const struct core *c, int32_t node)
{
    return metadata_has_member(c, node) || node == c->node->broker_id ||
           image_broker_find(c->image, node) != NULL;
}

static int32_t choose_node_id(struct formation_state *d, const struct formation_message *request)
{
    const struct core *c = d->core;
    int32_t node = request->node >= 0 ? request->node : 1;

    if (request->node >=
        0) { /* a registered id may be requested again, because that node's disk may have been wiped */
        return node == c->node->broker_id || peers_is_alive(c, node) ? -1 : node;
    }
    while (is_used(c, node) || other_grant(d, node, request->directory) != NULL) {
        node++;
    }
    return node;
}

static void give_node_id(struct core *c, const struct formation_message *request,
                         struct peer_request *q)
{
    struct formation_state *d = state_of(c);
    struct formation_message m = {.kind = FORMATION_NODE_ID,
                                  .replica = metadata_replica_id(c),
                                  .cluster_id = bytes_of(c->node->cluster_id)};

    if (d == NULL || !metadata_decides(c)) {
        answer(c, q, FORMATION_FRESH);
        return;
    }
    if (!members_have_room(c, request->node)) {
        answer(c, q, FORMATION_FULL);
        return;
    }
    m.node = choose_node_id(d, request);
    const struct grant *held = m.node < 0 ? NULL : other_grant(d, m.node, request->directory);
    if (held != NULL && !held->has_arrived) {
        answer(c, q, FORMATION_FRESH); /* the node retries */
        return;
    }
    if (m.node >= 0) {
        memmove(&d->grants[1], &d->grants[0], sizeof(d->grants) - sizeof(d->grants[0]));
        d->grants[0] = (struct grant){m.node, request->directory, c->now_us + GRANT_US, false};
    }
    send(c, q, &m);
}

/* ---- requests ---- */

/* True if the sender is configured to form the same cluster as this node. */
static bool same_voters(const struct node *n, const struct formation_message *m)
{
    if (n->options.seeds_begin != NULL) {
        char cluster[UUID_TEXT_BYTES + 1];

        uuid_text(*n->options.seeds_begin, cluster);
        return bytes_equal(m->cluster_id, bytes_of(cluster));
    }
    bool same = m->voter_count > 0 && m->voter_count == n->options.voter_count;

    for (int i = 0; same && i < m->voter_count; i++) {
        same = m->voters[i] == n->options.voters[i].node;
    }
    return same;
}

/* True if this node accepts `node` as the founder of the cluster. With seeds, not all node ids are known, so any id below this node's
 * is accepted. There still cannot be two founders, because a founder needs every node's agreement, and a node agrees only once. */
static bool may_found(const struct node *n, int32_t node)
{
    return n->options.seeds_begin != NULL ? node >= 0 && node < n->broker_id
                                          : node == n->options.voters[0].node;
}

static void tries_end(struct timer *t)
{
    struct formation_state *d = CONTAINER_OF(t, struct formation_state, tries);

    peer_addresses_end_tries(d->core);
    if (d->core->now_us < d->tried_us + TRY_US) {
        core_timer(d->core, t, TRY_US);
    }
}

void formation_try_address(struct core *c, int32_t node, const struct env_endpoint *at)
{
    struct formation_state *d = state_of(c);

    if (d == NULL) {
        return; /* the node retries */
    }
    peer_addresses_try(c, node, at);
    d->tried_us = c->now_us;
    if (!timer_pending(&d->tries)) {
        d->tries.fire = tries_end;
        core_timer(c, &d->tries, TRY_US);
    }
}

/* Handles a node that asks for a replica of the metadata log. Its address is tried even while there is no controller, because its
 * vote may be needed to elect one. */
static void admit_node(struct core *c, int32_t node, const struct formation_message *m)
{
    struct formation_state *d = c->cluster.formation_state;
    struct env_endpoint at;

    for (int i = 0; d != NULL && i < GRANTS_MAX; i++) {
        d->grants[i].has_arrived = d->grants[i].has_arrived || d->grants[i].node == node;
    }
    bool is_expected = peers_knows(c, node) || image_broker_find(c->image, node) != NULL ||
                       metadata_has_member(c, node);

    if ((metadata_decides(c) || is_expected) && formation_address(c, m, &at)) {
        formation_try_address(c, node, &at);
    }
    if (!peers_has_other_identity(
            c, node)) { /* a cluster that is still forming has no identity to compare */
        members_request_join(c, replica_id_make(node, metadata_nonce(m->directory)));
    }
}

void formation_serve(struct core *on, const struct peer_message *from, struct peer_request *q)
{
    const struct node *n = on->node;
    struct formation_message m;
    uint64_t members[REPLICA_COUNT_MAX];

    if (formation_read(from->head, &m) != OK) {
        peers_respond(on, q, BYTES(""));
    } else if (m.kind == FORMATION_REQUEST_NODE_ID) {
        give_node_id(on, &m, q);
    } else if (metadata_members(on, members) > 0) {
        admit_node(on, from->node, &m);
        answer(on, q, members_have_room(on, from->node) ? FORMATION_IN_CLUSTER : FORMATION_FULL);
    } else if (!same_voters(n, &m)) {
        answer(on, q, FORMATION_OTHER_VOTERS);
    } else if (m.kind == FORMATION_REQUEST_AGREEMENT && may_found(n, from->node) &&
               uuid_is_zero(n->founder)) {
        agree(on, m.directory, q);
    } else {
        answer(on, q, agreement_with(n, m.directory));
    }
}

static void announced(struct core *on, struct peer_call *call, enum err e, struct bytes answer)
{
    (void)on;
    (void)
        e; /* on error the connection has closed, and the next one triggers another announcement */
    (void)answer;
    CONTAINER_OF(call, struct announcement, call)->under_way = false;
}

void formation_announce(struct core *c, int32_t node)
{
    const struct node *n = c->node;
    struct formation_state *d = c->image != NULL && registration_is_known(c) ? state_of(c) : NULL;
    struct formation_message m = {
        .kind = FORMATION_GET_STATE, .node = n->broker_id, .directory = n->directory_id};
    uint8_t memory[FORMATION_BYTES_MAX];
    int at = 0;

    while (d != NULL && at < ANNOUNCEMENTS_MAX && d->announcements[at].under_way) {
        at++;
    }
    if (d == NULL || at == ANNOUNCEMENTS_MAX) {
        return;
    }
    m.address_count = formation_own_addresses(c, m.addresses);
    d->announcements[at] = (struct announcement){.call.done = announced, .under_way = true};
    peers_call(c, &d->announcements[at].call,
               &(struct peer_message){.node = node,
                                      .kind = PEER_FORMATION,
                                      .head = {memory, formation_write(&m, memory)}},
               TRY_US);
}

void formation_state_free(struct core *c)
{
    struct formation_state *d = c->cluster.formation_state;

    if (d == NULL) {
        return;
    }
    timer_wheel_cancel(&c->timers, &d->tries);
    if (d->lane != NULL) {
        env_lane_free(c->env, d->lane);
        core_jobs_drop(c);
    }
    mem_free(d);
    c->cluster.formation_state = NULL;
}

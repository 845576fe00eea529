/* broker/peers/peers.c: a core's table of known nodes, and the sending of messages.
 *
 * DESIGN   Each core has its own connections, so that messages need not cross cores if both nodes have the same core count:
 *          core 3 dials, core 3 accepts, and both prefer the same partitions (broker/metadata/core_choice.c).
 * FLOW     peers_send() -> the channel's open frame -> one send per connection at the end of the event loop iteration -> peer_accept.c
 *          and peer_arrive.c on the other node. A message to this node itself is queued in a frame too, until the next iteration.
 * TIMER    One timer ticks every PEER_BEAT_US, or every PEER_PROBE_US while all connections of the core are idle. Silence is measured
 *          in ticks, not by the clock, so that a process that was suspended reads its pending input before it declares other nodes dead.
 * ERRORS   A message that cannot be sent is dropped, and the caller gets an error.
 * LIMITS   See peers.h and peers_internal.h. Frames and connections are charged to MEMORY_REPLICATION.
 */
#include "broker/peers/peers.h"

#include "base/mem.h"
#include "broker/config/listener_protocol.h"
#include "broker/core/memory_held.h"
#include "broker/peers/peer_guard.h"
#include "broker/peers/peers_internal.h"

#include <stdio.h>

enum {
    BULK_MEMORY_PART = 128, /* one bulk queue may take 1/128 of the node's memory */
    /* The frames that one core has received may take 1/64 of the node's memory. */
    LOAD_MEMORY_PART = 64,
    BULK_BYTES_MIN = 256 << 10,
    BULK_BYTES_MAX = 8 << 20,
};

/* ---- known nodes ---- */

struct peer_node *peers_find(const struct peers *p, int32_t node)
{
    list_for_each (&p->nodes, link) {
        struct peer_node *n = CONTAINER_OF(link, struct peer_node, link);
        if (n->id == node && !n->is_data) {
            return n;
        }
    }
    return NULL;
}

struct peer_node *peers_route(const struct peers *p, const struct peer_message *m)
{
    struct peer_node *n = peers_find(p, m->node);
    bool may_hold_records =
        !uuid_is_zero(m->group) || m->kind == PEER_PRODUCE || m->kind == PEER_CALL;

    return n != NULL && n->data != NULL && may_hold_records ? n->data : n;
}

bool peer_log_limit_allows(struct peer_log_limit *t, uint64_t now_us, const char *why)
{
    if (strcmp(t->why, why) == 0 && now_us - t->logged_us < PEER_LOG_REPEAT_US) {
        return false;
    }
    (void)snprintf(t->why, sizeof(t->why), "%s", why);
    t->logged_us = now_us;
    return true;
}

static void tick(struct timer *t)
{
    struct peers *p = CONTAINER_OF(t, struct peers, tick);
    struct core *c = p->core;
    bool is_probe = c->now_us >= p->probe_us, is_busy = false;

    p->is_ticking = false;
    p->image_us = c->image_us;
    p->probe_us = is_probe ? c->now_us + PEER_PROBE_US : p->probe_us;
    list_for_each (&p->nodes, link) {
        is_busy = peer_node_tick(CONTAINER_OF(link, struct peer_node, link), is_probe) || is_busy;
    }
    list_for_each (&p->inbound, link) {
        is_busy = peer_inbound_tick(CONTAINER_OF(link, struct peer_inbound, here_link)) || is_busy;
    }
    is_busy = peer_offers_tick(p) || is_busy;
    if (list_empty(&p->nodes) && list_empty(&p->inbound) && !is_busy) {
        return;
    }
    if (c->index == 0) {
        peer_monitor_tick(p);
    }
    if (is_busy || c->index == 0) {
        peers_wake(p);
    } else if (!p->is_ticking) {
        core_timer(c, t, p->probe_us - c->now_us);
    }
}

void peers_wake(struct peers *p)
{
    if (!p->is_ticking) {
        p->is_ticking = true;
        timer_wheel_cancel(&p->core->timers, &p->tick);
        core_timer(p->core, &p->tick, PEER_BEAT_US);
    }
}

static void bounds_set(struct peers *p)
{
    const struct node *n = p->core->node;
    size_t frame = MIN(memory_shares_beside(n, 0).frame_bytes, (size_t)FRAME_BYTES_MAX);
    size_t bulk = n->memory.total_bytes / BULK_MEMORY_PART;

    p->frame_bytes_max = frame + PEER_CONTROL_FRAME_BYTES_MAX;
    p->bulk_bytes_max = MIN(MAX(bulk, (size_t)BULK_BYTES_MIN), (size_t)BULK_BYTES_MAX);
    p->load_bytes_max = n->memory.total_bytes / LOAD_MEMORY_PART;
    p->inbound_count_max = PEER_INBOUND_COUNT_MAX;
}

static struct peers *peers_new(struct core *c)
{
    struct peers *p = mem_zalloc(1, sizeof(*p));

    if (p != NULL) {
        p->core = c;
        p->tick.fire = tick;
        if (c->node->history != NULL) {
            p->sightings = c->node->history->at_startup;
        }
        bounds_set(p);
        p->self = (struct peer_output){.channel = PEER_BULK,
                                       .bytes_max = p->bulk_bytes_max,
                                       .frame_capacity = PEER_CONTROL_FRAME_CAPACITY,
                                       .memory = peers_memory(c)};
    }
    return p;
}

static bool printable(struct bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.at[i] < ' ' || text.at[i] >= 0x7f || text.at[i] == '"') {
            return false;
        }
    }
    return true;
}

static uint8_t hello_flags(const struct node *n)
{
    if (!n->is_broker) {
        return PEER_WANTS_OFFERS;
    }
    bool is_secured =
        listener_protocol(n->config, inter_broker_listener(n->config)) != SECURITY_PLAINTEXT;
    return is_secured && !n->is_controller ? PEER_MAKES_OFFERS : 0;
}

struct peer_hello peers_hello(const struct peers *p)
{
    const struct peer_guard *guard = p->core->node->peer_guard;
    struct peer_hello h = p->hello;

    if (h.feature_level >= FEATURE_LEVEL_5) {
        h.flags |= PEER_RICH_BEATS;
    }
    if (guard != NULL) {
        h.flags |= PEER_HAS_VERSION;
        h.metadata_version = guard->metadata_version(p->core);
    }
    return h;
}

enum err peers_join(struct core *c, const struct peer_cluster *cluster)
{
    struct bytes id = cluster->cluster_id;

    ASSERT_ON_CORE(c);
    if (id.len > PEER_CLUSTER_ID_BYTES_MAX || !printable(id)) {
        return fail(ERR_USAGE, "the cluster id is longer than %d characters or not printable",
                    PEER_CLUSTER_ID_BYTES_MAX);
    }
    if (c->peers == NULL && (c->peers = peers_new(c)) == NULL) {
        return fail(ERR_NOMEM, "out of memory for peers of core %d", c->index);
    }
    struct peers *p = c->peers;
    if (id.len > 0) {
        memcpy(p->cluster_id, id.at, id.len);
    }
    p->origin = cluster->origin;
    p->hello = (struct peer_hello){.version = PEER_VERSION,
                                   .version_least = PEER_VERSION,
                                   .node = c->node->broker_id,
                                   .wanted = PEER_ANY_NODE,
                                   .core = (uint16_t)c->index,
                                   .core_count = (uint16_t)node_core_count(c->node),
                                   .incarnation = cluster->incarnation,
                                   .directory_id = cluster->directory_id,
                                   .feature_level = cluster->feature_level,
                                   .features_in_use = cluster->features_in_use,
                                   .quorum_term = cluster->quorum_term,
                                   .flags = hello_flags(c->node),
                                   .frame_bytes_max = (uint32_t)p->frame_bytes_max,
                                   .cluster_id = {(const uint8_t *)p->cluster_id, id.len}};
    list_for_each (&p->nodes, link) {
        peer_node_end(CONTAINER_OF(link, struct peer_node, link), "this node is joining a cluster");
    }
    list_for_each (&p->inbound, link) {
        peer_link_end(&CONTAINER_OF(link, struct peer_inbound, here_link)->link,
                      "this node is joining a cluster");
    }
    return OK;
}

void peers_on_refusal(struct core *c, void (*refused)(struct core *c, const struct peer_refusal *r))
{
    c->peers->refused = refused;
}

void peers_report_refusal(const struct peers *p, const struct peer_hello *theirs,
                          const struct env_endpoint *dialled)
{
    if (p->refused != NULL) {
        p->refused(p->core, &(struct peer_refusal){.node = theirs->node,
                                                   .cluster_id = theirs->cluster_id,
                                                   .quorum_term = theirs->quorum_term,
                                                   .dialled = dialled});
    }
}

static void end_if_too_old(struct peer_link *l, uint32_t level)
{
    if (l->state == PEER_LINK_OPEN && l->feature_level < level) {
        peer_link_end(l, "the node does not support the cluster's feature level");
    }
}

void peers_require_level(struct core *c, uint32_t level)
{
    struct peers *p = c->peers;

    ASSERT_ON_CORE(c);
    if (p == NULL || level <= p->hello.features_in_use) {
        return;
    }
    p->hello.features_in_use = level;
    list_for_each (&p->nodes, link) {
        end_if_too_old(&CONTAINER_OF(link, struct peer_node, link)->lines[PEER_CONTROL].link,
                       level);
    }
    list_for_each (&p->inbound, link) {
        end_if_too_old(&CONTAINER_OF(link, struct peer_inbound, here_link)->link, level);
    }
}

bool peers_cluster(const struct core *c, struct peer_cluster *out)
{
    if (c->peers == NULL) {
        return false;
    }
    const struct peer_hello *h = &c->peers->hello;
    *out = (struct peer_cluster){.cluster_id = h->cluster_id,
                                 .directory_id = h->directory_id,
                                 .incarnation = h->incarnation,
                                 .feature_level = h->feature_level,
                                 .features_in_use = h->features_in_use,
                                 .quorum_term = h->quorum_term,
                                 .origin = c->peers->origin};
    return true;
}

static enum err add_node(struct peers *p, int32_t id, const struct env_endpoint *at,
                         struct peer_node **out)
{
    if (p->nodes.len >= PEER_NODE_COUNT_MAX) {
        return fail(ERR_LIMIT, "more than %d nodes", PEER_NODE_COUNT_MAX);
    }
    *out = mem_zalloc(1, sizeof(**out));
    if (*out == NULL) {
        return fail(ERR_NOMEM, "out of memory for node %d", id);
    }
    memory_charge(peers_memory(p->core), sizeof(**out));
    peer_node_init(p, *out, id, at);
    list_add_last(&p->nodes, &(*out)->link);
    return OK;
}

static void remove_node(struct peer_node *n)
{
    list_remove(&n->peers->nodes, &n->link);
    list_add_last(&n->peers->gone,
                  &n->link); /* freed later: this may run in a callback of one of its links */
    peer_node_end(n, "the node was removed");
    n->lines[PEER_CONTROL].wanted = false;
}

static bool is_at(const struct peer_node *n, const struct env_endpoint *at)
{
    return n != NULL && at != NULL && n->at.port == at->port && strcmp(n->at.host, at->host) == 0;
}

enum err peers_know(struct core *c, int32_t node, const struct env_endpoint *at)
{
    struct peers *p = c->peers;

    ASSERT_ON_CORE(c);
    if (p == NULL) {
        return fail(ERR_UNSUPPORTED, "this node is not in a cluster");
    }
    struct peer_node *n = peers_find(p, node);
    if (is_at(n, at) || (n == NULL && node == c->node->broker_id)) {
        return OK;
    }
    if (n == NULL) {
        TRY(add_node(p, node, at, &n));
    } else {
        n->at = *at;
        n->resolved = (struct env_address){0};
        peer_node_end(n, "its address has changed");
    }
    (void)peer_line_want(&n->lines[PEER_CONTROL]); /* on failure the timer retries */
    return OK;
}

enum err peers_know_data(struct core *c, int32_t node, const struct env_endpoint *at)
{
    struct peer_node *n = peers_find(c->peers, node);

    ASSERT_ON_CORE(c);
    if (n == NULL || is_at(n->data, at)) {
        return OK;
    }
    if (n->data != NULL) {
        remove_node(n->data);
        n->data = NULL;
    }
    if (at != NULL) {
        TRY(add_node(c->peers, node, at, &n->data));
        n->data->is_data = true;
        (void)peer_line_want(&n->data->lines[PEER_CONTROL]); /* on failure the timer retries */
    }
    return OK;
}

void peers_forget(struct core *c, int32_t node)
{
    struct peer_node *n = c->peers == NULL ? NULL : peers_find(c->peers, node);

    ASSERT_ON_CORE(c);
    if (n != NULL) {
        (void)peers_know_data(c, node, NULL);
        remove_node(n);
    }
}

uint32_t peers_known(const struct core *c, int32_t out[PEER_NODE_COUNT_MAX])
{
    uint32_t count = 0;

    list_for_each (&c->peers->nodes, link) {
        const struct peer_node *n = CONTAINER_OF(link, struct peer_node, link);

        if (!n->is_data) {
            out[count++] = n->id;
        }
    }
    return count;
}

bool peers_knows(const struct core *c, int32_t node)
{
    return c->peers != NULL && peers_find(c->peers, node) != NULL;
}

const struct env_endpoint *peers_address(const struct core *c, int32_t node)
{
    const struct peer_node *n = peers_find(c->peers, node);

    ASSERT(n != NULL);
    return &n->at;
}

bool peers_is_alive(const struct core *c, int32_t node)
{
    const struct peer_node *n = c->peers == NULL ? NULL : peers_find(c->peers, node);

    return n != NULL ? n->alive : node == c->node->broker_id;
}

uint64_t peers_lost_us(const struct core *c)
{
    return c->peers == NULL ? 0 : c->peers->lost_us;
}

size_t peers_descriptors(const struct core *zero)
{
    if (zero->peers == NULL) {
        return 0;
    }
    size_t own = (size_t)node_core_count(zero->node), dialers = 2 * own;

    list_for_each (&zero->peers->nodes, link) {
        const struct peer_node *n = CONTAINER_OF(link, struct peer_node, link);

        dialers += n->id < 0 ? 1 : own + (n->core_count > 0 ? n->core_count : own);
    }
    return dialers * PEER_CHANNELS;
}

/* ---- messages ---- */

enum err peers_send(struct core *c, enum peer_channel channel, const struct peer_message *m)
{
    struct peers *p = c->peers;
    struct peer_draft d = {.item = {.kind = (uint8_t)m->kind,
                                    .group = m->group,
                                    .partition = m->partition,
                                    .head = m->head},
                           .body = m->body,
                           .body_count = m->body_count,
                           .chunk = m->node == c->node->broker_id ? NULL : m->chunk};

    ASSERT_ON_CORE(c);
    ASSERT(channel < PEER_CHANNELS && m->kind >= 1 && m->kind <= PEER_KIND_MAX);
    if (p == NULL) {
        return ERR_NOT_FOUND;
    }
    size_t bytes = peer_draft_bytes(&d);
    if (bytes > (channel == PEER_CONTROL
                     ? PEER_CONTROL_MESSAGE_BYTES_MAX + (size_t)PEER_ITEM_HEAD_BYTES
                     : p->frame_bytes_max)) {
        return fail(ERR_LIMIT, "a message of %zu bytes is too large for its inter-node connection",
                    bytes);
    }
    if (m->node == c->node->broker_id) {
        return peer_output_put(&p->self, &d);
    }
    struct peer_node *n = peers_route(p, m);
    if (n == NULL || n->id < 0) {
        return ERR_NOT_FOUND;
    }
    TRY(peer_line_want(&n->lines[channel]));
    return peer_link_put(&n->lines[channel].link, &d);
}

/* Delivers the messages to this node that are queued now. Messages that their handlers add wait for the next iteration. */
static void deliver_to_self(struct peers *p)
{
    struct core *c = p->core;

    for (size_t left = p->self.frames.len; left > 0; left--) {
        struct peer_out_frame *s = peer_output_take(&p->self);
        struct bytes items = {s->at + PEER_FRAME_HEAD_BYTES, s->len - PEER_FRAME_HEAD_BYTES};
        struct peer_arrival a = {.home = c->index, .from = c->node->broker_id, .items = items};
        uint64_t used_cores = 0;
        bool good = peer_arrive(c, &a, NULL, &used_cores);
        ASSERT(good);
        peer_out_frame_free(s);
    }
}

/* ---- event loop hooks ---- */

static void report_liveness(struct core *c, struct peer_node *n)
{
    n->alive_reported = n->alive;
    for (int i = 0; i < c->node->peer_handler_count; i++) {
        const struct peer_handler *t = &c->node->peer_takers[i];
        if (t->changed != NULL) {
            t->changed(c, n->id, n->alive_reported);
        }
    }
}

/* Reports one change of a node's liveness to the handlers, and returns false if there is none. It stops after one change because a
 * handler may remove any node from the list. */
static bool report_one_change(struct peers *p)
{
    list_for_each (&p->nodes, link) {
        struct peer_node *n = CONTAINER_OF(link, struct peer_node, link);
        if (n->alive != n->alive_reported && !n->is_data) {
            report_liveness(p->core, n);
            return true;
        }
    }
    return false;
}

void peers_turn(struct core *c)
{
    struct peers *p = c->peers;

    if (p == NULL) {
        return;
    }
    for (int i = 0; i < PEER_NODE_COUNT_MAX && report_one_change(p); i++) {
    }
    if (p->image_us != c->image_us) {
        peers_wake(p); /* the tick checks the connections against the new metadata */
    }
    deliver_to_self(p);
    for (size_t left = p->buffered.len; left > 0 && !list_empty(&p->buffered); left--) {
        peer_link_receive_buffered(
            CONTAINER_OF(list_take(&p->buffered), struct peer_link, buffered_link));
    }
}

bool peers_turn_end(struct core *c)
{
    struct peers *p = c->peers;
    struct list_link *link;

    if (p == NULL) {
        return false;
    }
    for (size_t left = p->dirty.len; left > 0 && (link = list_take_first(&p->dirty)) != NULL;
         left--) {
        peer_link_flush(CONTAINER_OF(link, struct peer_link, dirty_link));
    }
    peer_inbound_send_moving(p);
    list_for_each (&p->gone, gone) {
        struct peer_node *n = CONTAINER_OF(gone, struct peer_node, link);
        if (!n->naming.busy) {
            list_remove(&p->gone, gone);
            memory_release(peers_memory(c), sizeof(*n));
            mem_free(n);
        }
    }
    return !list_empty(&p->dirty) || !list_empty(&p->buffered) || !list_empty(&p->self.frames);
}

/* ---- shutdown ---- */

void peers_close(struct core *c)
{
    struct peers *p = c->peers;

    if (p == NULL) {
        return;
    }
    peer_calls_close(p);
    list_for_each (&p->nodes, link) {
        peer_node_end(CONTAINER_OF(link, struct peer_node, link), "the node is shutting down");
    }
    peer_offers_close(p);
    peer_inbound_close_all(p);
    timer_wheel_cancel(&c->timers, &p->tick);
}

void peers_free(struct core *c)
{
    struct peers *p = c->peers;

    if (p == NULL) {
        return;
    }
    peers_close(c);
    peer_names_free(p);
    list_for_each (&p->nodes, link) {
        mem_free(CONTAINER_OF(link, struct peer_node, link));
    }
    list_for_each (&p->gone, link) {
        mem_free(CONTAINER_OF(link, struct peer_node, link));
    }
    peer_output_drop(&p->self);
    peer_loads_free(p);
    peer_calls_free(p);
    peer_inbound_free_all(p);
    peer_offers_free(p);
    mem_free(p->pings);
    mem_free(p->scratch);
    mem_free(p);
    c->peers = NULL;
}

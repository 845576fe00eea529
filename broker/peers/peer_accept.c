/* broker/peers/peer_accept.c: accepts inbound connections from other nodes.
 *
 * PORT     Nodes connect to the same listener as clients, so there is one port to open and one address to advertise. Their first four
 *          bytes are not a valid Kafka frame size, so the connection is passed here before any request is served on it.
 * FLOW     The connection starts on the core that would have served a client, its home core. Core 0 reads the hello and checks for a
 *          duplicate node id. The connection then moves to the core whose index is that of the dialing core, modulo the core count.
 *          After closing it goes back the same way, and the home core frees it.
 * HEARTBEATS  A heartbeat is echoed only after it has passed through the cores whose partitions got messages from the connection.
 *          The first heartbeat passes through all cores. A sleeping core does not hang, so it is left out.
 *          On the bulk channel a heartbeat may be queued after large messages. There an echo is sent on every tick in which data
 *          arrived or reading was paused for lack of memory.
 * IDLE     Silence is not counted while core 0 vouches for the other process (peer_monitor.c). The other node may consider the
 *          connection idle when this node does not, so it is asked for a heartbeat before the connection times out.
 * OWNER    One core at a time. A mailbox message passes the connection to the next.
 * ERRORS   The reason for a refusal is sent to the other node and logged.
 */
#include "base/log.h"
#include "base/mem.h"
#include "broker/core/module.h"
#include "broker/peers/peer_catch_up.h"
#include "broker/peers/peer_guard.h"
#include "protocol/wire.h"

enum { REMINDER_BEATS = 10, IDLE_US_MAX = 3 * PEER_PROBE_US };

static struct peer_inbound *inbound_of(struct peer_link *l)
{
    return CONTAINER_OF(l, struct peer_inbound, link);
}

/* Passes the connection to core `to` at the end of this event loop iteration. Until then the caller may still access it. */
static void go(struct peer_inbound *g, struct core *from, int to,
               void (*run)(struct core *on, struct message *m))
{
    ASSERT(!list_linked(&g->here_link));
    g->message.run = run;
    g->to = to;
    list_add_last(&from->peers->inbound_moving, &g->here_link);
}

void peer_inbound_send_moving(struct peers *p)
{
    struct list_link *link;

    while ((link = list_take_first(&p->inbound_moving)) != NULL) {
        struct peer_inbound *g = CONTAINER_OF(link, struct peer_inbound, here_link);
        mailbox_send(p->core, g->to, &g->message);
    }
}

/* ---- returning a closed connection to its home core ---- */

static void home_again(struct core *home, struct message *m)
{
    struct peer_inbound *g = CONTAINER_OF(m, struct peer_inbound, message);

    list_remove(&home->peers->inbound_allocated, &g->made_link);
    if (g->offer != NULL) {
        peer_offer_returned(g->offer);
    }
    memory_release(peers_memory(home), sizeof(*g));
    mem_free(g);
}

static void out_again(struct core *zero, struct message *m)
{
    struct peer_inbound *g = CONTAINER_OF(m, struct peer_inbound, message);

    if (list_linked(&g->in_link)) {
        list_remove(&zero->peers->inbound_admitted, &g->in_link);
    }
    go(g, zero, g->home, home_again);
}

static void ended(struct peer_link *l, const char *why)
{
    struct peer_inbound *g = inbound_of(l);
    struct core *c = l->core;

    if (list_linked(&g->here_link)) {
        list_remove(&c->peers->inbound, &g->here_link);
    }
    if (c->node->closing) {
        return; /* no more messages can be sent; peer_inbound_free_all() frees the connection */
    }
    peer_extra_grant(g, &(struct peer_beat){0});
    /* When the other node goes away, only the connection between core 0 of both nodes is logged. */
    bool is_news =
        g->core == 0 || (!l->is_disconnected && peer_is_vouched(c->peers, g->incarnation));

    /* A declined connection offer (peer_offer.c) is not logged, because a controller declines them until it knows this broker. */
    if (is_news && (g->offer == NULL || g->id != 0) &&
        peer_log_limit_allows(&c->peers->log_limit, c->now_us, why)) {
        log_info("connection from a node closed", "peer=%s:%u node=%d why=\"%s\"",
                 g->caller.peer.host, (unsigned)g->caller.peer.port, g->node, why);
    }
    g->leaving = true;
    if (!g->beating) {
        go(g, c, 0, out_again);
    }
}

/* Closes a connection that this core has not registered anywhere yet, and passes it to core `to`. */
static void reject(struct core *on, struct peer_inbound *g, int to,
                   void (*run)(struct core *on, struct message *m))
{
    transport_close(&g->link.transport);
    g->link.state = PEER_LINK_CLOSED;
    g->message.run = run;
    mailbox_send(on, to, &g->message);
}

/* ---- heartbeats ---- */

static void send_echo(struct peer_inbound *g, uint8_t flags)
{
    g->has_echoed = true;
    g->echo.flags =
        (uint8_t)(flags | (g->link.core->peers->has_stuck_core ? PEER_HAS_STUCK_CORE : 0));
    peer_link_heartbeat(&g->link, PEER_FRAME_ECHO, &g->echo);
}

/* Passes the heartbeat to the next core that it must visit. After the last, the connection's core sends the echo. */
static void pass_beat(struct core *on, struct message *m)
{
    struct peer_inbound *g = CONTAINER_OF(m, struct peer_inbound, beat);
    int cores = node_core_count(on->node), owner = g->core % cores;

    while (g->beat_cores != 0) {
        int next = __builtin_ctzll(g->beat_cores);

        g->beat_cores &= g->beat_cores - 1;
        if (next < cores && next != owner && mailbox_is_awake(node_core(on->node, next))) {
            mailbox_send(on, next, m);
            return;
        }
    }
    if (on->index != owner) {
        mailbox_send(on, owner, m);
        return;
    }
    g->beating = false;
    if (g->leaving) {
        go(g, on, 0, out_again);
    } else {
        send_echo(g, 0);
    }
}

static void heartbeat(struct peer_link *l, enum peer_frame_kind kind, const struct peer_beat *b)
{
    struct peer_inbound *g = inbound_of(l);

    if (kind != PEER_FRAME_BEAT) {
        return;
    }
    g->echo.number = b->number;
    if (l->channel == PEER_BULK) {
        return;
    }
    peer_extra_grant(g, b);
    if (!g->beating) {
        g->beating = true;
        g->beat.run = pass_beat;
        g->beat_cores = g->has_echoed ? g->used_cores : UINT64_MAX;
        pass_beat(l->core, &g->beat);
    }
}

/* ---- on the connection's final core ---- */

static bool messages(struct peer_link *l, struct bytes items, struct peer_load *load)
{
    struct peer_inbound *g = inbound_of(l);

    return peer_arrive(l->core,
                       &(struct peer_arrival){.home = l->core->index,
                                              .from = g->node,
                                              .inbound_id = g->id,
                                              .only_requests = g->joining,
                                              .items = items},
                       load, &g->used_cores);
}

/* Closes the stale connections from the node that opened `g`: those for the same core and channel, and those from an earlier process
 * of that node. A connection that was dialed by address, without a node id, is exempt. It may coexist with a connection dialed by node
 * id, and the two would otherwise keep closing each other. */
static void end_earlier(const struct peers *p, const struct peer_inbound *g)
{
    list_for_each (&p->inbound, link) {
        struct peer_inbound *o = CONTAINER_OF(link, struct peer_inbound, here_link);
        bool same = !o->by_address && !g->by_address && o->core == g->core &&
                    o->link.channel == g->link.channel &&
                    bytes_equal(o->caller.listener, g->caller.listener);
        if (o->node == g->node && !o->joining && (same || o->incarnation != g->incarnation)) {
            peer_link_end(&o->link, "the node has connected again");
        }
    }
}

static void open_on_core(struct core *on, struct message *m)
{
    struct peer_inbound *g = CONTAINER_OF(m, struct peer_inbound, message);
    struct peers *p = on->peers;

    if (p == NULL) { /* unlike core 0, this core has not joined the cluster yet */
        reject(on, g, 0, out_again);
        return;
    }
    if (!g->joining) {
        end_earlier(p, g);
    }
    list_add_last(&p->inbound, &g->here_link);
    g->link.out = (struct peer_output){.channel = (uint8_t)g->link.channel,
                                       .bytes_max = p->bulk_bytes_max,
                                       .frame_capacity = PEER_CONTROL_FRAME_CAPACITY,
                                       .memory = peers_memory(on)};
    peer_link_open(on, &g->link);
    struct peer_node *n = peers_find(p, g->node);
    if (n != NULL) {
        peer_node_seen(n);
    }
    peers_wake(p);
}

/* Authorizes the connection again if the image, and with it the ACLs, has changed. */
static bool is_still_admitted(struct peer_inbound *g)
{
    struct core *c = g->link.core;

    if (c->node->peer_guard == NULL || g->admitted_us == c->image_us) {
        return true;
    }
    g->admitted_us = c->image_us;
    return c->node->peer_guard->admits(c, &g->caller);
}

/* True if the other node need not send heartbeats now. */
static bool may_idle(const struct peer_inbound *g)
{
    const struct peer_link *l = &g->link;

    return l->state == PEER_LINK_OPEN && l->has_rich_beats && g->held_bytes == 0 &&
           l->in.load == NULL && (g->core != 0 || l->channel == PEER_BULK) &&
           l->core->now_us - g->heard_us < IDLE_US_MAX &&
           peer_is_vouched(l->core->peers, g->incarnation);
}

bool peer_inbound_tick(struct peer_inbound *g)
{
    int most = g->link.state == PEER_LINK_OPEN ? PEER_INBOUND_SILENT_BEATS : PEER_GREETING_BEATS;
    int silent = peer_link_tick(&g->link);

    g->heard_us = silent == 0 ? g->link.core->now_us : g->heard_us;
    bool is_idle = may_idle(g) && !list_linked(&g->link.paused_link);

    g->link.silent = is_idle ? 0 : silent;
    if (silent >= most) {
        peer_link_end(&g->link, "timed out");
    } else if (peer_identity_objection(&g->link) != NULL) {
        peer_link_end(&g->link, peer_identity_objection(&g->link));
    } else if (peer_identity_needs_new_hello(g)) {
        peer_link_end(&g->link, "the cluster has formed, and must check the node again");
    } else if (!is_still_admitted(g)) {
        peer_link_end(&g->link, "its principal has lost ClusterAction");
    } else if (g->catches_up && g->link.state == PEER_LINK_OPEN &&
               !peer_catch_up_continues(g->link.core->peers, g)) {
        peer_link_end(&g->link, "this node has the metadata to verify it now");
    } else if (silent == 0 && g->link.channel == PEER_BULK) {
        send_echo(g, 0);
    } else if (silent == REMINDER_BEATS && g->link.has_rich_beats && g->has_echoed && !g->beating) {
        /* Before its first heartbeat, the dialer would read this frame as a part of the hello. */
        send_echo(g, PEER_WANTS_BEAT);
    }
    return !is_idle;
}

/* ---- the handshake on core 0 ---- */

/* Fails if a node with the same node id but another data directory is connected. */
static enum err check_duplicate_id(const struct peers *p, const struct peer_hello *h)
{
    list_for_each (&p->inbound_admitted, link) {
        const struct peer_inbound *g = CONTAINER_OF(link, struct peer_inbound, in_link);
        if (g->node == h->node && !g->joining && !uuid_equal(g->directory_id, h->directory_id)) {
            return fail(ERR_USAGE, "two nodes have node.id %d: the other one is at %s", h->node,
                        g->caller.peer.host);
        }
    }
    return OK;
}

/* Runs on the core that the offered connection is for. */
static void offer_arrives(struct core *on, struct message *m)
{
    struct peer_inbound *g = CONTAINER_OF(m, struct peer_inbound, message);
    struct peer_node *n = on->peers == NULL ? NULL : peers_find(on->peers, g->node);

    if (n == NULL || (g->catches_up && !peer_catch_up_takes(&n->lines[g->channel], g))) {
        reject(on, g, g->home, home_again);
        return;
    }
    g->link.state = PEER_LINK_CLOSED;
    peer_line_take_offer(&n->lines[g->link.channel], &g->link.transport);
    go(g, on, g->home, home_again);
}

/* Validates an offer from the other node. */
static enum err check_offer(const struct peer_hello *mine, const struct peer_hello *theirs)
{
    bool is_used = (theirs->flags & PEER_CATCHES_UP) != 0
                       ? (mine->flags & PEER_HAS_VERSION) != 0 && theirs->core == 0
                       : (mine->flags & PEER_WANTS_OFFERS) != 0;

    return is_used && theirs->cluster_id.len > 0
               ? OK
               : fail(ERR_USAGE, "it offers a connection that this node does not use");
}

/* Validates the reply to a catch-up offer that this node made. */
static enum err check_catch_up(const struct peers *p, const struct peer_inbound *g,
                               const struct peer_hello *theirs)
{
    bool fits = theirs->node == peer_offer_node(g->offer) && theirs->core == 0 &&
                (theirs->flags & PEER_IS_OFFER) == 0;

    return fits && peer_catch_up_continues(p, g)
               ? OK
               : fail(ERR_USAGE, "node %d no longer needs the connection that it offered",
                      p->hello.node);
}

static enum err check_greeting(const struct peers *p, const struct peer_inbound *g,
                               const struct peer_hello *mine, const struct peer_hello *theirs)
{
    TRY(peer_hello_check(mine, theirs, false));
    TRY(theirs->cluster_id.len > 0 ? check_duplicate_id(p, theirs) : OK);
    if (theirs->channel >= PEER_CHANNELS) {
        return fail(ERR_USAGE, "it requests a connection type that this version does not support");
    }
    if (p->inbound_admitted.len >= p->inbound_count_max) {
        return fail(ERR_LIMIT, "node %d has reached its limit of %zu connections from other nodes",
                    mine->node, p->inbound_count_max);
    }
    TRY(g->catches_up ? check_catch_up(p, g, theirs) : OK);
    return (theirs->flags & PEER_IS_OFFER) != 0 ? check_offer(mine, theirs) : OK;
}

static void greeted(struct peer_link *l, const struct peer_hello *theirs)
{
    struct peer_inbound *g = inbound_of(l);
    struct core *zero = l->core;
    struct peers *p = zero->peers;
    struct peer_hello h = peers_hello(p);
    bool is_offer = (theirs->flags & PEER_IS_OFFER) != 0;
    char why[PEER_REASON_BYTES];

    if (g->caller.is_provisional) {
        h.refusal = BYTES("the node has no metadata to verify this connection yet");
        if (peer_link_send_hello(l, &h) == OK) {
            peer_link_end(l, "this node has no metadata to verify it yet");
        }
        return;
    }
    g->metadata_version = theirs->metadata_version;
    peer_identity_describe(p, &h, theirs);
    bool is_genuine = peer_identity_check(p, &h, theirs, false) == OK;
    if (!is_genuine || check_greeting(p, g, &h, theirs) != OK) {
        (void)bytes_to_cstr(bytes_slice(bytes_of(err_reason()), 0, sizeof(why) - 1), why,
                            sizeof(why));
        h.refusal = bytes_of(why);
        /* A copy of a cluster with a rebuilt quorum also dials the original cluster's nodes, and
         * must not make them discard their metadata. */
        if (zero->node->is_restoring && is_genuine && peer_identity_is_proven(&h, theirs)) {
            peers_report_refusal(p, theirs, NULL);
        }
        if (peer_link_send_hello(l, &h) == OK) {
            peer_link_end(l, why);
        }
        return;
    }
    if (!is_offer && peer_link_send_hello(l, &h) != OK) {
        return;
    }
    if (g->catches_up && theirs->channel == PEER_CONTROL) {
        log_info("receiving metadata on a connection to a node that cannot be verified yet",
                 "node=%d offset=%" PRId64 " own_offset=%" PRId64, theirs->node,
                 theirs->metadata_version, h.metadata_version);
    }
    g->catches_up = g->catches_up || (is_offer && (theirs->flags & PEER_CATCHES_UP) != 0);
    g->id = ++p->last_inbound_id;
    g->node = theirs->node;
    g->core = theirs->core;
    g->incarnation = theirs->incarnation;
    g->directory_id = theirs->directory_id;
    g->flags = theirs->flags;
    g->lacks_identities = peer_identity_is_lacking(&h, theirs);
    g->joining = theirs->cluster_id.len == 0;
    g->by_address = theirs->wanted == PEER_ANY_NODE;
    g->channel = l->channel = (enum peer_channel)theirs->channel;
    l->frame_bytes_max = theirs->frame_bytes_max;
    l->feature_level = theirs->feature_level;
    l->has_rich_beats = (h.flags & theirs->flags & PEER_RICH_BEATS) != 0;
    l->identity = theirs->lineage.identity;
    peer_link_leave(l);
    list_remove(&p->inbound, &g->here_link);
    if (!is_offer) {
        list_add_last(&p->inbound_admitted, &g->in_link);
    }
    go(g, zero, g->core % node_core_count(zero->node), is_offer ? offer_arrives : open_on_core);
}

static const struct peer_link_user taken_in = {
    .greeted = greeted, .messages = messages, .heartbeat = heartbeat, .ended = ended};

static void await_hello(struct core *zero, struct message *m)
{
    struct peer_inbound *g = CONTAINER_OF(m, struct peer_inbound, message);
    struct peers *p = zero->peers;

    if (p == NULL) {
        reject(zero, g, g->home, home_again);
        return;
    }
    list_add_last(&p->inbound, &g->here_link);
    peers_wake(p);
    peer_link_greet(zero, &g->link);
}

struct peer_inbound *peer_inbound_new(struct core *c, const struct transport *t,
                                      const struct caller *caller)
{
    struct bytes principal = caller_principal(caller);
    struct peer_inbound *g = mem_zalloc(1, sizeof(*g) + principal.len);

    if (g == NULL) {
        return NULL;
    }
    memory_charge(peers_memory(c), sizeof(*g));
    g->link.transport = *t;
    g->link.socket.socket = t->socket;
    g->link.state = PEER_LINK_GREETING;
    g->link.user = &taken_in;
    memcpy(g->principal, principal.at, principal.len);
    g->caller = *caller;
    g->caller.principal = (struct bytes){g->principal, principal.len};
    g->node = PEER_ANY_NODE;
    g->home = c->index;
    list_add_last(&c->peers->inbound_allocated, &g->made_link);
    go(g, c, 0, await_hello);
    return g;
}

bool peers_adopt(struct core *c, const struct core_handoff *s)
{
    ASSERT_ON_CORE(c);
    if (c->peers == NULL || s->received.len > PEER_HELLO_BYTES_MAX ||
        s->received.len < sizeof(uint32_t) || wire_load_u32(s->received.at) != PEER_MAGIC) {
        return false;
    }
    struct peer_inbound *g = peer_inbound_new(c, &s->transport, s->caller);
    if (g != NULL) {
        memcpy(g->link.hello, s->received.at, s->received.len);
        g->link.hello_len = s->received.len;
    }
    return g != NULL;
}

struct peer_inbound *peer_inbound_find(const struct peers *p, uint64_t id)
{
    list_for_each (&p->inbound, link) {
        struct peer_inbound *g = CONTAINER_OF(link, struct peer_inbound, here_link);
        if (g->id == id && g->link.state == PEER_LINK_OPEN) {
            return g;
        }
    }
    return NULL;
}

/* ---- shutdown ---- */

void peer_inbound_close_all(struct peers *p)
{
    list_for_each (&p->inbound, link) {
        peer_link_end(&CONTAINER_OF(link, struct peer_inbound, here_link)->link,
                      "the node is shutting down");
    }
}

void peer_inbound_free_all(struct peers *p)
{
    struct list_link *link;

    while ((link = list_take_first(&p->inbound_allocated)) != NULL) {
        struct peer_inbound *g = CONTAINER_OF(link, struct peer_inbound, made_link);
        if (g->link.state != PEER_LINK_CLOSED) { /* the connection was in transit to another core */
            transport_close(&g->link.transport);
        }
        mem_free(g);
    }
}

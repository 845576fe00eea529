/* broker/peers/peer_offer.c: connection offers. A node dials another and hands it the connection to use as an outbound one.
 *
 * WHY    Every node sends on its own outbound connections. But Kafka's controllers never connect to brokers, so their settings have no
 *        certificate or password for a secured inter-broker listener.
 * FLOW   The broker dials the controller's listener, authenticates, and sends a hello with PEER_IS_OFFER. Then the roles swap: the
 *        controller takes the connection as if it had dialed, and the broker treats it as an inbound one.
 * COUNT  One for each channel and core of the controller. Core k of the broker serves the controller's cores k, k + its core count, ...
 *        An offer is made again when its connection has closed.
 * ALSO   A node that lacks the metadata to verify the others makes offers too, for core 0 and for a short time: peer_catch_up.h.
 * OWNER  The core that dials. Offers are freed only with the core, so an inbound connection may point to one.
 */
#include "base/mem.h"
#include "broker/peers/peer_catch_up.h"
#include "broker/peers/peer_guard.h"

struct peer_offer {
    struct list_link link; /* in peers->offers */
    struct peer_link dial;
    struct peers *peers;
    int32_t node;
    uint16_t core,
        core_count; /* the controller's core that this offer is for, and its core count */
    bool is_taken;  /* the offer has become an inbound connection that is still open */
    bool catches_up;
    uint32_t refusals; /* peer_guard.refusals() at the last catch-up offer */
    /* Ticks until the next attempt, and failures since the last long-lived connection. */
    int wait, failures;
};

/* ---- the broker's side ---- */

static struct peer_offer *offer_of(struct peer_link *l)
{
    return CONTAINER_OF(l, struct peer_offer, dial);
}

static void back_off(struct peer_offer *o)
{
    o->failures = MIN(o->failures + 1, (int)PEER_WAIT_BEATS_MAX);
    o->wait = o->failures;
    peers_wake(o->peers);
}

static void connected(struct peer_link *l)
{
    const struct peer_node *n = peers_find(offer_of(l)->peers, offer_of(l)->node);

    if (n == NULL) {
        peer_link_end(l, "the node was removed");
    } else {
        peer_link_secure(l, &n->at, n->refusals);
    }
}

static void secured(struct peer_link *l)
{
    struct peer_offer *o = offer_of(l);
    struct peer_hello h = peers_hello(o->peers);
    struct caller controller = CALLER_NODE;

    h.flags |= PEER_IS_OFFER | (o->catches_up ? PEER_CATCHES_UP : 0);
    h.wanted = o->node;
    h.channel = (uint8_t)l->channel;
    h.core = o->core;
    h.core_count = o->core_count;
    peer_identity_describe(o->peers, &h, NULL);
    if (peer_link_send_hello(l, &h) != OK) {
        return;
    }
    peer_link_leave(l);
    struct peer_inbound *g =
        l->blocked ? NULL : peer_inbound_new(l->core, &l->transport, &controller);
    if (g == NULL) {
        peer_link_end(l, "cannot offer a connection");
        return;
    }
    g->offer = o;
    g->catches_up = o->catches_up;
    o->is_taken = true;
    l->state = PEER_LINK_CLOSED;
}

static void ended(struct peer_link *l, const char *why)
{
    (void)
        why; /* this node's ordinary connection to that node fails in the same way, and logs the reason */
    back_off(offer_of(l));
}

static const struct peer_link_user offering = {
    .connected = connected, .secured = secured, .ended = ended};

int32_t peer_offer_node(const struct peer_offer *o)
{
    return o->node;
}

void peer_offer_returned(struct peer_offer *o)
{
    o->is_taken = false;
    back_off(o);
}

static struct peer_offer *find_or_add(struct peers *p, int32_t node, int core,
                                      enum peer_channel channel)
{
    list_for_each (&p->offers, link) {
        struct peer_offer *o = CONTAINER_OF(link, struct peer_offer, link);

        if (o->node == node && o->core == core && o->dial.channel == channel) {
            return o;
        }
    }
    struct peer_offer *o = mem_zalloc(1, sizeof(*o));
    if (o != NULL) {
        o->peers = p;
        o->node = node;
        o->core = (uint16_t)core;
        o->dial.user = &offering;
        o->dial.core = p->core;
        o->dial.channel = channel;
        list_add_last(&p->offers, &o->link);
    }
    return o;
}

static bool is_due(const struct peer_offer *o)
{
    return o != NULL && !o->is_taken && o->wait == 0 && o->dial.state == PEER_LINK_CLOSED;
}

static void make_offer(struct peer_offer *o, const struct peer_node *n)
{
    struct env_endpoint at = n->at;

    if (peer_is_name(at.host)) {
        memcpy(at.host, n->dialled.host, sizeof(n->dialled.host));
    }
    o->catches_up = n->offer_cores == 0;
    o->core_count = o->catches_up ? 1 : n->offer_cores;
    if (peer_link_dial(o->peers->core, &o->dial, &at) != OK) {
        back_off(o);
    }
}

static void offer_to_catch_up(const struct peer_node *n)
{
    const struct core *c = n->peers->core;
    uint32_t refusals = c->node->peer_guard->refusals(c);

    for (enum peer_channel channel = 0; refusals > 0 && channel < PEER_CHANNELS; channel++) {
        struct peer_offer *o = find_or_add(n->peers, n->id, 0, channel);

        if (is_due(o) && o->refusals != refusals && peer_catch_up_wants(n, channel)) {
            o->refusals = refusals;
            make_offer(o, n);
        }
    }
}

void peer_offers_make(const struct peer_node *n)
{
    const struct core *c = n->peers->core;

    if (n->lines[PEER_CONTROL].link.state != PEER_LINK_OPEN) {
        return;
    }
    if (n->offer_cores == 0 && n->takes_catch_up) {
        offer_to_catch_up(n);
    }
    for (int core = c->index; core < n->offer_cores; core += node_core_count(c->node)) {
        for (enum peer_channel channel = 0; channel < PEER_CHANNELS; channel++) {
            struct peer_offer *o = find_or_add(n->peers, n->id, core, channel);

            if (is_due(o)) {
                make_offer(o, n);
            }
        }
    }
}

bool peer_offers_tick(struct peers *p)
{
    bool is_busy = false;

    list_for_each (&p->offers, link) {
        struct peer_offer *o = CONTAINER_OF(link, struct peer_offer, link);

        is_busy = is_busy || o->wait > 0 || o->dial.state != PEER_LINK_CLOSED;
        o->wait -= o->wait > 0;
        o->failures -= o->is_taken && o->failures > 0;
        if (o->dial.state != PEER_LINK_CLOSED && peer_link_tick(&o->dial) >= PEER_SECURING_BEATS) {
            peer_link_end(&o->dial, "timed out");
        }
    }
    return is_busy;
}

void peer_offers_close(struct peers *p)
{
    list_for_each (&p->offers, link) {
        peer_link_end(&CONTAINER_OF(link, struct peer_offer, link)->dial, "shutting down");
    }
}

void peer_offers_free(struct peers *p)
{
    list_for_each (&p->offers, link) {
        mem_free(CONTAINER_OF(link, struct peer_offer, link));
    }
}

/* ---- the controller's side ---- */

static bool makes_offers(const struct peer_inbound *g, int32_t node)
{
    return g->node == node && !g->joining && (g->flags & PEER_MAKES_OFFERS) != 0;
}

bool peer_awaits_offer(const struct peer_node *n)
{
    const struct peers *p = n->peers;

    if ((p->hello.flags & PEER_WANTS_OFFERS) == 0) {
        return false;
    }
    list_for_each (&p->inbound, link) {
        if (makes_offers(CONTAINER_OF(link, struct peer_inbound, here_link), n->id)) {
            return true;
        }
    }
    list_for_each (&p->inbound_admitted, link) {
        if (makes_offers(CONTAINER_OF(link, struct peer_inbound, in_link), n->id)) {
            return true;
        }
    }
    return false;
}

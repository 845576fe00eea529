/* broker/controller/broker_watch.c: compares the registered brokers with the live ones whenever either set changes.
 *
 * WHY      A full comparison needs no history, so it also works for a new controller or after a failed change. It is cheap, because
 *          a cluster has few brokers.
 * FAREWELL A node sends a farewell message when it shuts down cleanly. The message identifies the process, so it does not apply to
 *          the node after a restart. Every node stores the message, because any of them may soon be the controller. That is most
 *          likely when the controller itself shuts down.
 * OWNER    Core 0.
 */
#include "broker/controller/broker_watch.h"

#include "base/mem.h"
#include "broker/config/config.h"
#include "broker/controller/registration.h"
#include "broker/core/node.h"
#include "broker/image/cluster_identity.h"
#include "broker/metadata/metadata_internal.h"
#include "broker/peers/peer_identity.h"

enum { RETRY_US = 1000 * 1000 };

struct broker_watch {
    struct metadata_change change;
    bool deciding;
    bool is_leaving; /* this node shuts down as the only voter */
    struct core *core;
    struct timer timer;
    int count; /* entries in `away`: unreachable brokers that are not fenced yet */
    struct away {
        int32_t node;
        uint64_t since_us;
    } away[PEER_NODE_COUNT_MAX];
    int farewell_count;
    struct farewell {
        int32_t node;
        struct uuid incarnation;
    } farewells[PEER_NODE_COUNT_MAX]; /* the latest farewell message from each node */
};

static uint64_t session_us(const struct core *c)
{
    return (uint64_t)MAX(config_i64(c->config, CONFIG_BROKER_SESSION_TIMEOUT_MS), 0) * US_PER_MS;
}

/* Returns when the node was first found unreachable. The first call records the current time. */
static uint64_t away_since(struct broker_watch *w, int32_t node)
{
    for (int i = 0; i < w->count; i++) {
        if (w->away[i].node == node) {
            return w->away[i].since_us;
        }
    }
    if (w->count < PEER_NODE_COUNT_MAX) {
        w->away[w->count++] = (struct away){node, w->core->now_us};
    }
    return w->core->now_us;
}

static void is_back(struct broker_watch *w, int32_t node)
{
    for (int i = 0; i < w->count; i++) {
        if (w->away[i].node == node) {
            w->away[i] = w->away[--w->count];
            return;
        }
    }
}

/* Returns the index of the node's farewell, or farewell_count if there is none. */
static int farewell_of(const struct broker_watch *w, int32_t node)
{
    int at = 0;

    while (at < w->farewell_count && w->farewells[at].node != node) {
        at++;
    }
    return at;
}

static bool has_left(const struct broker_watch *w, const struct image_broker *b)
{
    int at = farewell_of(w, b->id);

    if (at == w->farewell_count || uuid_is_zero(w->farewells[at].incarnation)) {
        return false;
    }
    /* A process whose metadata has stopped may not have registered. */
    const struct uuid connected = cluster_incarnation_id(bytes_of(w->core->node->cluster_id),
                                                         peers_incarnation(w->core, b->id));

    return uuid_equal(w->farewells[at].incarnation, b->incarnation) ||
           (peers_is_alive(w->core, b->id) && uuid_equal(w->farewells[at].incarnation, connected));
}

/* Returns true if the broker must be fenced or unfenced now. If the change is due later, lowers *wait_us to the remaining time. */
static bool is_due(struct broker_watch *w, const struct image_broker *b, uint64_t *wait_us)
{
    bool alive = peers_is_alive(w->core, b->id);
    uint64_t session = session_us(w->core);

    if (b->epoch < 0) {
        return false; /* the broker has not registered */
    }
    if (has_left(w, b) || (w->is_leaving && b->id == w->core->node->broker_id)) {
        is_back(w, b->id);
        return !b->fenced;
    }
    if (alive || b->fenced) {
        is_back(w, b->id);
        return alive && b->fenced;
    }
    uint64_t silent = w->core->now_us - away_since(w, b->id);
    if (silent >= session) {
        return true;
    }
    *wait_us = MIN(*wait_us, session - silent);
    return false;
}

static void decide_fences(struct metadata *m, struct metadata_change *change)
{
    struct broker_watch *w = CONTAINER_OF(change, struct broker_watch, change);
    const struct image *draft = metadata_draft(m);
    uint64_t wait_us = UINT64_MAX;

    for (int32_t i = 0; i < image_broker_count(draft); i++) {
        const struct image_broker *b = image_broker_at(draft, i);
        if (is_due(w, b, &wait_us)) {
            metadata_put_fenced(m, b, !b->fenced);
        }
    }
}

static void look(struct broker_watch *w);

static void timer_fired(struct timer *t)
{
    look(CONTAINER_OF(t, struct broker_watch, timer));
}

static void look_again(struct broker_watch *w, uint64_t wait_us)
{
    timer_wheel_cancel(&w->core->timers, &w->timer);
    w->timer.fire = timer_fired;
    core_timer(w->core, &w->timer, wait_us);
}

static void decided(struct metadata_change *change)
{
    struct broker_watch *w = CONTAINER_OF(change, struct broker_watch, change);

    w->deciding = false;
    look_again(w, change->err == OK ? 0 : RETRY_US);
}

static void look(struct broker_watch *w)
{
    struct core *c = w->core;
    uint64_t wait_us = UINT64_MAX;
    bool due = false;

    if (w->deciding) {
        return;
    }
    if (image_controller_id(c->image) != c->node->broker_id) {
        w->count = 0; /* another node is the controller and tracks the timeouts */
        return;
    }
    for (int32_t i = 0; i < image_broker_count(c->image); i++) {
        due = is_due(w, image_broker_at(c->image, i), &wait_us) || due;
    }
    if (due) {
        w->deciding = true;
        w->change = (struct metadata_change){.decide = decide_fences, .done = decided};
        metadata_submit(c, &w->change);
    } else if (wait_us != UINT64_MAX) {
        look_again(w, wait_us);
    }
}

static void watch(struct core *c)
{
    if (c->index != 0 || c->peers == NULL || c->image == NULL || c->metadata == NULL) {
        return;
    }
    if (c->broker_watch == NULL) {
        c->broker_watch = mem_zalloc(1, sizeof(*c->broker_watch));
        if (c->broker_watch == NULL) {
            return; /* out of memory: retried at the next change */
        }
        c->broker_watch->core = c;
    }
    look(c->broker_watch);
}

void broker_watch_peer_changed(struct core *on, int32_t node, bool alive)
{
    (void)node;
    (void)alive;
    watch(on);
}

void broker_watch_image_changed(struct core *c, const struct image *old)
{
    (void)old;
    watch(c);
}

/* Is this node the active controller and the sole voter of a cluster with other nodes? */
static bool is_only_voter(const struct core *zero)
{
    struct replica_member members[REPLICA_COUNT_MAX];
    bool settled;
    int count = replica_members(&zero->metadata->replica, members, &settled), voters = 0;

    for (int i = 0; i < count; i++) {
        voters += members[i].voter;
    }
    return count > 1 && voters == 1 && zero->metadata->replica.role.serving;
}

bool broker_watch_drain_done(struct core *c)
{
    struct broker_watch *w = c->broker_watch;

    if (w == NULL) {
        return true;
    }
    if (!w->is_leaving && c->node->is_broker && is_only_voter(c)) {
        w->is_leaving = true;
        look(w);
    }
    return !w->is_leaving || !w->deciding;
}

static void send_farewell(struct core *c, const struct uuid *own)
{
    int32_t nodes[PEER_NODE_COUNT_MAX];
    uint32_t count = peers_known(c, nodes);

    for (uint32_t i = 0; i < count; i++) {
        if (nodes[i] >= 0 && nodes[i] != c->node->broker_id) {
            (void)peers_send(c, PEER_CONTROL,
                             &(struct peer_message){.node = nodes[i],
                                                    .kind = PEER_FAREWELL,
                                                    .head = {own->at, sizeof(own->at)}});
        }
    }
}

void broker_watch_say_farewell(struct core *c)
{
    if (c->index == 0 && c->peers != NULL && c->image != NULL && registration_is_known(c)) {
        send_farewell(c, &image_broker_find(c->image, c->node->broker_id)->incarnation);
    }
}

void broker_watch_request_fence(struct core *zero, bool fenced)
{
    const struct uuid none = {{0}};
    const struct uuid own =
        cluster_incarnation_id(bytes_of(zero->node->cluster_id), zero->node->incarnation);

    send_farewell(zero, fenced ? &own : &none);
}

void broker_watch_take_farewell(struct core *on, const struct peer_message *m)
{
    struct broker_watch *w = on->broker_watch;
    struct farewell heard = {.node = m->node};
    int at = w == NULL ? PEER_NODE_COUNT_MAX : farewell_of(w, m->node);

    if (at == PEER_NODE_COUNT_MAX || m->head.len < sizeof(heard.incarnation.at)) {
        return;
    }
    memcpy(heard.incarnation.at, m->head.at, sizeof(heard.incarnation.at));
    w->farewells[at] = heard;
    w->farewell_count = MAX(w->farewell_count, at + 1);
    watch(on);
}

void broker_watch_free(struct core *c)
{
    if (c->broker_watch != NULL) {
        timer_wheel_cancel(&c->timers, &c->broker_watch->timer);
        mem_free(c->broker_watch);
        c->broker_watch = NULL;
    }
}

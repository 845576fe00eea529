/* broker/clients/admission.c: handles requests that arrive before the node has joined its cluster.
 *
 * WHY      Kafka's brokers do not listen until they are registered. Weir listens at once, because other nodes use the same listeners.
 * WAIT     The wait ends when the image contains this process and all live founders, at the timeout, or at shutdown (which closes the
 *          waiting connections). After that no request waits here again.
 * CUT OFF  Evaluated for each Metadata or FindCoordinator request, from the brokers that this core can reach.
 * OWNER    Each core has its own list. Entries live in the arenas of their requests.
 */
#include "broker/clients/admission.h"

#include "broker/clients/connection.h"
#include "broker/clients/dispatch.h"
#include "broker/controller/registration.h"
#include "broker/core/node.h"
#include "broker/peers/peers.h"
#include "broker/security/access.h"
#include "schema/apis.h"

static const char not_in_yet[] =
    "this node has not joined the cluster yet; the client should try another broker";

struct waiting {
    struct list_link link; /* in core->admission.waiting */
    struct exchange *e;
    struct bytes frame;
};

/* True unless a live founder of the cluster has yet to register. The feature level rises only after all founders have registered.
 * A configured voter that is unregistered after that has been removed or is new, and may never register. */
static bool knows_others(const struct core *c)
{
    const struct node_options *o = &c->node->options;

    if (image_allows(c->image, FEATURE_LEVEL_1)) {
        return true;
    }
    for (int i = 0; i < o->voter_count; i++) {
        const struct image_broker *b = image_broker_find(c->image, o->voters[i].node);

        if ((b == NULL || b->epoch < 0) && peers_is_alive(c, o->voters[i].node)) {
            return false;
        }
    }
    return true;
}

/* Are more of the unfenced brokers unreachable than reachable? */
static bool is_cut_off(const struct core *c)
{
    int alive = 0, silent = 0;

    for (int32_t i = 0; i < image_broker_count(c->image); i++) {
        const struct image_broker *b = image_broker_at(c->image, i);

        if (peers_is_alive(c, b->id)) {
            alive++;
        } else if (!b->fenced && peers_knows(c, b->id)) {
            silent++;
        }
    }
    return silent > alive;
}

static bool should_ask_elsewhere(const struct exchange *e)
{
    const struct core *c = e->rq.core;

    return (e->rq.api_key == API_METADATA || e->rq.api_key == API_FIND_COORDINATOR) &&
           c->peers != NULL && c->image != NULL && !e->rq.to_controller &&
           c->now_us >= e->connection->first_use_us + ADMISSION_NEW_US && is_cut_off(c);
}

/* Nodes log in to each other before the cluster exists. */
static bool is_answered_at_once(int16_t api_key)
{
    return api_key == API_API_VERSIONS || api_key == API_SASL_HANDSHAKE ||
           api_key == API_SASL_AUTHENTICATE;
}

/* A node that has never joined with this disk has no ACLs, or only the oldest. Its denials would be fatal for clients, and its
 * default might allow what an ACL denies. Super users need no ACLs, and must be able to see what is wrong. */
static bool cannot_authorize(const struct exchange *e)
{
    const struct core *c = e->rq.core;

    if (!c->node->options.clustered || c->image == NULL || is_answered_at_once(e->rq.api_key)) {
        return false;
    }
    const struct image_broker *self = image_broker_find(c->image, c->node->broker_id);
    bool has_other_disk =
        self != NULL && self->epoch >= 0 && !uuid_equal(self->directory, c->node->directory_id);

    if (image_version(c->image) > 0 && !has_other_disk) {
        return false;
    }
    struct caller caller = e->rq.caller;

    access_classify(c->config, &caller);
    return caller.checks != CALLER_UNCHECKED;
}

static enum feature_level level_needed(int16_t api)
{
    if (api == API_STREAMS_GROUP_HEARTBEAT) {
        return FEATURE_LEVEL_4;
    }
    return api == API_SHARE_FETCH || api == API_SHARE_ACKNOWLEDGE ||
                   api == API_SHARE_GROUP_HEARTBEAT
               ? FEATURE_LEVEL_1
               : FEATURE_LEVEL_0;
}

/* This node's stale metadata may show too low a feature level, and UNSUPPORTED_VERSION is fatal for members of share groups and
 * streams groups. */
static bool would_refuse_members(const struct exchange *e)
{
    const struct core *c = e->rq.core;
    const enum feature_level level = level_needed(e->rq.api_key);

    return level != FEATURE_LEVEL_0 && registration_is_awaited(c) && !image_allows(c->image, level);
}

static bool cannot_answer(const struct exchange *e)
{
    return cannot_authorize(e) || would_refuse_members(e);
}

static void send_away(struct exchange *e, const char *why)
{
    e->rq.holds = 1;
    request_close(&e->rq, why);
    request_release(&e->rq);
}

static void let_in(struct core *c)
{
    struct list_link *link;

    c->admission.closed = false;
    timer_wheel_cancel(&c->timers, &c->admission.timer);
    while ((link = list_take_first(&c->admission.waiting)) != NULL) {
        struct waiting *w = CONTAINER_OF(link, struct waiting, link);

        if (cannot_answer(w->e)) {
            send_away(w->e, not_in_yet);
            continue;
        }
        image_unref(w->e->rq.image);
        w->e->rq.image = image_ref(c->image);
        dispatch_serve(w->e, w->frame);
    }
}

static void time_is_up(struct timer *t)
{
    let_in(CONTAINER_OF(t, struct core, admission.timer));
}

static void send_all_away(struct core *c)
{
    struct list_link *link;

    while ((link = list_take_first(&c->admission.waiting)) != NULL) {
        send_away(CONTAINER_OF(link, struct waiting, link)->e, not_in_yet);
    }
}

void admission_set_outside(struct core *c, bool outside)
{
    c->admission.outside = outside;
    if (outside) { /* the timeout must not admit clients: this node has no valid metadata yet */
        timer_wheel_cancel(&c->timers, &c->admission.timer);
        send_all_away(c);
    }
}

bool admission_wait(struct exchange *e, struct bytes frame)
{
    struct core *c = e->rq.core;
    struct waiting *w;

    if (e->connection->first_use_us == 0 && !is_answered_at_once(e->rq.api_key)) {
        e->connection->first_use_us = c->now_us;
    }
    if (should_ask_elsewhere(e)) {
        send_away(e,
                  "this node cannot reach a majority of the brokers; the client should try another "
                  "broker");
        return true;
    }
    if (!c->admission.closed && cannot_answer(e)) {
        send_away(e, not_in_yet);
        return true;
    }
    if (!c->admission.closed || is_answered_at_once(e->rq.api_key) ||
        (w = ARENA_NEW(&e->arena, struct waiting)) == NULL) {
        return false;
    }
    if (c->admission.outside) {
        send_away(e, not_in_yet);
        return true;
    }
    *w = (struct waiting){.e = e, .frame = frame};
    list_add_last(&c->admission.waiting, &w->link);
    if (!timer_pending(&c->admission.timer)) {
        c->admission.timer.fire = time_is_up;
        core_timer(c, &c->admission.timer, ADMISSION_US);
    }
    return true;
}

enum err admission_open(struct core *c)
{
    c->admission.closed = c->node->options.clustered;
    return OK;
}

void admission_image_changed(struct core *c, const struct image *old)
{
    (void)old;
    if (c->admission.closed && registration_is_active(c) && knows_others(c)) {
        let_in(c);
    }
}

void admission_stop(struct core *c)
{
    send_all_away(c);
    let_in(c);
}

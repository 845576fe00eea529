/* broker/registry/registry_sync.c: asks the controller for its metadata version, and waits until this core's image has reached it.
 *
 * WHY      A reply serves only the waits that began before its request was sent. A later wait may follow a change that the reply
 *          does not include, so it needs the next request.
 */
#include "broker/registry/registry_sync.h"

#include "broker/core/node.h"
#include "broker/image/image.h"
#include "broker/registry/registry_core.h"
#include "schema/apis.h"

enum {
    CALL_US = 1000 * 1000, /* then the request is sent again, perhaps to a new controller */
    CALL_ARENA_BYTES = 64 << 10,
};

bool registry_sync_is_needed(const struct core *c)
{
    return c->peers != NULL;
}

static void move_to(struct registry_sync *sync, struct list *list)
{
    if (sync->list != NULL) {
        list_remove(sync->list, &sync->link);
    }
    sync->list = list;
    if (list != NULL) {
        list_add_last(list, &sync->link);
    }
}

void registry_sync_cancel(struct registry_sync *sync)
{
    if (sync->core != NULL) {
        timer_wheel_cancel(&sync->core->timers, &sync->timer);
        move_to(sync, NULL);
        sync->core = NULL;
    }
}

static void timer_ends(struct timer *t)
{
    struct registry_sync *sync = CONTAINER_OF(t, struct registry_sync, timer);

    registry_sync_cancel(sync);
    sync->done(sync, sync->err);
}

/* Calls done() from a timer, so that it cannot change a list that is being walked. */
static void end_soon(struct registry_sync *sync, enum err e)
{
    move_to(sync, NULL);
    sync->err = e;
    timer_wheel_cancel(&sync->core->timers, &sync->timer);
    core_timer(sync->core, &sync->timer, 0);
}

static void need_version(struct registry_sync *sync, int64_t version)
{
    struct core *c = sync->core;

    sync->version = version;
    if (image_version(c->image) >= version) {
        end_soon(sync, OK);
    } else {
        move_to(sync, &c->registry->syncs.behind);
    }
}

/* ---- the request to the controller ---- */

static void send_when_due(struct registry_core *r);

static void replied(struct broker_call *call, enum err e)
{
    struct registry_core *r = CONTAINER_OF(call, struct registry_core, syncs.call);
    struct registry_syncs *s = &r->syncs;
    /* A controller without this request has no registry. Below level 1 no request was sent, and this node may just be behind. */
    const bool is_old = e == ERR_UNSUPPORTED && image_allows(r->core->image, FEATURE_LEVEL_1);
    const bool has_version = e == OK && s->reply.error_code == KAFKA_NONE;

    s->is_calling = false;
    list_for_each (&s->sent, link) {
        struct registry_sync *sync = CONTAINER_OF(link, struct registry_sync, link);

        if (has_version || is_old) {
            need_version(sync, has_version ? s->reply.metadata_version : 0);
        } else {
            move_to(sync, &s->unsent);
        }
    }
    if (!has_version && !is_old) {
        s->next_us = r->core->now_us + REGISTRY_RETRY_US;
    }
    send_when_due(r);
}

static void send_when_due(struct registry_core *r)
{
    static const struct registry_sync_request no_fields;
    struct registry_syncs *s = &r->syncs;
    struct core *c = r->core;

    if (s->is_calling || timer_pending(&s->timer) || list_empty(&s->unsent)) {
        return;
    }
    if (c->now_us < s->next_us) {
        core_timer(c, &s->timer, s->next_us - c->now_us);
        return;
    }
    list_for_each (&s->unsent, link) {
        move_to(CONTAINER_OF(link, struct registry_sync, link), &s->sent);
    }
    s->is_calling = true;
    s->next_us = c->now_us + REGISTRY_SYNC_INTERVAL_US;
    arena_reset(&s->arena);
    s->call = (struct broker_call){.api = API_REGISTRY_SYNC,
                                   .in = &no_fields,
                                   .out = &s->reply,
                                   .arena = &s->arena,
                                   .timeout_us = CALL_US,
                                   .done = replied};
    broker_call_start(c, BROKER_CALL_ANY, &s->call);
}

static void timer_sends(struct timer *t)
{
    send_when_due(CONTAINER_OF(t, struct registry_core, syncs.timer));
}

/* ---- waits ---- */

/* Returns false if the wait has already failed. */
static bool begin(struct core *c, struct registry_sync *sync, uint64_t timeout_us)
{
    ASSERT_ON_CORE(c);
    *sync = (struct registry_sync){
        .done = sync->done, .core = c, .timer.fire = timer_ends, .err = ERR_AGAIN};
    if (c->registry->is_stopping) {
        end_soon(sync, ERR_CLOSED);
        return false;
    }
    core_timer(c, &sync->timer, timeout_us);
    return true;
}

void registry_sync_start(struct core *c, struct registry_sync *sync, uint64_t timeout_us)
{
    if (!begin(c, sync, timeout_us)) {
        return;
    }
    if (registry_sync_is_needed(c)) {
        move_to(sync, &c->registry->syncs.unsent);
        send_when_due(c->registry);
    } else {
        end_soon(sync, OK);
    }
}

void registry_sync_await(struct core *c, struct registry_sync *sync, int64_t version,
                         uint64_t timeout_us)
{
    if (begin(c, sync, timeout_us)) {
        need_version(sync, version);
    }
}

/* ---- lifecycle ---- */

void registry_syncs_init(struct registry_core *r)
{
    arena_init(&r->syncs.arena, CALL_ARENA_BYTES);
    r->syncs.timer.fire = timer_sends;
}

void registry_syncs_image_changed(struct registry_core *r)
{
    list_for_each (&r->syncs.behind, link) {
        struct registry_sync *sync = CONTAINER_OF(link, struct registry_sync, link);

        if (image_version(r->core->image) >= sync->version) {
            end_soon(sync, OK);
        }
    }
}

static void stop_calling(struct registry_core *r)
{
    broker_call_cancel(&r->syncs.call);
    r->syncs.is_calling = false;
    timer_wheel_cancel(&r->core->timers, &r->syncs.timer);
}

void registry_syncs_stop(struct registry_core *r)
{
    struct list *const lists[] = {&r->syncs.unsent, &r->syncs.sent, &r->syncs.behind};

    stop_calling(r);
    for (size_t i = 0; i < COUNT_OF(lists); i++) {
        list_for_each (lists[i], link) {
            end_soon(CONTAINER_OF(link, struct registry_sync, link), ERR_CLOSED);
        }
    }
}

/* Other modules may cancel their waits later, so no wait stays in a list of this one. */
void registry_syncs_release(struct registry_core *r)
{
    registry_syncs_stop(r);
    arena_deinit(&r->syncs.arena);
    registry_syncs_init(r);
}

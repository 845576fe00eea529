/* broker/calls/metadata_sync.c: asks the controller for its metadata version, and waits until this core's image has reached it.
 *
 * WHY      A reply serves only the waits that began before its request was sent. A later wait may follow a change that the reply
 *          does not include, so it needs the next request.
 * UPGRADES A controller of feature level 1 lacks RegistrySync, so it is asked for DescribeQuorum's high watermark. One of level 0 refuses
 *          both. Its cluster has no share groups or schemas that this node could have missed.
 */
#include "broker/calls/metadata_sync.h"

#include "base/mem.h"
#include "broker/calls/broker_call.h"
#include "broker/core/node.h"
#include "broker/image/image.h"
#include "schema/apis.h"
#include "schema/describe_quorum.h"
#include "schema/registry_sync.h"

enum {
    /* After this time the request is sent again, perhaps to a new controller. */
    CALL_US = 1000 * 1000,
    CALL_ARENA_BYTES = 64 << 10,
    RETRY_US = 100 * US_PER_MS,
    NO_VERSION = -1,
};

/* The waits of one core. A pending wait is in one of the three lists. */
struct metadata_syncs {
    struct core *core;
    struct list unsent; /* waits that began after the current request was sent */
    struct list sent;   /* waits that the current request serves */
    struct list behind; /* waits that know which version they need */
    struct broker_call call;
    struct registry_sync_response reply;
    struct describe_quorum_response quorum;
    struct arena arena;
    struct timer timer;
    uint64_t next_us; /* no request is sent before this time */
    bool is_calling;
};

bool metadata_sync_is_needed(const struct core *c)
{
    return c->peers != NULL;
}

static void move_to(struct metadata_sync *sync, struct list *list)
{
    if (sync->list != NULL) {
        list_remove(sync->list, &sync->link);
    }
    sync->list = list;
    if (list != NULL) {
        list_add_last(list, &sync->link);
    }
}

void metadata_sync_cancel(struct metadata_sync *sync)
{
    if (sync->core != NULL) {
        timer_wheel_cancel(&sync->core->timers, &sync->timer);
        move_to(sync, NULL);
        sync->core = NULL;
    }
}

static void timer_ends(struct timer *t)
{
    struct metadata_sync *sync = CONTAINER_OF(t, struct metadata_sync, timer);

    metadata_sync_cancel(sync);
    sync->done(sync, sync->err);
}

/* Calls done() from a timer, so that it cannot change a list that is being walked. */
static void end_soon(struct metadata_sync *sync, enum err e)
{
    move_to(sync, NULL);
    sync->err = e;
    timer_wheel_cancel(&sync->core->timers, &sync->timer);
    core_timer(sync->core, &sync->timer, 0);
}

static void need_version(struct metadata_sync *sync, int64_t version)
{
    struct core *c = sync->core;

    sync->version = version;
    if (image_version(c->image) >= version) {
        end_soon(sync, OK);
    } else {
        move_to(sync, &c->metadata_syncs->behind);
    }
}

/* ---- the request to the controller ---- */

static void send_when_due(struct metadata_syncs *s);

/* With NO_VERSION the waits need another request. */
static void end_request(struct metadata_syncs *s, int64_t version)
{
    s->is_calling = false;
    list_for_each (&s->sent, link) {
        struct metadata_sync *sync = CONTAINER_OF(link, struct metadata_sync, link);

        if (version != NO_VERSION) {
            need_version(sync, version);
        } else {
            move_to(sync, &s->unsent);
        }
    }
    if (version == NO_VERSION) {
        s->next_us = s->core->now_us + RETRY_US;
    }
    send_when_due(s);
}

static void ask_controller(struct metadata_syncs *s, struct broker_call call)
{
    arena_reset(&s->arena);
    s->call = call;
    s->call.arena = &s->arena;
    s->call.timeout_us = CALL_US;
    broker_call_start(s->core, BROKER_CALL_ANY, &s->call);
}

static int64_t high_watermark_of(const struct describe_quorum_response *r)
{
    const struct describe_quorum_response_partition *p =
        r->topics.len == 1 && r->topics.at[0].partitions.len == 1 ? r->topics.at[0].partitions.at
                                                                  : NULL;

    return p != NULL && p->error_code == KAFKA_NONE ? p->high_watermark : NO_VERSION;
}

static void quorum_described(struct broker_call *call, enum err e)
{
    struct metadata_syncs *s = CONTAINER_OF(call, struct metadata_syncs, call);

    if (e == ERR_UNSUPPORTED) {
        end_request(s, 0);
    } else {
        end_request(s, e == OK ? high_watermark_of(&s->quorum) : NO_VERSION);
    }
}

static void describe_quorum(struct metadata_syncs *s)
{
    struct describe_quorum_request_partition partition = {0};
    struct describe_quorum_request_topic topic = {.topic_name = BYTES("__cluster_metadata"),
                                                  .partitions = {&partition, 1}};
    const struct describe_quorum_request in = {.topics = {&topic, 1}};

    ask_controller(
        s, (struct broker_call){
               .api = API_DESCRIBE_QUORUM, .in = &in, .out = &s->quorum, .done = quorum_described});
}

static void replied(struct broker_call *call, enum err e)
{
    struct metadata_syncs *s = CONTAINER_OF(call, struct metadata_syncs, call);
    const bool has_version = e == OK && s->reply.error_code == KAFKA_NONE;

    if (e == ERR_UNSUPPORTED) {
        describe_quorum(s);
    } else {
        end_request(s, has_version ? s->reply.metadata_version : NO_VERSION);
    }
}

static void send_when_due(struct metadata_syncs *s)
{
    static const struct registry_sync_request no_fields;
    struct core *c = s->core;

    if (s->is_calling || timer_pending(&s->timer) || list_empty(&s->unsent)) {
        return;
    }
    if (c->now_us < s->next_us) {
        core_timer(c, &s->timer, s->next_us - c->now_us);
        return;
    }
    list_for_each (&s->unsent, link) {
        move_to(CONTAINER_OF(link, struct metadata_sync, link), &s->sent);
    }
    s->is_calling = true;
    s->next_us = c->now_us + METADATA_SYNC_INTERVAL_US;
    ask_controller(
        s, (struct broker_call){
               .api = API_REGISTRY_SYNC, .in = &no_fields, .out = &s->reply, .done = replied});
}

static void timer_sends(struct timer *t)
{
    send_when_due(CONTAINER_OF(t, struct metadata_syncs, timer));
}

/* ---- waits ---- */

/* Returns false if the wait has already failed. */
static bool begin(struct core *c, struct metadata_sync *sync, uint64_t timeout_us)
{
    ASSERT_ON_CORE(c);
    *sync = (struct metadata_sync){
        .done = sync->done, .core = c, .timer.fire = timer_ends, .err = ERR_AGAIN};
    if (c->metadata_syncs == NULL) {
        end_soon(sync, ERR_CLOSED);
        return false;
    }
    core_timer(c, &sync->timer, timeout_us);
    return true;
}

void metadata_sync_start(struct core *c, struct metadata_sync *sync, uint64_t timeout_us)
{
    if (!begin(c, sync, timeout_us)) {
        return;
    }
    if (metadata_sync_is_needed(c)) {
        move_to(sync, &c->metadata_syncs->unsent);
        send_when_due(c->metadata_syncs);
    } else {
        end_soon(sync, OK);
    }
}

void metadata_sync_await(struct core *c, struct metadata_sync *sync, int64_t version,
                         uint64_t timeout_us)
{
    if (begin(c, sync, timeout_us)) {
        need_version(sync, version);
    }
}

/* ---- lifecycle ---- */

enum err metadata_syncs_open(struct core *c)
{
    struct metadata_syncs *s = c->metadata_syncs = mem_zalloc(1, sizeof(*s));

    if (s == NULL) {
        return fail(ERR_NOMEM, "no memory to wait for metadata");
    }
    s->core = c;
    s->timer.fire = timer_sends;
    arena_init(&s->arena, CALL_ARENA_BYTES);
    return OK;
}

void metadata_syncs_image_changed(struct core *c, const struct image *old)
{
    (void)old;
    if (c->metadata_syncs == NULL) {
        return;
    }
    list_for_each (&c->metadata_syncs->behind, link) {
        struct metadata_sync *sync = CONTAINER_OF(link, struct metadata_sync, link);

        if (image_version(c->image) >= sync->version) {
            end_soon(sync, OK);
        }
    }
}

/* Other modules may cancel their waits later, so no wait may stay in a list. */
void metadata_syncs_stop(struct core *c)
{
    struct metadata_syncs *s = c->metadata_syncs;

    if (s == NULL) {
        return;
    }
    struct list *const lists[] = {&s->unsent, &s->sent, &s->behind};

    for (size_t i = 0; i < COUNT_OF(lists); i++) {
        list_for_each (lists[i], link) {
            end_soon(CONTAINER_OF(link, struct metadata_sync, link), ERR_CLOSED);
        }
    }
    broker_call_cancel(&s->call);
    timer_wheel_cancel(&c->timers, &s->timer);
    arena_deinit(&s->arena);
    mem_free(s);
    c->metadata_syncs = NULL;
}

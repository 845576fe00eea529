/* broker/queues/share_events.c: attaches a share_leader to a partition, and passes the partition's and the core's events to it.
 *
 * A partition gets a share_leader with the first share request, or at once if its topic is a queue. Other partitions have no overhead.
 */
#include "broker/queues/share_events.h"

#include "base/mem.h"
#include "broker/image/internal_topics.h"
#include "broker/image/queue_expiry.h"
#include "broker/image/sqs_catalog.h"
#include "broker/partition/remote_log.h"
#include "broker/partition/transaction_observer.h"
#include "broker/queues/limits/depth_limit.h"
#include "broker/queues/retention_guard.h"
#include "broker/queues/share_leader.h"
#include "broker/queues/share_removal.h"
#include "broker/queues/share_skip.h"
#include "broker/queues/share_start.h"
#include "broker/queues/sqs_size_limit.h"
#include "storage/store.h"

enum {
    REVIEW_PAUSE_US = 250 * US_PER_MS,
    DRAIN_US = US_PER_S,
    DRAIN_END_US = 3 * US_PER_S, /* if leadership has not moved by then, delivery resumes */
    DRAIN_TICK_US = 10 * US_PER_MS,
};

static struct share_leader *leader_of_observer(struct partition_observer *o)
{
    return o == NULL ? NULL : CONTAINER_OF(o, struct share_leader, observer);
}

/* ---- leadership transfer ---- */

static bool is_drained(const struct share_leader *l)
{
    bool is_busy = false;

    share_for_each_group(l, sp)
    {
        is_busy =
            is_busy || sp->state.records[SHARE_RECORD_LOCKED] > 0 || dead_letters_could_repeat(sp);
    }
    return l->partition->core->now_us - l->drain_since_us >= DRAIN_US ||
           (!is_busy && !l->is_saving && list_empty(&l->unsaved));
}

static void refresh_all(struct share_leader *l)
{
    list_for_each (&l->unmuted, link) {
        struct share_partition *sp = CONTAINER_OF(link, struct share_partition, unmuted);

        if (sp->skip != NULL) {
            sp->skip->wake(sp->skip);
            continue;
        }
        share_partition_refresh(sp);
        share_partition_plan_sweep(sp);
        share_partition_changed(sp);
    }
}

static void drain_tick(struct timer *t)
{
    struct share_leader *l = CONTAINER_OF(t, struct share_leader, drain_timer);
    struct partition *p = l->partition;
    uint64_t to = l->transfer_to;

    if (p->core->now_us - l->drain_since_us >= DRAIN_END_US) {
        l->drain_since_us = 0;
        refresh_all(l);
    } else {
        core_timer(p->core, t, DRAIN_TICK_US);
    }
    if (to != 0 && is_drained(l)) {
        l->transfer_to = 0;
        replica_transfer_leadership(&p->replica, to);
    }
}

static bool holds_transfer(struct partition_observer *o, uint64_t to)
{
    struct share_leader *l = leader_of_observer(o);
    struct core *c = l->partition->core;

    if (l->phase != SHARE_LEADER_ACTIVE) {
        return false;
    }
    if (l->drain_since_us == 0) {
        l->drain_since_us = MAX(c->now_us, 1);
        core_timer(c, &l->drain_timer, DRAIN_TICK_US);
    }
    bool holds = !is_drained(l);

    l->transfer_to = holds ? to : 0;
    return holds;
}

/* ---- the partition's events ---- */

static bool is_queue(const struct topic_settings *settings)
{
    return settings->queue.enabled || settings->queue.depth_max > 0;
}

/* Loads only if the state topic exists. Otherwise there is no state, and loading would create that topic needlessly. An SNS
 * topic without subscriptions must load to delete its messages. */
static void load_if_queue(struct share_leader *l)
{
    const struct core *c = l->partition->core;

    if (l->phase == SHARE_LEADER_IDLE && is_queue(&l->partition->settings) &&
        image_allows(c->image, FEATURE_LEVEL_1) &&
        (image_topic_by_name(c->image, SHARE_STATE_TOPIC) != NULL ||
         (l->partition->settings.queue.deletes_finished &&
          bytes_starts_with(l->partition->topic, BYTES(SNS_TOPIC_PREFIX))))) {
        share_leader_load(l);
    }
}

static void leader_free(struct share_leader *l)
{
    struct core *c = l->partition->core;

    share_leader_unload(l);
    partition_unobserve(l->partition, &l->observer);
    timer_wheel_cancel(&c->timers, &l->timer);
    list_remove(&c->share_core->leaders, &l->link);
    mem_counted_free(l);
}

static void moved(struct partition_observer *o, enum err e)
{
    struct share_leader *l = leader_of_observer(o);
    const struct partition *p = l->partition;
    int64_t end = partition_high_watermark(p), stable = partition_last_stable(p);

    if (l->phase != SHARE_LEADER_ACTIVE) {
        return;
    }
    if (e != OK && end < l->seen_end) {
        share_leader_reload(l, "the log has lost records that were not synced");
    } else if (end != l->seen_end || stable != l->seen_stable ||
               partition_log_start(p) != l->seen_start) {
        refresh_all(l);
    }
    if (end > l->seen_end) {
        depth_limit_records_added(l);
        finished_segments_plan(l);
    }
    l->seen_end = end;
    l->seen_stable = stable;
    l->seen_start = partition_log_start(p);
}

static void role_changed(struct partition_observer *o)
{
    struct share_leader *l = leader_of_observer(o);
    const struct replica_role *role = &l->partition->replica.role;

    if (!role->serving && !is_queue(&l->partition->settings)) {
        leader_free(l);
        return;
    }
    if (!role->serving || (l->phase != SHARE_LEADER_IDLE && role->epoch != l->epoch)) {
        share_leader_unload(l);
    }
    load_if_queue(l);
}

static void closed(struct partition_observer *o)
{
    leader_free(leader_of_observer(o));
}

static enum kafka_error admit(struct partition_observer *o, const char **message)
{
    struct share_leader *l = leader_of_observer(o);

    l->uses++;
    if (l->partition->settings.queue.enabled && sqs_size_limit_is_reached(l)) {
        *message =
            "The unfinished messages of this queue or SNS topic have reached its retention.bytes. "
            "Retry when it has caught up, or raise that setting.";
        return KAFKA_NOT_ENOUGH_REPLICAS;
    }
    const char *refusal =
        l->partition->settings.queue.is_closing ? EXPIRY_CLOSING_ADVICE : depth_limit_refusal(l);

    *message = refusal != NULL ? refusal : *message;
    return refusal != NULL ? KAFKA_NOT_ENOUGH_REPLICAS : KAFKA_NONE;
}

static const char *final_refusal(struct partition_observer *o, int64_t first_offset)
{
    return depth_limit_final_refusal(leader_of_observer(o), first_offset);
}

static void start_may_move(struct partition_observer *o, bool is_after)
{
    struct share_leader *l = leader_of_observer(o);

    if (is_after) {
        sqs_size_limit_retain(l);
        finished_segments_plan_thorough(l);
    }
    if (l->phase == SHARE_LEADER_ACTIVE) {
        share_for_each_group(l, sp)
        {
            (is_after ? share_removal_end : share_removal_begin)(sp);
        }
    }
}

/* While the state is being loaded, retention must keep everything, because any record may be waiting for a retry. For the same
 * reason a follower leaves retention.ms to its leader, whose log start it gets even on a full disk. */
static int64_t retained_from(struct partition_observer *o)
{
    const struct share_leader *l = leader_of_observer(o);
    int64_t lowest = INT64_MAX;

    if (l->phase != SHARE_LEADER_ACTIVE) {
        const struct partition *p = l->partition;
        const bool follows = !p->replica.role.serving && p->settings.queue.enabled;
        const bool loads = l->waiting_since_us != 0 && !durable_map_is_seen_empty(l->stored);

        return loads || follows ? 0 : lowest;
    }
    share_for_each_group(l, sp)
    {
        int64_t own = share_removal_held_from(sp);

        lowest = MIN(lowest, own);
    }
    return lowest;
}

static const struct transaction_hooks hooks = {.final_refusal = final_refusal,
                                               .base = {.moved = moved,
                                                        .role_changed = role_changed,
                                                        .closed = closed,
                                                        .admit = admit,
                                                        .start_may_move = start_may_move,
                                                        .retained_from = retained_from,
                                                        .holds_transfer = holds_transfer,
                                                        .knows = OBSERVER_KNOWS_TRANSACTIONS}};

/* Creates a share_leader for the partition. Returns NULL if out of memory. */
static struct share_leader *attach(struct partition *p)
{
    struct share_leader *l = leader_of_observer(partition_observer(p, &hooks.base));
    struct share_core *sc = share_core_get(p->core);

    if (l != NULL || sc == NULL ||
        (l = mem_counted_alloc(&sc->core->memory[MEMORY_QUEUES].bytes, sizeof(*l))) == NULL) {
        return l;
    }
    l->partition = p;
    l->seed = env_random(p->core->env);
    l->drain_timer.fire = drain_tick;
    list_add_last(&sc->leaders, &l->link);
    partition_observe(p, &l->observer, &hooks.base);
    return l;
}

enum kafka_error share_leader_get(struct partition *p, struct share_leader **out)
{
    if (p == NULL || p->deleted || p->core->stopping || p->settings.queue.is_closing) {
        return KAFKA_NOT_LEADER_OR_FOLLOWER;
    }
    enum kafka_error error = partition_check_epoch(p, -1);

    if (error != KAFKA_NONE) {
        return error;
    }
    if (!image_allows(p->core->image, FEATURE_LEVEL_1)) {
        return KAFKA_UNSUPPORTED_VERSION;
    }
    *out = attach(p);
    if (*out == NULL) {
        return KAFKA_STORAGE_ERROR;
    }
    share_leader_load(*out);
    return KAFKA_NONE;
}

struct share_leader *share_leader_of(const struct partition *p)
{
    return p == NULL ? NULL : leader_of_observer(partition_observer(p, &hooks.base));
}

struct share_leader *share_leader_active(const struct partition *p)
{
    struct share_leader *l = share_leader_of(p);

    return l != NULL && l->phase == SHARE_LEADER_ACTIVE ? l : NULL;
}

/* ---- the core's events ---- */

void share_leader_configure(struct partition *p)
{
    struct share_leader *l = is_queue(&p->settings) ? attach(p) : NULL;

    retention_guard_attach(p);
    if (l != NULL) {
        load_if_queue(l);
    }
}

/* Applies new metadata to every group of the core. Reviews are rate-limited, because creating n
 * queues would otherwise take n * n steps. */
static void review_leaders(struct timer *t)
{
    struct share_core *sc = CONTAINER_OF(t, struct share_core, review_timer);

    if (timer_pending(t) || sc->reviewed_image_number == sc->image_number ||
        list_empty(&sc->leaders)) {
        return;
    }
    sc->reviewed_image_number = sc->image_number;
    t->fire = review_leaders;
    core_timer(sc->core, t, REVIEW_PAUSE_US);
    list_for_each (&sc->leaders, link) {
        struct share_leader *l = CONTAINER_OF(link, struct share_leader, link);

        /* The sweep applies the new settings to groups that get no request. */
        share_for_each_group(l, sp)
        {
            share_partition_wake_later(sp);
        }
        finished_segments_plan(l);
        load_if_queue(l);
    }
}

void share_leaders_image_changed(struct core *c, const struct image *old)
{
    struct share_core *sc = c->share_core;

    (void)old;
    if (sc != NULL) {
        sc->image_number++;
        dead_letters_recheck(sc);
        review_leaders(&sc->review_timer);
    }
}

void share_leaders_stop(struct core *c)
{
    if (c->share_core == NULL) {
        return;
    }
    list_for_each (&c->share_core->leaders, link) {
        share_leader_stop(CONTAINER_OF(link, struct share_leader, link));
    }
}

void share_leaders_close(struct core *c)
{
    struct share_core *sc = c->share_core;

    retention_guards_release(c);
    if (sc == NULL) {
        return;
    }
    while (!list_empty(&sc->leaders)) {
        leader_free(CONTAINER_OF(list_first(&sc->leaders), struct share_leader, link));
    }
    timer_wheel_cancel(&c->timers, &sc->review_timer);
    share_searches_close(sc);
    finished_segments_close(sc);
}

void share_leaders_free(struct core *c)
{
    if (c->share_core != NULL) {
        share_searches_free(c->share_core);
        share_core_free(c);
    }
}

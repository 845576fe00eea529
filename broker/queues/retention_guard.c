/* broker/queues/retention_guard.c: a small observer.
 *
 * A share_leader on every replica would do the same, with far more memory.
 */
#include "broker/queues/retention_guard.h"

#include "base/mem.h"
#include "broker/calls/metadata_sync.h"
#include "broker/core/node.h"
#include "broker/image/internal_topics.h"
#include "broker/partition/maintenance.h"
#include "broker/queues/share_events.h"
#include "broker/queues/share_leader.h"
#include "storage/retention.h"

enum { SYNC_US = 3 * US_PER_S };

struct retention_guard {
    struct partition_observer observer;
    struct partition *partition;
    struct durable_map_user user;
    struct durable_map *map; /* only on an elected leader that cannot serve yet */
    bool has_groups, is_loaded;
    struct replica_confirmation confirmation;
    bool is_confirming, is_confirmed;
    bool is_catching_up; /* needs no confirmation: a deposed leader cannot store the start */
    bool defers; /* the next deletable_end() gets the result of a confirmed retention check */
    int64_t expired_end; /* when the map was opened or the confirmation began */

    /* Used while this node's metadata has no state topic. */
    struct metadata_sync sync;
    bool is_syncing, is_synced;
    int64_t expired_end_at_sync; /* when the sync began */
    bool serves_since_sync;      /* without a break since the sync began */
    bool knows_groups; /* such a sync succeeded, so any later group starts on this leader */
};

static bool has_share_state(const struct image *image)
{
    return image != NULL && image_topic_by_name(image, SHARE_STATE_TOPIC) != NULL;
}

static bool needs_guard(const struct partition *p)
{
    return (p->settings.cleanup & CLEANUP_DELETE) != 0 && p->settings.retention_ms >= 0 &&
           internal_topic_named(p->topic) == NULL;
}

static struct plog_retention time_limit_of(const struct partition *p)
{
    return (struct plog_retention){.ms = p->settings.retention_ms,
                                   .bytes = -1,
                                   .from_record = p->settings.retention_from_record};
}

static bool stores_expiry(const struct partition *p)
{
    return needs_guard(p) && !p->deleted && !p->core->stopping && p->replica.role.serving &&
           replica_is_replicated(&p->replica) && !p->settings.remote.enabled &&
           p->core->feature_level >= FEATURE_LEVEL_8 && has_share_state(p->core->image);
}

static enum err entry_found(void *guard, struct bytes group, uint64_t key, struct bytes value)
{
    (void)group;
    (void)key;
    (void)value;
    ((struct retention_guard *)guard)->has_groups = true;
    return OK;
}

static void map_loaded(void *guard, int64_t valid_end)
{
    (void)valid_end;
    ((struct retention_guard *)guard)->is_loaded = true;
}

static void close_map(void *context)
{
    struct retention_guard *guard = context;

    durable_map_close(guard->map);
    guard->map = NULL;
    guard->has_groups = guard->is_loaded = false;
}

/* An elected leader may be unable to serve until a follower has freed space. Opening the map fences the earlier leaders. A group may
 * start under a later one, so the result holds only for what had expired by then. */
static int64_t limit_of_elected_leader(struct retention_guard *guard, int64_t expired_end)
{
    struct partition *p = guard->partition;

    if (guard->map == NULL) {
        guard->expired_end = expired_end;
        guard->user = (struct durable_map_user){.topic = SHARE_STATE_TOPIC,
                                                .entry = entry_found,
                                                .loaded = map_loaded,
                                                .lost = close_map};
        (void)durable_map_open(p, &guard->user, guard, &guard->map); /* or at the next check */
    }
    if (guard->is_loaded ? guard->has_groups : !durable_map_is_seen_empty(guard->map)) {
        return 0;
    }
    if (expired_end > guard->expired_end) {
        close_map(guard);
    }
    return guard->expired_end;
}

static void confirmed(struct replica_confirmation *c, bool leads)
{
    struct retention_guard *guard = CONTAINER_OF(c, struct retention_guard, confirmation);

    if (leads) {
        guard->is_confirmed = guard->defers = true;
        maintenance_retain(guard->partition);
    }
    guard->is_confirming = guard->is_confirmed = guard->defers = false;
}

/* A leader that was frozen or cut off does not know the retries of its successor, and may lead again later. */
static int64_t limit_of_serving_leader(struct retention_guard *guard, int64_t expired_end)
{
    if (!guard->is_confirming) {
        guard->is_confirming = true;
        guard->expired_end = expired_end;
        guard->confirmation.done = confirmed;
        replica_confirm(&guard->partition->replica, &guard->confirmation);
    }
    return guard->is_confirmed ? guard->expired_end : 0;
}

static void synced(struct metadata_sync *sync, enum err e)
{
    struct retention_guard *guard = CONTAINER_OF(sync, struct retention_guard, sync);

    if (e == OK) {
        guard->is_synced = true;
        guard->knows_groups = guard->serves_since_sync;
        maintenance_retain(guard->partition);
    }
    guard->is_syncing = guard->is_synced = false;
}

/* A node that was frozen or cut off may have missed the cluster's first share group, and may lead later. Its feature level may be
 * outdated too. A follower that gets no metadata still follows its leader's log start. */
static int64_t limit_without_share_state(struct retention_guard *guard)
{
    struct partition *p = guard->partition;
    const struct plog_retention by_time = time_limit_of(p);
    const bool is_tiered = p->settings.remote.enabled, serves = p->replica.role.serving;

    /* A tiered leader needs only one sync, because it cannot store a new start once it is deposed. */
    if (!replica_is_replicated(&p->replica) || (is_tiered && (!serves || guard->knows_groups))) {
        return INT64_MAX;
    }
    if (!guard->is_syncing && !p->deleted && !p->core->stopping) {
        guard->expired_end_at_sync = plog_retained_from(p->log, &by_time, INT64_MAX);
        if (is_tiered || guard->expired_end_at_sync > plog_start(p->log)) {
            guard->is_syncing = true;
            guard->serves_since_sync = serves;
            guard->sync.done = synced;
            metadata_sync_start(p->core, &guard->sync, SYNC_US);
        }
    }
    return guard->is_synced && !is_tiered ? guard->expired_end_at_sync : 0;
}

/* Starts to load the groups if necessary. A queue's share_leader holds retention back by itself. */
static bool waits_for_groups(struct partition *p)
{
    struct share_leader *l;

    if (p->settings.queue.enabled || share_leader_active(p) != NULL) {
        return false;
    }
    const enum kafka_error error = share_leader_get(p, &l);

    return error == KAFKA_NONE ? !durable_map_is_seen_empty(l->stored)
                               : error != KAFKA_UNSUPPORTED_VERSION;
}

static int64_t retained_from(struct partition_observer *o)
{
    struct retention_guard *guard = CONTAINER_OF(o, struct retention_guard, observer);
    struct partition *p = guard->partition;
    const struct plog_retention by_time = time_limit_of(p);
    const bool serves = p->replica.role.serving, is_replicated = replica_is_replicated(&p->replica);

    if (!needs_guard(p) || guard->is_catching_up || (p->settings.queue.enabled && !serves)) {
        return INT64_MAX;
    }
    if (!has_share_state(p->core->image)) {
        return limit_without_share_state(guard);
    }
    if (p->settings.remote.enabled) { /* a tiered replica deletes only what the store has */
        return serves && waits_for_groups(p) ? 0 : INT64_MAX;
    }
    const int64_t expired_end = plog_retained_from(p->log, &by_time, INT64_MAX);

    if (expired_end <= plog_start(p->log) || p->deleted || p->core->stopping) {
        return 0;
    }
    if (!serves) {
        return is_replicated && p->replica.role.leader == p->core->node->broker_id
                   ? limit_of_elected_leader(guard, expired_end)
                   : 0;
    }
    if (waits_for_groups(p)) {
        return 0;
    }
    return is_replicated ? limit_of_serving_leader(guard, expired_end) : INT64_MAX;
}

static int64_t deletable_end(struct partition_observer *o, int64_t wanted)
{
    struct retention_guard *guard = CONTAINER_OF(o, struct retention_guard, observer);
    struct partition *p = guard->partition;
    struct share_leader *l =
        guard->defers && !p->settings.remote.enabled ? share_leader_active(p) : NULL;

    guard->defers = false;
    if (!share_expiry_is_required(l)) {
        return wanted;
    }
    share_expiry_begin(l,
                       observers_deletable_end(p, wanted)); /* within the other observers' limits */
    return MIN(wanted, plog_start(p->log));
}

static void cancel_requests(struct partition_observer *o)
{
    struct retention_guard *guard = CONTAINER_OF(o, struct retention_guard, observer);

    close_map(guard);
    replica_confirm_cancel(&guard->partition->replica, &guard->confirmation);
    guard->is_confirming = guard->serves_since_sync = guard->knows_groups = false;
}

/* The last leader may have deleted all records. New ones must not hide that from retention_guard_catch_up(). */
static void role_changed(struct partition_observer *o)
{
    struct partition *p = CONTAINER_OF(o, struct retention_guard, observer)->partition;
    const struct plog_retention by_time = time_limit_of(p);

    cancel_requests(o);
    if (stores_expiry(p)) {
        (void)plog_roll_if_expired(p->log, &by_time, partition_high_watermark(p));
    }
}

static void closed(struct partition_observer *o)
{
    struct retention_guard *guard = CONTAINER_OF(o, struct retention_guard, observer);

    cancel_requests(o);
    metadata_sync_cancel(&guard->sync);
    mem_free(guard);
}

static const struct partition_hooks hooks = {.role_changed = role_changed,
                                             .closed = closed,
                                             .retained_from = retained_from,
                                             .deletable_end = deletable_end};

void retention_guard_attach(struct partition *p)
{
    struct retention_guard *guard =
        !p->deleted && needs_guard(p) && partition_observer(p, &hooks) == NULL
            ? mem_zalloc(1, sizeof(*guard))
            : NULL;

    if (guard != NULL) {
        guard->partition = p;
        partition_observe(p, &guard->observer, &hooks);
    }
}

static void pause_until_saved(struct share_leader *l)
{
    share_for_each_group(l, sp)
    {
        if (sp->bands != NULL) {
            sp->start_generation = sp->state.generation;
            sp->state.wants_save = true;
            share_leader_save_soon(l, sp);
        }
    }
}

void retention_guard_catch_up(struct partition *p)
{
    struct partition_observer *o = partition_observer(p, &hooks);
    struct share_leader *l = share_leader_active(p);

    if (o != NULL && l != NULL && stores_expiry(p)) {
        struct retention_guard *guard = CONTAINER_OF(o, struct retention_guard, observer);

        guard->is_catching_up = true;
        const int64_t start = maintenance_expired_end(p);

        guard->is_catching_up = false;
        if (start > plog_start(p->log)) {
            share_expiry_begin(l, start);
            pause_until_saved(l);
        }
    }
}

void retention_guards_release(struct core *c)
{
    map_for_each(&c->partitions.by_key, link)
    {
        struct partition_observer *o =
            partition_observer(CONTAINER_OF(link, struct partition, link), &hooks);

        if (o != NULL) {
            close_map(CONTAINER_OF(o, struct retention_guard, observer));
        }
    }
}

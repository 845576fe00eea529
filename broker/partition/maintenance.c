/* broker/partition/maintenance.c: periodic rounds over the partitions of a core.
 *
 * ORDER       Each round rotates a list: the first partition is handled and moved to the end. So the list may change at any time.
 * COST        A run of PARTITIONS_PER_RUN partitions takes about ten microseconds. Requests are served between runs.
 * FULL DISK   Producers are waiting for the space that retention frees, so retention runs ahead of its schedule.
 * COMPACTION  A core compacts one log at a time, and the round pauses meanwhile. While any replica lags, tombstones and transaction
 *             markers are kept. Without them that replica would keep deleted keys and open transactions forever.
 */
#include "broker/partition/maintenance.h"

#include "base/log.h"
#include "broker/core/directories.h"
#include "broker/core/node.h"
#include "broker/image/backup_restore.h"
#include "broker/image/config_view.h"
#include "broker/image/leaders.h"
#include "broker/image/link_checkpoints.h"
#include "broker/image/restore_pauses.h"
#include "broker/partition/backup_hold.h"
#include "broker/partition/cursor_owners.h"
#include "broker/partition/in_sync.h"
#include "broker/partition/partition.h"
#include "broker/partition/tail_watch.h"
#include "broker/partition/trim.h"
#include "broker/replica/raft_group_full_disk.h"
#include "storage/plog_producers.h"
#include "storage/retention.h"
#include "storage/store.h"

#include <stdlib.h>

enum {
    PARTITIONS_PER_RUN = 32,
    CHECKPOINT_HOLD_MS = 3600 * 1000,
    FIRST_ROUND_MS = 30000,
    COMPACTING_US = 100 * 1000,
    FLUSHING_US = 100 * 1000,
    FULL_DISK_US = 1000 * 1000,
    IN_SYNC_US = 500 * 1000,
    ALONE_US = 10 * 1000 * 1000,
};

static int64_t setting(const struct core *c, enum config_key key)
{
    struct config_view view = config_view_of(c->config, c->image);

    return config_view_i64(&view, key);
}

static uint64_t us_of(const struct core *c, enum config_key key)
{
    return (uint64_t)MIN(setting(c, key), INT64_MAX / US_PER_MS) * US_PER_MS;
}

/* Returns the round's next partition, or NULL at its end. The next call then starts a new round. */
static struct list_link *take_next(struct maintenance_round *r)
{
    r->left = MIN(r->left, r->partitions.len);
    if (r->left == 0) {
        r->left = SIZE_MAX;
        return NULL;
    }
    struct list_link *link = list_take(&r->partitions);
    list_add_last(&r->partitions, link);
    r->left--;
    return link;
}

/* ---- retention ---- */

static int64_t retention_bytes(const struct partition *p)
{
    for (const struct partition_observer *o = p->observers; o != NULL; o = o->next) {
        if (o->hooks->retention_bytes != NULL) {
            return o->hooks->retention_bytes(o);
        }
    }
    return p->settings.retention_bytes;
}

static struct plog_retention retention_of(const struct partition *p)
{
    bool deletes = (p->settings.cleanup & CLEANUP_DELETE) != 0 &&
                   !image_is_restoring_topic(p->core->image, p->key.topic_id);

    return (struct plog_retention){
        .ms = deletes ? restore_pauses_real_age(p->core->image, p->key.topic_id,
                                                p->settings.retention_ms,
                                                store_now(p->core->store).earliest_ms)
                      : -1,
        .bytes = deletes ? retention_bytes(p) : -1,
        .from_record = p->settings.retention_from_record};
}

int64_t maintenance_next_deletion_ms(const struct partition *p, bool *by_size)
{
    struct plog_retention r = retention_of(p);

    return plog_retained_ms(p->log, &r, by_size);
}

/* Applies the retention of a tiered topic, and replaces *r with its local retention. Returns the offset below which local segments may
 * be deleted. */
static int64_t retain_tiered(struct partition *p, struct plog_retention *r)
{
    struct partition_observer *o = observers_remote(p);
    const struct plog_retention total = *r;

    r->ms = p->settings.remote.local_ms;
    r->bytes = p->settings.remote.local_bytes;
    return o == NULL ? 0 : o->hooks->remote_retain(o, &total, r);
}

/* A standby applies retention.ms as of its checkpoint, whose groups may not have read what the source has deleted since. */
static int64_t checkpoint_age_ms(const struct partition *p)
{
    const struct mirror_record *mirror = image_mirror(p->core->image, p->key.topic_id);
    const struct link_checkpoint_record *head =
        mirror_is_writable(mirror) ? NULL : image_link_checkpoint(p->core->image, mirror->link_id);

    return head == NULL
               ? 0
               : MIN(MAX(p->core->wall_ms - head->requested_ms, 0), (int64_t)CHECKPOINT_HOLD_MS);
}

static struct plog_retention retention_with_holds(struct partition *p)
{
    struct plog_retention r = retention_of(p);

    r.ms += r.ms < 0 ? 0 : MIN(checkpoint_age_ms(p), INT64_MAX - r.ms);
    r.held_from = observers_retained_from(p);
    r.holds = r.held_from != INT64_MAX;
    return r;
}

/* A restarted leader learns what is committed only when a majority has its log, which a full follower prevents. So it relies on what
 * that follower knows. The new start may be inside a segment here, and still free whole ones there. */
static enum err retain_for_follower(struct partition *p, const struct plog_retention *r,
                                    int64_t committed)
{
    uint64_t ticket;

    if (p->replica.role.serving || p->settings.remote.enabled ||
        committed <= partition_high_watermark(p)) {
        return OK;
    }
    const int64_t expired_end = plog_retained_from(p->log, r, INT64_MAX);
    const int64_t start = observers_deletable_end(p, MIN(expired_end, committed));

    return start > plog_start(p->log) ? plog_start_set(p->log, start, &ticket) : OK;
}

/* `follower_committed` is the high watermark of a full follower that asks for retention, or 0. */
static void delete_old(struct partition *p, int64_t follower_committed)
{
    struct plog_retention r = retention_with_holds(p);
    bool is_tiered = p->settings.remote.enabled;
    int64_t limit = is_tiered ? retain_tiered(p, &r) : INT64_MAX, before = plog_start(p->log);

    trims_record_start(p);
    limit = MIN(limit, partition_high_watermark(p));
    if (p->observers != NULL || backup_holds_deletions(p)) {
        limit = observers_deletable_end(p, plog_retained_from(p->log, &r, limit));
    }
    observers_start_may_move(p, false);
    enum err e = plog_retain(p->log, &r, limit);

    e = e == OK ? retain_for_follower(p, &r, follower_committed) : e;
    observers_start_may_move(p, true);
    if (e != OK) {
        log_debug("retention failed; it is retried at the next check",
                  "topic=%.*s partition=%d error=%s", BYTES_ARG(p->topic), p->key.partition,
                  err_name(e));
    } else if (plog_start(p->log) != before) {
        tail_watches_publish(p);
        log_info(is_tiered ? "uploaded records deleted from the disk" : "old records deleted",
                 "topic=%.*s partition=%d from=%" PRId64 " to=%" PRId64 " retention.ms=%" PRId64
                 " retention.bytes=%" PRId64,
                 BYTES_ARG(p->topic), p->key.partition, before, plog_start(p->log), r.ms, r.bytes);
    }
    replica_retained(&p->replica);
    if (r.holds && p->replica.group != NULL && store_is_full(plog_store(p->log))) {
        r.holds = false;
        if (plog_retained_from(p->log, &r, INT64_MAX) > plog_start(p->log)) {
            raft_group_request_retention(p->replica.group);
        }
    }
}

static bool has_retention(const struct partition *p)
{
    return list_linked(&p->retention_link) && !p->core->stopping &&
           p->core->partitions.maintenance.retention.chore.core != NULL;
}

void maintenance_retain(struct partition *p)
{
    if (has_retention(p)) {
        delete_old(p, 0);
    }
}

int64_t maintenance_expired_end(struct partition *p)
{
    struct plog_retention r = retention_with_holds(p);

    r.bytes = -1;
    const int64_t end = plog_retained_from(p->log, &r, partition_high_watermark(p));

    return has_retention(p) && end > plog_start(p->log) ? observers_deletable_end(p, end)
                                                        : plog_start(p->log);
}

void maintenance_take_full_disk(struct core *on, const struct peer_message *m)
{
    const int64_t committed = raft_groups_full_disk_take(on, m);
    struct partition *p = committed >= 0 ? partition_find(on, &m->group, m->partition) : NULL;

    if (p != NULL && has_retention(p)) {
        delete_old(p, committed);
    }
}

static bool has_many_flushes(const struct store *s)
{
    return store_flushes_waiting(s) >= PARTITIONS_PER_RUN;
}

static uint64_t retain_some(struct core *c, struct core_chore *chore)
{
    struct maintenance_round *r = CONTAINER_OF(chore, struct maintenance_round, chore);

    for (int n = PARTITIONS_PER_RUN; n > 0; n--) {
        struct list_link *link = take_next(r);

        if (link == NULL) {
            uint64_t wait_us = us_of(c, CONFIG_LOG_RETENTION_CHECK_INTERVAL_MS);

            return core_any_store(c, store_is_full) ? MIN(wait_us, (uint64_t)FULL_DISK_US)
                                                    : wait_us;
        }
        delete_old(CONTAINER_OF(link, struct partition, retention_link), 0);
    }
    /* Retention can trigger a checkpoint of every log. The round pauses while many flushes are waiting, so that the flushes for
     * producers do not queue up behind thousands of checkpoints. */
    return core_any_store(c, has_many_flushes) ? FLUSHING_US : 0;
}

/* ---- idle producers ---- */

static uint64_t expire_producers(struct core *c, struct core_chore *chore)
{
    struct maintenance_round *r = CONTAINER_OF(chore, struct maintenance_round, chore);
    int64_t before_ms =
        store_now(c->store).earliest_ms - setting(c, CONFIG_PRODUCER_ID_EXPIRATION_MS);

    for (int n = PARTITIONS_PER_RUN; n > 0; n--) {
        struct list_link *link = take_next(r);

        if (link == NULL) {
            return us_of(c, CONFIG_PRODUCER_ID_EXPIRATION_CHECK_INTERVAL_MS);
        }
        struct partition *p = CONTAINER_OF(link, struct partition, producers_link);

        cursor_owners_expire(p);
        plog_expire_producers(p->log, before_ms);
    }
    return 0;
}

/* ---- compaction ---- */

static double io_bytes_per_second(const struct core *c)
{
    struct config_view view = config_view_of(c->config, c->image);
    enum config_level from;
    char text[64];

    return bytes_to_cstr(config_view_text(&view, CONFIG_LOG_CLEANER_IO_MAX_BYTES_PER_SECOND, &from),
                         text, sizeof(text)) == OK
               ? strtod(text, NULL)
               : 0;
}

/* The longest it can take this node to learn that a replica is out of sync. */
static int64_t lag_detection_ms(const struct core *c)
{
    int64_t lag_ms = config_i64(c->config, CONFIG_REPLICA_LAG_TIME_MAX_MS);

    return 2 * MIN(MAX(lag_ms, 0), INT64_MAX / 4 / US_PER_MS);
}

bool maintenance_may_lack(const struct partition *p)
{
    const struct core *c = p->core;
    const struct image_topic *topic = image_topic_by_id(c->partitions.followed, p->key.topic_id);

    return replica_is_replicated(&p->replica) &&
           (topic == NULL || replicas_behind(topic, p->key.partition) != 0 ||
            c->now_us - p->opened_us < (uint64_t)lag_detection_ms(c) * US_PER_MS);
}

static size_t map_bytes(const struct core *c)
{
    int64_t bytes = setting(c, CONFIG_LOG_CLEANER_DEDUPE_BUFFER_SIZE);
    int64_t cache_bytes = config_i64(c->config, CONFIG_WEIR_MEMORY_BYTES);

    return (size_t)MAX(cache_bytes > 0 ? MIN(bytes, cache_bytes / 2) : bytes, 1);
}

/* Returns false if the partition waits for memory that other cores use. */
static bool compact(struct partition *p)
{
    const struct topic_settings *s = &p->settings;
    const struct core *c = p->core;
    int64_t retention_ms_min = replica_is_replicated(&p->replica) ? lag_detection_ms(c) : 0;
    int64_t backup_lag_ms = p->machine == NULL ? backup_compaction_lag_ms(p) : 0;
    struct plog_compaction how = {.min_lag_ms = MAX(s->min_compaction_lag_ms, backup_lag_ms),
                                  .max_lag_ms = s->max_compaction_lag_ms,
                                  .delete_retention_ms =
                                      MAX(s->delete_retention_ms, retention_ms_min),
                                  .dirty_ratio = s->min_dirty_ratio,
                                  .map_bytes = map_bytes(c),
                                  .io_bytes_per_second = io_bytes_per_second(c),
                                  .keeps_ends = maintenance_may_lack(p)};
    enum err e = plog_compact(p->log, &how, partition_last_stable(p));

    if (e != OK) {
        log_debug("compaction did not start; it is retried at the next check",
                  "topic=%.*s partition=%d error=%s", BYTES_ARG(p->topic), p->key.partition,
                  err_name(e));
    }
    return e != ERR_AGAIN;
}

static uint64_t compact_some(struct core *c, struct core_chore *chore)
{
    struct maintenance_round *r = CONTAINER_OF(chore, struct maintenance_round, chore);

    for (int n = PARTITIONS_PER_RUN; n > 0; n--) {
        if (core_any_store(c, store_is_compacting)) {
            return COMPACTING_US;
        }
        struct list_link *link = take_next(r);
        if (link == NULL) {
            return MAX(us_of(c, CONFIG_LOG_CLEANER_BACKOFF_MS), (uint64_t)COMPACTING_US);
        }
        if (!compact(CONTAINER_OF(link, struct partition, compaction_link))) {
            list_remove(&r->partitions, link);
            list_add_first(&r->partitions, link);
            r->left++;
            return COMPACTING_US;
        }
    }
    return 0;
}

/* ---- ISR checks ---- */

static uint64_t look_at_some(struct core *c, struct core_chore *chore)
{
    struct maintenance_round *r = CONTAINER_OF(chore, struct maintenance_round, chore);

    if (c->peers == NULL) { /* a single node, which may join a cluster later */
        return ALONE_US;
    }
    for (int n = PARTITIONS_PER_RUN; n > 0; n--) {
        struct list_link *link = take_next(r);

        if (link == NULL) {
            return list_empty(&r->partitions) ? UINT64_MAX : IN_SYNC_US;
        }
        if (!in_sync_check(CONTAINER_OF(link, struct partition, in_sync_link))) {
            list_remove(&r->partitions, link);
        }
    }
    return 0;
}

/* ---- lifecycle ---- */

static uint64_t retention_begins(struct core *c, struct core_chore *chore)
{
    chore->run = retain_some;
    return MIN(us_of(c, CONFIG_LOG_RETENTION_CHECK_INTERVAL_MS),
               (uint64_t)FIRST_ROUND_MS * US_PER_MS);
}

static uint64_t compaction_begins(struct core *c, struct core_chore *chore)
{
    chore->run = compact_some;
    return MAX(us_of(c, CONFIG_LOG_CLEANER_BACKOFF_MS), (uint64_t)COMPACTING_US);
}

static void begin(struct core *c, struct maintenance_round *r,
                  uint64_t (*run)(struct core *c, struct core_chore *chore))
{
    r->left = SIZE_MAX;
    r->chore.run = run;
    core_chore_add(c, &r->chore);
}

void maintenance_start(struct core *c)
{
    begin(c, &c->partitions.maintenance.retention, retention_begins);
    begin(c, &c->partitions.maintenance.producers, expire_producers);
    begin(c, &c->partitions.maintenance.in_sync, look_at_some);
    if (config_bool(c->config, CONFIG_LOG_CLEANER_ENABLE)) {
        begin(c, &c->partitions.maintenance.compaction, compaction_begins);
    }
}

void maintenance_image_changed(struct core *c, const struct image *old)
{
    struct config_view before = config_view_of(c->config, old);
    struct core_chore *compaction = &c->partitions.maintenance.compaction.chore;

    if (compaction->core == NULL) {
        return;
    }
    core_for_each_store (c, s) {
        store_compaction_limit(s, io_bytes_per_second(c));
    }
    if (setting(c, CONFIG_LOG_CLEANER_BACKOFF_MS) <
        config_view_i64(&before, CONFIG_LOG_CLEANER_BACKOFF_MS)) {
        core_chore_wake(compaction);
    }
}

void maintenance_make_room(struct core *c)
{
    if (c->partitions.maintenance.retention.chore.core !=
        NULL) { /* NULL before maintenance_start() and after maintenance_stop() */
        core_chore_wake(&c->partitions.maintenance.retention.chore);
    }
}

void maintenance_stop(struct core *c)
{
    core_chore_cancel(&c->partitions.maintenance.retention.chore);
    core_chore_cancel(&c->partitions.maintenance.producers.chore);
    core_chore_cancel(&c->partitions.maintenance.compaction.chore);
    core_chore_cancel(&c->partitions.maintenance.in_sync.chore);
}

static void link_if(struct list *list, struct list_link *link, bool wanted)
{
    if (wanted && !list_linked(link)) {
        list_add_last(list, link);
    } else if (!wanted && list_linked(link)) {
        list_remove(list, link);
    }
}

void maintenance_follow(struct core *c, struct partition *p)
{
    link_if(&c->partitions.maintenance.retention.partitions, &p->retention_link, true);
    link_if(&c->partitions.maintenance.producers.partitions, &p->producers_link, true);
    link_if(&c->partitions.maintenance.compaction.partitions, &p->compaction_link,
            (p->settings.cleanup & CLEANUP_COMPACT) != 0);
    maintenance_replica_moved(p);
}

void maintenance_replica_moved(struct partition *p)
{
    struct maintenance_round *r = &p->core->partitions.maintenance.in_sync;
    bool was_empty = list_empty(&r->partitions);

    link_if(&r->partitions, &p->in_sync_link,
            p->replica.role.serving && list_linked(&p->retention_link));
    if (was_empty && !list_empty(&r->partitions) && r->chore.core != NULL &&
        !timer_pending(&r->chore.timer) && !list_linked(&r->chore.link)) {
        core_timer(p->core, &r->chore.timer, IN_SYNC_US);
    }
}

void maintenance_remove(struct core *c, struct partition *p)
{
    link_if(&c->partitions.maintenance.retention.partitions, &p->retention_link, false);
    link_if(&c->partitions.maintenance.producers.partitions, &p->producers_link, false);
    link_if(&c->partitions.maintenance.compaction.partitions, &p->compaction_link, false);
    link_if(&c->partitions.maintenance.in_sync.partitions, &p->in_sync_link, false);
}

/* broker/partition/partition_events.c: passes the events of a partition's replica on to requests, observers and other nodes.
 *
 * When the log advances, producers are answered first, then appends that waited for memory are retried, and then fetches are woken.
 * A waiting fetch asks for bytes (min_bytes), but the log counts offsets. So each append leaves a mark with the bytes below its end, and
 * those bytes become visible when the high watermark passes the mark. If all marks are in use, the last one moves and its bytes count later.
 */
#include "broker/partition/partition_internal.h"

#include "base/log.h"
#include "broker/core/node.h"
#include "broker/image/leaders.h"
#include "broker/partition/append.h"
#include "broker/partition/fetch_part.h"
#include "broker/partition/in_sync.h"
#include "broker/partition/leader_updates.h"
#include "broker/partition/leadership.h"
#include "broker/partition/machine.h"
#include "broker/partition/maintenance.h"
#include "broker/partition/marker.h"
#include "broker/partition/mirror_access.h"
#include "broker/partition/reassignment_apply.h"
#include "broker/partition/tail_watch.h"
#include "broker/partition/trim.h"
#include "broker/replica/replica_takeover.h"
#include "broker/replica/replica_truncation.h"
#include "storage/several_disks.h"

enum { RECORD_BYTES_MAX = 1 << 20 };

/* ---- progress ---- */

static void pass_marks(struct partition *p)
{
    int64_t end = partition_high_watermark(p);
    int passed = 0;

    while (passed < p->mark_count && p->marks[passed].end_offset <= end) {
        p->visible_bytes = p->marks[passed].bytes;
        passed++;
    }
    p->mark_count -= passed;
    memmove(&p->marks[0], &p->marks[passed], (size_t)p->mark_count * sizeof(p->marks[0]));
}

/* A follower has no marks, so it overestimates the new bytes. A fetch that is woken too early waits again. */
static void follow_watermark(struct partition *p)
{
    int64_t end = partition_high_watermark(p);

    if (p->replica.role.serving) {
        pass_marks(p);
    } else if (end > p->followed_end) {
        p->visible_bytes += (uint64_t)(end - p->followed_end) * RECORD_BYTES_MAX;
        p->appended_bytes = p->visible_bytes;
        p->mark_count = 0;
    }
    p->followed_end = end;
}

void partition_appended(struct partition *p, size_t bytes)
{
    p->appended_bytes += bytes;
    if (p->mark_count < PARTITION_MARKS) {
        p->mark_count++;
    }
    p->marks[p->mark_count - 1] = (struct partition_mark){plog_end(p->log), p->appended_bytes};
}

void partition_log_moved(void *context, enum err e)
{
    struct partition *p = context;
    uint64_t visible_before = p->visible_bytes;

    if (plog_can_reopen(p->log)) {
        tail_watches_publish(p);
        partitions_reconcile_soon(p->core);
        return;
    }
    partition_enter(p);
    maintenance_replica_moved(p);
    follow_watermark(p);
    transactions_forget_ended(partition_transactions(p),
                              MIN(partition_high_watermark(p), plog_written_end(p->log)));
    if (e != OK) {
        /* The appends that were not durable are lost. */
        p->mark_count = 0;
        p->appended_bytes = p->visible_bytes;
        log_warn("write failed; waiting producers get a storage error",
                 "topic=%.*s partition=%d error=%s waiting=%zu", BYTES_ARG(p->topic),
                 p->key.partition, err_name(e), p->acks_waiting.len + p->write_waiting.len);
    }
    tail_watches_publish_records(p, p->visible_bytes - visible_before);
    appends_advance(p, e);
    if (p->behind != 0) { /* report at once that a replica has caught up */
        (void)in_sync_check(p);
    }
    trims_advance(p, e);
    markers_advance(p, e);
    fetches_wake(p);
    if (p->machine != NULL) {
        machine_log_moved(p->machine, e);
    }
    observers_moved(p, e);
    if (p->reassigning) {
        reassignment_apply_continue(p);
    }
    partition_leave(p);
}

/* ---- leadership and truncation ---- */

void partition_publish_leader(struct partition *p, const struct image_topic *topic)
{
    enum { FIRST_LEADER_EPOCH = 2 };
    const struct replica_role *role = &p->replica.role;

    leader_updates_role_changed(p);
    if (role->leader >= 0) {
        /* A follower learns of its leader just before the leader's first report of the ISR. */
        if (role->epoch > FIRST_LEADER_EPOCH || plog_end(p->log) > 0) {
            replicas_behind_await(topic, p->key.partition);
        }
        leader_update_known(topic, p->key.partition, (struct leader){role->leader, role->epoch});
    } else {
        leader_stepped_down(topic, p->key.partition,
                            (struct leader){p->core->node->broker_id,
                                            plog_is_offline(p->log) ? INT32_MAX : role->epoch});
    }
}

void partition_announce_if_alone(const struct partition *p)
{
    if (!replica_is_replicated(&p->replica) && p->core->peers != NULL) {
        leader_updates_announce(p);
    }
}

void partition_role_changed(void *context)
{
    struct partition *p = context;
    const struct image_topic *topic =
        image_topic_by_id(p->core->partitions.followed, p->key.topic_id);

    partition_enter(p);
    tail_watches_publish(p);
    maintenance_replica_moved(p);
    leadership_role_changed(p, topic);
    if (topic != NULL) {
        partition_publish_leader(p, topic);
    }
    if (p->replica.role.serving) {
        p->serves_since_us = p->core->now_us;
        in_sync_begin(p, topic);
        leader_updates_announce(p);
    } else {
        trims_refuse(p, KAFKA_NOT_LEADER_OR_FOLLOWER);
        markers_refuse(p, KAFKA_NOT_LEADER_OR_FOLLOWER);
    }
    if (p->machine != NULL) {
        machine_role_changed(p->machine);
    }
    if (mirror_promotion_due(p) != 0) {
        /* Notify the modules, because this replica may never have seen an image with the mirror
         * record. */
        partition_notify_configured(p);
    }
    observers_role_changed(p);
    appends_follow_lead(p);
    reassignment_apply_role_changed(p);
    fetches_wake(p);
    partition_leave(p);
}

static bool prepare_truncation(void *context)
{
    const struct partition *p = context;

    return !p->deleted && observers_prepare_truncation(context);
}

static void truncated(void *context)
{
    struct partition *p = context;

    p->mark_count = 0;
    p->appended_bytes = p->visible_bytes;
    p->followed_end = p->shown_high_watermark = p->known_log_start = 0;
    p->disks = (struct partition_disks){0};
    observers_truncated(p);
    if (!replica_is_replicated(&p->replica)) {
        partition_raise_epoch(p, p->replica.role.epoch + 1);
    }
    fetches_wake(p);
}

const struct replica_truncation_hooks partition_truncation_hooks = {prepare_truncation, truncated};

void partition_set_own_epoch(struct partition *p, const struct image_topic *topic, int32_t epoch)
{
    p->replica.role.epoch = epoch;
    partition_publish_leader(p, topic);
    partition_announce_if_alone(p);
    fetches_wake(p);
    observers_role_changed(p);
}

void partition_raise_epoch(struct partition *p, int32_t epoch)
{
    const struct image_topic *topic = image_topic_by_id(p->core->image, p->key.topic_id);

    ASSERT(epoch > p->replica.role.epoch);
    if (replica_is_replicated(&p->replica)) {
        replica_raise_term(&p->replica, (uint32_t)epoch);
    } else if (topic != NULL) {
        partition_set_own_epoch(p, topic, epoch);
    }
}

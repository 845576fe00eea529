/* broker/queues/share_expiry.c: one entry in the partition's durable map.
 *
 * A partition without groups stores none, because its retention must not depend on writes to the state topic.
 */
#include "broker/queues/share_expiry.h"

#include "base/log.h"
#include "broker/partition/returned_disk.h"
#include "broker/partition/tail_watch.h"
#include "broker/queues/share_leader.h"
#include "broker/replica/raft_group_full_disk.h"
#include "protocol/wire.h"
#include "storage/several_disks.h"
#include "storage/store.h"

enum { FULL_DISK_WAIT_US = 3 * US_PER_S, VALUE_BYTES = 12 };

static bool is_pending(const struct share_leader *l)
{
    return !durable_map_is_committed(l->stored, l->expiry.mark);
}

static bool has_full_replica(const struct partition *p)
{
    struct replica_member members[REPLICA_COUNT_MAX];
    bool is_settled, is_full = store_is_full(plog_store(p->log));
    const int count = replica_members(&p->replica, members, &is_settled);

    for (int i = 0; i < count; i++) {
        is_full = is_full || raft_group_peer_is_full(p->replica.group, members[i].id);
    }
    return is_full;
}

bool share_expiry_is_required(const struct share_leader *l)
{
    if (l == NULL || l->groups.len == 0 || l->partition->core->feature_level < FEATURE_LEVEL_8) {
        return false;
    }
    return !is_pending(l) || l->partition->core->now_us - l->expiry.begun_us < FULL_DISK_WAIT_US ||
           !has_full_replica(l->partition);
}

static void put_start(struct share_leader *l, int64_t log_start)
{
    uint8_t value[VALUE_BYTES];
    struct wire_writer w = wire_writer_of(value, sizeof(value));

    wire_put_u64(&w, (uint64_t)log_start);
    wire_put_i32(&w, plog_epoch(l->partition->log));
    durable_map_put(l->stored, SHARE_DELETION_GROUP, SHARE_ENTRY_EXPIRY,
                    (struct bytes){value, sizeof(value)});
    l->expiry =
        (struct share_expiry){log_start, durable_map_mark(l->stored), l->partition->core->now_us};
    share_leader_prove(l);
}

void share_expiry_begin(struct share_leader *l, int64_t log_start)
{
    if (!is_pending(l) && log_start > plog_start(l->partition->log)) {
        put_start(l, MAX(log_start, l->expiry.log_start));
    }
}

void share_expiry_apply(struct share_leader *l)
{
    static const struct plog_retention everything = {.ms = -1, .bytes = 0};
    struct partition *p = l->partition;
    const int64_t before = plog_start(p->log), start = l->expiry.log_start;
    uint64_t ticket;

    if (start <= before || is_pending(l) || p->settings.remote.enabled ||
        start > MIN(partition_high_watermark(p), plog_written_end(p->log))) {
        return;
    }
    observers_start_may_move(p, false);
    (void)plog_retain(p->log, &everything, start);    /* also replaces the active segment */
    if (plog_start(p->log) < start) {                 /* the earlier leader had other segments */
        (void)plog_start_set(p->log, start, &ticket); /* or after the next commit */
    }
    observers_start_may_move(p, true);
    if (plog_start(p->log) > before) {
        tail_watches_publish(p);
        log_info("old records deleted",
                 "topic=%.*s partition=%d from=%" PRId64 " to=%" PRId64 " retention.ms=%" PRId64,
                 BYTES_ARG(p->topic), p->key.partition, before, plog_start(p->log),
                 p->settings.retention_ms);
        replica_retained(&p->replica);
    }
}

void share_expiry_load(struct share_leader *l, struct bytes value)
{
    struct wire_reader r = wire_reader_of(value);
    const int64_t start = wire_i64(&r);
    int32_t epoch = wire_i32(&r);
    int64_t end;

    if (r.err == OK && epoch >= 0 && returned_disk_epoch_end(l->partition, epoch, &epoch, &end) &&
        start <= end) {
        l->expiry.log_start = start;
    }
}

void share_expiry_forget(struct share_leader *l)
{
    if (l->expiry.log_start > 0) {
        put_start(l, 0);
    }
}

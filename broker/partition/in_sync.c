/* broker/partition/in_sync.c: the leader's view of which followers are in sync.
 *
 * SOURCE   The ISR is computed on demand from the followers' reported progress (broker/replica/raft_group_in_sync.c).
 * DISKS    A follower whose disk hangs still receives records into memory. So the leader samples the high watermark, and a follower must
 *          have that offset on disk replica.lag.time.max.ms later. A stuck follower leaves the ISR after one to two such periods.
 * NEW      As in Kafka, a new partition is reported with all replicas in sync. While it is empty, they have NEW_US to respond.
 */
#include "broker/partition/in_sync.h"

#include "broker/config/config.h"
#include "broker/controller/reassignment.h"
#include "broker/image/leaders.h"
#include "broker/image/provisional.h"
#include "broker/partition/append.h"
#include "broker/partition/leader_updates.h"
#include "broker/peers/peers.h"

enum {
    FAILOVER_US =
        5 * 1000 * 1000, /* an election this soon after a node failure is treated as a failover */
    NEW_US = 2 * 1000 * 1000,
};

static uint64_t lag_ms(const struct partition *p)
{
    return (uint64_t)MAX(config_i64(p->core->config, CONFIG_REPLICA_LAG_TIME_MAX_MS), 0);
}

static void find(const struct partition *p, struct replica_sync *out)
{
    replica_sync(&p->replica, (struct replica_lag){lag_ms(p), p->disks.due_end}, out);
}

static void note_high_watermark(struct partition *p)
{
    struct partition_disks *d = &p->disks;

    if (d->noted_end > d->due_end && (p->core->now_us - d->noted_us) / US_PER_MS >= lag_ms(p)) {
        d->due_end = d->noted_end;
    }
    if (d->noted_end <= d->due_end) {
        d->noted_end = partition_high_watermark(p);
        d->noted_us = p->core->now_us;
    }
}

int in_sync_minimum(const struct image_topic *topic, int32_t partition)
{
    const struct image_partition *p = &topic->partitions[partition];
    int before = 0, after = 0; /* replica counts before and after a reassignment */

    for (int32_t i = 0; i < p->replica_count; i++) {
        bool joins = image_replica_joins(p, i), leaves = image_replica_leaves(p, i);

        before += !joins || leaves;
        after += joins || !leaves;
    }
    return MIN(topic->settings.min_insync_replicas, MIN(before, after));
}

bool in_sync_enough(const struct partition *p)
{
    struct replica_sync s;

    if (p->replica.acks.copies <= 1 || !replica_is_replicated(&p->replica)) {
        return true;
    }
    find(p, &s);
    return s.in_sync >= p->replica.acks.copies;
}

static uint32_t bits_of(const struct image_partition *p, const struct replica_sync *s)
{
    uint32_t bits = 0;

    for (int32_t i = 0; i < MIN(p->replica_count, PARTITION_REPLICA_COUNT_MAX); i++) {
        bits |= replica_sync_has(s, image_replica_id(p, i)) ? 0 : 1U << i;
    }
    return bits;
}

static bool is_new(const struct partition *p)
{
    return p->behind == 0 && plog_end(p->log) == 0 && p->core->now_us - p->opened_us < NEW_US;
}

/* After a failover the previous leader's ISR is unreliable: the failed node may already be back with an empty disk. */
static bool follows_failover(const struct core *c)
{
    uint64_t lost_us = peers_lost_us(c);

    return lost_us != 0 && c->now_us - lost_us < FAILOVER_US;
}

/* Returns a bit mask of the provisional replicas that belong in the ISR. As in Kafka, the last one to catch up enters it when the
 * reassignment completes, or when it leads (cluster_view.c). Tools take a full ISR to mean that no replica is being added.
 * That does not apply while an original replica that stays is behind, because the reassignment then waits for that one. */
static uint32_t provisional_mask(const struct image_topic *topic, int32_t partition,
                                 uint32_t behind)
{
    const struct image_partition *now = &topic->partitions[partition];
    uint32_t adding = 0, leaving = 0, staying = 0;

    for (int32_t i = 0; i < MIN(now->replica_count, PARTITION_REPLICA_COUNT_MAX); i++) {
        const uint32_t bit = replica_is_provisional(now, i) ? 1U << i : 0;

        adding |= image_replica_joins(now, i) ? bit : 0;
        leaving |= image_replica_joins(now, i) ? 0 : bit;
        staying |= reassignment_removes(now, i) ? 0 : 1U << i;
    }
    if (adding != 0 && (staying & behind) == 0) {
        adding &= provisional_in_sync(topic, partition);
    }
    return (adding | leaving) & ~behind;
}

/* Returns true if the report has changed. */
static bool report_provisional(const struct partition *p, const struct image_topic *topic,
                               uint32_t behind)
{
    const int32_t at = p->key.partition, epoch = p->replica.role.epoch;
    const struct provisional_report old = provisional_report_of(topic, at);
    const uint32_t bits =
        provisional_bits(&topic->partitions[at], provisional_mask(topic, at, behind));

    if (p->core->feature_level < FEATURE_LEVEL_8 || old.leader_epoch > epoch ||
        bits == (old.leader_epoch == epoch ? old.bits : 0)) {
        return false;
    }
    provisional_report_update(topic, at, (struct provisional_report){epoch, bits});
    return true;
}

void in_sync_begin(struct partition *p, const struct image_topic *topic)
{
    ASSERT(p->replica.role.serving);
    p->disks = (struct partition_disks){0};
    p->behind = replicas_behind(topic, p->key.partition);
    if (topic == NULL || p->key.partition >= topic->partition_count) {
        return;
    }
    const struct image_partition *now = &topic->partitions[p->key.partition];
    const bool is_replicated = replica_is_replicated(&p->replica);

    /* A restart forgets the last ISR. */
    if (is_replicated && !is_new(p) &&
        (follows_failover(p->core) || !replicas_behind_is_known(topic, p->key.partition))) {
        struct replica_sync s;

        find(p, &s);
        p->behind = bits_of(now, &s);
    }
    for (int32_t i = 0; i < MIN(now->replica_count, PARTITION_REPLICA_COUNT_MAX); i++) {
        const uint64_t id = image_replica_id(now, i);

        if (id == p->replica.id) {
            p->behind &= ~(1U << i);
        } else if (is_replicated && !replica_has_voter(&p->replica, id)) {
            p->behind |= 1U << i;
        }
    }
    replicas_behind_update(topic, p->key.partition, p->replica.role.epoch, p->behind);
    if (now->memberships != NULL) {
        struct replica_sync s;

        find(p, &s);
        (void)report_provisional(p, topic, bits_of(now, &s));
    }
}

static void publish(struct partition *p, const struct image_topic *topic,
                    const struct replica_sync *s)
{
    uint32_t behind = bits_of(&topic->partitions[p->key.partition], s);
    bool has_changed = report_provisional(p, topic, behind);

    if (behind != p->behind && !is_new(p)) {
        p->behind = behind;
        replicas_behind_update(topic, p->key.partition, p->replica.role.epoch, behind);
        has_changed = true;
    }
    if (has_changed) {
        leader_updates_announce(p);
    }
}

static bool leads_others(const struct partition *p)
{
    return replica_is_replicated(&p->replica) && p->replica.role.serving;
}

void in_sync_publish(struct partition *p, const struct image_topic *topic)
{
    struct replica_sync s;

    if (leads_others(p)) {
        find(p, &s);
        publish(p, topic, &s);
    }
}

bool in_sync_check(struct partition *p)
{
    struct replica_sync s;

    if (!leads_others(p) || p->deleted) {
        return false;
    }
    const struct image_topic *topic =
        image_topic_by_id(p->core->partitions.followed, p->key.topic_id);
    if (topic == NULL || p->key.partition >= topic->partition_count) {
        return false;
    }
    note_high_watermark(p);
    find(p, &s);
    publish(p, topic, &s);
    if (s.in_sync < p->replica.acks.copies && p->replica.acks.copies > 1) {
        appends_refuse_unreplicated(p);
    }
    return !s.is_quiesced || is_new(p);
}

/* broker/partition/in_sync.c: what a leader knows of those that follow it, for producers and for people.
 *
 * WHY      Nothing is kept but what was told last: it is worked out when it is asked, from what the replicas have said
 *          (broker/replica/raft_group_in_sync.c).
 */
#include "broker/partition/in_sync.h"

#include "broker/config/config.h"
#include "broker/image/leaders.h"
#include "broker/partition/leader_updates.h"

static void find(const struct partition *p, struct replica_sync *out)
{
    int64_t lag_ms = config_i64(p->core->config, CONFIG_REPLICA_LAG_TIME_MAX_MS);

    replica_sync(&p->replica, (uint64_t)MAX(lag_ms, 0), out);
}

bool in_sync_enough(const struct partition *p)
{
    struct replica_sync s;

    if (p->settings.min_insync_replicas <= 1 || p->replica.group == NULL) {
        return true;
    }
    find(p, &s);
    return s.in_sync >= MIN(p->settings.min_insync_replicas, s.voters);
}

static uint32_t bits_of(const struct image_partition *p, const struct replica_sync *s)
{
    uint32_t bits = 0;

    for (int32_t i = 0; i < MIN(p->replica_count, PARTITION_REPLICA_COUNT_MAX); i++) {
        for (int k = 0; k < s->behind_count; k++) {
            bits |= s->behind[k] == image_replica_id(p, i) ? 1U << i : 0;
        }
    }
    return bits;
}

void in_sync_begin(struct partition *p, const struct image_topic *topic)
{
    p->behind = replicas_behind(topic, p->key.partition);
    if (topic == NULL || p->key.partition >= topic->partition_count) {
        return;
    }
    const struct image_partition *now = &topic->partitions[p->key.partition];
    for (int32_t i = 0; i < MIN(now->replica_count, REPLICA_COUNT_MAX); i++) {
        if (image_replica_id(now, i) == p->replica.id) {
            p->behind &= ~(1U << i);
        }
    }
    replicas_behind_heard(topic, p->key.partition, p->replica.role.epoch, p->behind);
}

bool in_sync_look(struct partition *p)
{
    const struct image_topic *topic = image_topic_by_id(p->core->followed, p->key.topic_id);
    struct replica_sync s;

    if (p->replica.group == NULL || !p->replica.role.serving || topic == NULL) {
        return false;
    }
    find(p, &s);
    uint32_t behind = bits_of(&topic->partitions[p->key.partition], &s);
    if (behind != p->behind) {
        p->behind = behind;
        replicas_behind_heard(topic, p->key.partition, p->replica.role.epoch, behind);
        leader_updates_tell(p);
    }
    return !s.rests;
}

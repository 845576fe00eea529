/* broker/links/link_truncation.c: names the replicas that begin a truncation.
 *
 * Two replicas must never both begin. So a named replica that is down is waited for, until it is removed from the partition.
 */
#include "broker/links/link_truncation.h"

#include "broker/controller/reassignment.h"
#include "broker/controller/takeover.h"
#include "broker/image/leaders.h"

/* Any replica would do, but the leader is most likely to be alive and up to date. */
static int64_t choose_replica(const struct image_topic *topic, int32_t index)
{
    const struct image_partition *p = &topic->partitions[index];
    int32_t at = p->replica_count - 1;

    while (at > 0 && p->replicas[at] != leader_of(topic, index).broker) {
        at--;
    }
    return (int64_t)image_replica_id(p, at);
}

static bool has_replica(const struct image_topic *topic, const struct mirror_record *mirror,
                        int32_t index)
{
    return index < mirror->truncating_replicas.len &&
           takeover_is_assigned(&topic->partitions[index],
                                (uint64_t)mirror->truncating_replicas.at[index]);
}

/* A new partition epoch voids the reports of a leader that has not seen the truncation yet. */
static void fence_reassignment(struct metadata *m, const struct image_topic *topic, int32_t index)
{
    const struct image_partition now = topic->partitions[index];

    if (reassignment_is_running(&now)) {
        metadata_put_partition_change(m, topic, index, &now);
    }
}

static void name_replicas(struct metadata *m, const struct image_topic *topic,
                          struct mirror_record *mirror, struct arena *arena)
{
    const struct int64_array named = int64_array_new(arena, mirror->partitions.len);

    for (int32_t i = 0; i < named.len; i++) {
        if (has_replica(topic, mirror, i)) {
            named.at[i] = mirror->truncating_replicas.at[i];
        } else {
            named.at[i] = choose_replica(topic, i);
            fence_reassignment(m, topic, i);
        }
    }
    mirror->truncating_replicas = named;
}

void link_truncation_begin(struct metadata *m, struct mirror_record *mirror, const int64_t *ends,
                           struct arena *arena)
{
    const struct image_topic *topic = image_topic_by_id(metadata_draft(m), mirror->topic_id);
    const struct link_record *link = image_link_by_id(metadata_draft(m), mirror->link_id);
    const struct mirror_record_marks marks = mirror->marks;

    ASSERT(mirror->state == MIRROR_STOPPED && image_allows(metadata_draft(m), FEATURE_LEVEL_5));
    *mirror = link_new_mirror(m, link, mirror->topic_id, mirror->source_topic_id);
    mirror->state = MIRROR_REVERSING;
    mirror->marks = marks;
    mirror->message =
        BYTES("It is being truncated, which needs the brokers that led its partitions.");
    mirror->partitions = mirror_record_partitions_new(arena, topic->partition_count);
    for (int32_t i = 0; i < mirror->partitions.len; i++) {
        mirror->partitions.at[i].end_offset = ends[i];
    }
    name_replicas(m, topic, mirror, arena);
}

void link_truncation_update(struct metadata *m, struct mirror_record *mirror, struct arena *arena)
{
    const struct image_topic *topic = image_topic_by_id(metadata_draft(m), mirror->topic_id);

    if (mirror_is_truncating(mirror) && mirror->state == MIRROR_REVERSING) {
        name_replicas(m, topic, mirror, arena);
        return;
    }
    /* An unreplicated log takes its leader epoch from the metadata, and the reused offsets need a new one. */
    for (int32_t i = 0; i < mirror->truncating_replicas.len; i++) {
        struct image_partition now = topic->partitions[i];

        if (now.replica_count == 1) {
            now.leader_epoch++;
            metadata_put_partition_change(m, topic, i, &now);
        }
    }
    mirror->truncating_replicas.len = 0;
}

bool link_truncation_lacks_replica(const struct image_topic *topic,
                                   const struct mirror_record *mirror)
{
    for (int32_t i = 0; i < mirror->truncating_replicas.len; i++) {
        if (!has_replica(topic, mirror, i)) {
            return true;
        }
    }
    return false;
}

bool link_is_truncating(const struct image *image, const struct link_record *link)
{
    for (int32_t i = 0; i < image_record_count(image, RECORDS_MIRROR); i++) {
        const struct mirror_record *mirror = image_record_at(image, RECORDS_MIRROR, i);

        if (uuid_equal(mirror->link_id, link->link_id) && mirror_is_truncating(mirror)) {
            return true;
        }
    }
    return false;
}

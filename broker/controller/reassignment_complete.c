/* broker/controller/reassignment_complete.c: writes finished membership changes to the metadata log.
 *
 * EPOCH    The controller increments the leader epoch, as Kafka does. A replica that starts without a log can tell from the higher
 *          epoch that it is not one of the partition's initial replicas (broker/partition/partition.c).
 */
#include "broker/controller/reassignment_complete.h"

#include "broker/controller/reassignment.h"
#include "broker/controller/registration.h"
#include "broker/replica/replica_id.h"

/* Makes the replicas on replaced disks regular ones. A deposed leader may report this too, because it removes no replica. */
static void record_repair(struct metadata *m, const struct image_topic *topic, int32_t partition)
{
    struct image_partition now = topic->partitions[partition];
    struct image_membership memberships[REPLICA_COUNT_MAX];

    if (now.memberships == NULL || now.replica_count > REPLICA_COUNT_MAX) {
        return;
    }
    for (int32_t i = 0; i < now.replica_count; i++) {
        memberships[i] = reassignment_replaces(&now, i)
                             ? (struct image_membership){.nonce = now.memberships[i].nonce}
                             : now.memberships[i];
    }
    now.memberships = memberships;
    now.leader_epoch = MAX(now.leader_epoch, 1);
    metadata_put_partition_change(m, topic, partition, &now);
}

static void take(struct metadata *m, const struct reassignment_complete *r,
                 struct reassignment_complete_row *row)
{
    const struct image_topic *topic = image_topic_by_id(metadata_draft(m), row->topic);
    struct image_membership memberships[REPLICA_COUNT_MAX];
    int32_t replicas[REPLICA_COUNT_MAX], count = 0;

    if (topic == NULL || row->partition < 0 || row->partition >= topic->partition_count) {
        row->newest_epoch = -1;
        return;
    }
    row->newest_epoch = topic->partitions[row->partition].epoch;
    if (row->epoch == REASSIGNED_END_LOST) {
        takeover_recover_lost_end(m, topic, row->partition, &row->takeover);
        return;
    }
    if (row->takeover.replica_id == TAKEOVER_UNKNOWN) {
        takeover_confirm(m, topic, row->partition, row->takeover.term);
        return;
    }
    if (row->takeover.replica_id != 0) {
        if (image_allows(metadata_draft(m), FEATURE_LEVEL_1) &&
            !takeover_awaits_node(metadata_draft(m), &topic->partitions[row->partition])) {
            takeover_grant(m, topic, row->partition, &row->takeover);
        }
        return;
    }
    if (row->newest_epoch != row->epoch) {
        return;
    }
    if (row->kind == ROW_REPAIRED) {
        record_repair(m, topic, row->partition);
        return;
    }
    if (row->kind == ROW_LOST) {
        registration_renew_replica(m, topic, row->partition, r->node);
        return;
    }
    struct image_partition now = topic->partitions[row->partition];
    for (int32_t i = 0; i < now.replica_count && count < REPLICA_COUNT_MAX; i++) {
        if (image_replica_joins(&now, i) || !image_replica_leaves(&now, i)) {
            replicas[count] = now.replicas[i];
            memberships[count++] =
                (struct image_membership){.nonce = replica_nonce(image_replica_id(&now, i))};
        }
    }
    if (now.memberships == NULL || count == 0) {
        return;
    }
    now.replicas = replicas;
    now.memberships = memberships;
    now.replica_count = count;
    now.leader = r->node;
    now.leader_epoch++;
    metadata_put_partition_change(m, topic, row->partition, &now);
}

static void decide(struct metadata *m, struct metadata_change *change)
{
    const struct reassignment_complete *r =
        CONTAINER_OF(change, struct reassignment_complete, change);

    for (int32_t i = 0; i < r->row_count; i++) {
        take(m, r, &r->rows[i]);
    }
}

void reassignment_complete_submit(struct core *from, struct reassignment_complete *r)
{
    r->change.decide = decide;
    r->change.confirms = true;
    metadata_submit(from, &r->change);
}

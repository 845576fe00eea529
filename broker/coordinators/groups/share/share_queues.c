/* broker/coordinators/groups/share/share_queues.c: keeps a share group for each SQS queue.
 *
 * SQS clients never contact the coordinator. So the coordinator creates their groups from the metadata, which also covers a failure
 * between the creation of a queue and that of its group. The group makes the queue visible to Kafka's tools and to the share monitor.
 * The queue itself does not depend on it.
 */
#include "broker/coordinators/groups/share/share_queues.h"

#include "broker/coordinators/groups/share/share_internal.h"
#include "broker/image/group_partition.h"
#include "broker/image/internal_topics.h"
#include "broker/image/sqs_catalog.h"

static bool is_coordinated_here(const struct groups *g, struct bytes group)
{
    const struct image_topic *offsets = image_topic_by_name(groups_image(g), OFFSETS_TOPIC);

    return offsets != NULL && offsets->partition_count > 0 &&
           group_partition_of(group, offsets->partition_count) == g->base.partition;
}

static void add_topic(struct groups *g, struct group *group, const struct image_topic *topic)
{
    const struct share_topics own = group->share->topics;
    struct share_topics next = {ARENA_ARRAY(&g->base.scratch, struct share_topic, own.len + 1), 0};

    if (next.at == NULL) {
        groups_break(g);
        return;
    }
    for (int32_t i = 0; i < own.len; i++) {
        if (!uuid_equal(own.at[i].id, topic->id)) {
            next.at[next.len++] = own.at[i];
        }
    }
    next.at[next.len++] = (struct share_topic){topic->id, topic->name, topic->partition_count};
    share_put_topics(g, group, next);
}

/* A consumer group that already has the name stays as it is. */
static void ensure_group(struct groups *g, struct bytes id, const struct sqs_queue_record *queue)
{
    const struct image_topic *topic = image_topic_by_id(groups_image(g), queue->topic_id);
    struct group *group = group_find(g, id);

    ASSERT(topic != NULL);
    if (group == NULL && (group = share_add(g, id)) != NULL) {
        share_put_epoch(g, group, group->share->epoch, 0);
        share_put_target_epoch(g, group, 0);
    }
    if (group == NULL || group->share == NULL) {
        return;
    }
    const struct share_topic *known = share_topic_find(group->share->topics, topic->id);

    /* A topic that is marked as deleting belongs to an earlier queue, whose deletion was interrupted. */
    if (known == NULL || known->partition_count == 0) {
        add_topic(g, group, topic);
    }
}

/* A group with members, or with progress on a topic that still exists, needs DeleteGroups. */
static void remove_group(struct groups *g, struct bytes id)
{
    struct group *group = group_find(g, id);

    if (group != NULL && group->share != NULL && list_empty(&group->share->members) &&
        !share_has_topics(g, group)) {
        share_put_tombstones(g, group);
        group_remove(g, group);
    }
}

static void queue_changed(void *context, const void *old, const void *now)
{
    struct groups *g = context;
    const struct sqs_queue_record *queue = now != NULL ? now : old;
    struct sqs_group_name room;
    struct bytes id = sqs_group_of(queue->name, &room);

    if (!is_coordinated_here(g, id)) {
        return;
    }
    if (now != NULL) {
        ensure_group(g, id, queue);
    } else {
        remove_group(g, id);
    }
}

void share_queues_follow(struct groups *g, const struct image *old)
{
    if (groups_image(g) != NULL) {
        image_records_changed(old, groups_image(g), RECORDS_SQS_QUEUE, queue_changed, g);
    }
}

bool share_queues_refuse_deletion(const struct groups *g, struct share_work *work)
{
    const struct sqs_queue_record *queue = image_sqs_queue_of_group(groups_image(g), work->group);

    for (int32_t i = 0; queue != NULL && i < work->count; i++) {
        if (uuid_equal(work->items[i].topic_id, queue->topic_id)) {
            work->error = KAFKA_NON_EMPTY_GROUP;
            work->message =
                BYTES("An SQS queue uses the group. Purge or delete that queue instead.");
            return true;
        }
    }
    return false;
}

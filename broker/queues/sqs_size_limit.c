/* broker/queues/sqs_size_limit.c: finds the oldest unfinished message, but only once the log has reached its limit.
 *
 * A group without a start offset counts as having finished nothing.
 */
#include "broker/queues/sqs_size_limit.h"

#include "broker/config/config_value.h"
#include "broker/image/sqs_catalog.h"
#include "storage/retention.h"

/* Returns the topic's limit if the whole log has reached it, or else -1. */
static int64_t exceeded_limit(const struct share_leader *l)
{
    const struct partition *p = l->partition;
    const struct image_topic *topic = p->settings.queue.enabled && l->phase == SHARE_LEADER_ACTIVE
                                          ? image_topic_by_id(p->core->image, p->key.topic_id)
                                          : NULL;
    int64_t limit = -1;

    if (topic == NULL) {
        return -1;
    }
    const struct bytes text = own_config((struct own_configs){topic->configs, topic->config_count},
                                         BYTES("retention.bytes"));

    return text.at != NULL && config_number(CONFIG_LONG, text, &limit) && limit >= 0 &&
                   plog_bytes(p->log) >= (uint64_t)limit &&
                   image_topic_has_messages(p->core->image, topic)
               ? limit
               : -1;
}

/* Returns whether the group belongs to the topic's SQS queue, or to one of its SNS subscriptions. */
static bool is_own_group(const struct partition *p, struct bytes group)
{
    const struct sqs_queue_record *queue = image_sqs_queue_of_group(p->core->image, group);
    struct uuid id;

    return queue != NULL ? uuid_equal(queue->topic_id, p->key.topic_id)
                         : image_sqs_queue(p->core->image, p->topic) == NULL &&
                               subscription_of_group(group, &id) &&
                               image_forwarding(p->core->image, p->key.topic_id, id) != NULL;
}

static int64_t oldest_unfinished(const struct share_leader *l)
{
    const struct partition *p = l->partition;
    int64_t oldest = partition_high_watermark(p);
    struct share_summary summary;
    int32_t found = 0;

    share_for_each_group(l, sp)
    {
        if (is_own_group(p, share_partition_group(sp))) {
            share_partition_describe(sp, &summary);
            oldest = MIN(oldest, summary.start_offset);
            found++;
        }
    }
    const bool lacks_group =
        image_sqs_queue(p->core->image, p->topic) != NULL
            ? found == 0
            : image_forwarding_at(p->core->image, p->key.topic_id, found) != NULL;

    return MAX(lacks_group ? 0 : oldest, plog_start(p->log));
}

bool sqs_size_limit_is_reached(struct share_leader *l)
{
    const int64_t limit = exceeded_limit(l);

    return limit >= 0 && plog_bytes_from(l->partition->log, oldest_unfinished(l)) > (uint64_t)limit;
}

void sqs_size_limit_retain(struct share_leader *l)
{
    struct partition *p = l->partition;
    const struct plog_retention retention = {.ms = -1, .bytes = exceeded_limit(l)};

    if (retention.bytes >= 0 && (p->settings.cleanup & CLEANUP_DELETE) != 0) {
        const int64_t oldest = oldest_unfinished(l), before = plog_start(p->log);
        const int64_t end =
            observers_deletable_end(p, plog_retained_from(p->log, &retention, oldest));

        (void)plog_retain(p->log, &retention, end); /* the next check tries again */
        ASSERT(plog_start(p->log) <= MAX(oldest, before));
    }
}

/* broker/image/sqs_catalog.c: looks up queues, SNS topics, forwardings and access keys in the image's record sets.
 *
 * Forwardings are ordered by their source topic first, so those of one topic are adjacent.
 */
#include "broker/image/sqs_catalog.h"

#include "protocol/sqs_record.h"

static const void *find(const struct image *i, enum image_record_set set, const void *probe)
{
    return i == NULL ? NULL : image_record_find(i, set, probe);
}

const struct sqs_queue_record *image_sqs_queue(const struct image *i, struct bytes name)
{
    return find(i, RECORDS_SQS_QUEUE, &(struct sqs_queue_record){.name = name});
}

const struct sqs_queue_record *image_sqs_queue_of_group(const struct image *i, struct bytes group)
{
    const struct bytes prefix = BYTES(SQS_GROUP_PREFIX);

    return bytes_starts_with(group, prefix)
               ? image_sqs_queue(i, bytes_slice(group, prefix.len, group.len))
               : NULL;
}

const struct sns_topic_record *image_sns_topic(const struct image *i, struct bytes name)
{
    return find(i, RECORDS_SNS_TOPIC, &(struct sns_topic_record){.name = name});
}

const struct sns_topic_record *image_sns_topic_stored_in(const struct image *i,
                                                         const struct image_topic *topic)
{
    const struct bytes prefix = BYTES(SNS_TOPIC_PREFIX);

    if (!bytes_starts_with(topic->name, prefix)) {
        return NULL;
    }
    const struct sns_topic_record *r =
        image_sns_topic(i, bytes_slice(topic->name, prefix.len, topic->name.len));

    for (int32_t at = 0; r == NULL && topic->name.len > SNS_SHORTENED_BYTES &&
                         at < image_record_count(i, RECORDS_SNS_TOPIC);
         at++) {
        const struct sns_topic_record *other = image_record_at(i, RECORDS_SNS_TOPIC, at);

        r = uuid_equal(other->topic_id, topic->id) ? other : NULL;
    }
    return r;
}

const struct forwarding_record *image_forwarding(const struct image *i, struct uuid source_topic_id,
                                                 struct uuid id)
{
    return find(i, RECORDS_FORWARDING,
                &(struct forwarding_record){.source_topic_id = source_topic_id, .id = id});
}

const struct access_key_record *image_access_key(const struct image *i, struct bytes key_id)
{
    return find(i, RECORDS_ACCESS_KEY, &(struct access_key_record){.key_id = key_id});
}

bool image_topic_has_messages(const struct image *i, const struct image_topic *topic)
{
    return topic->settings.queue.enabled &&
           (image_sqs_queue(i, topic->name) != NULL || image_sns_topic_stored_in(i, topic) != NULL);
}

bool image_topic_is_adopted(const struct image *i, const struct image_topic *topic)
{
    const struct sqs_queue_record *queue = image_sqs_queue(i, topic->name);
    const struct sns_topic_record *sns = image_sns_topic_stored_in(i, topic);

    return (queue != NULL && queue->adopted) || (sns != NULL && sns->adopted);
}

bool image_queue_was_deleted(const struct image *i, struct bytes topic)
{
    return find(i, RECORDS_DELETED_QUEUE, &(struct deleted_queue_record){.topic = topic}) != NULL;
}

bool subscription_of_group(struct bytes group, struct uuid *id)
{
    const struct bytes prefix = BYTES(SUBSCRIPTION_GROUP_PREFIX);

    return bytes_starts_with(group, prefix) &&
           uuid_dashed_parse(bytes_slice(group, prefix.len, group.len), id);
}

const struct forwarding_record *image_subscription(const struct image *i, struct uuid id)
{
    const struct forwarding_record *oldest = NULL;

    for (int32_t at = 0; i != NULL && at < image_record_count(i, RECORDS_SNS_TOPIC); at++) {
        const struct sns_topic_record *topic = image_record_at(i, RECORDS_SNS_TOPIC, at);
        const struct forwarding_record *r = image_forwarding(i, topic->topic_id, id);

        if (r != NULL && (oldest == NULL || r->created_ms < oldest->created_ms)) {
            oldest = r;
        }
    }
    return oldest;
}

const struct forwarding_record *image_forwarding_at(const struct image *i,
                                                    struct uuid source_topic_id, int32_t at)
{
    const struct forwarding_record probe = {.source_topic_id = source_topic_id};

    if (i == NULL) {
        return NULL;
    }
    at += image_record_lower_bound(i, RECORDS_FORWARDING, &probe);
    const struct forwarding_record *r = at < image_record_count(i, RECORDS_FORWARDING)
                                            ? image_record_at(i, RECORDS_FORWARDING, at)
                                            : NULL;

    return r != NULL && uuid_equal(r->source_topic_id, source_topic_id) ? r : NULL;
}

struct bytes sqs_group_of(struct bytes queue, struct sqs_group_name *room)
{
    const struct bytes prefix = BYTES(SQS_GROUP_PREFIX);

    ASSERT(queue.len <= SQS_QUEUE_NAME_BYTES_MAX);
    memcpy(room->text, prefix.at, prefix.len);
    if (queue.len > 0) {
        memcpy(room->text + prefix.len, queue.at, queue.len);
    }
    return (struct bytes){room->text, prefix.len + queue.len};
}

struct bytes sqs_queue_attribute(const struct sqs_queue_record *queue, struct bytes name)
{
    for (int32_t at = 0; at < queue->attributes.len; at++) {
        if (bytes_equal(queue->attributes.at[at].name, name)) {
            return queue->attributes.at[at].value;
        }
    }
    return BYTES_NULL;
}

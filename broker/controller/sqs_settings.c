/* broker/controller/sqs_settings.c: keeps delays, de-duplication and FIFO order working.
 *
 * All other settings of a queue's topic and group are the operator's choice.
 */
#include "broker/controller/sqs_settings.h"

#include "broker/image/sqs_catalog.h"

bool sqs_settings_suit(const struct queue_settings *settings, bool is_fifo)
{
    return settings->enabled && (!is_fifo || settings->dedup_ms >= SQS_DEDUPLICATION_MS);
}

static bool is_fifo_topic(const struct sns_topic_record *topic)
{
    for (int32_t i = 0; i < topic->attributes.len; i++) {
        if (bytes_equal(topic->attributes.at[i].name, BYTES("FifoTopic"))) {
            return true; /* only values other than the default are stored */
        }
    }
    return false;
}

struct bytes sqs_settings_check_topic(const struct image *image, const struct config_view *view,
                                      const struct image_topic *topic, struct own_configs next)
{
    const struct sqs_queue_record *queue = image_sqs_queue(image, topic->name);
    const struct sns_topic_record *sns = image_sns_topic_stored_in(image, topic);
    struct topic_settings settings;

    if (queue == NULL && sns == NULL) {
        return BYTES_NULL;
    }
    topic_settings_resolve(view, next, &settings);
    return sqs_settings_suit(&settings.queue, queue != NULL ? queue->fifo : is_fifo_topic(sns))
               ? BYTES_NULL
               : BYTES(
                     "The topic stores an SQS queue or an SNS topic, so it must keep "
                     "weir.queue=true. If that is FIFO, weir.queue.dedup.ms must also stay at "
                     "300000 or more.");
}

struct bytes sqs_settings_check_group(const struct image *image, struct bytes group,
                                      struct own_configs next)
{
    const struct sqs_queue_record *queue = image_sqs_queue_of_group(image, group);

    return queue == NULL || !queue->fifo ||
                   bytes_equal(own_config(next, BYTES("weir.share.order")), BYTES("key"))
               ? BYTES_NULL
               : BYTES(
                     "The group belongs to a FIFO queue of SQS, so it must keep "
                     "weir.share.order=key.");
}

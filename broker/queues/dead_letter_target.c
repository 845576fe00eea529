/* broker/queues/dead_letter_target.c: the rules for a dead-letter topic.
 *
 * As in Kafka, the dead-letter topic must have the configured name prefix and the setting errors.deadletterqueue.group.enable.
 * Only the group of an SQS queue may instead write to another SQS queue (sqs_letters.h).
 */
#include "broker/queues/dead_letter_target.h"

#include "base/limits.h"

const char *dead_letters_check_target(const struct share_partition *sp)
{
    const struct image *image = sp->partition->core->image;
    const struct share_settings *settings = &sp->settings;
    struct bytes name = settings->dead_letter_topic;
    const struct image_topic *target = image_topic_by_name(image, name);

    if (settings->dead_letter_route == DEAD_LETTERS_TO_QUEUE) {
        return NULL;
    }
    if (settings->dead_letter_route == DEAD_LETTERS_TO_MISSING_QUEUE) {
        return "the queue that RedrivePolicy names does not exist; create it, or change the policy";
    }
    if (name.len > TOPIC_NAME_BYTES_MAX || bytes_starts_with(name, BYTES("__")) ||
        !bytes_starts_with(name, settings->dead_letter_prefix)) {
        return "the name must start with errors.deadletterqueue.topic.name.prefix, and not with __";
    }
    if (target == NULL) {
        return settings->dead_letter_create
                   ? NULL
                   : "the topic does not exist; create it with " DEAD_LETTERS_ENABLE_KEY "=true";
    }
    if (!target->settings.queue.takes_dead_letters) {
        return "set " DEAD_LETTERS_ENABLE_KEY "=true on the topic";
    }
    if (target->settings.queue.enabled) {
        return "the topic has weir.queue=true, which would delay, expire or drop dead letters by "
               "their original headers";
    }
    return NULL;
}

bool dead_letters_are_compacted(const struct share_partition *sp)
{
    const struct image_topic *target =
        image_topic_by_name(sp->partition->core->image, sp->settings.dead_letter_topic);

    return target != NULL && (target->settings.cleanup & CLEANUP_COMPACT) != 0;
}

struct bytes dead_letters_target(const struct share_partition *sp)
{
    return image_dead_letter_topic(sp->partition->core->image, sp->partition->key.topic_id,
                                   share_partition_group(sp), sp->settings.dead_letter_topic);
}

bool dead_letters_are_validated(const struct share_partition *sp)
{
    const struct image_topic *target =
        image_topic_by_name(sp->partition->core->image, dead_letters_target(sp));

    return target != NULL &&
           (target->settings.validation.keys || target->settings.validation.values);
}

const char *dead_letters_explain(const struct share_partition *sp, enum kafka_error error)
{
    if (error == KAFKA_INVALID_RECORD && dead_letters_are_validated(sp)) {
        return "the topic has schema validation, and refuses a dead letter; turn validation "
               "off on it, because a job may have failed for not matching its schema";
    }
    if (error == KAFKA_INVALID_RECORD && dead_letters_are_compacted(sp)) {
        return "the topic is compacted, and refuses a dead letter without a key; set "
               "cleanup.policy=delete on it";
    }
    return kafka_error_info(error)->name;
}

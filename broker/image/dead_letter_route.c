/* broker/image/dead_letter_route.c: looks up the queue or the subscription of a share group.
 *
 * A queue's route counts only while its RedrivePolicy and its group's setting name the same topic.
 */
#include "broker/image/dead_letter_route.h"

#include "broker/image/sqs_catalog.h"

enum dead_letter_route image_dead_letter_route(const struct image *image, struct bytes group,
                                               struct bytes target)
{
    const struct sqs_queue_record *source = image_sqs_queue_of_group(image, group);

    if (source == NULL || !bytes_equal(source->dead_letter_queue, target)) {
        return DEAD_LETTERS_TO_TOPIC;
    }
    return image_sqs_queue(image, target) != NULL ? DEAD_LETTERS_TO_QUEUE
                                                  : DEAD_LETTERS_TO_MISSING_QUEUE;
}

struct bytes image_dead_letter_topic(const struct image *image, struct uuid topic_id,
                                     struct bytes group, struct bytes otherwise)
{
    struct uuid id;
    const struct forwarding_record *r =
        subscription_of_group(group, &id) ? image_forwarding(image, topic_id, id) : NULL;

    for (int32_t i = 0; r != NULL && i < r->attributes.len; i++) {
        if (bytes_equal(r->attributes.at[i].name, BYTES(SUBSCRIPTION_DEAD_LETTER_QUEUE))) {
            return r->attributes.at[i].value;
        }
    }
    return otherwise;
}

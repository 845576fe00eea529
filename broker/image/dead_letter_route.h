/* broker/image/dead_letter_route.h: derives from the SQS catalog where a share group's dead letters go. Any thread; no state. */
#pragma once

#include "broker/image/image.h"

enum dead_letter_route {
    DEAD_LETTERS_TO_TOPIC,
    DEAD_LETTERS_TO_QUEUE, /* from an SQS queue to the queue that its RedrivePolicy names */
    DEAD_LETTERS_TO_MISSING_QUEUE,
};

/* `target` is the group's errors.deadletterqueue.topic.name. The image may be NULL. */
enum dead_letter_route image_dead_letter_route(const struct image *image, struct bytes group,
                                               struct bytes target);
/* Returns the dead-letter queue of the SNS subscription that reads the topic with this group. Returns `otherwise` if there is none. */
struct bytes image_dead_letter_topic(const struct image *image, struct uuid topic_id,
                                     struct bytes group, struct bytes otherwise);

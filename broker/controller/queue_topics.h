/* broker/controller/queue_topics.h: rejects changes of topic settings that would harm share groups. May be used on any thread. */
#pragma once

#include "broker/image/config_view.h"
#include "broker/image/image.h"

/* Validates `next`, the complete settings that the topic would have after a change. Returns BYTES_NULL if they are valid, or else a
 * string literal with the reason. */
struct bytes queue_topic_check_configs(const struct image *image, struct bytes topic,
                                       struct own_configs next);

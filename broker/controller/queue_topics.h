/* broker/controller/queue_topics.h: the rules that keep a change of topic settings from harming share groups. Any thread. */
#pragma once

#include "broker/image/config_view.h"
#include "broker/image/image.h"

/* Checks the complete settings that a topic would have. Returns why they are refused, as a literal; BYTES_NULL if they are not. */
struct bytes queue_topic_check_configs(const struct image *image, struct bytes topic,
                                       struct own_configs next);

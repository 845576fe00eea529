/* broker/controller/remote_topics.h: validates the tiered storage settings of a topic that is created or altered. */
#pragma once

#include "broker/image/config_view.h"

/* `next` has all of the topic's own settings, each of which is valid. Returns why they are refused, or BYTES_NULL. */
struct bytes remote_topic_check_configs(const struct image *image, const struct config_view *view,
                                        struct bytes topic, struct own_configs next);
/* Returns why the defaults cannot change from `now` to `next`, or BYTES_NULL. */
struct bytes remote_topics_check_defaults(const struct image *image, const struct config_view *now,
                                          const struct config_view *next, struct arena *arena);

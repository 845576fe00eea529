/* broker/image/topic_name.h: the rules for topic names, which are Kafka's. Any thread may use them. */
#pragma once

#include "base/arena.h"

/* Returns true if the name is valid. Otherwise *message, which may be in the arena, says what is wrong. */
bool topic_name_ok(struct bytes name, struct arena *arena, struct bytes *message);
bool topic_name_is_valid(struct bytes name);

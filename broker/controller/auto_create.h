/* broker/controller/auto_create.h: topics made because somebody asked for them (auto.create.topics.enable). */
#pragma once

#include "broker/core/core.h"

/* Begins to create the topic with the broker's defaults (or what its name asks for), unless this core is at it
 * already. All names of one turn are one change. Nothing waits for it: the client that asked will ask again. At most
 * AUTO_CREATE_PENDING_MAX names are on their way per core; more are dropped. The name was checked. */
enum { AUTO_CREATE_PENDING_MAX = 1000 };
void topic_auto_create(struct core *c, struct bytes name);

/* The same for an internal topic (broker/image/internal_topics.h), unless it exists. auto.create.topics.enable does not apply. */
void internal_topic_create(struct core *c, struct bytes name);

/* No core runs any more: the memory of changes that were on their way. */
void auto_creations_free(struct core *c);

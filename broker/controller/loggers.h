/* broker/controller/loggers.h: how much the broker logs, as Kafka's tools see and change it (resource type 8). There is one logger,
 * "root"; its level is that of the process, until it ends. */
#pragma once

#include "broker/controller/alter_config.h"

enum { RESOURCE_LOGGER = 8 };

/* The level in force in log4j's words. */
struct bytes logger_level(void);
/* KAFKA_NONE, or an error and its text, in the arena. */
enum kafka_error loggers_check(const struct config_alter *alters, int32_t count,
                               struct arena *arena, struct bytes *why);
/* Does what was checked. */
void loggers_set(const struct config_alter *alters, int32_t count);

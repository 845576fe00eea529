/* broker/controller/loggers.h: the log level, as Kafka's tools see and change it (resource type 8). There is one logger, "root".
 * A change applies to the whole process and is not persisted. */
#pragma once

#include "broker/controller/alter_config.h"

enum { RESOURCE_LOGGER = 8 };

/* Returns the current log level under its log4j name. */
struct bytes logger_level(void);
/* Validates changes of the log level. On error, *why is the message, allocated in the arena. */
enum kafka_error loggers_check(const struct config_alter *alters, int32_t count,
                               struct arena *arena, struct bytes *why);
/* Applies changes that loggers_check() has accepted. */
void loggers_set(const struct config_alter *alters, int32_t count);

/* broker/controller/loggers.c: maps log4j's six levels to Weir's four.
 *
 * WHY      kafka-configs and similar tools use log4j's names, and compare the error messages. TRACE maps to DEBUG and FATAL to
 *          ERROR. The effective level is the one that is reported.
 */
#include "broker/controller/loggers.h"

#include "base/log.h"

static const struct {
    const char *name;
    enum log_level level;
} levels[] = {{"DEBUG", LOG_DEBUG}, {"ERROR", LOG_ERROR}, {"FATAL", LOG_ERROR},
              {"INFO", LOG_INFO},   {"TRACE", LOG_DEBUG}, {"WARN", LOG_WARN}};

static bool find_level(struct bytes name, enum log_level *out)
{
    for (size_t i = 0; i < COUNT_OF(levels); i++) {
        if (bytes_equal(name, bytes_of(levels[i].name))) {
            *out = levels[i].level;
            return true;
        }
    }
    return false;
}

struct bytes logger_level(void)
{
    for (size_t i = 0; i < COUNT_OF(levels); i++) {
        if (levels[i].level == log_level()) {
            return bytes_of(levels[i].name);
        }
    }
    return BYTES("OFF");
}

static enum kafka_error check(const struct config_alter *c, struct arena *arena, struct bytes *why)
{
    enum log_level level;

    if (c->operation == ALTER_APPEND || c->operation == ALTER_SUBTRACT) {
        *why = arena_format(arena, "%s operation is not allowed for the BROKER_LOGGER resource",
                            c->operation == ALTER_APPEND ? "APPEND" : "SUBTRACT");
        return KAFKA_INVALID_REQUEST;
    }
    if (!bytes_equal(c->key, BYTES("root"))) {
        *why = arena_format(arena, "Logger %.*s does not exist!", BYTES_ARG(c->key));
        return KAFKA_INVALID_CONFIG;
    }
    if (c->operation == ALTER_DELETE) {
        *why = BYTES("Removing the log level of the root logger is not allowed");
        return KAFKA_INVALID_REQUEST;
    }
    if (!find_level(c->value, &level)) {
        *why = arena_format(arena,
                            "Cannot set the log level of root to %.*s as it is not a supported log "
                            "level. Valid log levels are DEBUG, ERROR, FATAL, INFO, TRACE, WARN",
                            BYTES_ARG(c->value));
        return KAFKA_INVALID_CONFIG;
    }
    return KAFKA_NONE;
}

enum kafka_error loggers_check(const struct config_alter *alters, int32_t count,
                               struct arena *arena, struct bytes *why)
{
    enum kafka_error error = KAFKA_NONE;

    for (int32_t i = 0; error == KAFKA_NONE && i < count; i++) {
        error = check(&alters[i], arena, why);
    }
    return error;
}

void loggers_set(const struct config_alter *alters, int32_t count)
{
    enum log_level level;

    for (int32_t i = 0; i < count; i++) {
        if (find_level(alters[i].value, &level)) {
            log_level_set(level);
        }
    }
}

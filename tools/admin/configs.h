/* tools/admin/configs.h: reads and changes the settings of a topic, group, broker or the cluster default.
 *
 * Results live in c->arena. Functions that return int print their errors and return an exit code.
 */
#pragma once

#include "schema/describe_configs.h"
#include "schema/incremental_alter_configs.h"
#include "tools/cli/cli.h"

/* These values are defined by the Kafka protocol. */
enum configs_resource {
    CONFIGS_TOPIC = 2,
    CONFIGS_BROKER = 4,
    CONFIGS_LOGGERS = 8,
    CONFIGS_SUBSCRIPTION = 16,
    CONFIGS_GROUP = 32
};
enum configs_operation { CONFIGS_SET = 0, CONFIGS_DELETE = 1 };
enum configs_source {
    CONFIGS_FROM_TOPIC = 1,
    CONFIGS_FROM_BROKER = 2,
    CONFIGS_FROM_CLUSTER = 3,
    CONFIGS_FROM_STATIC = 4,
    CONFIGS_FROM_DEFAULT = 5,
    CONFIGS_FROM_LOGGER = 6,
    CONFIGS_FROM_SUBSCRIPTION = 7,
    CONFIGS_FROM_GROUP = 8,
};

struct configs_target {
    enum configs_resource resource;
    struct bytes name; /* CONFIGS_BROKER with "" is the cluster default */
    int32_t broker;    /* the broker to query; CLIENT_ANY_BROKER unless the target is a broker */
};

/* The settings (CONFIGS_BROKER) or log levels (CONFIGS_LOGGERS) of one broker. */
struct configs_target configs_of_broker(struct cli *c, enum configs_resource resource, int32_t id);
/* Names the target for messages: "topic orders", "broker 1" or "cluster". */
struct bytes configs_target_text(struct cli *c, const struct configs_target *t);
/* Returns the config source that a setting has when it is set directly on this target. */
enum configs_source configs_own_source(const struct configs_target *t);

/* Reads all settings of the target with their synonyms, sorted by name. */
int configs_describe(struct cli *c, const struct configs_target *t,
                     struct describe_configs_response_configs *out);
/* Like configs_describe(), but does not sort, and prints no errors. Fails with ERR_UNSUPPORTED if the broker rejects the request. */
enum err configs_read(struct cli *c, const struct configs_target *t,
                      struct describe_configs_response_configs *out);
/* Reads one setting, and prints no errors. out->value is null if the target has no such setting. Fails with ERR_UNSUPPORTED if the
 * broker rejects the request. */
enum err configs_find(struct cli *c, const struct configs_target *t, struct bytes name,
                      struct describe_configs_response_config *out);
/* Asks the broker to validate the changes without applying them. */
int configs_validate(struct cli *c, const struct configs_target *t,
                     struct incremental_alter_configs_request_configs changes);
/* Returns true if the broker answers that it would not set this value. Prints nothing. */
bool configs_is_refused(struct cli *c, const struct configs_target *t, struct bytes name,
                        struct bytes value);
/* Sets one value and prints nothing. Returns the broker's error, or NETWORK_EXCEPTION without a response. */
enum kafka_error configs_try_set(struct cli *c, const struct configs_target *t, struct bytes name,
                                 struct bytes value);
/* Waits briefly until the brokers report these values. Prints nothing. */
void configs_await(struct cli *c, const struct configs_target *t,
                   const struct incremental_alter_configs_request_configs *changes);
/* Applies all changes or none; with --dry-run only validates them. Then waits briefly until the brokers report the new
 * values, so that the next command sees them. */
int configs_alter(struct cli *c, const struct configs_target *t,
                  struct incremental_alter_configs_request_configs changes);

/* broker/config/config.h: what a node was told: Kafka's keys and ours, with where each value came from.
 *
 * One table (config.def) makes everything: parsing, checks, DescribeConfigs, help. The order is defaults <
 * file < environment (KAFKA_*) < --set; a struct config never changes once the node runs, so every core
 * may read it. What is changed while it runs lies above it: broker/image/config_view.h.
 */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

enum config_type {
    CONFIG_BOOLEAN,
    CONFIG_STRING,
    CONFIG_INT,
    CONFIG_SHORT,
    CONFIG_LONG,
    CONFIG_DOUBLE,
    CONFIG_LIST,
    CONFIG_CLASS,
    CONFIG_PASSWORD,
};

enum config_mode { CONFIG_READ_ONLY, CONFIG_CLUSTER_WIDE, CONFIG_PER_BROKER, CONFIG_DYNAMIC_ONLY };
enum config_use { CONFIG_HONOURED, CONFIG_STORED };
enum config_source {
    CONFIG_FROM_DEFAULT,
    CONFIG_FROM_FILE,
    CONFIG_FROM_ENVIRONMENT,
    CONFIG_FROM_SET
};

#define BROKER_KEY(id, ...) CONFIG_##id,
enum config_key {
#include "broker/config/config.def"
    CONFIG_KEY_COUNT
};

#define TOPIC_KEY(id, ...) TOPIC_CONFIG_##id,
enum topic_config_key {
#include "broker/config/config.def"
    TOPIC_CONFIG_KEY_COUNT
};

#define GROUP_KEY(id, ...) GROUP_CONFIG_##id,
enum group_config_key {
#include "broker/config/config.def"
    GROUP_CONFIG_KEY_COUNT
};

struct config_info {
    const char *name;
    enum config_type type;
    const char *default_text; /* NULL: none */
    const char *valid;
    enum config_mode mode;    /* broker keys */
    const char *topic_key;    /* broker keys: the topic key it is the default of, or NULL */
    const char *broker_keys;  /* topic and group keys: see config.def, or NULL */
    const char *least, *most; /* group keys: broker keys that bound it, or NULL */
    bool internal;            /* group keys: told only where it is set */
    enum config_use use;
    const char *text; /* one sentence, "" when it has no effect */
};

/* By enum; index < CONFIG_KEY_COUNT, < TOPIC_CONFIG_KEY_COUNT, < GROUP_CONFIG_KEY_COUNT. The tables are in order of
 * name. */
const struct config_info *config_info(enum config_key key);
const struct config_info *topic_config_info(enum topic_config_key key);
const struct config_info *group_config_info(enum group_config_key key);
/* CONFIG_KEY_COUNT, TOPIC_CONFIG_KEY_COUNT, GROUP_CONFIG_KEY_COUNT when there is no such key. */
enum config_key config_find(struct bytes name);
enum topic_config_key topic_config_find(struct bytes name);
enum group_config_key group_config_find(struct bytes name);
/* The parts of a broker setting's name. "listener.name.NAME.KEY" sets KEY for one listener. */
struct config_name {
    struct bytes base;   /* without that prefix */
    enum config_key key; /* CONFIG_KEY_COUNT if base is not a known setting */
    bool of_listener;
    struct bytes listener; /* NAME, if of_listener */
};
struct config_name config_name_of(struct bytes name);
/* KEY of listener.name.NAME.KEY or listener.name.NAME.MECHANISM.KEY, also if NAME has dots; else CONFIG_KEY_COUNT. */
enum config_key config_listener_key(struct bytes name);
/* Is it a per-listener setting of TLS or SASL that has an effect? */
bool config_is_listener_security(struct bytes name);
/* Must the value of this setting be kept out of logs and process arguments? An unknown one may hold anything. */
bool config_is_secret(struct bytes name);
/* Is it a per-listener connection limit? */
bool config_is_listener_limit(struct config_name name);
/* The known key most like a mistyped one, NULL when none is near. */
const char *config_nearest(struct bytes name);
/* The known key that this name is but for CONFIG_MISTYPED_LETTERS letters; NULL: none, so it is a name of its own. */
enum { CONFIG_MISTYPED_LETTERS = 2 };
const char *config_mistyped(struct bytes name);
/* What replaces a setting that Kafka has removed; NULL for any other name. */
const char *config_successor(struct bytes name);

struct config;

enum err config_new(struct config **out);
void config_free(struct config *c);

/* Sets one key. Keys of plug-ins and listeners ("listener.name.…", "rsm.config.…") are taken without effect, from a
 * file any other name as well, unless it is a mistyped one. ERR_NOT_FOUND: no such key (the crumb says "did you
 * mean"); ERR_USAGE: a bad value (the crumb says what is allowed). Units are taken: "7d", "512MiB". Start-up only. */
enum err config_set(struct config *c, struct bytes name, struct bytes value,
                    enum config_source from);
/* Keeps a name that is no setting here, in place of what it had. ERR_LIMIT, ERR_NOMEM. */
enum err config_note(struct config *c, struct bytes name, struct bytes value);
/* server.properties, in the syntax of broker/config/properties.h. Of a key that stands twice the last value counts. */
enum err config_parse_properties(struct config *c, struct bytes text);
/* One environment variable, such as "KAFKA_LOG_DIRS=/data": _ is a dot, __ an underscore, ___ a dash. Bitnami's KAFKA_CFG_
 * prefix works too, and loses against KAFKA_. An unknown name is not an error, because images set many; if it looks like a
 * setting, config_ignored() reports it. */
enum err config_parse_environment(struct config *c, struct bytes assignment);
/* Completes what follows from other settings (node.id from broker.id), and checks that all of them fit together and
 * describe a node that can run. The last step of a start. ERR_USAGE: the crumb says what to do; ERR_NOMEM. */
enum err config_complete(struct config *c);
/* The part of config_complete() that checks listeners and protective settings (config_guard.h). ERR_USAGE. */
enum err config_check(const struct config *c);
/* A name that was set and is no setting here. */
struct config_extra {
    char *name, *value;
};
/* NULL at the end. */
const struct config_extra *config_extra(const struct config *c, int at);
/* All that was set without effect, for a line to people; BYTES_NULL: nothing was. */
struct bytes config_ignored(const struct config *c, struct arena *arena);
/* A warning if the node will start, but probably not as the operator intends; else NULL. */
const char *config_warning(const struct config *c);

/* BYTES_NULL: no value. */
struct bytes config_text(const struct config *c, enum config_key key);
int64_t config_i64(const struct config *c, enum config_key key);
/* Returns a setting that is given in milliseconds as microseconds. A negative one is 0, and one that is too large saturates. */
uint64_t config_us(const struct config *c, enum config_key key);
bool config_bool(const struct config *c, enum config_key key);
bool config_is_set(const struct config *c, enum config_key key);
enum config_source config_source(const struct config *c, enum config_key key);

/* Is the value allowed for a topic key, as Kafka checks it (no units)? `why` gets the reason. */
enum err topic_config_check(enum topic_config_key key, struct bytes value, struct arena *arena,
                            struct bytes *why);
struct listener_config {
    struct bytes name, host; /* host "": all addresses */
    uint16_t port;
};

enum { LISTENER_COUNT_MAX = 8 };

/* "NAME://host:port,..." of listeners or advertised.listeners; ERR_USAGE. */
enum err config_listeners(struct bytes text, struct listener_config out[LISTENER_COUNT_MAX],
                          int *count);

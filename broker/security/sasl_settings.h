/* broker/security/sasl_settings.h: the SASL settings of one listener and mechanism, and the node's own credentials.
 *
 * They are read at startup and do not change. An error is ERR_USAGE, with a text that names the setting and holds no secret.
 */
#pragma once

#include "broker/core/node.h"
#include "protocol/sasl/credentials.h"

struct sasl_scope {
    const struct node *node; /* only its env and config are used */
    struct bytes listener;
    enum sasl_mechanism mechanism;
};

/* Returns the most specific value of the setting, without surrounding whitespace. Returns null if there is none. */
struct bytes sasl_setting(const struct sasl_scope *scope, enum config_key key);
/* Like sasl_setting(), as a number. A missing or negative value gives 0. */
enum err sasl_setting_number(const struct sasl_scope *scope, enum config_key key, int64_t *out);
bool sasl_setting_flag(const struct sasl_scope *scope, enum config_key key);

/* Reads the JAAS entries; *out is NULL if there are none. Blocks. The first source that exists wins:
 *     listener.name.LISTENER.MECHANISM.sasl.jaas.config
 *     the sections listener.KafkaServer and KafkaServer of weir.sasl.jaas.file
 *     sasl.jaas.config without a mechanism, which Kafka ignores */
enum err sasl_jaas(const struct sasl_scope *scope, struct arena *a, const struct jaas_module **out);

/* Returns the mechanism with which this node logs in to other nodes, or SASL_MECHANISM_COUNT if the setting names no mechanism. */
enum sasl_mechanism sasl_node_mechanism(const struct config *config, bool to_controller);
/* Reads the credentials with which this node logs in to the named listener of other nodes. Blocks.
 * May be called before sasl_start(). */
enum err sasl_node_credentials(const struct node *n, struct bytes listener, bool to_controller,
                               struct arena *a, struct sasl_credentials *out);

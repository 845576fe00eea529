/* broker/config/image_variables.h: the variables with which the apache/kafka image names its secrets.
 *
 *     KAFKA_SSL_KEYSTORE_FILENAME, KAFKA_SSL_TRUSTSTORE_FILENAME             a store in /etc/kafka/secrets
 *     KAFKA_SSL_KEYSTORE_CREDENTIALS, _KEY_CREDENTIALS, _TRUSTSTORE_...      a file there that holds the password
 *     KAFKA_OPTS                                                             the JAAS file and krb5.conf, as -D options
 *
 * An absolute path is used as it is. A variable or option that gives the setting itself wins.
 */
#pragma once

#include "base/env.h"
#include "broker/config/config.h"

/* Returns true if `name` is a *_FILENAME or *_CREDENTIALS variable in the spelling of a setting, such as "ssl.keystore.filename".
 * These variables are stored with the unknown settings (config_extra()). */
bool image_variable_names_secret(struct bytes name);
/* Blocks. Converts these variables to ssl.* settings, if a listener is secured. Returns ERR_USAGE
 * if a password file cannot be read. */
enum err image_variables_resolve(struct env *env, struct config *c);

/* Java options that Weir does not implement. They are stored as unknown settings, so that broker/config/config_guard.c can reject
 * them if ignoring them would make Weir less secure than Kafka. */
#define JAVA_CHECK_REVOCATION "com.sun.net.ssl.checkRevocation"
#define JAVA_TRUST_STORE      "javax.net.ssl.trustStore"

/* Reads the value of KAFKA_OPTS. It ignores all options except those named in this file and in base/java_options.h. */
enum err image_variables_take_options(struct config *c, struct bytes options);

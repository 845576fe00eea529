/* protocol/sasl/client_properties.h: what the settings of a Kafka client say about how to connect.
 *
 * Java's names and librdkafka's (kcat's) are both understood. A security setting that cannot be honoured is refused. Errors never
 * quote a value, because it may be a secret. A `struct sasl_lookup` finds settings by their Java names. No I/O; any thread.
 */
#pragma once

#include "base/tls.h"
#include "protocol/sasl/credentials.h"

/* Maps a librdkafka setting name to its Java name. Returns other names unchanged. */
struct bytes client_setting_name(struct bytes name);
/* Whether Weir reads or knowingly ignores a setting of this name. */
bool client_setting_is_known(struct bytes name);
/* Returns true for a setting of Confluent's registry clients. Only commands that use a registry validate such settings. */
bool client_setting_is_for_registry(struct bytes name);
bool client_setting_is_secret(struct bytes name);
/* Whether the value names a file or a directory. */
bool client_setting_is_path(struct bytes name);
/* Returns true if the value is known not to be a secret. Returns false for an unknown name, because a misspelled setting may hold a
 * password. */
bool client_setting_may_be_shown(struct bytes name, struct bytes value);

/* Checks one line of a properties file. Settings for producers, consumers and the like pass. Can fail with ERR_USAGE. */
enum err client_setting_check(struct bytes name, struct bytes value);

/* Reads security.protocol. Can fail with ERR_USAGE. */
enum err client_security_protocol(struct sasl_lookup settings, bool *has_tls, bool *has_sasl);
/* Reads the ssl.* settings. `out` borrows their text. Can fail with ERR_USAGE. */
enum err client_tls_settings(struct sasl_lookup settings, struct tls_settings *out);
/* Reads the sasl.* settings. `entry` is from a JAAS file and takes precedence; it may be NULL. `out` borrows from
 * the settings and the arena. Returns ERR_NOT_FOUND if a user name or password is missing. Can fail with ERR_USAGE
 * or ERR_NOMEM. */
enum err client_sasl_credentials(struct arena *arena, struct sasl_lookup settings,
                                 const struct jaas_module *entry, struct sasl_credentials *out);

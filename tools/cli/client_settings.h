/* tools/cli/client_settings.h: how to connect, as settings with Kafka's names, from a profile or a --command-config file.
 *
 * Java's names and librdkafka's (kcat's) are both understood. A security setting that cannot be honoured is refused. Errors
 * never quote a value, because it may be a secret. Everything lives in c->arena.
 */
#pragma once

#include "protocol/sasl/client_properties.h"
#include "tools/client/channel.h"

struct cli;

struct client_setting {
    const struct client_setting *next; /* newest first; the newest setting of a name wins */
    struct bytes name, value;
};

bool client_setting_is_relative_path(const struct client_setting *s);

/* Adds a setting to c->settings. Fails with ERR_NOMEM. */
enum err client_settings_add(struct cli *c, struct bytes name, struct bytes value);
/* Adds the settings of a Java properties file, but not those for producers, consumers and the like. Prints its errors and returns
 * an exit code. */
int client_settings_read(struct cli *c, struct bytes path);
/* Returns BYTES_NULL if the setting is not set. */
struct bytes client_settings_get(const struct cli *c, const char *name);
/* Returns false if a newer setting of the same name overrides this one. */
bool client_setting_is_in_force(const struct cli *c, const struct client_setting *setting);

/* Fills c->security, once: loads certificates and credentials. Prints its errors and returns an exit code. */
int client_settings_secure(struct cli *c);

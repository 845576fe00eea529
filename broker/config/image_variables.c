/* broker/config/image_variables.c: from file names in variables to settings.
 *
 * The image's start script reads a password with $(cat FILE), so line breaks at its end are not part of it.
 */
#include "broker/config/image_variables.h"

#include "base/java_options.h"
#include "broker/config/listener_protocol.h"

#include <stdio.h>

#define SECRETS_DIRECTORY "/etc/kafka/secrets/"

enum { PASSWORD_BYTES_MAX = 4096 };

static const struct secret {
    const char *name;
    enum config_key key;
} secrets[] = {
    {"ssl.keystore.filename", CONFIG_SSL_KEYSTORE_LOCATION},
    {"ssl.keystore.credentials", CONFIG_SSL_KEYSTORE_PASSWORD},
    {"ssl.key.credentials", CONFIG_SSL_KEY_PASSWORD},
    {"ssl.truststore.filename", CONFIG_SSL_TRUSTSTORE_LOCATION},
    {"ssl.truststore.credentials", CONFIG_SSL_TRUSTSTORE_PASSWORD},
};

static const struct secret *secret_named(struct bytes name)
{
    for (size_t i = 0; i < COUNT_OF(secrets); i++) {
        if (bytes_equal(name, bytes_of(secrets[i].name))) {
            return &secrets[i];
        }
    }
    return NULL;
}

bool image_variable_names_secret(struct bytes name)
{
    return secret_named(name) != NULL;
}

static enum err set(struct config *c, enum config_key key, struct bytes value)
{
    return config_set(c, bytes_of(config_info(key)->name), value, CONFIG_FROM_ENVIRONMENT);
}

static enum err set_from_file(struct env *env, struct config *c, enum config_key key,
                              const char *path)
{
    uint8_t password[PASSWORD_BYTES_MAX];
    size_t len = 0;
    int file;

    TRY(env_open(env, path, ENV_OPEN_READ, &file));
    enum err e = env_read(env, file, password, sizeof(password), 0, &len);
    (void)env_close(env, file);
    if (e == OK && len == sizeof(password)) {
        e = fail(ERR_LIMIT, "%s is too large for a password", path);
    }
    e = e == OK ? set(c, key, bytes_trim((struct bytes){password, len})) : e;
    explicit_bzero(password, sizeof(password));
    return e;
}

enum err image_variables_resolve(struct env *env, struct config *c)
{
    const struct config_extra *extra;
    char path[ENV_PATH_BYTES];

    for (int i = 0; (extra = config_extra(c, i)) != NULL; i++) {
        const struct secret *s = secret_named(bytes_of(extra->name));

        if (s == NULL || extra->value[0] == 0 || !config_has_secured_listener(c) ||
            config_source(c, s->key) >= CONFIG_FROM_ENVIRONMENT) {
            continue;
        }
        (void)snprintf(path, sizeof(path), "%s%s", extra->value[0] == '/' ? "" : SECRETS_DIRECTORY,
                       extra->value);
        enum err e = config_info(s->key)->type == CONFIG_PASSWORD
                         ? set_from_file(env, c, s->key, path)
                         : set(c, s->key, bytes_of(path));
        if (e != OK) {
            return fail(ERR_USAGE, "%s: %s", s->name, err_reason());
        }
    }
    return OK;
}

enum err image_variables_take_options(struct config *c, struct bytes options)
{
    struct bytes jaas = java_property(options, "java.security.auth.login.config");
    struct bytes kerberos = java_property(options, "java.security.krb5.conf");
    struct bytes revocation = java_property(options, JAVA_CHECK_REVOCATION);
    struct bytes trust = java_property(options, JAVA_TRUST_STORE);

    if (jaas.len > 0 && config_source(c, CONFIG_WEIR_SASL_JAAS_FILE) < CONFIG_FROM_ENVIRONMENT) {
        TRY(set(c, CONFIG_WEIR_SASL_JAAS_FILE, jaas));
    }
    TRY(revocation.len > 0 ? config_note(c, BYTES(JAVA_CHECK_REVOCATION), revocation) : OK);
    TRY(trust.len > 0 ? config_note(c, BYTES(JAVA_TRUST_STORE), trust) : OK);
    return kerberos.len > 0 ? config_note(c, BYTES("java.security.krb5.conf"), kerberos) : OK;
}

/* tools/cli/client_settings.c: builds a TLS context and SASL credentials from Kafka's client settings.
 *
 * Credentials come from sasl.jaas.config, or from the KafkaClient section of the JAAS file that $KAFKA_OPTS names, or from
 * sasl.username and sasl.password. $WEIR_PASSWORD stands in for a missing sasl.password.
 */
#include "tools/cli/client_settings.h"

#include "base/java_options.h"
#include "broker/config/properties.h"
#include "tools/cli/data_folder.h"

#include <stdlib.h>

enum { FILE_BYTES_MAX = 4 << 20 };

bool client_setting_is_relative_path(const struct client_setting *s)
{
    return client_setting_is_path(s->name) && s->value.len > 0 && s->value.at[0] != '/';
}

/* ---- collecting ---- */

enum err client_settings_add(struct cli *c, struct bytes name, struct bytes value)
{
    struct client_setting *s = ARENA_NEW(c->arena, struct client_setting);

    name = arena_copy(c->arena, client_setting_name(name));
    value = value.len == 0 ? BYTES("") : arena_copy(c->arena, bytes_trim(value));
    if (s == NULL || c->arena->exhausted) {
        return fail(ERR_NOMEM, "out of memory");
    }
    *s = (struct client_setting){c->settings, name, value};
    c->settings = s;
    return OK;
}

struct bytes client_settings_get(const struct cli *c, const char *name)
{
    const struct client_setting *s = c->settings;

    while (s != NULL && !bytes_equal(s->name, bytes_of(name))) {
        s = s->next;
    }
    return s == NULL ? BYTES_NULL : s->value;
}

bool client_setting_is_in_force(const struct cli *c, const struct client_setting *setting)
{
    const struct client_setting *s = c->settings;

    while (s != setting && !bytes_equal(s->name, setting->name)) {
        s = s->next;
    }
    return s == setting;
}

int client_settings_read(struct cli *c, struct bytes path)
{
    struct bytes text, name, value;
    struct properties p;
    enum err e = read_named_file(c, path, FILE_BYTES_MAX, &text);

    if (e != OK) {
        return cli_fail(c, CLI_USAGE, "cannot read the client settings: %s", err_reason());
    }
    const struct client_setting *before = c->settings;
    e = properties_open(&p, text);
    while (e == OK && (e = properties_next(&p, &name, &value)) == OK) {
        e = client_setting_check(name, value);
        e = e == OK && client_setting_is_known(name) ? client_settings_add(c, name, value) : e;
    }
    int exit = e == ERR_NOT_FOUND ? CLI_OK
                                  : cli_fail(c, CLI_USAGE, "%.*s, line %d: %s", BYTES_ARG(path),
                                             MAX(p.line, 1), err_reason());
    properties_close(&p);
    if (exit == CLI_OK && c->settings == before) {
        cli_note(c, "warning: %.*s has no connection settings, such as security.protocol=SSL",
                 BYTES_ARG(path));
    }
    return exit;
}

/* ---- TLS and SASL ---- */

static struct bytes find_setting(const void *cli, const char *name)
{
    return client_settings_get(cli, name);
}

static struct bytes jaas_file_path(void)
{
    return java_property(bytes_of(getenv("KAFKA_OPTS")), "java.security.auth.login.config");
}

static enum err load_tls(struct cli *c)
{
    struct tls_settings s;

    TRY(client_tls_settings((struct sasl_lookup){find_setting, c}, &s));
    return tls_client_new(c->env, &s, &c->security.tls);
}

/* Sets *entry if the login comes from the JAAS file, and otherwise adds $WEIR_PASSWORD to the settings. */
static enum err read_environment(struct cli *c, const struct jaas_module **entry)
{
    struct bytes path = jaas_file_path(), text;
    const char *password = getenv("WEIR_PASSWORD");
    bool has_user = client_settings_get(c, "sasl.username").len > 0;

    if (client_settings_get(c, "sasl.jaas.config").len > 0 && !has_user) {
        return OK;
    }
    if (path.len > 0 && !has_user) {
        TRY(read_named_file(c, path, FILE_BYTES_MAX, &text));
        enum err e = jaas_parse_file(c->arena, text, BYTES("KafkaClient"), entry);
        if (e != OK || *entry != NULL) {
            return e == OK ? OK : fail(e, "%.*s: %s", BYTES_ARG(path), err_reason());
        }
    }
    return client_settings_get(c, "sasl.password").len == 0 && password != NULL
               ? client_settings_add(c, BYTES("sasl.password"), bytes_of(password))
               : OK;
}

static enum err load_sasl(struct cli *c)
{
    struct sasl_credentials *credentials = ARENA_NEW(c->arena, struct sasl_credentials);
    const struct jaas_module *entry = NULL;

    if (credentials == NULL) {
        return fail(ERR_NOMEM, "out of memory");
    }
    TRY(read_environment(c, &entry));
    enum err e = client_sasl_credentials(c->arena, (struct sasl_lookup){find_setting, c}, entry,
                                         credentials);
    if (e != OK) {
        return e == ERR_NOT_FOUND ? fail(ERR_USAGE, "%s or $WEIR_PASSWORD", err_reason()) : e;
    }
    c->security.sasl = credentials;
    return OK;
}

/* ---- security.protocol ---- */

static void warn_if_unused(const struct cli *c)
{
    for (const struct client_setting *s = c->settings; s != NULL; s = s->next) {
        if (bytes_starts_with(s->name, BYTES("ssl.")) ||
            bytes_starts_with(s->name, BYTES("sasl."))) {
            cli_note(c, "warning: %.*s has no effect, because security.protocol is not set",
                     BYTES_ARG(s->name));
            return;
        }
    }
}

int client_settings_secure(struct cli *c)
{
    bool tls, sasl;

    if (client_security_protocol((struct sasl_lookup){find_setting, c}, &tls, &sasl) != OK) {
        return cli_fail(c, CLI_USAGE, "%s", err_reason());
    }
    if (client_settings_get(c, "security.protocol").at == NULL) {
        warn_if_unused(c);
    }
    enum err e = tls && c->security.tls == NULL ? load_tls(c) : OK;
    e = e == OK && sasl && c->security.sasl == NULL ? load_sasl(c) : e;
    return e == OK ? CLI_OK : cli_fail(c, CLI_USAGE, "client settings: %s", err_reason());
}

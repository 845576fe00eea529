/* tools/cli/client_settings.c: from Kafka's client settings to a TLS context and SASL credentials.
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

static const struct {
    const char *name;
    size_t at;
} tls_texts[] = {
    {"ssl.keystore.location", offsetof(struct tls_settings, keystore_location)},
    {"ssl.keystore.password", offsetof(struct tls_settings, keystore_password)},
    {"ssl.keystore.key", offsetof(struct tls_settings, key)},
    {"ssl.keystore.certificate.chain", offsetof(struct tls_settings, certificate_chain)},
    {"ssl.key.location", offsetof(struct tls_settings, key_location)},
    {"ssl.key.password", offsetof(struct tls_settings, key_password)},
    {"ssl.truststore.location", offsetof(struct tls_settings, truststore_location)},
    {"ssl.truststore.password", offsetof(struct tls_settings, truststore_password)},
    {"ssl.truststore.certificates", offsetof(struct tls_settings, truststore_certificates)},
    {"ssl.crl.location", offsetof(struct tls_settings, crl_location)},
    {"ssl.enabled.protocols", offsetof(struct tls_settings, protocols)},
    {"ssl.cipher.suites", offsetof(struct tls_settings, cipher_suites)},
};

static const char *const aliases[][2] = {
    {"metadata.broker.list", "bootstrap.servers"},
    {"sasl.mechanisms", "sasl.mechanism"},
    {"sasl.oauthbearer.client.id", "sasl.oauthbearer.client.credentials.client.id"},
    {"sasl.oauthbearer.client.secret", "sasl.oauthbearer.client.credentials.client.secret"},
    {"schema.registry.basic.auth.credentials.source", "basic.auth.credentials.source"},
    {"schema.registry.basic.auth.user.info", "basic.auth.user.info"},
    {"schema.registry.bearer.auth.credentials.source", "bearer.auth.credentials.source"},
    {"schema.registry.bearer.auth.token", "bearer.auth.token"},
    {"schema.registry.ssl.ca.location", "schema.registry.ssl.truststore.location"},
    {"ssl.ca.location", "ssl.truststore.location"},
    {"ssl.ca.pem", "ssl.truststore.certificates"},
    {"ssl.certificate.location", "ssl.keystore.location"},
    {"ssl.certificate.pem", "ssl.keystore.certificate.chain"},
    {"ssl.key.pem", "ssl.keystore.key"},
};

static bool is_among(struct bytes name, const char *const *names, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (bytes_equal(name, bytes_of(names[i]))) {
            return true;
        }
    }
    return false;
}

struct bytes client_setting_name(struct bytes name)
{
    for (size_t i = 0; i < COUNT_OF(aliases); i++) {
        if (bytes_equal(name, bytes_of(aliases[i][0]))) {
            return bytes_of(aliases[i][1]);
        }
    }
    return name;
}

bool client_setting_is_for_registry(struct bytes name)
{
    name = client_setting_name(name);
    return bytes_equal(name, BYTES("schema.registry.url")) ||
           bytes_starts_with(name, BYTES("schema.registry.ssl.")) ||
           bytes_starts_with(name, BYTES("basic.auth.")) ||
           bytes_starts_with(name, BYTES("bearer.auth."));
}

bool client_setting_is_known(struct bytes name)
{
    static const char *const used[] = {"bootstrap.servers",
                                       "request.timeout.ms",
                                       "client.id",
                                       "security.protocol",
                                       "ssl.protocol",
                                       "ssl.endpoint.identification.algorithm",
                                       "enable.ssl.certificate.verification"};
    /* These select Java implementations, or are broker settings in a file that is also used for clients. */
    static const char *const ignored[] = {"ssl.keystore.type",
                                          "ssl.truststore.type",
                                          "ssl.provider",
                                          "ssl.keymanager.algorithm",
                                          "ssl.trustmanager.algorithm",
                                          "ssl.secure.random.implementation",
                                          "ssl.client.auth",
                                          "ssl.principal.mapping.rules",
                                          "security.providers",
                                          "security.inter.broker.protocol"};

    name = client_setting_name(name);
    for (size_t i = 0; i < COUNT_OF(tls_texts); i++) {
        if (bytes_equal(name, bytes_of(tls_texts[i].name))) {
            return true;
        }
    }
    return bytes_starts_with(name, BYTES("sasl.")) || is_among(name, used, COUNT_OF(used)) ||
           is_among(name, ignored, COUNT_OF(ignored)) || client_setting_is_for_registry(name);
}

static bool contains(struct bytes text, const char *word)
{
    return text.len > 0 && memmem(text.at, text.len, word, strlen(word)) != NULL;
}

bool client_setting_is_secret(struct bytes name)
{
    static const char *const names[] = {"sasl.jaas.config", "ssl.keystore.key",
                                        "sasl.oauthbearer.token", "basic.auth.user.info",
                                        "bearer.auth.token"};

    return contains(name, "password") || contains(name, "secret") ||
           is_among(client_setting_name(name), names, COUNT_OF(names));
}

bool client_setting_is_path(struct bytes name)
{
    static const char *const names[] = {
        "ssl.keystore.location", "ssl.key.location",     "ssl.truststore.location",
        "ssl.crl.location",      "sasl.kerberos.keytab", "schema.registry.ssl.truststore.location"};

    return is_among(client_setting_name(name), names, COUNT_OF(names));
}

bool client_setting_is_relative_path(const struct client_setting *s)
{
    return client_setting_is_path(s->name) && s->value.len > 0 && s->value.at[0] != '/';
}

bool client_setting_may_be_shown(struct bytes name, struct bytes value)
{
    static const char *const sasl_names[] = {"sasl.mechanism",
                                             "sasl.username",
                                             "sasl.kerberos.service.name",
                                             "sasl.kerberos.principal",
                                             "sasl.kerberos.keytab",
                                             "sasl.oauthbearer.client.credentials.client.id",
                                             "sasl.oauthbearer.scope",
                                             "sasl.oauthbearer.header.urlencode",
                                             "sasl.login.connect.timeout.ms",
                                             "sasl.login.read.timeout.ms"};

    name = client_setting_name(name);
    if (bytes_equal(name, BYTES("sasl.oauthbearer.token.endpoint.url")) ||
        bytes_equal(name, BYTES("schema.registry.url"))) {
        return !contains(value, "@") &&
               !contains(value, "?"); /* credentials, or a query with a key */
    }
    if (client_setting_is_for_registry(name)) {
        return client_setting_is_path(name);
    }
    if (bytes_starts_with(name, BYTES("sasl."))) {
        return is_among(name, sasl_names, COUNT_OF(sasl_names));
    }
    return client_setting_is_known(name) && !client_setting_is_secret(name) &&
           !contains(value, "PRIVATE KEY");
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

static enum err take_property(struct cli *c, struct bytes name, struct bytes value)
{
    if (!client_setting_is_known(name)) {
        bool protective =
            bytes_starts_with(name, BYTES("ssl.")) || bytes_starts_with(name, BYTES("security."));
        return protective && bytes_trim(value).len > 0
                   ? fail(ERR_USAGE, "%.*s is not supported", BYTES_ARG(name))
                   : OK;
    }
    if (client_setting_is_for_registry(name)) {
        return client_settings_add(c, name, value);
    }
    if (contains(value, "${file:") || contains(value, "${env:") || contains(value, "${dir")) {
        return fail(ERR_USAGE,
                    "%.*s uses a config provider, which is not supported; write the value itself",
                    BYTES_ARG(name));
    }
    value = bytes_trim(value);
    if (!client_setting_is_secret(name) && value.len > 1 &&
        (value.at[0] == '"' || value.at[0] == '\'') && value.at[value.len - 1] == value.at[0]) {
        return fail(ERR_USAGE,
                    "%.*s: remove the quotes, which a properties file takes as part of the value",
                    BYTES_ARG(name));
    }
    return client_settings_add(c, name, value);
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
        e = take_property(c, name, value);
    }
    int exit = e == ERR_NOT_FOUND ? CLI_OK
                                  : cli_fail(c, CLI_USAGE, "%.*s, line %d: %s", BYTES_ARG(path),
                                             MAX(p.line, 1), err_reason());
    properties_close(&p);
    if (exit == CLI_OK && c->settings == before) {
        (void)cli_fail(c, CLI_OK,
                       "warning: %.*s has no connection settings, such as security.protocol=SSL",
                       BYTES_ARG(path));
    }
    return exit;
}

/* ---- TLS ---- */

static bool has_value(const struct cli *c, const char *name, const char *value)
{
    return bytes_equal_ignoring_case(client_settings_get(c, name), bytes_of(value));
}

static enum err load_tls(struct cli *c)
{
    struct bytes names = client_settings_get(c, "ssl.endpoint.identification.algorithm");
    struct tls_settings s = {.any_host_name = (names.at != NULL && names.len == 0) ||
                                              bytes_equal_ignoring_case(names, BYTES("none")),
                             .any_certificate =
                                 has_value(c, "enable.ssl.certificate.verification", "false")};

    if (names.len > 0 && !s.any_host_name && !bytes_equal_ignoring_case(names, BYTES("https"))) {
        return fail(ERR_USAGE,
                    "ssl.endpoint.identification.algorithm must be https, or empty to accept any "
                    "host name");
    }
    for (size_t i = 0; i < COUNT_OF(tls_texts); i++) {
        struct bytes value = client_settings_get(c, tls_texts[i].name);
        memcpy((uint8_t *)&s + tls_texts[i].at, &value, sizeof(value));
    }
    if (s.protocols.len == 0 && has_value(c, "ssl.protocol", "TLSv1.2")) {
        s.protocols = BYTES("TLSv1.2");
    }
    return tls_client_new(c->env, &s, &c->security.tls);
}

/* ---- SASL ---- */

static struct bytes find_setting(const void *cli, const char *name)
{
    return client_settings_get(cli, name);
}

static struct bytes jaas_file_path(void)
{
    return java_property(bytes_of(getenv("KAFKA_OPTS")), "java.security.auth.login.config");
}

/* Builds the JAAS entry that is equivalent to librdkafka-style SASL settings. NULL if out of memory. */
static const struct jaas_module *entry_of_settings(struct cli *c, enum sasl_mechanism mechanism)
{
    static const char *const names[][2] = {{"username", "sasl.username"},
                                           {"password", "sasl.password"},
                                           {"principal", "sasl.kerberos.principal"},
                                           {"keyTab", "sasl.kerberos.keytab"}};
    struct jaas_module *m = ARENA_NEW(c->arena, struct jaas_module);
    struct jaas_option *options = ARENA_ARRAY(c->arena, struct jaas_option, COUNT_OF(names) + 1);

    if (m == NULL || options == NULL) {
        return NULL;
    }
    m->class_name = bytes_of(sasl_login_module(mechanism));
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        struct bytes value = client_settings_get(c, names[i][1]);
        if (value.len > 0) {
            options[i] = (struct jaas_option){m->options, bytes_of(names[i][0]),
                                              bytes_of(cli_cstr(c->arena, value))};
            m->options = &options[i];
        }
    }
    bool has_keytab = jaas_option(m, "keyTab").at != NULL;
    options[COUNT_OF(names)] = (struct jaas_option){
        m->options, has_keytab ? BYTES("useKeyTab") : BYTES("useTicketCache"), BYTES("true")};
    m->options = &options[COUNT_OF(names)];
    return m;
}

static enum err find_entry(struct cli *c, enum sasl_mechanism mechanism,
                           const struct jaas_module **out)
{
    struct bytes line = client_settings_get(c, "sasl.jaas.config"), path = jaas_file_path(), text;
    const char *password = getenv("WEIR_PASSWORD");
    bool has_user = client_settings_get(c, "sasl.username").len > 0;

    if (line.len > 0 && !has_user) {
        enum err e = jaas_parse_line(c->arena, line, out);
        return e == OK ? OK : fail(e, "sasl.jaas.config: %s", err_reason());
    }
    if (path.len > 0 && !has_user) {
        TRY(read_named_file(c, path, FILE_BYTES_MAX, &text));
        enum err e = jaas_parse_file(c->arena, text, BYTES("KafkaClient"), out);
        if (e != OK || *out != NULL) {
            return e == OK ? OK : fail(e, "%.*s: %s", BYTES_ARG(path), err_reason());
        }
    }
    if (client_settings_get(c, "sasl.password").len == 0 && password != NULL) {
        TRY(client_settings_add(c, BYTES("sasl.password"), bytes_of(password)));
    }
    if ((mechanism == SASL_PLAIN || sasl_is_scram(mechanism)) &&
        (!has_user || client_settings_get(c, "sasl.password").len == 0)) {
        return fail(
            ERR_USAGE,
            "%s needs sasl.jaas.config, or sasl.username with sasl.password or $WEIR_PASSWORD",
            sasl_mechanism_name(mechanism));
    }
    *out = entry_of_settings(c, mechanism);
    return *out == NULL ? fail(ERR_NOMEM, "out of memory") : OK;
}

static enum err load_sasl(struct cli *c)
{
    struct bytes name = client_settings_get(c, "sasl.mechanism");
    enum sasl_mechanism mechanism = name.len == 0 ? SASL_GSSAPI : sasl_mechanism_find(name);
    struct sasl_credentials *credentials = ARENA_NEW(c->arena, struct sasl_credentials);
    const struct jaas_module *entry = NULL;

    if (credentials == NULL) {
        return fail(ERR_NOMEM, "out of memory");
    }
    if (mechanism == SASL_MECHANISM_COUNT ||
        (name.len == 0 && client_settings_get(c, "sasl.username").len > 0)) {
        return fail(ERR_USAGE, "sasl.mechanism must be " SASL_MECHANISM_NAMES);
    }
    TRY(find_entry(c, mechanism, &entry));
    enum err e =
        sasl_credentials_read(mechanism, entry, (struct sasl_lookup){find_setting, c}, credentials);
    if (e != OK) {
        return name.len > 0
                   ? e
                   : fail(e, "sasl.mechanism is not set, and its default fails: %s", err_reason());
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
            (void)cli_fail(c, CLI_OK,
                           "warning: %.*s has no effect, because security.protocol is not set",
                           BYTES_ARG(s->name));
            return;
        }
    }
}

int client_settings_secure(struct cli *c)
{
    bool both = has_value(c, "security.protocol", "SASL_SSL");
    bool tls = both || has_value(c, "security.protocol", "SSL"),
         sasl = both || has_value(c, "security.protocol", "SASL_PLAINTEXT");

    if (client_settings_get(c, "security.protocol").at == NULL) {
        warn_if_unused(c);
    } else if (!tls && !sasl && !has_value(c, "security.protocol", "PLAINTEXT")) {
        return cli_fail(c, CLI_USAGE,
                        "security.protocol must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL");
    }
    enum err e = tls && c->security.tls == NULL ? load_tls(c) : OK;
    e = e == OK && sasl && c->security.sasl == NULL ? load_sasl(c) : e;
    return e == OK ? CLI_OK : cli_fail(c, CLI_USAGE, "client settings: %s", err_reason());
}

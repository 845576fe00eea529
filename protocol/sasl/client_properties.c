/* protocol/sasl/client_properties.c: from Kafka's client settings to TLS settings and SASL credentials.
 *
 * Credentials come from sasl.jaas.config, or from librdkafka's settings such as sasl.username, which win.
 */
#include "protocol/sasl/client_properties.h"
#include "base/text.h"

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

bool client_setting_is_secret(struct bytes name)
{
    static const char *const names[] = {"sasl.jaas.config", "ssl.keystore.key",
                                        "sasl.oauthbearer.token", "basic.auth.user.info",
                                        "bearer.auth.token"};

    return text_contains(name, "password") || text_contains(name, "secret") ||
           is_among(client_setting_name(name), names, COUNT_OF(names));
}

bool client_setting_is_path(struct bytes name)
{
    static const char *const names[] = {
        "ssl.keystore.location", "ssl.key.location",     "ssl.truststore.location",
        "ssl.crl.location",      "sasl.kerberos.keytab", "schema.registry.ssl.truststore.location"};

    return is_among(client_setting_name(name), names, COUNT_OF(names));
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
        return !text_contains(value, "@") &&
               !text_contains(value, "?"); /* credentials, or a query with a key */
    }
    if (client_setting_is_for_registry(name)) {
        return client_setting_is_path(name);
    }
    if (bytes_starts_with(name, BYTES("sasl."))) {
        return is_among(name, sasl_names, COUNT_OF(sasl_names));
    }
    return client_setting_is_known(name) && !client_setting_is_secret(name) &&
           !text_contains(value, "PRIVATE KEY");
}

enum err client_setting_check(struct bytes name, struct bytes value)
{
    value = bytes_trim(value);
    if (!client_setting_is_known(name)) {
        bool protective =
            bytes_starts_with(name, BYTES("ssl.")) || bytes_starts_with(name, BYTES("security."));
        return protective && value.len > 0
                   ? fail(ERR_USAGE, "%.*s is not supported", BYTES_ARG(name))
                   : OK;
    }
    if (client_setting_is_for_registry(name)) {
        return OK;
    }
    if (text_contains(value, "${file:") || text_contains(value, "${env:") ||
        text_contains(value, "${dir")) {
        return fail(ERR_USAGE,
                    "%.*s uses a config provider, which is not supported; write the value itself",
                    BYTES_ARG(name));
    }
    if (!client_setting_is_secret(name) && value.len > 1 &&
        (value.at[0] == '"' || value.at[0] == '\'') && value.at[value.len - 1] == value.at[0]) {
        return fail(ERR_USAGE,
                    "%.*s: remove the quotes, which a properties file takes as part of the value",
                    BYTES_ARG(name));
    }
    return OK;
}

/* ---- TLS ---- */

static struct bytes get(struct sasl_lookup settings, const char *name)
{
    return settings.find(settings.context, name);
}

static bool has_value(struct sasl_lookup settings, const char *name, const char *value)
{
    return bytes_equal_ignoring_case(get(settings, name), bytes_of(value));
}

enum err client_security_protocol(struct sasl_lookup settings, bool *has_tls, bool *has_sasl)
{
    bool both = has_value(settings, "security.protocol", "SASL_SSL");

    *has_tls = both || has_value(settings, "security.protocol", "SSL");
    *has_sasl = both || has_value(settings, "security.protocol", "SASL_PLAINTEXT");
    if (*has_tls || *has_sasl || get(settings, "security.protocol").at == NULL ||
        has_value(settings, "security.protocol", "PLAINTEXT")) {
        return OK;
    }
    return fail(ERR_USAGE, "security.protocol must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL");
}

enum err client_tls_settings(struct sasl_lookup settings, struct tls_settings *out)
{
    struct bytes names = get(settings, "ssl.endpoint.identification.algorithm");

    *out = (struct tls_settings){
        .any_host_name =
            (names.at != NULL && names.len == 0) || bytes_equal_ignoring_case(names, BYTES("none")),
        .any_certificate = has_value(settings, "enable.ssl.certificate.verification", "false")};
    if (names.len > 0 && !out->any_host_name && !bytes_equal_ignoring_case(names, BYTES("https"))) {
        return fail(ERR_USAGE,
                    "ssl.endpoint.identification.algorithm must be https, or empty to accept any "
                    "host name");
    }
    for (size_t i = 0; i < COUNT_OF(tls_texts); i++) {
        struct bytes value = get(settings, tls_texts[i].name);
        memcpy((uint8_t *)out + tls_texts[i].at, &value, sizeof(value));
    }
    if (out->protocols.len == 0 && has_value(settings, "ssl.protocol", "TLSv1.2")) {
        out->protocols = BYTES("TLSv1.2");
    }
    return OK;
}

/* ---- SASL ---- */

/* Builds the JAAS entry that is equivalent to librdkafka-style SASL settings. NULL if out of memory. */
static const struct jaas_module *entry_of_settings(struct arena *a, struct sasl_lookup settings,
                                                   enum sasl_mechanism mechanism)
{
    static const char *const names[][2] = {{"username", "sasl.username"},
                                           {"password", "sasl.password"},
                                           {"principal", "sasl.kerberos.principal"},
                                           {"keyTab", "sasl.kerberos.keytab"}};
    struct jaas_module *m = ARENA_NEW(a, struct jaas_module);
    struct jaas_option *options = ARENA_ARRAY(a, struct jaas_option, COUNT_OF(names) + 1);

    if (m == NULL || options == NULL) {
        return NULL;
    }
    m->class_name = bytes_of(sasl_login_module(mechanism));
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        struct bytes value = get(settings, names[i][1]);
        if (value.len > 0) {
            options[i] = (struct jaas_option){m->options, bytes_of(names[i][0]),
                                              arena_format(a, "%.*s", BYTES_ARG(value))};
            m->options = &options[i];
        }
    }
    bool has_keytab = jaas_option(m, "keyTab").at != NULL;
    options[COUNT_OF(names)] = (struct jaas_option){
        m->options, has_keytab ? BYTES("useKeyTab") : BYTES("useTicketCache"), BYTES("true")};
    m->options = &options[COUNT_OF(names)];
    return a->exhausted ? NULL : m;
}

static enum err find_entry(struct arena *a, struct sasl_lookup settings,
                           enum sasl_mechanism mechanism, const struct jaas_module **out)
{
    struct bytes line = get(settings, "sasl.jaas.config");
    bool has_user = get(settings, "sasl.username").len > 0;

    if (line.len > 0 && !has_user) {
        enum err e = jaas_parse_line(a, line, out);
        return e == OK ? OK : fail(e, "sasl.jaas.config: %s", err_reason());
    }
    if ((mechanism == SASL_PLAIN || sasl_is_scram(mechanism)) &&
        (!has_user || get(settings, "sasl.password").len == 0)) {
        return fail(ERR_NOT_FOUND, "%s needs sasl.jaas.config, or sasl.username with sasl.password",
                    sasl_mechanism_name(mechanism));
    }
    *out = entry_of_settings(a, settings, mechanism);
    return *out == NULL ? fail(ERR_NOMEM, "out of memory") : OK;
}

enum err client_sasl_credentials(struct arena *arena, struct sasl_lookup settings,
                                 const struct jaas_module *entry, struct sasl_credentials *out)
{
    struct bytes name = get(settings, "sasl.mechanism");
    enum sasl_mechanism mechanism = name.len == 0 ? SASL_GSSAPI : sasl_mechanism_find(name);

    if (mechanism == SASL_MECHANISM_COUNT ||
        (name.len == 0 && get(settings, "sasl.username").len > 0)) {
        return fail(ERR_USAGE, "sasl.mechanism must be " SASL_MECHANISM_NAMES);
    }
    TRY(entry == NULL ? find_entry(arena, settings, mechanism, &entry) : OK);
    enum err e = sasl_credentials_read(mechanism, entry, settings, out);
    return e == OK || name.len > 0
               ? e
               : fail(e, "sasl.mechanism is not set, and its default fails: %s", err_reason());
}

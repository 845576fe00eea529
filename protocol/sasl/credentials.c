/* protocol/sasl/credentials.c: from JAAS options and sasl.* settings to credentials.
 *
 * Java classes cannot be loaded. Kafka's own are recognized by name, and any other is refused, because the login would not be
 * the one that the user configured.
 */
#include "protocol/sasl/credentials.h"

#include "protocol/sasl/resource.h"

#define KAFKA_SECURITY "org.apache.kafka.common.security."
#define KAFKA_OAUTH    KAFKA_SECURITY "oauthbearer."

enum { KNOWN_CLASSES_MAX = 4 };

static const struct {
    const char *setting, *known[KNOWN_CLASSES_MAX];
} class_settings[] = {
    {"sasl.login.class",
     {KAFKA_SECURITY "authenticator.DefaultLogin", KAFKA_SECURITY "kerberos.KerberosLogin",
      KAFKA_OAUTH "internals.OAuthBearerRefreshingLogin"}},
    {"sasl.client.callback.handler.class",
     {KAFKA_SECURITY "authenticator.SaslClientCallbackHandler",
      KAFKA_SECURITY "kerberos.KerberosClientCallbackHandler",
      KAFKA_OAUTH "internals.OAuthBearerSaslClientCallbackHandler"}},
    {"sasl.login.callback.handler.class",
     {KAFKA_OAUTH "OAuthBearerLoginCallbackHandler",
      KAFKA_OAUTH "secured.OAuthBearerLoginCallbackHandler",
      KAFKA_OAUTH "internals.unsecured.OAuthBearerUnsecuredLoginCallbackHandler"}},
    {"sasl.oauthbearer.jwt.retriever.class",
     {KAFKA_OAUTH "DefaultJwtRetriever", KAFKA_OAUTH "ClientCredentialsJwtRetriever",
      KAFKA_OAUTH "FileJwtRetriever"}},
};

static struct bytes setting(struct sasl_lookup settings, const char *name)
{
    return bytes_trim(settings.find(settings.context, name));
}

static struct bytes either(struct bytes first, struct bytes second)
{
    return first.len > 0 ? first : second;
}

static enum err check_classes(struct sasl_lookup settings)
{
    for (size_t i = 0; i < COUNT_OF(class_settings); i++) {
        struct bytes name = setting(settings, class_settings[i].setting);
        bool known = name.len == 0;

        for (size_t k = 0; k < KNOWN_CLASSES_MAX; k++) {
            known = known || bytes_equal(name, bytes_of(class_settings[i].known[k]));
        }
        if (!known) {
            return fail(ERR_USAGE, "%s: Weir cannot load the Java class %.*s; remove the setting",
                        class_settings[i].setting, BYTES_ARG(name));
        }
    }
    return OK;
}

static enum err read_timeout(struct sasl_lookup settings, const char *name, uint32_t *out)
{
    struct bytes text = setting(settings, name);
    int64_t ms = 0;

    if (text.len > 0 && (bytes_to_i64(text, &ms) != OK || ms < 0 || ms > INT32_MAX)) {
        return fail(ERR_USAGE, "%s must be a number of milliseconds", name);
    }
    *out = (uint32_t)ms;
    return OK;
}

static enum err read_oauth(const struct jaas_module *m, struct sasl_lookup settings,
                           struct sasl_credentials *c)
{
    c->options = m;
    c->token_url = setting(settings, "sasl.oauthbearer.token.endpoint.url");
    c->client_id = either(setting(settings, "sasl.oauthbearer.client.credentials.client.id"),
                          jaas_option(m, "clientId"));
    c->client_secret =
        either(setting(settings, "sasl.oauthbearer.client.credentials.client.secret"),
               jaas_option(m, "clientSecret"));
    c->scope = either(setting(settings, "sasl.oauthbearer.scope"), jaas_option(m, "scope"));
    c->url_encode = bytes_equal_ignoring_case(
        setting(settings, "sasl.oauthbearer.header.urlencode"), BYTES("true"));
    TRY(read_timeout(settings, "sasl.login.connect.timeout.ms", &c->connect_timeout_ms));
    TRY(read_timeout(settings, "sasl.login.read.timeout.ms", &c->read_timeout_ms));
    if (c->token_url.len > 0 && !sasl_url_is_file(c->token_url) &&
        !sasl_url_is_http(c->token_url)) {
        return fail(ERR_USAGE,
                    "sasl.oauthbearer.token.endpoint.url must start with https://, "
                    "http:// or file:");
    }
    if (sasl_url_is_http(c->token_url) && (c->client_id.len == 0 || c->client_secret.len == 0)) {
        return fail(ERR_USAGE,
                    "the token endpoint needs the JAAS options clientId and "
                    "clientSecret; signed assertions are not supported");
    }
    return sasl_trust_file(m, &c->ca_file);
}

static enum err read_kerberos(const struct jaas_module *m, struct sasl_lookup settings,
                              struct sasl_credentials *c)
{
    c->service_name =
        either(jaas_option(m, "serviceName"), setting(settings, "sasl.kerberos.service.name"));
    c->principal = jaas_option(m, "principal");
    c->keytab = jaas_flag(m, "useKeyTab") ? jaas_option(m, "keyTab") : BYTES_NULL;
    c->ticket_cache = jaas_option(m, "ticketCache");
    if (c->service_name.len == 0) {
        return fail(ERR_USAGE, "GSSAPI needs sasl.kerberos.service.name, which is usually kafka");
    }
    return OK;
}

enum err sasl_trust_file(const struct jaas_module *module, struct bytes *out)
{
    *out = jaas_option(module, "ssl.truststore.location");
    if (jaas_option(module, "ssl.truststore.certificates").len > 0 ||
        (out->len > 0 &&
         !bytes_equal_ignoring_case(jaas_option(module, "ssl.truststore.type"), BYTES("PEM")))) {
        return fail(ERR_USAGE,
                    "the trust store of an OAuth endpoint must be a PEM file: set the "
                    "JAAS options ssl.truststore.location and ssl.truststore.type=PEM");
    }
    return OK;
}

enum err sasl_credentials_read(enum sasl_mechanism mechanism, const struct jaas_module *jaas,
                               struct sasl_lookup settings, struct sasl_credentials *out)
{
    const struct jaas_module *m = jaas_find(jaas, sasl_login_module(mechanism));

    *out = (struct sasl_credentials){.mechanism = mechanism};
    TRY(check_classes(settings));
    if (mechanism == SASL_OAUTHBEARER) {
        return read_oauth(m, settings, out);
    }
    if (mechanism == SASL_GSSAPI) {
        return read_kerberos(m, settings, out);
    }
    if (m == NULL) { /* Java accepts a PLAIN entry for SCRAM, and vice versa */
        m = jaas_find(jaas,
                      sasl_login_module(mechanism == SASL_PLAIN ? SASL_SCRAM_SHA_256 : SASL_PLAIN));
    }
    out->username = jaas_option(m, "username");
    out->password = jaas_option(m, "password");
    out->delegation_token = jaas_flag(m, "tokenauth");
    if (out->username.len == 0 || out->password.len == 0) {
        return fail(ERR_USAGE,
                    "%s needs a JAAS entry for %s with the options username and password",
                    sasl_mechanism_name(mechanism), sasl_login_module(mechanism));
    }
    return OK;
}

/* broker/config/config_guard.c: which protective settings are rejected.
 *
 * RULE     A setting is rejected exactly if Kafka would protect something with it and Weir would not. An unused entry of
 *          listener.security.protocol.map is harmless, and common in compose files.
 * ACLS     Kafka's standard authorizer is built in. Any other class is rejected.
 */
#include "broker/config/config_guard.h"

#include "broker/config/config_value.h"
#include "broker/config/image_variables.h"
#include "broker/config/listener_protocol.h"

#define STANDARD_AUTHORIZER BYTES("org.apache.kafka.metadata.authorizer.StandardAuthorizer")

/* Only the default value of these settings is accepted. */
static const struct {
    enum config_key key;
    const char *reason;
} guards[] = {
    {CONFIG_ALTER_CONFIG_POLICY_CLASS_NAME,
     "Weir cannot load Java policies, so every change of settings would be allowed. Remove the "
     "setting to accept that"},
    {CONFIG_AUTHORIZER_CLASS_NAME,
     "Weir cannot load Java authorizers. Use "
     "org.apache.kafka.metadata.authorizer.StandardAuthorizer, which is built in"},
    {CONFIG_CLIENT_QUOTA_CALLBACK_CLASS,
     "Weir cannot load Java classes. Remove the setting, and set quotas with 'weir quota set'"},
    {CONFIG_CREATE_TOPIC_POLICY_CLASS_NAME,
     "Weir cannot load Java policies, so every new topic would be allowed. Remove the setting to "
     "accept that"},
    {CONFIG_PRINCIPAL_BUILDER_CLASS,
     "Weir cannot load Java classes, so clients would get other principals. Use "
     "ssl.principal.mapping.rules or sasl.kerberos.principal.to.local.rules"},
    {CONFIG_SSL_ENGINE_FACTORY_CLASS,
     "Weir cannot load Java classes, so its keys and checks would not be used. Use the "
     "ssl.keystore.* and ssl.truststore.* settings"},
};

const char *config_guard(enum config_key key, struct bytes value)
{
    int64_t number;

    value = bytes_trim(value);
    if (key == CONFIG_LOG_CLEANER_THREADS && bytes_to_i64(value, &number) == OK && number == 0) {
        return "Weir would still compact topics. Use log.cleaner.enable=false instead";
    }
    if (key == CONFIG_AUTHORIZER_CLASS_NAME && bytes_equal(value, STANDARD_AUTHORIZER)) {
        return NULL;
    }

    for (size_t i = 0; value.len > 0 && i < COUNT_OF(guards); i++) {
        if (guards[i].key == key && !bytes_equal(value, bytes_of(config_info(key)->default_text))) {
            return guards[i].reason;
        }
    }
    return NULL;
}

/* ---- listeners ---- */

/* Returns true if this node is a broker and has no listener with this name. Clients that are meant for that listener would then be
 * served by another listener, with another security protocol. */
static bool lacks_listener(const struct config *c, struct bytes listener)
{
    struct listener_config own[LISTENER_COUNT_MAX];
    int count = 0;
    bool found = !config_list_has(config_text(c, CONFIG_PROCESS_ROLES), BYTES("broker")) ||
                 config_list_has(config_text(c, CONFIG_CONTROLLER_LISTENER_NAMES), listener) ||
                 config_listeners(config_text(c, CONFIG_LISTENERS), own, &count) != OK;

    for (int i = 0; i < count; i++) {
        found = found || bytes_equal_ignoring_case(own[i].name, listener);
    }
    return !found;
}

static enum err check_protocol(const struct config *c, enum config_key key, struct bytes listener)
{
    struct bytes protocol = listener_protocol_text(c, listener);

    if (protocol.at != NULL && security_protocol_find(protocol) == SECURITY_PROTOCOL_COUNT) {
        return fail(ERR_USAGE,
                    "listener.security.protocol.map: listener %.*s has the unknown protocol %.*s. "
                    "Use PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL",
                    BYTES_ARG(listener), BYTES_ARG(protocol));
    }
    if ((key == CONFIG_ADVERTISED_LISTENERS || key == CONFIG_INTER_BROKER_LISTENER_NAME) &&
        listener_protocol(c, listener) != SECURITY_PLAINTEXT && lacks_listener(c, listener)) {
        return fail(ERR_USAGE, "%s names the %.*s listener %.*s, which is not in listeners",
                    config_info(key)->name, BYTES_ARG(protocol), BYTES_ARG(listener));
    }
    /* As in Kafka, controller listeners need no entry while the map has its default value. */
    bool implied = !config_is_set(c, CONFIG_LISTENER_SECURITY_PROTOCOL_MAP) &&
                   config_list_has(config_text(c, CONFIG_CONTROLLER_LISTENER_NAMES), listener);
    if (protocol.at == NULL && key == CONFIG_LISTENERS && !implied) {
        return fail(ERR_USAGE,
                    "listener %.*s has no protocol: add %.*s:PLAINTEXT to "
                    "listener.security.protocol.map",
                    BYTES_ARG(listener), BYTES_ARG(listener));
    }
    return OK;
}

struct listener_check {
    const struct config *config;
    enum config_key key;
    enum err err;
};

/* An element is "NAME" or "NAME://host:port". */
static void check_listener(void *context, struct bytes element)
{
    struct listener_check *l = context;

    if (l->err == OK) {
        l->err = check_protocol(l->config, l->key, bytes_take_until(&element, ':'));
    }
}

static enum err check_inter_broker_protocol(const struct config *c)
{
    struct bytes wanted = config_text(c, CONFIG_SECURITY_INTER_BROKER_PROTOCOL);
    enum security_protocol protocol = security_protocol_find(wanted);

    if (protocol != SECURITY_PLAINTEXT &&
        protocol != listener_protocol(c, inter_broker_listener(c))) {
        return fail(ERR_USAGE,
                    "security.inter.broker.protocol=%.*s, but the inter-broker listener %.*s has "
                    "another protocol. Set only inter.broker.listener.name",
                    BYTES_ARG(wanted), BYTES_ARG(inter_broker_listener(c)));
    }
    return OK;
}

/* Also checks the controller listener: a broker does not listen on it, but connects to controllers through it. */
static enum err check_listeners(const struct config *c)
{
    static const enum config_key keys[] = {CONFIG_LISTENERS, CONFIG_ADVERTISED_LISTENERS,
                                           CONFIG_CONTROLLER_LISTENER_NAMES,
                                           CONFIG_INTER_BROKER_LISTENER_NAME};

    for (size_t i = 0; i < COUNT_OF(keys); i++) {
        struct listener_check l = {.config = c, .key = keys[i]};

        config_list_each(config_text(c, keys[i]), check_listener, &l);
        TRY(l.err);
    }
    return check_inter_broker_protocol(c);
}

/* ---- the other settings ---- */

static enum err check_setting(const char *name, enum config_key key, struct bytes value)
{
    const char *reason = config_guard(key, value);

    return reason == NULL ? OK : fail(ERR_USAGE, "%s is not supported: %s", name, reason);
}

/* Rejects a config provider reference ("${provider:path}"), which Kafka would resolve and Weir cannot. */
static enum err check_provider(const struct config *c, const char *name, struct bytes value)
{
    struct bytes key = bytes_of(name);
    bool is_for_security = bytes_starts_with(key, BYTES("ssl.")) ||
                           bytes_starts_with(key, BYTES("sasl.")) ||
                           bytes_starts_with(key, BYTES("listener.name."));

    if (config_text(c, CONFIG_CONFIG_PROVIDERS).len == 0 || value.len == 0 ||
        memmem(value.at, value.len, "${", 2) == NULL ||
        (is_for_security && !config_has_secured_listener(c))) {
        return OK;
    }
    return fail(ERR_USAGE, "%s: config.providers is not supported. Write the value itself", name);
}

/* Rejects non-standard trust manager algorithms. They belong to Java security providers, whose trust rules Weir cannot apply. */
static enum err check_trust_manager(const struct config *c, const char *name, struct bytes value)
{
    value = bytes_trim(value);
    if (value.len == 0 || !config_has_secured_listener(c) ||
        config_list_has(BYTES("PKIX,SunPKIX,SunX509,X509,X.509,IbmX509,IbmPKIX"), value)) {
        return OK;
    }
    return fail(ERR_USAGE, "%s: only PKIX is supported, with the ssl.truststore.* settings", name);
}

static struct bytes tls_setting(const struct config *c, struct bytes listener, enum config_key key)
{
    struct bytes own = config_of_listener(c, listener, BYTES_NULL, key);
    bool is_inherited =
        key != CONFIG_SSL_CLIENT_AUTH || listener_protocol(c, listener) == SECURITY_SSL;

    return own.at == NULL && is_inherited ? bytes_trim(config_text(c, key)) : own;
}

/* Does a listener verify client certificates with the system's authorities? */
static bool lacks_trust_store(const struct config *c)
{
    struct listener_config own[LISTENER_COUNT_MAX];
    int count = 0;

    count = config_listeners(config_text(c, CONFIG_LISTENERS), own, &count) == OK ? count : 0;
    for (int i = 0; i < count; i++) {
        struct bytes name = own[i].name, auth = tls_setting(c, name, CONFIG_SSL_CLIENT_AUTH);

        if (security_protocol_has_tls(listener_protocol(c, name)) && auth.len > 0 &&
            !bytes_equal_ignoring_case(auth, BYTES("none")) &&
            tls_setting(c, name, CONFIG_SSL_TRUSTSTORE_LOCATION).len == 0 &&
            tls_setting(c, name, CONFIG_SSL_TRUSTSTORE_CERTIFICATES).len == 0) {
            return true;
        }
    }
    return false;
}

/* Rejects trust options that Weir would ignore: Java options in KAFKA_OPTS, and librdkafka's name for a revocation list. */
static enum err check_foreign_trust(const struct config *c, const struct config_extra *extra)
{
    struct bytes name = bytes_of(extra->name), value = bytes_of(extra->value);
    bool names_crl = value.len > 0 && bytes_ends_with(name, BYTES("ssl.crl.location")) &&
                     config_listener_key(name) != CONFIG_WEIR_SSL_CRL_LOCATION;

    if ((names_crl || (bytes_equal(name, BYTES(JAVA_CHECK_REVOCATION)) &&
                       bytes_equal_ignoring_case(value, BYTES("true")))) &&
        config_has_secured_listener(c)) {
        return fail(ERR_USAGE,
                    "%s is not supported: Weir would accept revoked certificates. Remove it, and "
                    "set weir.ssl.crl.location to a file of revocation lists",
                    extra->name);
    }
    if (bytes_equal(name, BYTES(JAVA_TRUST_STORE)) && lacks_trust_store(c)) {
        return fail(ERR_USAGE,
                    "%s is not supported: Weir would accept client certificates of every public "
                    "authority. Set ssl.truststore.location",
                    extra->name);
    }
    return OK;
}

enum err config_guards_check(const struct config *c)
{
    const struct config_extra *extra;

    for (int i = 0; i < CONFIG_KEY_COUNT; i++) {
        enum config_key key = (enum config_key)i;

        if (!config_is_set(c, key)) {
            continue;
        }
        TRY(check_setting(config_info(key)->name, key, config_text(c, key)));
        if (config_info(key)->use == CONFIG_HONOURED) {
            TRY(check_provider(c, config_info(key)->name, config_text(c, key)));
        }
    }
    for (int i = 0; (extra = config_extra(c, i)) != NULL; i++) {
        TRY(check_setting(extra->name, config_listener_key(bytes_of(extra->name)),
                          bytes_of(extra->value)));
        TRY(check_foreign_trust(c, extra));
        if (config_listener_key(bytes_of(extra->name)) == CONFIG_SSL_TRUSTMANAGER_ALGORITHM) {
            TRY(check_trust_manager(c, extra->name, bytes_of(extra->value)));
        }
        if (config_name_of(bytes_of(extra->name)).of_listener) {
            TRY(check_provider(c, extra->name, bytes_of(extra->value)));
        }
    }
    TRY(check_trust_manager(c, config_info(CONFIG_SSL_TRUSTMANAGER_ALGORITHM)->name,
                            config_text(c, CONFIG_SSL_TRUSTMANAGER_ALGORITHM)));
    return check_listeners(c);
}

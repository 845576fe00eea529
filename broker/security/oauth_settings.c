/* broker/security/oauth_settings.c: chooses between verified and unsigned tokens, and reads the rules for either.
 *
 * KAFKA    Kafka verifies signatures only if its validator class is configured, and otherwise ignores the JWKS URL.
 * STRIMZI  Strimzi's library takes its settings as oauth.* options of the JAAS entry, usually next to a placeholder for unsigned
 *          tokens. Weir honours each option for which it has an equivalent setting. An unsupported option that would reject tokens is
 *          a configuration error. All other options are only logged.
 */
#include "broker/security/oauth_settings.h"

#include "base/java_options.h"
#include "base/log.h"
#include "broker/config/listener_protocol.h"

#include <stdlib.h>

#define UNSECURED_HANDLER \
    "oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler"
#define SET_THE_URL "set sasl.oauthbearer.jwks.endpoint.url, so that signatures can be verified"

/* The settings that may also be JAAS options, under their own name or under Strimzi's. */
static const struct {
    enum config_key key;
    const char *option;
} aliases[] = {
    {CONFIG_SASL_OAUTHBEARER_JWKS_ENDPOINT_URL, "oauth.jwks.endpoint.uri"},
    {CONFIG_SASL_OAUTHBEARER_EXPECTED_ISSUER, "oauth.valid.issuer.uri"},
    {CONFIG_SASL_OAUTHBEARER_EXPECTED_AUDIENCE, NULL},
    {CONFIG_SASL_OAUTHBEARER_SUB_CLAIM_NAME, "oauth.username.claim"},
};

/* Unless they are empty or false, these options reject tokens, change the user's name, or restrict which servers are trusted. */
static const char *const unsupported_options[] = {
    "oauth.check.access.token.type",    "oauth.custom.claim.check",
    "oauth.introspection.endpoint.uri", "oauth.ssl.truststore.certificates",
    "oauth.ssl.truststore.location",    "oauth.username.prefix",
    "oauth.valid.token.type",
};

/* ---- lookups ---- */

static bool mentions(struct bytes text, const char *word)
{
    for (size_t i = 0; i < text.len; i++) {
        if (bytes_equal_ignoring_case(bytes_slice(text, i, strlen(word)), bytes_of(word))) {
            return true;
        }
    }
    return false;
}

static struct bytes either(struct bytes first, struct bytes second)
{
    return first.len > 0 ? first : second;
}

static struct bytes option(const struct jaas_module *module, const char *name)
{
    return name == NULL ? BYTES_NULL : bytes_trim(jaas_option(module, name));
}

/* Returns the most specific value that is set and not empty, so that an empty override cannot turn a check off. Ignores defaults. */
static struct bytes given_setting(const struct sasl_scope *scope, enum config_key key)
{
    const struct config *c = scope->node->config;
    struct bytes own = either(config_of_listener(c, scope->listener, BYTES("OAUTHBEARER"), key),
                              config_of_listener(c, scope->listener, BYTES_NULL, key));

    return either(own, config_is_set(c, key) ? bytes_trim(config_text(c, key)) : BYTES_NULL);
}

/* Returns the setting, or else the equivalent JAAS option. */
static struct bytes given(const struct sasl_scope *scope, const struct jaas_module *module,
                          enum config_key key)
{
    struct bytes value = given_setting(scope, key);

    for (size_t i = 0; i < COUNT_OF(aliases); i++) {
        if (aliases[i].key == key) {
            value = either(value, option(module, config_info(key)->name));
            value = either(value, option(module, aliases[i].option));
        }
    }
    return value;
}

struct bytes oauth_jwks_url(const struct sasl_scope *scope, const struct jaas_module *module)
{
    return given(scope, module, CONFIG_SASL_OAUTHBEARER_JWKS_ENDPOINT_URL);
}

static const struct jaas_option *first_option(const struct sasl_offer *offer)
{
    return offer->module == NULL ? NULL : offer->module->options;
}

/* Returns true if the JAAS option is meant for a validator of signed tokens. The option publicKeyPath is from Confluent's token
 * service. */
static bool is_validator_option(struct bytes name)
{
    return bytes_starts_with(name, BYTES("oauth.")) ||
           bytes_starts_with(name, BYTES("sasl.oauthbearer.")) || mentions(name, "jwks") ||
           bytes_equal(name, BYTES("publicKeyPath"));
}

/* ---- unsigned tokens ---- */

static bool is_url_of_a_listener(const struct node *n, struct bytes name)
{
    const enum config_key key = CONFIG_SASL_OAUTHBEARER_JWKS_ENDPOINT_URL;

    for (int i = 0; i < n->endpoints.count + n->endpoints.count_controllers; i++) {
        struct bytes listener = n->endpoints.listeners[i].name;

        if (listener_setting_is(name, listener, BYTES("OAUTHBEARER"), key) ||
            listener_setting_is(name, listener, BYTES_NULL, key)) {
            return security_protocol_has_sasl(listener_protocol(n->config, listener));
        }
    }
    return false;
}

/* Fails if the settings suggest that this listener was meant to verify tokens. */
static enum err check_no_verification_is_meant(const struct sasl_scope *scope)
{
    static const enum config_key keys[] = {CONFIG_SASL_OAUTHBEARER_EXPECTED_ISSUER,
                                           CONFIG_SASL_OAUTHBEARER_EXPECTED_AUDIENCE,
                                           CONFIG_SASL_OAUTHBEARER_JWT_VALIDATOR_CLASS};
    const struct config *c = scope->node->config;
    const struct config_extra *extra;
    bool another_verifies = false;

    if (mentions(config_text(c, CONFIG_SASL_JAAS_CONFIG), "jwks") ||
        mentions(config_of_listener(c, scope->listener, BYTES_NULL, CONFIG_SASL_JAAS_CONFIG),
                 "jwks")) {
        return fail(ERR_USAGE, "another JAAS entry hides the one with the JWKS URL; " SET_THE_URL);
    }
    if (bytes_of(getenv("OAUTH_JWKS_ENDPOINT_URI")).len > 0 ||
        java_property(bytes_of(getenv("KAFKA_OPTS")), "oauth.jwks.endpoint.uri").len > 0) {
        return fail(ERR_USAGE,
                    "Weir does not read Strimzi's JWKS URL from the environment; " SET_THE_URL);
    }
    for (int i = 0; (extra = config_extra(c, i)) != NULL; i++) {
        struct bytes name = bytes_of(extra->name);

        if (!mentions(name, "jwk") || !(mentions(name, "url") || mentions(name, "uri")) ||
            extra->value[0] == 0) {
            continue;
        }
        if (!is_url_of_a_listener(scope->node, name)) {
            return fail(ERR_USAGE,
                        "%s applies to no listener, so unsigned tokens would be accepted; correct "
                        "its name",
                        extra->name);
        }
        another_verifies = true;
    }
    for (size_t i = 0; i < COUNT_OF(keys); i++) {
        struct bytes value = given_setting(scope, keys[i]);
        bool is_for_another = another_verifies && bytes_equal(value, config_text(c, keys[i]));

        if (value.len > 0 && !is_for_another &&
            !bytes_equal(value, bytes_of(config_info(keys[i])->default_text))) {
            return fail(ERR_USAGE, "%s has no effect on unsigned tokens; " SET_THE_URL,
                        config_info(keys[i])->name);
        }
    }
    return OK;
}

static enum err read_unsecured(struct sasl_offer *offer, struct bytes handler)
{
    const struct jaas_module *m = offer->module;
    struct jwt_rules *r = &offer->rules;

    if (handler.len > 0 ? !mentions(handler, UNSECURED_HANDLER) : m == NULL) {
        return fail(ERR_USAGE, SET_THE_URL);
    }
    for (const struct jaas_option *o = first_option(offer); o != NULL; o = o->next) {
        if (is_validator_option(o->name)) {
            return fail(ERR_USAGE,
                        "the JAAS option %.*s has no effect, and unsigned tokens would be "
                        "accepted; " SET_THE_URL,
                        BYTES_ARG(o->name));
        }
    }
    TRY(handler.len > 0 ? OK : check_no_verification_is_meant(&offer->scope));
    r->unsecured = true;
    r->subject_claim = either(option(m, "unsecuredValidatorPrincipalClaimName"), BYTES("sub"));
    if (bytes_to_i64(either(option(m, "unsecuredValidatorAllowableClockSkewMs"), BYTES("0")),
                     &r->clock_skew_ms) != OK ||
        r->clock_skew_ms < 0 || r->clock_skew_ms > INT32_MAX) {
        return fail(ERR_USAGE, "unsecuredValidatorAllowableClockSkewMs must not be negative");
    }
    log_warn(
        "OAUTHBEARER accepts unsigned tokens, so any client can log in as any user; use this "
        "only for development",
        "listener=%.*s", BYTES_ARG(offer->scope.listener));
    return OK;
}

/* ---- signed tokens ---- */

static bool is_in_force(const struct sasl_offer *offer, const struct jaas_option *o)
{
    for (size_t i = 0; i < COUNT_OF(aliases); i++) {
        if (bytes_equal(o->name, bytes_of(config_info(aliases[i].key)->name)) ||
            bytes_equal(o->name, bytes_of(aliases[i].option))) {
            return bytes_equal(bytes_trim(o->value),
                               given(&offer->scope, offer->module, aliases[i].key));
        }
    }
    return (bytes_equal(o->name, BYTES("oauth.check.audience")) ||
            bytes_equal(o->name, BYTES("oauth.client.id"))) &&
           bytes_equal(offer->rules.audiences, option(offer->module, "oauth.client.id"));
}

static enum err check_options(const struct sasl_offer *offer)
{
    for (size_t i = 0; i < COUNT_OF(unsupported_options); i++) {
        struct bytes value = option(offer->module, unsupported_options[i]);

        if (value.len > 0 && !bytes_equal_ignoring_case(value, BYTES("false"))) {
            return fail(ERR_USAGE,
                        "the JAAS option %s is not supported; remove it to accept tokens without "
                        "it%s",
                        unsupported_options[i],
                        strstr(unsupported_options[i], ".ssl.") == NULL
                            ? ""
                            : ", or use the option ssl.truststore.location");
        }
    }
    for (const struct jaas_option *o = first_option(offer); o != NULL; o = o->next) {
        if (is_validator_option(o->name) && !is_in_force(offer, o)) {
            log_warn("a JAAS option has no effect; the sasl.oauthbearer.* settings apply instead",
                     "listener=%.*s option=%.*s", BYTES_ARG(offer->scope.listener),
                     BYTES_ARG(o->name));
        }
    }
    return OK;
}

static enum err read_verified(struct sasl_offer *offer, struct bytes handler)
{
    const struct sasl_scope *scope = &offer->scope;
    const struct jaas_module *m = offer->module;
    struct jwt_rules *r = &offer->rules;
    bool needs_audience = jaas_flag(m, "oauth.check.audience");
    int64_t skew_s = 0;

    TRY(sasl_setting_number(scope, CONFIG_SASL_OAUTHBEARER_CLOCK_SKEW_SECONDS, &skew_s));
    r->clock_skew_ms = skew_s * 1000;
    r->subject_claim =
        either(given(scope, m, CONFIG_SASL_OAUTHBEARER_SUB_CLAIM_NAME), BYTES("sub"));
    r->issuer = given(scope, m, CONFIG_SASL_OAUTHBEARER_EXPECTED_ISSUER);
    r->audiences = either(given(scope, m, CONFIG_SASL_OAUTHBEARER_EXPECTED_AUDIENCE),
                          needs_audience ? option(m, "oauth.client.id") : BYTES_NULL);
    if (r->audiences.len == 0 &&
        (needs_audience ||
         !sasl_setting_flag(scope, CONFIG_SASL_OAUTHBEARER_ALLOW_UNVERIFIED_AUDIENCE))) {
        return fail(ERR_USAGE, "set sasl.oauthbearer.expected.audience, %s",
                    needs_audience ? "which the JAAS option oauth.check.audience needs"
                                   : "or accept tokens for any service with "
                                     "sasl.oauthbearer.allow.unverified.audience=true");
    }
    if (r->issuer.len == 0 &&
        !sasl_setting_flag(scope, CONFIG_SASL_OAUTHBEARER_ALLOW_UNVERIFIED_ISSUER)) {
        return fail(ERR_USAGE,
                    "set sasl.oauthbearer.expected.issuer, or accept any issuer with "
                    "sasl.oauthbearer.allow.unverified.issuer=true");
    }
    if (mentions(handler, UNSECURED_HANDLER)) {
        log_warn("the validator class for unsigned tokens has no effect, because a JWKS URL is set",
                 "listener=%.*s", BYTES_ARG(scope->listener));
    }
    return check_options(offer);
}

/* ---- choosing between the two ---- */

enum err oauth_settings_read(struct sasl_offer *offer)
{
    static const char *const handlers[] = {
        "oauthbearer.OAuthBearerValidatorCallbackHandler",
        "oauthbearer.secured.OAuthBearerValidatorCallbackHandler", UNSECURED_HANDLER, NULL};
    static const char *const validators[] = {"oauthbearer.DefaultJwtValidator",
                                             "oauthbearer.BrokerJwtValidator", NULL};
    const struct sasl_scope *scope = &offer->scope;
    const struct jaas_module *m = offer->module;
    struct bytes handler = given_setting(scope, CONFIG_SASL_SERVER_CALLBACK_HANDLER_CLASS);

    TRY(sasl_check_class(offer, CONFIG_SASL_SERVER_CALLBACK_HANDLER_CLASS, handlers));
    TRY(sasl_check_class(offer, CONFIG_SASL_OAUTHBEARER_JWT_VALIDATOR_CLASS, validators));
    if (m != NULL && jaas_find(m->next, sasl_login_module(SASL_OAUTHBEARER)) != NULL) {
        return fail(ERR_USAGE, "the JAAS section has several entries for OAUTHBEARER; merge them");
    }
    offer->rules.required_scope = option(m, "unsecuredValidatorRequiredScope");
    offer->rules.scope_claim =
        either(option(m, "unsecuredValidatorScopeClaimName"), BYTES("scope"));
    return oauth_jwks_url(scope, m).len > 0 ? read_verified(offer, handler)
                                            : read_unsecured(offer, handler);
}

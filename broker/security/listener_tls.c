/* broker/security/listener_tls.c: looks up the ssl.* settings of a listener.
 *
 * One table names the settings that are passed on as text, so each of them can also be changed at run time.
 */
#include "broker/security/listener_tls.h"

#include "broker/config/listener_protocol.h"
#include "broker/image/listener_settings.h"

/* The string settings, and their offsets in struct tls_settings. */
static const struct {
    enum config_key key;
    size_t offset;
} texts[] = {
    {CONFIG_SSL_KEYSTORE_LOCATION, offsetof(struct tls_settings, keystore_location)},
    {CONFIG_SSL_KEYSTORE_PASSWORD, offsetof(struct tls_settings, keystore_password)},
    {CONFIG_SSL_KEYSTORE_KEY, offsetof(struct tls_settings, key)},
    {CONFIG_SSL_KEYSTORE_CERTIFICATE_CHAIN, offsetof(struct tls_settings, certificate_chain)},
    {CONFIG_SSL_KEY_PASSWORD, offsetof(struct tls_settings, key_password)},
    {CONFIG_SSL_TRUSTSTORE_LOCATION, offsetof(struct tls_settings, truststore_location)},
    {CONFIG_SSL_TRUSTSTORE_PASSWORD, offsetof(struct tls_settings, truststore_password)},
    {CONFIG_SSL_TRUSTSTORE_CERTIFICATES, offsetof(struct tls_settings, truststore_certificates)},
    {CONFIG_WEIR_SSL_CRL_LOCATION, offsetof(struct tls_settings, crl_location)},
    {CONFIG_SSL_ENABLED_PROTOCOLS, offsetof(struct tls_settings, protocols)},
    {CONFIG_SSL_CIPHER_SUITES, offsetof(struct tls_settings, cipher_suites)},
};

bool listener_tls_reloads(enum config_key key)
{
    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        if (texts[i].key == key) {
            return true;
        }
    }
    return key == CONFIG_SSL_CLIENT_AUTH || key == CONFIG_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM;
}

bool listener_tls_reloads_name(struct bytes name)
{
    return listener_tls_reloads(config_listener_key(name)) ||
           config_is_general_tls(config_find(name));
}

enum err listener_tls_settings(const struct config_view *v, struct bytes listener,
                               struct tls_settings *out)
{
    /* As in KIP-684, a SASL_SSL listener uses ssl.client.auth only if it is set with the listener's prefix. */
    struct bytes auth = listener_protocol(v->config, listener) == SECURITY_SASL_SSL
                            ? listener_own_setting(v, listener, BYTES_NULL, CONFIG_SSL_CLIENT_AUTH)
                            : listener_setting(v, listener, BYTES_NULL, CONFIG_SSL_CLIENT_AUTH);
    struct bytes identification =
        listener_setting(v, listener, BYTES_NULL, CONFIG_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM);

    *out = (struct tls_settings){.any_host_name = bytes_trim(identification).len == 0};
    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        *(struct bytes *)((uintptr_t)out + texts[i].offset) =
            bytes_trim(listener_setting(v, listener, BYTES_NULL, texts[i].key));
    }
    auth = bytes_trim(auth);
    if (bytes_equal_ignoring_case(auth, BYTES("required"))) {
        out->client_auth = TLS_CLIENT_AUTH_REQUIRED;
    } else if (bytes_equal_ignoring_case(auth, BYTES("requested"))) {
        out->client_auth = TLS_CLIENT_AUTH_REQUESTED;
    } else if (auth.at != NULL && !bytes_equal_ignoring_case(auth, BYTES("none"))) {
        return fail(ERR_USAGE, "ssl.client.auth must be required, requested or none");
    }
    return OK;
}

static bool has_truststore(const struct tls_settings *s)
{
    return s->truststore_location.len + s->truststore_certificates.len > 0;
}

bool listener_tls_admits_more(const struct config_view *fixed, const struct config_view *dynamic,
                              struct bytes listener)
{
    struct tls_settings f, d;

    return listener_tls_settings(fixed, listener, &f) == OK &&
           listener_tls_settings(dynamic, listener, &d) == OK &&
           ((d.client_auth == TLS_CLIENT_AUTH_REQUIRED && f.client_auth != d.client_auth) ||
            (d.crl_location.len > 0 && !bytes_equal(f.crl_location, d.crl_location)) ||
            (f.client_auth != TLS_CLIENT_AUTH_NONE && has_truststore(&d) && !has_truststore(&f)));
}

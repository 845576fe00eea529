/* protocol/sasl/credentials.h: what a client logs in with, and how Kafka's client settings describe it. */
#pragma once

#include "protocol/sasl/jaas.h"
#include "protocol/sasl/mechanism.h"

/* All text is borrowed. Fields that the mechanism does not use are ignored. */
struct sasl_credentials {
    enum sasl_mechanism mechanism;

    /* For PLAIN and SCRAM. If `delegation_token` is set (SCRAM only), `username` is the token id and `password` its HMAC in base64. */
    struct bytes username, password;
    bool delegation_token;

    /* OAUTHBEARER uses `token` if it is set, else requests one from `token_url`, else makes an unsecured token from `options`. */
    struct bytes token;
    struct bytes
        token_url; /* an OAuth token endpoint (http or https), or a file: URL of a file with the token */
    struct bytes client_id, client_secret, scope;
    struct bytes ca_file; /* PEM, for https. Empty: the system's certificates. */
    struct bytes ca_text; /* if not empty, it is used instead of reading ca_file */
    bool url_encode;      /* percent-encode the id and the secret in the Authorization header */
    uint32_t connect_timeout_ms, read_timeout_ms; /* 0: the default */
    const struct jaas_module *options; /* extension_* and unsecuredLogin* options; may be NULL */

    /* GSSAPI. Without a keytab, the tickets come from `ticket_cache`, or from the default cache that kinit fills. */
    struct bytes service_name, principal, keytab, ticket_cache;
    struct bytes keytab_content; /* if not empty, it is used instead of reading `keytab` */
};

/* Looks up a setting by Kafka's name, such as "sasl.oauthbearer.token.endpoint.url". Returns BYTES_NULL if it is not set. */
struct sasl_lookup {
    struct bytes (*find)(const void *context, const char *name);
    const void *context;
};

/* Fills `out` as a Java client would from its JAAS entries (may be NULL) and its sasl.* settings. The caller
 * resolves sasl.mechanism and sasl.jaas.config. Returns ERR_USAGE if something is missing, or a setting names a
 * Java class that is not Kafka's. */
enum err sasl_credentials_read(enum sasl_mechanism mechanism, const struct jaas_module *jaas,
                               struct sasl_lookup settings, struct sasl_credentials *out);

/* Sets *out to the PEM file that the ssl.truststore.* options of an OAUTHBEARER entry name, or to null. Fails with ERR_USAGE if the
 * options describe another kind of trust store. */
enum err sasl_trust_file(const struct jaas_module *module, struct bytes *out);

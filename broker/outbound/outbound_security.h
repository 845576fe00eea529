/* broker/outbound/outbound_security.h: the parsed form of the properties of broker/outbound/outbound_settings.h.
 *
 * THREADS  One thread at a time.
 */
#pragma once

#include "protocol/sasl/client_properties.h"

/* The files that properties can name. */
enum outbound_file {
    OUTBOUND_KEYSTORE,
    OUTBOUND_KEY,
    OUTBOUND_TRUSTSTORE,
    OUTBOUND_CRL,
    OUTBOUND_KEYTAB,
    OUTBOUND_OAUTH_CA,
    OUTBOUND_OAUTH_TOKEN,
    OUTBOUND_REGISTRY_CA,
    OUTBOUND_FILE_COUNT
};

/* All text is in `arena`. */
struct outbound_security {
    struct arena arena;
    const struct outbound_setting *settings;
    struct bytes client_id; /* may be empty */
    int32_t request_timeout_ms, setup_timeout_ms;
    bool has_tls, has_sasl;
    struct tls_settings tls;
    struct sasl_credentials credentials;
    struct {
        struct bytes path, content; /* both are empty if the file is not used */
    } files[OUTBOUND_FILE_COUNT];
};

/* Parses the properties. Returns the same errors as outbound_settings_check(). Call
 * outbound_security_deinit() in any case. */
enum err outbound_security_read(struct outbound_security *s, struct bytes properties);
void outbound_security_deinit(struct outbound_security *s);
/* Sets *authorization to the Authorization header for a schema registry, or to null. Can fail with
 * ERR_USAGE or ERR_NOMEM. */
enum err outbound_security_registry_login(struct outbound_security *s, struct bytes *authorization);

/* Loads the TLS context; blocks. Returns the same errors as tls_client_new(). */
enum err outbound_security_load_tls(const struct outbound_security *s, struct env *env,
                                    struct tls_context **out);

/* base/tls.h: TLS settings, keys and certificates, loaded into a context from which connections are made (base/transport.h).
 *
 * OpenSSL is used only in base/tls*.c. It is initialised by the first call, so a process without TLS does not pay for it.
 *
 * FORMATS  A store is recognised by its content, whatever ssl.keystore.type or the file name say: PEM (a key, encrypted or not,
 *          and certificates) or PKCS12. JKS and JCEKS are rejected with the keytool command that converts them.
 * REVOCATION  With `crl_location`, a peer is rejected if a list names a certificate of its chain, or if the issuer of its own
 *          certificate has no list there. An expired list still applies.
 * OWNER    A context is immutable once it is in use, and any thread may use it. It is reference counted: a connection keeps its own reference.
 * ERRORS   ERR_USAGE with a reason that names the setting and never contains a secret; ERR_NOMEM; errors of reading a file.
 */
#pragma once

#include "base/env.h"

enum tls_client_auth { TLS_CLIENT_AUTH_NONE, TLS_CLIENT_AUTH_REQUESTED, TLS_CLIENT_AUTH_REQUIRED };

/* Kafka's ssl.* settings. A null or empty field is not set. The strings must stay valid only during the call that takes them. */
struct tls_settings {
    struct bytes keystore_location; /* PKCS12, or PEM with the certificate chain and the key */
    struct bytes keystore_password;
    struct bytes key_location;           /* PEM, if the key has a file of its own */
    struct bytes key, certificate_chain; /* PEM text, instead of a location */
    struct bytes key_password;
    struct bytes truststore_location; /* PKCS12 or PEM. The default is the system's trust store. */
    struct bytes truststore_password;
    struct bytes truststore_certificates; /* PEM text, instead of a location */
    struct bytes crl_location;            /* revocation lists as PEM or DER; see REVOCATION */
    struct bytes protocols;               /* "TLSv1.2,TLSv1.3", which is the default */
    struct bytes cipher_suites;           /* Java's (IANA's) names, comma-separated, best first */
    enum tls_client_auth client_auth;     /* servers only */
    bool any_host_name;                   /* clients only: do not verify the server's name */
    bool any_certificate;                 /* clients only: do not verify the server at all */
};

enum { TLS_STORE_BYTES_MAX = 4 << 20 };

struct tls_context;

/* Blocks. Creates a server context. The settings must name a key and a matching certificate. */
enum err tls_server_new(struct env *e, const struct tls_settings *s, struct tls_context **out);
/* Blocks. Creates a client context. The client presents a certificate if the settings name one. */
enum err tls_client_new(struct env *e, const struct tls_settings *s, struct tls_context **out);
struct tls_context *tls_context_ref(struct tls_context *c);
/* `c` may be NULL. */
void tls_context_unref(struct tls_context *c);

/* Declares that `next` replaces `old`. Call it before `next` is used. If the revocation lists of `next` revoke the peer of an open
 * connection of `old` or of its predecessors, that connection fails at its next read or write. Fails with ERR_NOMEM. */
enum err tls_context_replaces(struct tls_context *next, const struct tls_context *old);
/* Returns the earliest nextUpdate time of the context's revocation lists, in ms since 1970, or 0 if none has one. */
int64_t tls_context_crl_expiry_ms(const struct tls_context *c);
/* True if a server's context asks clients for their certificates. */
bool tls_context_requests_certificates(const struct tls_context *c);

/* Blocks. A hash of the settings and of the files that they name, to detect when a context must be reloaded. */
uint64_t tls_settings_hash(struct env *e, const struct tls_settings *s);

/* The context's own certificate. */
enum { TLS_NAME_BYTES = 1024 };
struct tls_certificate {
    char subject[TLS_NAME_BYTES]; /* RFC 2253; "" if the context has no certificate */
    int64_t not_before_ms, not_after_ms;
};
void tls_context_certificate(const struct tls_context *c, struct tls_certificate *out);
/* Does the certificate of `next` have every subject alternative name that the certificate of `old` has? */
bool tls_context_keeps_names(const struct tls_context *old, const struct tls_context *next);
/* Is the certificate valid for this host name or IP address? */
bool tls_context_has_host(const struct tls_context *c, const char *host);
/* Checks that a server with the same trust store and revocation lists would accept this client's certificate. If not, fails with
 * ERR_USAGE and the reason. */
enum err tls_context_trusts_itself(struct env *e, const struct tls_context *client);

/* Runs a handshake between the two contexts in memory, without checking the host name. If the handshake fails, returns ERR_USAGE
 * with the reason. */
enum err tls_contexts_agree(struct env *e, struct tls_context *client, struct tls_context *server);

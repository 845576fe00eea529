/* base/kerberos.h: Kerberos through the GSS-API of MIT krb5, which is loaded on first use.
 *
 * Every call may block on a file or on the KDC: make it from a job on a helper lane, or from the command line. A context serves
 * one thread at a time. The library reads /etc/krb5.conf, or the file that KRB5_CONFIG names.
 *
 * ERRORS  ERR_UNSUPPORTED: the library is not installed, or this build leaves it out. ERR_IO: the KDC cannot be reached.
 *         ERR_USAGE: any other failure; err_reason() has the library's explanation.
 */
#pragma once

#include "base/arena.h"

/* One side of one authentication. */
struct kerberos;

/* The principal and its keys. An empty field means the library's default. */
struct kerberos_identity {
    struct bytes principal;
    struct bytes keytab;
    struct bytes ticket_cache;   /* for clients without a keytab */
    struct bytes keytab_content; /* for clients; if not empty, it is used instead of `keytab` */
};

/* Makes the library read this file in place of /etc/krb5.conf. It sets KRB5_CONFIG, so call it first before threads start. */
void kerberos_use_config(const char *path);

/* Opens a client context for the principal service/host. With a keytab, tickets are cached in memory and renewed when needed. */
enum err kerberos_open_client(const struct kerberos_identity *identity, struct bytes service,
                              struct bytes host, struct kerberos **out);
/* Opens a server context. If `identity` has no principal, the context accepts tickets for every key in the keytab. */
enum err kerberos_open_server(const struct kerberos_identity *identity, struct kerberos **out);
/* `k` may be NULL. */
void kerberos_close(struct kerberos *k);

/* Consumes the other side's token and produces the next one, which may be empty. A client starts with an empty token. */
enum err kerberos_step(struct kerberos *k, struct bytes token, struct arena *a, struct bytes *out);
bool kerberos_established(const struct kerberos *k);

/* kerberos_wrap() signs a message, and kerberos_unwrap() verifies one. The context must be established. */
enum err kerberos_wrap(struct kerberos *k, struct bytes message, struct arena *a,
                       struct bytes *out);
enum err kerberos_unwrap(struct kerberos *k, struct bytes token, struct arena *a,
                         struct bytes *out);
/* On the server, once the context is established: the client's principal, such as "ann@EXAMPLE.COM". */
enum err kerberos_client_name(struct kerberos *k, struct arena *a, struct bytes *out);

/* Sets *out to the default_realm of the Kerberos configuration, or to "" if there is none. */
enum err kerberos_default_realm(struct kerberos *k, struct arena *a, struct bytes *out);

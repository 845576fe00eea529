/* base/kerberos.c: the only file that calls MIT krb5.
 *
 * Each context looks up its own table of functions, so there is no shared state. The library is never unloaded. Credentials are
 * acquired for each context, so a replaced keytab takes effect at the next login.
 */
#include "base/kerberos.h"

#include <stdlib.h>

void kerberos_use_config(const char *path)
{
    const char *current = getenv("KRB5_CONFIG");

    if (current == NULL || strcmp(current, path) != 0) {
        (void)setenv("KRB5_CONFIG", path, 1);
    }
}

#ifdef WITH_KERBEROS

#include "base/crypto.h"
#include "base/env_linux_memory_file.h"
#include "base/mem.h"

#include <dlfcn.h>
#include <gssapi/gssapi.h>
#include <gssapi/gssapi_ext.h>
#include <krb5.h>
#include <stdio.h>

#define LIBRARY "libgssapi_krb5.so.2"

enum { NAME_BYTES_MAX = 1024, CAUSE_BYTES_MAX = 300 };

#define KERBEROS_FUNCTIONS(X) \
    X(gss_import_name)        \
    X(gss_release_name)       \
    X(gss_display_name)       \
    X(gss_acquire_cred_from)  \
    X(gss_release_cred)       \
    X(gss_init_sec_context)   \
    X(gss_accept_sec_context) \
    X(gss_delete_sec_context) \
    X(gss_wrap)               \
    X(gss_unwrap)             \
    X(gss_release_buffer)     \
    X(gss_display_status)     \
    X(krb5_init_context)      \
    X(krb5_free_context)      \
    X(krb5_get_default_realm) \
    X(krb5_free_default_realm)

struct kerberos {
#define X(name) __typeof__(name) *name;
    KERBEROS_FUNCTIONS(X)
#undef X
    gss_cred_id_t credentials;
    gss_ctx_id_t context;
    gss_name_t peer; /* the service's name on a client, the client's name on a server */
    int keytab_file; /* holds kerberos_identity.keytab_content, or is -1 */
    bool is_server, established;
};

/* Object identifiers in DER, from RFC 1964 and RFC 2743. */
#define OID_KERBEROS       BYTES("\x2a\x86\x48\x86\xf7\x12\x01\x02\x02")
#define OID_PRINCIPAL_NAME BYTES("\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01")
#define OID_SERVICE_NAME   BYTES("\x2a\x86\x48\x86\xf7\x12\x01\x02\x01\x04")

static gss_OID_desc oid_of(struct bytes b)
{
    return (gss_OID_desc){(OM_uint32)b.len, (void *)(uintptr_t)b.at};
}

static gss_buffer_desc buffer_of(struct bytes b)
{
    return (gss_buffer_desc){b.len, (void *)(uintptr_t)b.at};
}

static enum err load(struct kerberos *k)
{
    void *library = dlopen(LIBRARY, RTLD_NOW | RTLD_LOCAL | RTLD_NODELETE);

    if (library == NULL) {
        return fail(ERR_UNSUPPORTED,
                    "GSSAPI needs " LIBRARY "; install MIT Kerberos (Debian: libgssapi-krb5-2)");
    }
    bool complete = true;
#define X(name)                                           \
    k->name = (__typeof__(k->name))dlsym(library, #name); \
    complete = complete && k->name != NULL;
    KERBEROS_FUNCTIONS(X)
#undef X
    dlclose(library);
    return complete ? OK : fail(ERR_UNSUPPORTED, LIBRARY " is too old; GSSAPI needs version 1.11");
}

static enum err check(struct kerberos *k, OM_uint32 major, OM_uint32 minor, const char *action)
{
    gss_buffer_desc text = {0};
    char cause[CAUSE_BYTES_MAX];
    OM_uint32 ignored, more = 0;

    if (!GSS_ERROR(major)) {
        return OK;
    }
    k->gss_display_status(&ignored, minor != 0 ? minor : major,
                          minor != 0 ? GSS_C_MECH_CODE : GSS_C_GSS_CODE, GSS_C_NO_OID, &more,
                          &text);
    snprintf(cause, sizeof(cause), "%.*s", (int)text.length,
             text.value == NULL ? "" : (const char *)text.value);
    k->gss_release_buffer(&ignored, &text);
    return fail(minor == (OM_uint32)KRB5_KDC_UNREACH ? ERR_IO : ERR_USAGE, "Kerberos cannot %s: %s",
                action, cause);
}

/* Copies a buffer of the library into the arena and releases it. Returns `e` if that is an error. */
static enum err take(struct kerberos *k, enum err e, gss_buffer_desc *from, struct arena *a,
                     struct bytes *out)
{
    OM_uint32 ignored;

    *out = from->length == 0 ? BYTES("") : arena_copy(a, (struct bytes){from->value, from->length});
    k->gss_release_buffer(&ignored, from);
    return e == OK && out->at == NULL ? fail(ERR_NOMEM, "out of memory for a Kerberos token") : e;
}

static enum err import_name(struct kerberos *k, struct bytes name, struct bytes type,
                            gss_name_t *out)
{
    gss_buffer_desc text = buffer_of(name);
    gss_OID_desc oid = oid_of(type);
    OM_uint32 minor, major = k->gss_import_name(&minor, &text, &oid, out);

    return check(k, major, minor, "parse a principal");
}

/* Sets the names of the keytab and of its ticket cache. The library reads keytabs only from files, so keytab_content is written to a
 * file in memory. Names of such files are reused. The cache is therefore named after the content, so that a login with other keys
 * cannot find these tickets. */
static enum err name_keytab(struct kerberos *k, const struct kerberos_identity *identity,
                            char *keytab, char *cache)
{
    struct bytes principal = identity->principal.len == 0 ? BYTES("") : identity->principal;
    struct crypto_digest digest;
    uint64_t id[2];

    if (identity->keytab_content.len == 0) {
        snprintf(cache, NAME_BYTES_MAX, "MEMORY:weir %.*s %.*s", BYTES_ARG(identity->keytab),
                 BYTES_ARG(principal));
        return bytes_to_cstr(identity->keytab, keytab, NAME_BYTES_MAX);
    }
    TRY(crypto_hash(CRYPTO_SHA_256, identity->keytab_content, &digest));
    memcpy(id, digest.at, sizeof(id));
    snprintf(cache, NAME_BYTES_MAX, "MEMORY:weir-keys %016llx%016llx %.*s",
             (unsigned long long)id[0], (unsigned long long)id[1], BYTES_ARG(principal));
    TRY(env_linux_memory_file(identity->keytab_content, &k->keytab_file));
    snprintf(keytab, NAME_BYTES_MAX, "FILE:/proc/self/fd/%d", k->keytab_file);
    return OK;
}

static enum err acquire(struct kerberos *k, const struct kerberos_identity *identity)
{
    char keytab[NAME_BYTES_MAX], cache[NAME_BYTES_MAX];
    bool has_keytab = identity->keytab.len + identity->keytab_content.len > 0;
    gss_key_value_element_desc elements[2];
    gss_key_value_set_desc store = {0, elements};
    gss_OID_desc mechanism = oid_of(OID_KERBEROS);
    gss_OID_set_desc mechanisms = {1, &mechanism};
    gss_name_t name = GSS_C_NO_NAME;
    OM_uint32 minor, ignored;

    if (has_keytab) {
        TRY(name_keytab(k, identity, keytab, cache));
        elements[store.count++] =
            (gss_key_value_element_desc){k->is_server ? "keytab" : "client_keytab", keytab};
    }
    if (!k->is_server && has_keytab) {
        elements[store.count++] = (gss_key_value_element_desc){"ccache", cache};
    } else if (!k->is_server && identity->ticket_cache.len > 0) {
        TRY(bytes_to_cstr(identity->ticket_cache, cache, sizeof(cache)));
        elements[store.count++] = (gss_key_value_element_desc){"ccache", cache};
    }
    if (identity->principal.len > 0) {
        TRY(import_name(k, identity->principal, OID_PRINCIPAL_NAME, &name));
    }
    OM_uint32 major = k->gss_acquire_cred_from(
        &minor, name, GSS_C_INDEFINITE, &mechanisms, k->is_server ? GSS_C_ACCEPT : GSS_C_INITIATE,
        store.count == 0 ? GSS_C_NO_CRED_STORE : &store, &k->credentials, NULL, NULL);
    enum err e = check(k, major, minor, k->is_server ? "read the service key" : "get a ticket");
    k->gss_release_name(&ignored, &name);
    return e;
}

/* `service` is NULL on a server. */
static enum err open_side(const struct kerberos_identity *identity, const char *service,
                          struct kerberos **out)
{
    struct kerberos *k = mem_zalloc(1, sizeof(*k));

    if (k == NULL) {
        return fail(ERR_NOMEM, "out of memory for a Kerberos context");
    }
    enum err e = load(k);
    if (e != OK) {
        mem_free(k);
        return e;
    }
    k->keytab_file = -1;
    k->is_server = service == NULL;
    e = acquire(k, identity);
    if (e == OK && service != NULL) {
        e = import_name(k, bytes_of(service), OID_SERVICE_NAME, &k->peer);
    }
    if (e != OK) {
        kerberos_close(k);
        return e;
    }
    *out = k;
    return OK;
}

enum err kerberos_open_client(const struct kerberos_identity *identity, struct bytes service,
                              struct bytes host, struct kerberos **out)
{
    char name[NAME_BYTES_MAX];

    snprintf(name, sizeof(name), "%.*s@%.*s", BYTES_ARG(service), BYTES_ARG(host));
    return open_side(identity, name, out);
}

enum err kerberos_open_server(const struct kerberos_identity *identity, struct kerberos **out)
{
    return open_side(identity, NULL, out);
}

void kerberos_close(struct kerberos *k)
{
    OM_uint32 ignored;

    if (k != NULL) {
        if (k->context != GSS_C_NO_CONTEXT) {
            k->gss_delete_sec_context(&ignored, &k->context, GSS_C_NO_BUFFER);
        }
        k->gss_release_name(&ignored, &k->peer);
        k->gss_release_cred(&ignored, &k->credentials);
        env_linux_memory_file_close(k->keytab_file);
        mem_free(k);
    }
}

enum err kerberos_step(struct kerberos *k, struct bytes token, struct arena *a, struct bytes *out)
{
    gss_buffer_desc input = buffer_of(token), output = {0};
    gss_OID_desc mechanism = oid_of(OID_KERBEROS);
    OM_uint32 major, minor, flags = 0;

    ASSERT(!k->established);
    if (k->is_server) {
        k->gss_release_name(&minor, &k->peer);
        major = k->gss_accept_sec_context(&minor, &k->context, k->credentials, &input,
                                          GSS_C_NO_CHANNEL_BINDINGS, &k->peer, NULL, &output,
                                          &flags, NULL, NULL);
    } else {
        major = k->gss_init_sec_context(&minor, k->credentials, &k->context, k->peer, &mechanism,
                                        GSS_C_MUTUAL_FLAG | GSS_C_SEQUENCE_FLAG | GSS_C_INTEG_FLAG,
                                        GSS_C_INDEFINITE, GSS_C_NO_CHANNEL_BINDINGS, &input, NULL,
                                        &output, &flags, NULL);
    }
    enum err e = check(k, major, minor, k->is_server ? "accept the ticket" : "get a ticket");
    if (e == OK && (flags & GSS_C_ANON_FLAG) != 0) {
        e = fail(ERR_USAGE, "anonymous Kerberos tickets are not accepted");
    }
    k->established = e == OK && major == GSS_S_COMPLETE;
    return take(k, e, &output, a, out);
}

bool kerberos_established(const struct kerberos *k)
{
    return k->established;
}

enum err kerberos_wrap(struct kerberos *k, struct bytes message, struct arena *a, struct bytes *out)
{
    gss_buffer_desc input = buffer_of(message), output = {0};
    OM_uint32 minor;
    OM_uint32 major = k->gss_wrap(&minor, k->context, 0, GSS_C_QOP_DEFAULT, &input, NULL, &output);

    return take(k, check(k, major, minor, "sign a message"), &output, a, out);
}

enum err kerberos_unwrap(struct kerberos *k, struct bytes token, struct arena *a, struct bytes *out)
{
    gss_buffer_desc input = buffer_of(token), output = {0};
    OM_uint32 minor, major = k->gss_unwrap(&minor, k->context, &input, &output, NULL, NULL);

    return take(k, check(k, major, minor, "verify a message"), &output, a, out);
}

enum err kerberos_client_name(struct kerberos *k, struct arena *a, struct bytes *out)
{
    gss_buffer_desc name = {0};
    OM_uint32 minor, major = k->gss_display_name(&minor, k->peer, &name, NULL);

    return take(k, check(k, major, minor, "name the client"), &name, a, out);
}

enum err kerberos_default_realm(struct kerberos *k, struct arena *a, struct bytes *out)
{
    krb5_context context = NULL;
    char *realm = NULL;

    if (k->krb5_init_context(&context) != 0) {
        return fail(ERR_USAGE, "Kerberos cannot read its configuration file, krb5.conf");
    }
    *out = BYTES("");
    if (k->krb5_get_default_realm(context, &realm) == 0) {
        *out = arena_copy(a, bytes_of(realm));
        k->krb5_free_default_realm(context, realm);
    }
    k->krb5_free_context(context);
    return out->at == NULL ? fail(ERR_NOMEM, "out of memory for a realm") : OK;
}

#else

/* No context can be opened in this build, so the functions that need one are unreachable. */
#pragma GCC diagnostic ignored "-Wunused-parameter"

enum err kerberos_open_server(const struct kerberos_identity *identity, struct kerberos **out)
{
    return fail(ERR_UNSUPPORTED,
                "this build of Weir has no Kerberos support; use a build with "
                "-DWEIR_KERBEROS=ON, or another SASL mechanism");
}

enum err kerberos_open_client(const struct kerberos_identity *identity, struct bytes service,
                              struct bytes host, struct kerberos **out)
{
    return kerberos_open_server(identity, out);
}

void kerberos_close(struct kerberos *k)
{
    ASSERT(k == NULL);
}

enum err kerberos_step(struct kerberos *k, struct bytes token, struct arena *a, struct bytes *out)
{
    UNREACHABLE();
}

bool kerberos_established(const struct kerberos *k)
{
    UNREACHABLE();
}

enum err kerberos_wrap(struct kerberos *k, struct bytes message, struct arena *a, struct bytes *out)
{
    UNREACHABLE();
}

enum err kerberos_unwrap(struct kerberos *k, struct bytes token, struct arena *a, struct bytes *out)
{
    UNREACHABLE();
}

enum err kerberos_client_name(struct kerberos *k, struct arena *a, struct bytes *out)
{
    UNREACHABLE();
}

enum err kerberos_default_realm(struct kerberos *k, struct arena *a, struct bytes *out)
{
    UNREACHABLE();
}

#endif

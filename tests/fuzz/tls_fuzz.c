/* tests/fuzz/tls_fuzz.c: key stores, revocation lists, principal mapping rules, and what a client sends to a TLS listener.
 *
 * FORMAT   Byte 0 chooses the reader; the rest is its input. For rules, a line break separates them from the subject.
 */
#include "base/tls_internal.h"
#include "broker/security/principal_rules.h"
#include "tests/unit/tls_pipe.h"

#include <openssl/err.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void read_store(struct bytes content)
{
    struct tls_source from = {"store", BYTES("password"), BYTES_NULL, true};
    struct tls_store store = {0};
    struct buf subject;

    buf_init(&subject, TLS_NAME_BYTES);
    if (tls_store_add(&store, &from, BYTES("path"), content) == OK && store.certificates != NULL) {
        (void)tls_subject(sk_X509_value(store.certificates, 0), &subject);
    }
    buf_deinit(&subject);
    tls_store_deinit(&store);
    ERR_clear_error();
}

static void read_lists(struct bytes content)
{
    STACK_OF(X509_CRL) *lists = sk_X509_CRL_new_null();

    ASSERT(tls_crl_parse(content, lists) != OK || sk_X509_CRL_num(lists) > 0);
    sk_X509_CRL_pop_free(lists, X509_CRL_free);
    ERR_clear_error();
}

static void apply_rules(struct bytes text)
{
    size_t end = (size_t)bytes_find(text, '\n');
    struct principal_rules *rules;
    struct buf principal;

    if (principal_rules_new(bytes_slice(text, 0, end), &rules) != OK) {
        return;
    }
    buf_init(&principal, TLS_NAME_BYTES);
    if (principal_rules_apply(rules, bytes_slice(text, end + 1, text.len), &principal) == OK) {
        ASSERT(bytes_starts_with(buf_view(&principal), BYTES("User:")));
    }
    buf_deinit(&principal);
    principal_rules_free(rules);
}

static struct tls_context *server_context(struct env *env)
{
    static const char *const names[] = {"CN", "localhost", NULL};
    static struct tls_context *context;
    struct buf pem;

    if (context == NULL) {
        buf_init(&pem, TLS_STORE_BYTES_MAX);
        tls_pipe_identity(names, &pem);
        ASSERT(tls_server_new(env, &(struct tls_settings){.key = buf_view(&pem)}, &context) == OK);
        buf_deinit(&pem);
    }
    return context;
}

/* No recorded input can complete a handshake, so it must end with an error. */
static void shake_hands(struct bytes input)
{
    struct tls_pipe pipe;
    struct transport t;
    enum err e = ERR_AGAIN;

    tls_pipe_init(&pipe, input.len);
    ASSERT(buf_add(&pipe.to[1], bytes_slice(input, 0, TLS_PIPE_BYTES)) == OK);
    pipe.closed[0] = true;
    transport_open(&pipe.env, 1, &t);
    ASSERT(transport_secure(&t, server_context(&pipe.env), NULL) == OK);
    for (size_t i = 0; i <= input.len + 1 && e == ERR_AGAIN; i++) {
        e = transport_handshake(&t);
    }
    ASSERT(e != OK && e != ERR_AGAIN);
    transport_close(&t);
    tls_pipe_deinit(&pipe);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static void (*const readers[])(struct bytes) = {read_store, apply_rules, shake_hands,
                                                    read_lists};

    if (size > 0) {
        readers[data[0] % COUNT_OF(readers)]((struct bytes){data + 1, size - 1});
    }
    return 0;
}

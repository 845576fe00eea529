/* tests/fuzz/sasl_token_fuzz.c: the messages of SCRAM and OAUTHBEARER, on both sides, and Kerberos names and their rules.
 *
 * FORMAT   Two messages, separated by a newline. The server's credential has no password, so no proof may pass.
 */
#include "broker/security/kerberos_names.h"
#include "protocol/sasl/oauth.h"
#include "protocol/sasl/scram.h"

enum { ARENA_BYTES = 4 << 20 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void as_scram_server(struct arena *arena, struct bytes first, struct bytes second)
{
    struct scram_exchange x = {.mechanism = SASL_SCRAM_SHA_256, .arena = arena};
    struct scram_credential credential = {.salt = BYTES("salt"),
                                          .iterations = SCRAM_ITERATIONS_MIN,
                                          .stored_key.len = 32,
                                          .server_key.len = 32};
    struct bytes reply;

    if (scram_server_read_first(&x, first) == OK &&
        scram_server_first(&x, &credential, BYTES("server"), &reply) == OK) {
        ASSERT(x.username.len > 0 && scram_server_final(&x, second, &reply) != OK);
    }
}

static void as_scram_client(struct arena *arena, struct bytes first, struct bytes second)
{
    struct scram_exchange x = {
        .mechanism = SASL_SCRAM_SHA_256, .arena = arena, .username = BYTES("ann")};
    struct bytes request;

    if (scram_client_first(&x, BYTES("client"), &request) == OK &&
        scram_client_final(&x, first, BYTES("password"), &request) == OK) {
        ASSERT(scram_client_verify(&x, second) != OK);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes second = {data, size}, first = sasl_take_field(&second, '\n'), user;
    struct kerberos_names *names = NULL;
    struct oauth_message message;
    struct arena arena;

    arena_init(&arena, ARENA_BYTES);
    as_scram_server(&arena, first, second);
    as_scram_client(&arena, first, second);
    if (oauth_message_read(&arena, first, &message) == OK) {
        ASSERT(message.token.len > 0);
    }
    if (kerberos_names_new(&arena, first, BYTES("HOME"), &names) == OK &&
        kerberos_names_map(names, second, &arena, &user) == OK) {
        ASSERT(user.len > 0 && bytes_find(user, '@') < 0);
    }
    kerberos_names_free(names);
    arena_deinit(&arena);
    return 0;
}

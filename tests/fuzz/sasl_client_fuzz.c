/* tests/fuzz/sasl_client_fuzz.c: what a server answers to a client that logs in.
 *
 * FORMAT   The bodies of the responses, each after one byte with its length. They are tried with PLAIN and with OAUTHBEARER.
 */
#include "protocol/sasl/sasl_client.h"

enum { ID_AT = 8, ID_BYTES = 4 }; /* the correlation id in a request */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void log_in(enum sasl_mechanism mechanism, struct bytes rest)
{
    struct sasl_credentials credentials = {.mechanism = mechanism,
                                           .username = BYTES("a"),
                                           .password = BYTES("b"),
                                           .token = BYTES("c")};
    struct bytes request, response = BYTES_NULL;
    uint8_t frame[ID_BYTES + UINT8_MAX];
    struct sasl_client *c = NULL;

    ASSERT(sasl_client_new(NULL, &credentials, BYTES("host"), &c) == OK);
    while (sasl_client_step(c, response, &request) == OK && request.at != NULL && rest.len > 0) {
        struct bytes body = bytes_slice(rest, 1, rest.at[0]);

        memcpy(frame, request.at + ID_AT, ID_BYTES);
        memcpy(frame + ID_BYTES, body.at, body.len);
        response = (struct bytes){frame, ID_BYTES + body.len};
        rest = bytes_slice(rest, 1 + body.len, rest.len);
    }
    ASSERT(sasl_client_session_ms(c) >= 0);
    sasl_client_free(c);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    log_in(SASL_PLAIN, (struct bytes){data, size});
    log_in(SASL_OAUTHBEARER, (struct bytes){data, size});
    return 0;
}

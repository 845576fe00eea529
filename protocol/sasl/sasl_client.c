/* protocol/sasl/sasl_client.c: wraps the tokens of each mechanism in SaslHandshake and SaslAuthenticate.
 *
 * The server responds to every token. A mechanism is done when it has read the last response and has nothing more to send.
 */
#include "protocol/sasl/sasl_client.h"

#include "base/mem.h"
#include "protocol/frame.h"
#include "protocol/sasl/gssapi.h"
#include "protocol/sasl/oauth.h"
#include "protocol/sasl/scram.h"
#include "schema/apis.h"
#include "schema/errors.h"
#include "schema/sasl_authenticate.h"
#include "schema/sasl_handshake.h"

enum {
    VERSION = 1,
    ARENA_BYTES_MAX = 2 << 20,
    ROUNDS_MAX = 8,
    FIRST_CORRELATION_ID = INT32_MAX - ROUNDS_MAX, /* far from the ids of ordinary requests */
    QUOTED_BYTES_MAX = 200,
};

struct sasl_client {
    struct env *env;
    const struct sasl_credentials *credentials;
    struct arena arena;
    struct bytes host;
    int sent; /* requests so far; the first is the handshake */
    int64_t session_ms;
    struct scram_exchange scram;
    struct gssapi_exchange gssapi;
};

enum err sasl_client_new(struct env *env, const struct sasl_credentials *credentials,
                         struct bytes host, struct sasl_client **out)
{
    struct sasl_client *c = mem_zalloc(1, sizeof(*c));

    if (c != NULL) {
        arena_init(&c->arena, ARENA_BYTES_MAX);
        c->env = env;
        c->credentials = credentials;
        c->host = arena_copy(&c->arena, host);
    }
    if (c == NULL || c->arena.exhausted) {
        sasl_client_free(c);
        return fail(ERR_NOMEM, "out of memory for a login");
    }
    *out = c;
    return OK;
}

void sasl_client_free(struct sasl_client *c)
{
    if (c != NULL) {
        kerberos_close(c->gssapi.kerberos);
        arena_deinit(&c->arena);
        crypto_wipe(c, sizeof(*c));
        mem_free(c);
    }
}

int64_t sasl_client_session_ms(const struct sasl_client *c)
{
    return c->session_ms;
}

/* ---- mechanisms: `round` counts the tokens sent so far, and `out` stays null when there is nothing more to send ---- */

static enum err plain_step(struct sasl_client *c, int round, struct bytes *out)
{
    struct bytes name = c->credentials->username, password = c->credentials->password;

    if (round > 0) {
        return OK;
    }
    uint8_t *to = arena_alloc(&c->arena, name.len + password.len + 2);
    if (to == NULL) {
        return fail(ERR_NOMEM, "out of memory for a login");
    }
    memcpy(to + 1, name.at, name.len);
    memcpy(to + name.len + 2, password.at, password.len);
    *out = (struct bytes){to, name.len + password.len + 2};
    return OK;
}

static enum err scram_step(struct sasl_client *c, int round, struct bytes in, struct bytes *out)
{
    if (round == 0) {
        c->scram = (struct scram_exchange){.mechanism = c->credentials->mechanism,
                                           .arena = &c->arena,
                                           .username = c->credentials->username,
                                           .delegation_token = c->credentials->delegation_token};
        return scram_client_first(&c->scram, scram_random(c->env, &c->arena), out);
    }
    return round == 1 ? scram_client_final(&c->scram, in, c->credentials->password, out)
                      : scram_client_verify(&c->scram, in);
}

static enum err oauth_step(struct sasl_client *c, int round, struct bytes in, struct bytes *out)
{
    struct bytes token = BYTES_NULL;

    if (round == 0) {
        TRY(oauth_token_get(c->env, c->credentials, &c->arena, &token));
        return oauth_message_write(&c->arena, token, c->credentials->options, out);
    }
    if (round > 1) {
        return fail(ERR_USAGE, "the server rejected the OAuth token");
    }
    *out = in.len > 0 ? BYTES("\1") : BYTES_NULL; /* acknowledges the server's error */
    return OK;
}

static enum err gssapi_step(struct sasl_client *c, int round, struct bytes in, struct bytes *out)
{
    const struct sasl_credentials *from = c->credentials;
    struct kerberos_identity identity = {from->principal, from->keytab, from->ticket_cache,
                                         from->keytab_content};

    if (round == 0) {
        TRY(kerberos_open_client(&identity, from->service_name, c->host, &c->gssapi.kerberos));
    }
    return c->gssapi.complete ? OK : gssapi_client_step(&c->gssapi, in, &c->arena, out);
}

static enum err mechanism_step(struct sasl_client *c, int round, struct bytes in, struct bytes *out)
{
    const struct sasl_credentials *from = c->credentials;

    if (from->mechanism == SASL_OAUTHBEARER) {
        return oauth_step(c, round, in, out);
    }
    if (from->mechanism == SASL_GSSAPI) {
        return gssapi_step(c, round, in, out);
    }
    if (from->username.len == 0 || from->password.len == 0) {
        return fail(ERR_USAGE, "%s needs a user name and a password",
                    sasl_mechanism_name(from->mechanism));
    }
    return from->mechanism == SASL_PLAIN ? plain_step(c, round, out)
                                         : scram_step(c, round, in, out);
}

/* ---- frames ---- */

static enum err write_request(struct sasl_client *c, int16_t key, const void *message,
                              struct bytes *out)
{
    struct frame_request header = {.api = api_find(key),
                                   .key = key,
                                   .version = VERSION,
                                   .correlation_id = FIRST_CORRELATION_ID + c->sent,
                                   .client_id = BYTES("weir")};
    size_t body = message_size(header.api->request, VERSION, message);
    size_t len = frame_request_size(&header) + body;
    uint8_t *to = arena_alloc(&c->arena, len);

    if (to == NULL) {
        return fail(ERR_NOMEM, "out of memory for a login");
    }
    struct wire_writer w = wire_writer_of(to, len);
    frame_write_request(&w, &header, body);
    message_write(&w, header.api->request, VERSION, message);
    *out = (struct bytes){to, len};
    c->sent++;
    return OK;
}

static enum err read_response(struct sasl_client *c, int16_t key, struct bytes frame, void *out)
{
    const struct api_info *api = api_find(key);
    struct frame_response response = {0};
    enum err e = frame_read_response(frame, api, VERSION, &response);
    struct wire_reader r = wire_reader_of(response.body);

    if (e != OK || response.correlation_id != FIRST_CORRELATION_ID + c->sent - 1 ||
        message_read(&r, &c->arena, api->response, VERSION, out) != OK) {
        return fail(ERR_MALFORMED, "the server's %s response is malformed", api->name);
    }
    return OK;
}

static enum err read_handshake(struct sasl_client *c, struct bytes frame)
{
    struct sasl_handshake_response response;
    struct bytes offered = BYTES("none");

    TRY(read_response(c, API_SASL_HANDSHAKE, frame, &response));
    if (response.error_code == KAFKA_NONE) {
        return OK;
    }
    if (response.error_code != KAFKA_UNSUPPORTED_SASL_MECHANISM) {
        return fail(ERR_USAGE, "the listener does not expect SASL; check the security protocol");
    }
    for (int32_t i = 0; i < MIN(response.mechanisms.len, SASL_MECHANISM_COUNT); i++) {
        struct bytes name = bytes_slice(response.mechanisms.at[i], 0, QUOTED_BYTES_MAX);
        struct bytes longer =
            i == 0 ? name
                   : arena_format(&c->arena, "%.*s, %.*s", BYTES_ARG(offered), BYTES_ARG(name));
        offered = longer.at == NULL ? offered : longer;
    }
    return fail(ERR_USAGE, "the listener does not offer %s; it offers %.*s",
                sasl_mechanism_name(c->credentials->mechanism), BYTES_ARG(offered));
}

static enum err read_token(struct sasl_client *c, struct bytes frame, struct bytes *token)
{
    struct sasl_authenticate_response response;

    TRY(read_response(c, API_SASL_AUTHENTICATE, frame, &response));
    if (response.error_code != KAFKA_NONE) {
        struct bytes why = response.error_message.len > 0
                               ? bytes_slice(response.error_message, 0, QUOTED_BYTES_MAX)
                               : BYTES("no reason was given");
        return fail(response.error_code == KAFKA_SASL_AUTHENTICATION_FAILED ? ERR_USAGE : ERR_IO,
                    "the server refused the %s login: %.*s",
                    sasl_mechanism_name(c->credentials->mechanism), BYTES_ARG(why));
    }
    c->session_ms = MAX(response.session_lifetime_ms, 0);
    *token = response.auth_bytes;
    return OK;
}

enum err sasl_client_step(struct sasl_client *c, struct bytes response, struct bytes *request)
{
    struct sasl_authenticate_request next = {0};
    struct bytes token = BYTES("");

    *request = BYTES_NULL;
    if (c->sent == 0) {
        struct sasl_handshake_request handshake = {
            .mechanism = bytes_of(sasl_mechanism_name(c->credentials->mechanism))};
        return write_request(c, API_SASL_HANDSHAKE, &handshake, request);
    }
    if (c->sent > ROUNDS_MAX) {
        return fail(ERR_MALFORMED, "the server does not finish the login");
    }
    TRY(c->sent == 1 ? read_handshake(c, response) : read_token(c, response, &token));
    TRY(mechanism_step(c, c->sent - 1, token, &next.auth_bytes));
    return next.auth_bytes.at == NULL ? OK
                                      : write_request(c, API_SASL_AUTHENTICATE, &next, request);
}

/* broker/security/login.c: the states of a connection's authentication.
 *
 * A session that has expired is not closed by a timer. As in Kafka, the next request closes it, so an idle client can still
 * authenticate again.
 */
#include "broker/security/login.h"

#include "schema/apis.h"

struct bytes login_principal(const struct login *l)
{
    return l->principal.len > 0 ? buf_view(&l->principal) : BYTES("User:ANONYMOUS");
}

void login_begin(struct login *l, int16_t handshake_version)
{
    ASSERT(security_protocol_has_sasl(l->protocol) && l->state != LOGIN_FAILED);
    l->state = LOGIN_UNDER_WAY;
    l->bare_tokens = handshake_version == 0;
}

enum err login_succeed(struct login *l, struct bytes principal, bool by_token, uint64_t expires_us)
{
    struct buf copy; /* copied first, because `principal` may point into l->principal */

    ASSERT(l->state != LOGIN_FAILED);
    buf_init(&copy, LOGIN_PRINCIPAL_BYTES_MAX);
    enum err e = buf_add(&copy, principal);
    if (e != OK) {
        login_fail(l);
        return e;
    }
    buf_deinit(&l->principal);
    l->principal = copy;
    l->state = LOGIN_DONE;
    l->by_token = by_token;
    l->bare_tokens = false;
    l->expires_us = expires_us;
    return OK;
}

void login_fail(struct login *l)
{
    l->state = LOGIN_FAILED;
}

static bool is_sasl_request(int16_t api_key)
{
    return api_key == API_SASL_HANDSHAKE || api_key == API_SASL_AUTHENTICATE;
}

const char *login_refusal(const struct login *l, int16_t api_key, uint64_t now_us)
{
    switch (l->state) {
    case LOGIN_DONE:
        if (l->is_provisional) {
            return "this node did not have the current credentials at the login; the client should "
                   "connect again";
        }
        return l->expires_us != 0 && now_us >= l->expires_us && api_key != API_SASL_HANDSHAKE
                   ? "the session has expired, and the client did not authenticate again"
                   : NULL;
    case LOGIN_AWAITED:
        return api_key == API_API_VERSIONS || is_sasl_request(api_key)
                   ? NULL
                   : "this listener requires SASL authentication; check the client's "
                     "security.protocol";
    case LOGIN_UNDER_WAY:
        return is_sasl_request(api_key) || api_key == API_API_VERSIONS
                   ? NULL
                   : "unexpected request during SASL authentication";
    case LOGIN_FAILED:
        break;
    }
    return "authentication has failed";
}

bool login_changes_with(const struct login *l, int16_t api_key)
{
    return l->state != LOGIN_DONE ||
           (security_protocol_has_sasl(l->protocol) && is_sasl_request(api_key));
}

void login_deinit(struct login *l)
{
    if (l->session != NULL) {
        l->session_free(l->session);
        l->session = NULL;
    }
    buf_deinit(&l->principal);
}

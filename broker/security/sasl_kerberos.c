/* broker/security/sasl_kerberos.c: the server's side of GSSAPI.
 *
 * Accepting a ticket reads the keytab and writes the library's replay cache, so every step runs on the login lane.
 */
#include "broker/security/sasl_internal.h"

#include "broker/security/kerberos_names.h"

enum err sasl_kerberos_configure(struct sasl_server *server, struct sasl_offer *offer)
{
    static const char *const handlers[] = {"authenticator.SaslServerCallbackHandler", NULL};
    struct bytes principal = jaas_option(offer->module, "principal"), realm = BYTES_NULL;
    struct kerberos *k = NULL;

    TRY(sasl_check_class(offer, CONFIG_SASL_SERVER_CALLBACK_HANDLER_CLASS, handlers));
    if (principal.len == 0) {
        return fail(ERR_USAGE,
                    "it needs a JAAS entry for %s with keyTab and principal. To offer other "
                    "mechanisms instead, set sasl.enabled.mechanisms",
                    sasl_login_module(SASL_GSSAPI));
    }
    offer->service.principal = bytes_equal(principal, BYTES("*")) ? BYTES_NULL : principal;
    offer->service.keytab = jaas_option(offer->module, "keyTab");
    TRY(kerberos_open_server(&offer->service, &k));
    enum err e = kerberos_default_realm(k, &server->arena, &realm);
    kerberos_close(k);
    TRY(e);
    return kerberos_names_new(
        &server->arena, sasl_setting(&offer->scope, CONFIG_SASL_KERBEROS_PRINCIPAL_TO_LOCAL_RULES),
        realm, &offer->names);
}

static enum err accept_token(struct sasl_session *s)
{
    struct bytes name = BYTES_NULL;

    if (s->gssapi.kerberos == NULL) {
        TRY(kerberos_open_server(&s->offer->service, &s->gssapi.kerberos));
    }
    TRY(gssapi_server_step(&s->gssapi, s->token, &s->arena, &s->reply));
    if (s->gssapi.complete) {
        s->user = s->gssapi.client_name;
        TRY(kerberos_names_map(s->offer->names, s->gssapi.client_name, &s->arena, &name));
        s->user = name;
    }
    return OK;
}

static void accepted(struct sasl_session *s, enum err e)
{
    if (e != OK) {
        sasl_session_fail(s, e);
    } else if (s->gssapi.complete) {
        sasl_session_succeed(s, s->reply);
    } else {
        sasl_session_continue(s, s->reply);
    }
}

void sasl_kerberos_step(struct sasl_session *s)
{
    s->token = arena_copy(&s->arena, s->token);
    if (s->arena.exhausted) {
        sasl_session_fail(s, ERR_NOMEM);
        return;
    }
    sasl_session_offload(s, accept_token, accepted);
}

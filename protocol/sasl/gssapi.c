/* protocol/sasl/gssapi.c: establishes a Kerberos context, then agrees on the security layer.
 *
 * The offer and the choice are four signed bytes: a bit for each layer, and the largest message size. Kafka never protects
 * its traffic with a layer, so only "none" is offered and chosen. As in Kafka, an authorization id after the choice is
 * ignored: the user is always the ticket's principal.
 */
#include "protocol/sasl/gssapi.h"

enum { LAYER_NONE = 1, LAYER_MESSAGE_BYTES = 4 };

#define NO_LAYER BYTES("\1\0\0\0")

static enum err read_layers(struct gssapi_exchange *x, struct bytes token, struct arena *a,
                            struct bytes *message)
{
    TRY(kerberos_unwrap(x->kerberos, token, a, message));
    if (message->len < LAYER_MESSAGE_BYTES || (message->at[0] & LAYER_NONE) == 0) {
        return fail(ERR_MALFORMED, "the other side insists on a GSSAPI security layer");
    }
    return OK;
}

enum err gssapi_client_step(struct gssapi_exchange *x, struct bytes token, struct arena *a,
                            struct bytes *out)
{
    struct bytes offer = BYTES_NULL;

    ASSERT(!x->complete);
    if (!kerberos_established(x->kerberos)) {
        return kerberos_step(x->kerberos, token, a, out);
    }
    TRY(read_layers(x, token, a, &offer));
    TRY(kerberos_wrap(x->kerberos, NO_LAYER, a, out));
    x->complete = true;
    return OK;
}

enum err gssapi_server_step(struct gssapi_exchange *x, struct bytes token, struct arena *a,
                            struct bytes *out)
{
    struct bytes choice = BYTES_NULL;

    ASSERT(!x->complete);
    if (!kerberos_established(x->kerberos)) {
        TRY(kerberos_step(x->kerberos, token, a, out));
        if (out->len > 0 || !kerberos_established(x->kerberos)) {
            return OK;
        }
    }
    if (!x->layers_offered) {
        x->layers_offered = true;
        return kerberos_wrap(x->kerberos, NO_LAYER, a, out);
    }
    TRY(read_layers(x, token, a, &choice));
    TRY(kerberos_client_name(x->kerberos, a, &x->client_name));
    x->complete = true;
    *out = BYTES_NULL;
    return OK;
}

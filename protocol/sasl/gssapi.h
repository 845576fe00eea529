/* protocol/sasl/gssapi.h: both sides of the SASL mechanism GSSAPI (RFC 4752), without a security layer.
 *
 * The steps block, and their errors are those of base/kerberos.h, or ERR_MALFORMED.
 */
#pragma once

#include "base/kerberos.h"

/* To begin, set `kerberos` to an open client or server context, and zero the other fields. The caller closes the context. */
struct gssapi_exchange {
    struct kerberos *kerberos;
    bool layers_offered;      /* server only */
    bool complete;            /* the step's output, if any, is this side's last token */
    struct bytes client_name; /* set on the server when complete; in the last step's arena */
};

/* Pass an empty `token` in the first step. */
enum err gssapi_client_step(struct gssapi_exchange *x, struct bytes token, struct arena *a,
                            struct bytes *out);
/* `out` is null when the exchange is complete. */
enum err gssapi_server_step(struct gssapi_exchange *x, struct bytes token, struct arena *a,
                            struct bytes *out);

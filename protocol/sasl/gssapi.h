/* protocol/sasl/gssapi.h: both sides of the SASL mechanism GSSAPI (RFC 4752), without a security layer.
 *
 * The steps block, and their errors are those of base/kerberos.h, or ERR_MALFORMED.
 */
#pragma once

#include "base/kerberos.h"

/* Set `kerberos` to an open context of the right side, and clear the rest. The caller closes it. */
struct gssapi_exchange {
    struct kerberos *kerberos;
    bool layers_offered;      /* server only */
    bool complete;            /* the step's output, if any, is this side's last token */
    struct bytes client_name; /* server, once complete; in the arena of the last step */
};

/* The first input is empty. */
enum err gssapi_client_step(struct gssapi_exchange *x, struct bytes token, struct arena *a,
                            struct bytes *out);
/* `out` is null when the exchange is complete. */
enum err gssapi_server_step(struct gssapi_exchange *x, struct bytes token, struct arena *a,
                            struct bytes *out);

/* broker/handlers/sasl_handshake.c: SaslHandshake: the client chooses a mechanism.
 *
 * After version 0 the client sends bare tokens; after version 1 it sends SaslAuthenticate requests.
 */
#include "schema/sasl_handshake.h"
#include "broker/handlers/handler.h"

#include "broker/security/sasl_session.h"

void handle_sasl_handshake(struct request *rq, const struct sasl_handshake_request *in,
                           struct sasl_handshake_response *out)
{
    sasl_session_handshake(rq, in, out);
}
